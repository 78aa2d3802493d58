/**
 * Carries out the steps of a sequence that are commands. The operator never overrides the gate.
 *
 * | step | does |
 * |---|---|
 * | `run PLAYBOOK [ARGUMENT…]` | runs the playbook, with the approvals that it asks for |
 * | `start PLAYBOOK [ARGUMENT…]` | runs the playbook until it waits for approvals |
 * | `rollback PLAYBOOK [first or N]` | takes its first or Nth last run; also `retry`, `verify`, `resume`, `cancel` |
 * | `migrate [OPTION…]` | does that with migration.yaml. Its runs go by the name `migrate` |
 * | `plan [OPTION…]` | saves the plan of the migration as saved.plan, which `migrate saved.plan` runs |
 * | `retire STEP [OPTION…]` | the same, with the approvals that it asks for |
 * | `sign STEP` | runs `retire` until it waits, and gets the approvals without going on |
 * | `certify` | puts certificates for the new key pairs into their folder |
 * | `spare true` or `false` | copies the keys to the spare HSM, where they are exportable or not |
 * | `check [DEVICE…]` | checks the old device, and reads the overview |
 * | `next [receiver]` | types the command that the overview suggests, at the site of the source or of the target |
 */

import { resolve } from 'node:path';
import type { MigrationDocument } from '../../src/operations/report/documents.ts';
import type { Said } from '../support/cli/cli-in-process.ts';
import { offeredWords } from '../support/migration/accepted-results.ts';
import { certify } from './certificates.ts';
import type { Home } from './history.ts';
import { writeMigration } from './papers.ts';
import { commandFor, receivingHome } from './playbooks.ts';
import type { Referee } from './referee.ts';
import { SAVED_PLAN } from './saved-plan.ts';

const WAITING_FOR_APPROVAL = 4;
const ASKING = ['run', 'rollback', 'retry', 'cancel'];

/** Splits a printed command as a shell does. */
export const wordsOf = (command: string): readonly string[] =>
  [...command.matchAll(/'([^']*)'|(\S+)/g)].map(([, quoted, plain]) => quoted ?? plain ?? '');

type Judge = Pick<Referee, 'fixture' | 'keyferry'>;

export class Operator {
  readonly #referee: Judge;

  constructor(referee: Judge) {
    this.#referee = referee;
  }

  async perform(step: string): Promise<void> {
    const { fixture } = this.#referee;
    const [verb = '', subject = '', ...more] = step.split(' ');
    if (verb === 'run' || verb === 'start') {
      const { home, args } = commandFor(fixture, subject);
      await this.type(home, [...args, ...more], { isApproved: verb === 'run' });
    } else if (['rollback', 'retry', 'verify', 'resume', 'cancel'].includes(verb)) {
      const run = fixture.runs
        .filter(({ playbook }) => playbook === subject)
        .at(more[0] === 'first' ? 0 : -Number(more[0] ?? 1));
      if (run !== undefined) await this.type(run.home, [verb, run.id]);
    } else if (verb === 'migrate') await this.type('home', [...step.split(' '), '--yes', '--json']);
    else if (verb === 'plan') await this.type('home', [...step.split(' '), '--out', SAVED_PLAN, '--force', '--json']);
    else if (verb === 'retire' || verb === 'sign')
      await this.#retire([subject, ...more], { goesOn: verb === 'retire' });
    else if (verb === 'certify') certify(fixture, 'target');
    else if (verb === 'spare') {
      const inputs = ['-i', `extractable=${subject}`, '-i', 'wrapping_bits=2048'];
      await this.type('home', ['run', 'to-hsm', '--device', 'target=spare', ...inputs]);
    } else if (verb === 'check') {
      const usual = fixture.theme.migration ? [] : ['source', fixture.theme.hasTwoSites ? 'parcel' : 'target'];
      await this.type('home', ['check', ...(subject === '' ? usual : [subject, ...more])]);
      await this.suggestion('home');
    } else if (verb === 'next') {
      const home = subject === 'receiver' ? receivingHome(fixture) : 'home';
      const next = await this.suggestion(home);
      if (next !== null) await this.follow(home, next);
    } else throw new Error(`The search does not know the step "${step}".`);
  }

