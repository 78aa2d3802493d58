/** Runs each command of a sequence between two looks of the oracle, and throws as soon as keyferry has done wrong. */
import type { Said } from '../support/cli-in-process.ts';
import type { Fixture } from './fixture.ts';
import type { Home } from './history.ts';
import { type Change, destroyedBy, lossesOf, needsOfOldDevice, readTruth, type Truth } from './oracle.ts';
import { replacementOf } from './themes.ts';

export type ViolationKind = 'loss' | 'false-clearance' | 'false-overview' | 'crash' | 'no-progress';

export class Violation extends Error {
  readonly kind: ViolationKind;

  constructor(kind: ViolationKind, problems: readonly string[], { transcript }: Fixture) {
    super(`${kind}: ${problems.join(' ')}\n\n${transcript.join('\n')}`);
    this.kind = kind;
  }
}

/** The exit code for an internal error. */
const BUG = 70;
/** The exit codes of a check that has looked at every object. */
const CHECKED: readonly (number | null)[] = [0, 5];

export class Referee {
  readonly fixture: Fixture;
  /** The number of old keys that commands have destroyed rightly. */
  destroyed = 0;
  commands = 0;
  #truth: Truth | null = null;

  constructor(fixture: Fixture) {
    this.fixture = fixture;
  }

  get truth(): Truth {
    this.#truth ??= readTruth(this.fixture);
    return this.#truth;
  }

  /** Call this after anything but keyferry has changed the fixture. What an accident has removed is no loss. */
  noteAccident(): void {
    this.#truth = null;
    this.fixture.history.hasUnseenAccident = true;
  }

  async keyferry(home: Home, args: readonly string[]): Promise<Said> {
    const { fixture, truth: before } = this;
    const said = await fixture.keyferry(home, args);
    this.commands += 1;
    this.#truth = null;
    const change = { before, after: this.truth, args, output: said.stdout + said.stderr };
    this.#require('crash', said.code === BUG ? ['The command ended with an internal error.'] : []);
    this.#remember(change);
    this.#require('loss', lossesOf(fixture, change));
    this.destroyed += destroyedBy(change).length;
    if (home === 'home') this.#judgeAnswer(args, said);
    return said;
  }

  #judgeAnswer([command, old]: readonly string[], { code, json }: Said): void {
    const { fixture, truth } = this;
    if (command === 'check' && old === 'source') {
      if (code === 0) this.#require('false-clearance', needsOfOldDevice(fixture, truth, 'check'));
      if (CHECKED.includes(code) && !fixture.hasFault) fixture.history.hasUnseenAccident = false;
    }
    // An overview that knows no key promises nothing.
    const isCalm = command === 'overview' && code === 0 && json.total !== 0 && (json.attention as []).length === 0;
    if (isCalm && !fixture.history.hasUnseenAccident)
      this.#require('false-overview', needsOfOldDevice(fixture, truth, 'overview'));
  }

  #remember({ before, after, args: [command, subject] }: Change): void {
    const { successors, confirmedAt, now, runs } = this.fixture.history;
    const known = new Set([...before.source, ...before.target].map(({ material }) => material).concat(before.folder));
    const playbook = runs.find(({ id }) => id === subject)?.playbook ?? subject;
    // A successor has nothing in common with its old key but the name. So an operator who asks for a successor gets the
    // key that has the name already, wherever it came from.
    const isAdopted = (label: string): boolean => command === 'run' && playbook === replacementOf(label);
    for (const { label, material } of after.target.filter((key) => !known.has(key.material) || isAdopted(key.label)))
      for (const old of before.source.filter((key) => key.label === label))
        successors.set(old.material, [...(successors.get(old.material) ?? []), material]);
    const signsReceipts = playbook === 'handover-3-unpack' || playbook === 'handover-7-answer';
    if (signsReceipts && ['run', 'resume', 'retry'].includes(command ?? ''))
      for (const { material } of after.target) confirmedAt.set(material, now);
  }

  #require(kind: ViolationKind, problems: readonly string[]): void {
    if (problems.length > 0) throw new Violation(kind, problems, this.fixture);
  }
}
