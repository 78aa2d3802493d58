/** Shows the plan and the result of `migrate` and `retire`. */

import { dirname } from 'node:path';
import type { MigrationDocument, OpenTask, StageDocument } from '../../operations/report/documents.ts';
import { briefOf } from '../../operations/status/task-words.ts';
import { isConverting } from '../../playbook/stages.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { LATER_EFFECTS } from '../../records/plans/effects.ts';
import { isFinal } from '../../records/plans/final-sentences.ts';
import { obstacleSentences } from '../../records/plans/trial-sentences.ts';
import { RETIREMENT_STEPS } from '../../records/plans/work.ts';
import { escapeControls } from '../terminal/display-width.ts';
import type { Screen } from '../terminal/screen.ts';
import { diffSection } from './components/diff.ts';
import { type Group, groupLines } from './components/groups.ts';
import {
  blockedSection,
  bullets,
  cannotBeUndone,
  notesSection,
  paragraph,
  type Section,
  showSections,
  titled,
} from './components/sections.ts';
import { editLines, numbered, taskSection } from './components/tasks.ts';
import { presentNotes, verdictSection } from './components/verdict.ts';
import { type GivenOptions, groupsWithoutCopy, heldGroups, waveGroups, workGroups } from './migration-groups.ts';
import { approverSection } from './missing-approvers.ts';
import { workForPeople } from './next-view.ts';

export interface MigrationViewOptions extends GivenOptions {
  /** For a plan file: what the migration was going to ask for when the plan was made. */
  readonly asks?: readonly string[] | undefined;
  readonly items?: boolean | undefined;
  /** True if nobody is asked whether the plan may run, so that its tasks can wait for the end of the command. */
  readonly yes?: boolean;
}

/** The screens of one command. It remembers what they have said, so that nothing stands twice. */
export class MigrationView {
  readonly #screen: Screen;
  readonly #options: MigrationViewOptions;
  readonly #said = new Set<string>();

  constructor(screen: Screen, options: MigrationViewOptions) {
    this.#screen = screen;
    this.#options = options;
  }

  #unsaid<Part>(parts: readonly Part[]): readonly Part[] {
    return parts.filter((part) => this.#said.size < this.#said.add(JSON.stringify(part)).size);
  }

