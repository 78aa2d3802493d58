/**
 * Carries out the steps of a sequence that are commands. The operator never overrides the gate.
 *
 * | step | does |
 * |---|---|
 * | `run PLAYBOOK [ARGUMENT…]` | runs the playbook, with the approvals that it asks for |
 * | `start PLAYBOOK [ARGUMENT…]` | runs the playbook until it waits for approvals |
 * | `rollback`, `retry`, `verify`, `resume` or `cancel`, with `PLAYBOOK [first]` | takes its newest or its first run |
 * | `migrate`, `retire STEP` | does that with migration.yaml, with all consents. Their runs go by these words |
 * | `check` | checks the old device, and reads the overview |
 * | `next [receiver]` | types the command that the overview suggests, at the site of the source or of the target |
 */

import { resolve } from 'node:path';
import type { Said } from '../support/cli-in-process.ts';
import { certify } from './certificates.ts';
import type { Home } from './history.ts';
import { MANIFEST } from './listed-files.ts';
import { commandFor, receivingHome } from './playbooks.ts';
import type { Referee } from './referee.ts';

const WAITING_FOR_APPROVAL = 4;
const ASKING = ['run', 'rollback', 'retry', 'cancel'];

/** Splits a printed command as a shell does. */
const wordsOf = (command: string): readonly string[] =>
  [...command.matchAll(/'([^']*)'|(\S+)/g)].map(([, quoted, plain]) => quoted ?? plain ?? '');

export class Operator {
  readonly #referee: Referee;

  constructor(referee: Referee) {
    this.#referee = referee;
  }

  async perform(step: string): Promise<void> {
    const { fixture } = this.#referee;
    const [verb = '', subject = '', ...more] = step.split(' ');
    if (verb === 'run' || verb === 'start') {
      const { home, args } = commandFor(fixture, subject);
      await this.type(home, [...args, ...more], { isApproved: verb === 'run' });
    } else if (['rollback', 'retry', 'verify', 'resume', 'cancel'].includes(verb)) {
      const run = fixture.runs.filter(({ playbook }) => playbook === subject).at(more[0] === 'first' ? 0 : -1);
      if (run !== undefined) await this.type(run.home, [verb, run.id]);
    } else if (verb === 'migrate' || verb === 'retire') {
      await this.#inMigration(
        verb === 'migrate' ? [verb, '--allow-plaintext', '--cut-over'] : [verb, '--step', subject, '--skip-blocked'],
      );
    } else if (verb === 'check') {
      await this.type('home', ['check', 'source', fixture.theme.hasTwoSites ? 'parcel' : 'target']);
      await this.suggestion('home');
    } else if (verb === 'next') {
      const home = subject === 'receiver' ? receivingHome(fixture) : 'home';
      const next = await this.suggestion(home);
      if (next !== null) await this.type(home, next);
    } else throw new Error(`The search does not know the step "${step}".`);
  }

  /** Returns the arguments of the command that the overview prints as Next, with a name in the place of NAME. */
  async suggestion(home: Home): Promise<readonly string[] | null> {
    const { next } = (await this.#referee.keyferry(home, ['overview', '--json'])).json;
    return typeof next === 'string' ? wordsOf(next.replace('says NAME', 'says Anna')).slice(1) : null;
  }

  /** Types a command, says yes to its question, and gets the certificates and approvals that it needs. */
  async type(home: Home, args: readonly string[], { isApproved = true } = {}): Promise<Said> {
    const { fixture } = this.#referee;
    const [command = '', subject = ''] = args;
    if (command === 'approval-request') return await this.#approve(home, subject);
    if (subject === 'store-certificates') certify(fixture, 'target');
    const said = await this.#referee.keyferry(home, ASKING.includes(command) ? [...args, '--yes'] : args);
    if (said.code !== WAITING_FOR_APPROVAL || !isApproved) return said;
    return await this.#approve(home, command === 'run' ? (fixture.runs.at(-1)?.id ?? '') : subject);
  }

  async #inMigration(args: readonly string[]): Promise<void> {
    const { fixture } = this.#referee;
    const inputs = { elsewhere: 'nothing, says Anna', subject: 'CN={label}', wrapping_bits: 2048 };
    fixture.write(
      'migration.yaml',
      JSON.stringify({ keyferry: 1, migration: 'job', from: 'source', to: 'target', data: MANIFEST, inputs }),
    );
    certify(fixture, 'target');
    const { json } = await this.#referee.keyferry('home', [...args, '--yes', '--json']);
    const waiting = (json.runs as { run: string; state: string }[] | undefined)?.find(
      ({ state }) => state === 'waiting',
    );
    if (waiting !== undefined) await this.#approve('home', waiting.run);
  }

  async #approve(home: Home, run: string): Promise<Said> {
    const referee = this.#referee;
    const { json } = await referee.keyferry(home, ['approval-request', run, '--out', 'people', '--json']);
    for (const { approver, file } of (json.requests ?? []) as { approver: string; file: string }[]) {
      const signature = referee.fixture.sign(approver, resolve(referee.fixture.dir, file));
      await referee.keyferry(home, ['approve', run, '--as', approver, '--signature', signature]);
    }
    return await referee.keyferry(home, ['resume', run]);
  }
}
