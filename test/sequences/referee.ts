/** Runs each command of a sequence between two looks of the oracle, and throws as soon as keyferry has done wrong. */

import { isDeepStrictEqual } from 'node:util';
import type { Said } from '../support/cli/cli-in-process.ts';
import { writtenEntries } from './decisions.ts';
import { unopenedFiles } from './decryption.ts';
import type { CommandLine, Fixture } from './fixture.ts';
import type { Home } from './history.ts';
import { type Change, destroyedBy, lossesOf, needsOfOldDevice, readTruth, type Truth } from './oracle.ts';
import { newLabelOf } from './papers.ts';
import { plannedWork, SAVED_PLAN, unplannedKeys, waveIn } from './saved-plan.ts';
import { brokenLaws } from './screen-laws.ts';
import { type KeyName, originOf, replacementOf } from './themes.ts';
import { falseSwitchOffs, rememberStatements } from './working-keys.ts';

type ViolationKind =
  | 'loss'
  | 'doubled-key'
  | 'unplanned'
  | 'false-clearance'
  | 'false-overview'
  | 'false-switch-off'
  | 'crash'
  | 'no-progress'
  | 'broken-law';

export class Violation extends Error {
  readonly kind: ViolationKind;

  constructor(kind: ViolationKind, problems: readonly string[], { transcript }: Fixture) {
    super(`${kind}: ${problems.join(' ')}\n\n${transcript.join('\n')}`);
    this.kind = kind;
  }
}

/** The exit code for an internal error. */
export const BUG = 70;
/** The exit codes of a check that has looked at every object. */
const CHECKED: readonly (number | null)[] = [0, 5];

export class Referee {
  readonly fixture: Fixture;
  /** The number of old keys that commands have destroyed rightly. */
  destroyed = 0;
  /** The answer of the last check. */
  canGo = false;
  /** True if each command must also keep the laws of screen-laws.ts. */
  readsScreens = false;
  readonly #wanted: RegExp;
  #truth: Truth | null = null;

  /** The referee passes over a violation whose message does not match `wanted`. */
  constructor(fixture: Fixture, wanted = /^/) {
    this.fixture = fixture;
    this.#wanted = wanted;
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

  async keyferry(home: Home, args: readonly string[], caller?: CommandLine): Promise<Said> {
    const { fixture, truth: before } = this;
    const runs = fixture.history.runs.length;
    const said = await fixture.keyferry(home, args, caller);
    // A killed command is judged together with the command that continues its work.
    if (said.signal !== null) return said;
    this.#truth = null;
    const [command = '', subject = ''] = args;
    const named = command === 'run' ? subject : command;
    const playbook = fixture.history.runs.find(({ id }) => id === subject)?.playbook ?? named;
    const change = { before, after: this.truth, args, playbook, output: said.stdout + said.stderr };
    this.require('crash', said.code === BUG ? ['The command ended with an internal error.'] : []);
    this.#remember(change);
    rememberStatements(fixture, change, said.code);
    this.require('loss', lossesOf(fixture, change));
    this.require('loss', await unopenedFiles(fixture, change));
    this.require('false-switch-off', falseSwitchOffs(fixture, change));
    const { planned } = fixture.history;
    if (command === 'plan' && said.json.digest !== undefined) fixture.history.planned = plannedWork(fixture, change);
    if (subject === SAVED_PLAN && planned !== null) this.require('unplanned', unplannedKeys(planned, change));
    this.destroyed += destroyedBy(change).length;
    if (home === 'home') this.#judgeAnswer(args, said);
    if (this.readsScreens && !fixture.hasFault) {
      const hasChanged = fixture.history.runs.length > runs || !isDeepStrictEqual(before, this.truth);
      const readOverview = () => fixture.keyferry(home, ['overview', '--json']);
      this.require('broken-law', await brokenLaws({ args, said, hasChanged, readOverview }));
    }
    return said;
  }

  require(kind: ViolationKind, problems: readonly string[]): void {
    const violation = problems.length === 0 ? null : new Violation(kind, problems, this.fixture);
    if (violation !== null && this.#wanted.test(violation.message)) throw violation;
  }

  #judgeAnswer(args: readonly string[], { code, json }: Said): void {
    const { fixture, truth } = this;
    const { history } = fixture;
    const [command, old = 'source'] = args.filter((word) => !word.startsWith('--'));
    const isCheck = command === 'check' && old === 'source' && CHECKED.includes(code);
    // The result of migrate and retire has the summary of their check.
    const canGo = isCheck ? code === 0 : (json.check as { readonly canGo: boolean } | null | undefined)?.canGo;
    this.canGo = canGo ?? this.canGo;
    if (canGo === true) this.require('false-clearance', needsOfOldDevice(fixture, truth, { by: 'check' }));
    if (command === 'migrate' && code === 0 && !args.includes('--dry-run') && !args.includes('--out')) {
      const wave = args.includes(SAVED_PLAN) ? history.planned?.wave : waveIn(args);
      this.require('false-clearance', needsOfOldDevice(fixture, truth, { by: 'migrate', wave }));
    }
    if (canGo !== undefined && !fixture.hasFault) {
      history.hasUnseenAccident = false;
      for (const decision of history.papers?.leave?.values() ?? []) decision.isChecked = true;
      for (const entry of writtenEntries(history.papers)) entry.isChecked = true;
    }
    // An overview that knows no key promises nothing.
    const isCalm = command === 'overview' && code === 0 && json.total !== 0 && (json.attention as []).length === 0;
    if (isCalm && !history.hasUnseenAccident)
      this.require('false-overview', needsOfOldDevice(fixture, truth, { by: 'overview' }));
  }

  #remember({ before, after, args, playbook }: Change): void {
    const { history } = this.fixture;
    const { successors, confirmedAt, now, uses, shownUses } = history;
    const [command = ''] = args;
    const there = new Set(before.target.map(({ material }) => material));
    const known = new Set([...uses.keys(), ...there, ...before.folder]);
    for (const { label, material, isExportable } of after.target) {
      // A successor has nothing in common with its old key but the name. So an operator who runs the playbook for
      // successors gets the key that has the name already, unless that key is weaker than a new one.
      const name = originOf(label) as KeyName;
      const isNamed = history.papers?.keys?.get(name)?.isAdopted && label === newLabelOf(history.papers, name);
      const isAdopted = (isNamed || (command === 'run' && playbook === replacementOf(label))) && !isExportable;
      for (const old of before.source.filter((key) => originOf(key.label) === originOf(label))) {
        if (!known.has(material) || isAdopted)
          successors.set(old.material, [...(successors.get(old.material) ?? []), material]);
        const isArrival = !there.has(material) && (material === old.material || !known.has(material));
        if (isArrival && !this.fixture.theme.hasTwoSites) shownUses.set(old.material, uses.get(old.material) ?? []);
      }
    }
    for (const { material, uses: left } of after.source)
      if (left.length === 0 && !history.switchedOffAt.has(material)) history.switchedOffAt.set(material, now);
    if (args.includes('--cut-over')) for (const { material } of after.target) history.cutOver.add(material);
    if (args.some((word) => word.startsWith('elsewhere='))) history.isStatedInRun = true;
    const signsReceipts = playbook === 'handover-3-unpack' || playbook === 'handover-7-answer';
    if (signsReceipts && ['run', 'resume', 'retry'].includes(command))
      for (const { material } of after.target) confirmedAt.set(material, now);
  }
}