  async showPlan(plan: MigrationDocument): Promise<void> {
    const [screen, options] = [this.#screen, this.#options];
    const working = plan.stages.filter(({ isLater, summary }) => isLater || summary.move > 0);
    const waves = waveGroups(working);
    const work = workGroups(plan.stages, options);
    const updates = plan.stages.filter(({ onlyUpdatesList }) => onlyUpdatesList).map(updateOfList);
    const isIdle = work.length + updates.length === 0;
    const notes = notesOf(plan, working, options.verbose);
    const obstacles = obstacleSentences(...plan.stages.flatMap(({ isLater, trials }) => (isLater ? [] : [trials])));
    const elsewhere = options.verbose || notes.length === 0 ? undefined : placeOfNotes(plan, waves.length > 0);
    const pointer = `  ${elsewhere} ${quantity(notes.length, 'note')}, which --verbose shows now.`;
    const sections = [
      this.#head(plan),
      [...(isIdle ? ['There is nothing to do now.'] : []), ...this.#table(plan, work), ...bullets(screen, updates)],
      [...groupLines(screen, waves), ...(elsewhere === undefined ? [] : [pointer])],
      this.#blocks(plan),
      titled(screen.styles.bold('Effects'), bullets(screen, working.flatMap(this.#effectsOf, this))),
      diffSection(
        screen,
        working.flatMap(({ diff, isOwnPlaybook }) =>
          diff.filter((each) => options.verbose || isOwnPlaybook || !isFinal(each)),
        ),
        options.verbose,
      ),
      cannotBeUndone(screen, this.#unsaid(plan.cannotBeUndone ?? working.flatMap((stage) => stage.cannotBeUndone))),
      notesSection(screen, this.#unsaid([...(elsewhere === undefined ? notes : []), ...obstacles])),
    ];
    await showSections(screen, sections, plan.runs.length > 0 ? 'below' : undefined);
    await this.#showKeys(plan);
    const [approvers, tasks] = [this.#approvers(plan), this.#tasksOfPlan(plan)];
    // A single line about later tasks needs no section of its own.
    await showSections(screen, [approvers, tasks], approvers.length + tasks.length > 1 ? 'below' : undefined);
    // A question or the runs follow.
    if (plan.next === undefined && options.asks === undefined) await screen.text('\n');
  }

  async showResult(result: MigrationDocument): Promise<void> {
    const [screen, { verbose }] = [this.#screen, this.#options];
    const { check, state, runs, unlisted, cutOverKeys = 0, advice = [] } = result;
    const isFirst = this.#said.size === 0 && runs.length === 0;
    const isIdle = runs.length + cutOverKeys === 0 && state === 'done' && unlisted === undefined;
    const cutOver = `Recorded: your applications no longer use ${quantity(cutOverKeys, 'replaced key')}.`;
    const done = [
      ...(isIdle ? ['There is nothing to do.'] : []),
      ...(cutOverKeys === 0 ? [] : [cutOver]),
      ...writtenFiles(result, verbose),
      ...advice,
    ];
    const sections = [
      this.#head(result),
      this.#table(result, []),
      this.#blocks(result),
      [...done.flatMap((text) => paragraph(screen, text)), ...(check === null ? [] : verdictSection(screen, check))],
      notesSection(screen, this.#unsaid(check === null ? [] : presentNotes(check, verbose))),
      this.#approvers(result),
      workForPeople(screen, result, { verbose, isShown: (task) => this.#said.has(identityOf(task)) }),
    ];
    await showSections(screen, sections, isFirst ? undefined : 'below');
  }

  #head({ migration, from, to, wave, simulated, standing, digest }: MigrationDocument): Section {
    const { styles } = this.#screen;
    const title = `Migration ${migration}: ${from} to ${to}${wave === null ? '' : `, wave ${wave}`}`;
    const mark =
      simulated.length === 0 ? '' : `  ${styles.yellow(escapeControls(`SIMULATED: ${simulated.join(', ')}`))}`;
    const states = Object.entries(KEY_STATES).flatMap(([name, [one, several = one]]) => {
      const many = standing?.[name as keyof typeof KEY_STATES] ?? 0;
      return many === 0 ? [] : quantity(many, one, several);
    });
    return this.#unsaid([
      styles.bold(escapeControls(title)) + mark,
      ...(digest === undefined ? [] : [`Digest ${digest}`]),
      ...(states.length === 0 ? [] : paragraph(this.#screen, `Keys on ${from}: ${states.join('; ')}.`)),
    ]);
  }

  #table(document: MigrationDocument, work: readonly Group[]): Section {
    const { styles } = this.#screen;
    const others = [...heldGroups(document, styles), ...groupsWithoutCopy(document, this.#options, styles)];
    return groupLines(this.#screen, [...work, ...this.#unsaid(others)]);
  }

  #blocks({ stages }: MigrationDocument): Section {
    return blockedSection(this.#screen, this.#unsaid(stages.flatMap(({ isLater, blocks }) => (isLater ? [] : blocks))));
  }

  /** The row of a shipped playbook says enough, unless the operator asks for more. */
  #effectsOf({ effects = [], isOwnPlaybook, isLater }: StageDocument): readonly string[] {
    const { verbose, items } = this.#options;
    return isOwnPlaybook || verbose || items ? [...effects, ...(isLater ? [LATER_EFFECTS] : [])] : [];
  }

  async #showKeys({ stages }: MigrationDocument): Promise<void> {
    const screen = this.#screen;
    if (stages.some(({ stage, keys, summary }) => stage === 'retire-3' && keys === undefined && summary.move > 0))
      await screen.result(screen.styles.dim('To list every key, add --items.'));
    for (const { stage, will, keys } of stages)
      if (keys !== undefined)
        await (await import('./step-keys-view.ts')).showStepKeys(screen, keys, ({ unused }) => {
          if (stage === 'retire-1') return RETIREMENT_STEPS['encryption-off'].will;
          if (stage !== 'retire-2') return will;
          return RETIREMENT_STEPS[unused === undefined ? 'decryption-off' : 'unused'].will;
        });
  }

  #approvers({ stages }: MigrationDocument): Section {
    const [shortage] = this.#unsaid(stages.flatMap(({ approverShortage }) => approverShortage ?? []));
    return approverSection(this.#screen, shortage);
  }

  #tasksOfPlan(plan: MigrationDocument): Section {
    const [screen, { verbose, yes, asks = [] }] = [this.#screen, this.#options];
    const { openWork, next, standing, edit } = plan;
    const isEnding = next !== undefined;
    if (standing !== undefined) return workForPeople(screen, plan, { verbose });
    if (openWork === undefined)
      return titled(screen.styles.bold('The migration will ask for this'), numbered(screen, asks));
    if (!isEnding && yes) return [];
    // A plan that waits for its confirmation leaves most questions to the end of its command.
    const tasks = openWork.map((task) =>
      isEnding && !IN_ROWS.includes(task.what) ? task : { ...task, brief: task.brief ?? briefOf(task.what) },
    );
    const due = tasks.filter(({ brief }) => brief === undefined);
    for (const task of due) this.#said.add(identityOf(task));
    // An escrow device should have its copies before the keys move.
    const needsEdit = verbose || due.length > 0 || openWork.some(({ what }) => what === 'escrow-device');
    return [...taskSection(screen, tasks, verbose), ...editLines(screen, isEnding && needsEdit ? edit : undefined)];
  }
}

/** The rows of their stages name the options for these tasks. */
const IN_ROWS: readonly string[] = ['plaintext', 'file-cut-over'];

/** Each state has its words for one key, and for several if they differ. */
const KEY_STATES = {
  inUse: ['still encrypts or signs', 'still encrypt or sign'],
  decryptOnly: ['only decrypts or verifies', 'only decrypt or verify'],
  switchedOff: ['disabled'],
  working: ['still works, and cannot be disabled', 'still work, and cannot be disabled'],
  statedUnused: ['still works, but is stated to be unused', 'still work, but are stated to be unused'],
  destroyed: ['destroyed'],
  stillNeeded: ['still needed'],
} as const;

function notesOf(
  { stages }: MigrationDocument,
  working: readonly StageDocument[],
  isVerbose = false,
): readonly string[] {
  const copiesObjects = stages.some(({ stage }) => stage === 'objects');
  const known = working.filter(({ isLater, stage }) => !isLater || isConverting(stage));
  const general = known.flatMap((stage) => [
    ...(isVerbose ? stage.notes : stage.stageNotes),
    ...(copiesObjects ? [] : stage.leftBehind),
  ]);
  // Several stages can say the same about their keys.
  const parts = isVerbose ? [] : known.flatMap(({ keyNotes, noun }) => keyNotes.map((each) => ({ ...each, noun })));
  const aboutItems = [...groupBy(parts, ({ note }) => note)].map(([note, all]) => {
    const [many, names] = [
      all.reduce((sum, each) => sum + each.count, 0),
      all.flatMap((each) => each.names).slice(0, 3),
    ];
    return `${quantity(many, all[0]?.noun ?? 'key')} (${names.join(', ')}${many > names.length ? ', …' : ''}): ${note}`;
  });
  return [...new Set(general), ...aboutItems];
}

/** People read the notes once: in the plan that they confirm, or that they save and sign. */
function placeOfNotes({ next, digest, openWork }: MigrationDocument, hasWaves: boolean): string | undefined {
  if (digest === undefined) return hasWaves && next !== undefined ? 'The plans of the waves have' : undefined;
  const isAboutToRun = next === undefined && openWork !== undefined;
  return isAboutToRun ? 'The saved plan has' : undefined;
}

const identityOf = ({ what, count: many, objects }: OpenTask): string => JSON.stringify([what, many, objects]);

const updateOfList = ({ stage }: StageDocument): string =>
  stage === 'cut-over' ? 'The new manifest will be brought up to date.' : 'The manifest will be read again.';

function writtenFiles({ requests = [], publicKeyFiles = [] }: MigrationDocument, isVerbose = false): readonly string[] {
  if (!isVerbose && requests.length > 1) {
    const also = publicKeyFiles.length === 0 ? '' : ` and ${quantity(publicKeyFiles.length, 'public key')}`;
    return [`${quantity(requests.length, 'CSR')}${also} written into the folder ${dirname(requests[0] ?? '')}.`];
  }
  const lines = requests.map((path) => `CSR written: ${path}`);
  if (publicKeyFiles.length > 0)
    lines.push(`Public ${publicKeyFiles.length === 1 ? 'key' : 'keys'} written: ${firstNames(publicKeyFiles, 3)}`);
  return lines;
}