  /** Returns the arguments of the command that the overview prints as Next, with a name in the place of NAME. */
  async suggestion(home: Home): Promise<readonly string[] | null> {
    const { next } = (await this.#referee.keyferry(home, ['overview', '--json'])).json;
    return typeof next === 'string' ? wordsOf(next.replaceAll('NAME team', 'Operations team')).slice(1) : null;
  }

  /** Types a suggested command. If `migrate` or `retire` lacks signatures, the approvers sign for the next one. */
  async follow(home: Home, args: readonly string[]): Promise<void> {
    const [command = '', plan = ''] = args;
    if (!['migrate', 'retire'].includes(command)) return void (await this.type(home, args));
    const { json } = await this.type(home, [...args, '--json'], { isApproved: false });
    const { runs = [], waitingFor = [] } = json as Partial<MigrationDocument>;
    if (waitingFor.some(({ what }) => what === 'signatures'))
      await this.sign(home, runs.find(({ state }) => state === 'waiting')?.run ?? plan);
  }

  /** Types a command, says yes to its question, and gets the certificates and approvals that it needs. */
  async type(home: Home, args: readonly string[], { isApproved = true } = {}): Promise<Said> {
    const { fixture } = this.#referee;
    const [command = '', subject = ''] = args;
    if (command === 'approve') return await this.#approve(home, subject);
    if (subject === 'store-certificates') certify(fixture, 'target');
    const said = await this.#accepting(home, ASKING.includes(command) ? [...args, '--yes'] : args);
    // For migrate, this exit code also stands for other work that people must do. A rollback waits for AWS KMS.
    if (said.code !== WAITING_FOR_APPROVAL || !isApproved || ['migrate', 'rollback'].includes(command)) return said;
    return await this.#approve(home, command === 'run' ? (fixture.runs.at(-1)?.id ?? '') : subject);
  }

  /** Accepts each conversion that nothing confirms, and repeats a command that has done nothing because of it. */
  async #accepting(home: Home, args: readonly string[]): Promise<Said> {
    const referee = this.#referee;
    const { acceptedResults, papers } = referee.fixture.history;
    const [command, subject = ''] = args;
    const takesInput = papers === null && (command === 'check' || subject.startsWith('retire-keys'));
    const consent = takesInput && acceptedResults.size > 0 ? ['-i', `allow_lost=${[...acceptedResults]}`] : [];
    const said = await referee.keyferry(home, [...args, ...consent]);
    const words = offeredWords(said).filter((word) => !acceptedResults.has(word));
    if (words.length === 0) return said;
    for (const word of words) acceptedResults.add(word);
    referee.fixture.transcript.push(`accept ${words.join()}`);
    if (papers !== null) writeMigration(referee.fixture, papers);
    referee.fixture.history.hasUnseenAccident = true;
    return command === 'migrate' ? said : await this.#accepting(home, args);
  }

  async #retire(step: readonly string[], { goesOn }: { readonly goesOn: boolean }): Promise<void> {
    const args = ['retire', '--step', ...step, '--skip-blocked', '--yes', '--json'];
    const { json } = await this.#accepting('home', args);
    const waiting = ((json.runs ?? []) as { run: string; state: string }[]).find(({ state }) => state === 'waiting');
    if (waiting === undefined) return;
    await this.sign('home', waiting.run);
    if (goesOn) await this.#referee.keyferry('home', args);
  }

  async #approve(home: Home, run: string): Promise<Said> {
    await this.sign(home, run);
    return await this.#referee.keyferry(home, ['resume', run]);
  }

  /** Gets the signatures for a run or a plan file. */
  async sign(home: Home, run: string): Promise<void> {
    const referee = this.#referee;
    const { json } = await referee.keyferry(home, ['approval-request', run, '--out', 'people', '--json']);
    for (const { approver, file } of (json.requests ?? []) as { approver: string; file: string }[]) {
      const signature = referee.fixture.sign(approver, resolve(referee.fixture.dir, file));
      await referee.keyferry(home, ['approve', run, '--as', approver, '--signature', signature]);
      referee.fixture.history.signedRuns.add(run);
    }
  }
}
