/** Shows the plan and the result of `migrate` and `retire`, each on one screen. */

import { dirname } from 'node:path';
import { WHAT_A_STATEMENT_IS } from '../../gate/grounds.ts';
import { willExpose } from '../../operations/migration/stages/stage-status.ts';
import type { MigrationDocument, OpenTask, StageDocument } from '../../operations/report/documents.ts';
import { BRIEF } from '../../operations/status/task-words.ts';
import { isConverting, needsCutOver } from '../../playbook/stages.ts';
import { count, quantity } from '../../primitives/encoding/quantities.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { DIFF_TITLE } from '../../records/plans/difference-sentences.ts';
import { LATER_EFFECTS } from '../../records/plans/effects.ts';
import { furtherDifferences } from '../../records/plans/final-sentences.ts';
import { obstacleSentences } from '../../records/plans/trial-sentences.ts';
import { RETIREMENT_STEPS } from '../../records/plans/work.ts';
import { escapeControls } from '../terminal/display-width.ts';
import type { Screen } from '../terminal/screen.ts';
import type { Styles } from '../terminal/styles.ts';
import { showMissingApprovers } from './missing-approvers.ts';
import { isShort as isShortOn, showEdit, showNumbered, showOpenWork, showWorkForPeople } from './next-view.ts';
import { shortenRepeated } from './shown-notes.ts';

export interface MigrationViewOptions {
  /** The path of the migration's file. */
  readonly migration?: string;
  /** The state directory, which remembers the notes that a terminal has shown. */
  readonly home?: string;
  readonly cutOver?: boolean;
  readonly allowPlaintext?: boolean;
  /** For a plan file: what the migration was going to ask for when the plan was made. */
  readonly asks?: readonly string[] | undefined;
  /** If false, a terminal gets only what the answer depends on. Files and pipes always get the whole plan. */
  readonly verbose?: boolean;
  readonly items?: boolean | undefined;
}

/** `first` stands directly below the title. */
function headLines(document: MigrationDocument, styles: Styles, first: readonly string[] = []): string[] {
  const { migration, from, to, wave, simulated, standing, digest } = document;
  const title = `Migration ${migration}: ${from} to ${to}${wave === null ? '' : `, wave ${wave}`}`;
  const words = {
    inUse: 'still encrypt or sign',
    decryptOnly: 'only decrypt or verify',
    switchedOff: 'disabled',
    working: 'still work, and nobody can disable them',
    statedUnused: 'still work, but are stated to be unused',
    destroyed: 'destroyed',
    stillNeeded: `still needed on ${from}`,
  } as const;
  const rows = Object.entries(words).flatMap(([name, text]) => {
    const number = standing?.[name as keyof typeof words] ?? 0;
    return number === 0 ? [] : [`${count(number).padStart(9)}  ${text}`];
  });
  if (rows.length > 0) rows.unshift(escapeControls(`The keys of the migration on ${from}:`));
  const mark = simulated.length === 0 ? '' : `  ${styles.yellow(`SIMULATED: ${simulated.join(', ')}`)}`;
  return [
    styles.bold(escapeControls(title)) + mark,
    ...(digest === undefined ? [] : [`Digest ${digest}`]),
    ...first,
    ...rows,
  ];
}

/** Public keys encrypt too, so step 1 changes some of them. No total counts them as keys. */
export function retiredAmount({ summary, publicKeys, stage, workingKeys = 0 }: StageDocument): string {
  const [move, { duplicate }] = [summary.move - (stage === 'retire-2' ? workingKeys : 0), summary];
  if (publicKeys === 0) return quantity(move || duplicate, 'key');
  const publics = quantity(publicKeys, 'public key');
  return move === publicKeys ? publics : `${quantity(move - publicKeys, 'key')} and ${publics}`;
}

const RETIREMENT_VERBS: Readonly<Record<string, string>> = {
  'retire-1': RETIREMENT_STEPS['encryption-off'].will,
  'retire-2': RETIREMENT_STEPS['decryption-off'].will,
};

/** Explains why a step of the retirement skips some of its keys. */
function unchangedLines({ stage, summary: { duplicate } }: StageDocument): string[] {
  if (duplicate === 0) return [];
  const [has, needs] = duplicate === 1 ? ['has', 'needs'] : ['have', 'need'];
  if (stage === 'retire-1')
    return [`  ${quantity(duplicate, 'object')} ${needs} no change, such as a public key that only verifies.`];
  if (stage !== 'retire-2') return [];
  return [
    `  ${quantity(duplicate, 'key')} ${has} no use left to disable, such as a key that only signed. The run counts such a key as skipped, and starts its waiting time too.`,
  ];
}

function listLine({ stage, playbook }: StageDocument): string {
  const work = stage === 'cut-over' ? 'The new manifest will be brought up to date' : 'The manifest will be read again';
  return escapeControls(`  ${work} (${playbook})`);
}

function stageLine(stage: StageDocument, { cutOver, allowPlaintext }: MigrationViewOptions): string {
  const { playbook, renamed, quorum, isLater } = stage;
  const details = [playbook, ...(isLater ? [] : Object.keys(stage.mechanisms))];
  // A retirement renames nothing. The new names are those of the copies.
  if (renamed > 0 && !stage.stage.startsWith('retire')) details.push(`${count(renamed)} with new names`);
  if (willExpose(stage)) details.push(allowPlaintext ? 'in plaintext' : 'needs --allow-plaintext');
  if (stage.mayExposePlaintext) details.push('inside the devices if the new keys allow it');
  if (needsCutOver(stage.stage) && !cutOver) details.push('needs --cut-over');
  if (quorum > 0) details.push(`waits for ${quantity(quorum, 'signature')}`);
  return `  ${isLater ? 'then ' : ''}${stageWork(stage)} (${details.join(', ')})`;
}

/** The line of a shipped playbook says enough, unless the operator asks for more. */
function effectsOf({ effects = [], isOwnPlaybook, isLater }: StageDocument, options: MigrationViewOptions): string[] {
  if (!isOwnPlaybook && !options.verbose && !options.items) return [];
  return [...effects, ...(isLater ? [LATER_EFFECTS] : [])].map((line) => `    ${line}`);
}

export function stageWork(stage: StageDocument): string {
  const retiring = RETIREMENT_VERBS[stage.stage];
  const { workingKeys = 0, summary } = stage;
  if (retiring !== undefined && workingKeys > 0) {
    const recorded = `${quantity(workingKeys, 'key')} will ${RETIREMENT_STEPS.unused.will}`;
    return workingKeys === summary.move ? recorded : `${retiredAmount(stage)} will ${retiring}, and ${recorded}`;
  }
  if (retiring !== undefined) return `${retiredAmount(stage)} will ${retiring}`;
  const amount = quantity(stage.expected ?? summary.move, stage.stage === 'replace-pairs' ? 'key pair' : stage.noun);
  if (stage.stage === 'escrow') return `${amount} will be copied to the escrow device ${stage.device}`;
  if (stage.stage === 'limits') return `${amount} will get the limits of the old Vault`;
  if (stage.stage === 'rotation') return `${amount} will begin to rotate in the new Vault`;
  return `${amount} will ${stage.will}`;
}

const groupText = (group: StageDocument['blocked'][number], noun: string): string =>
  `${quantity(group.count, noun)} (${group.examples.join(', ')}${group.count > group.examples.length ? ', …' : ''}): ${group.reason}`;

/** A reason stands once, with its count. */
function blockLines({ stages }: MigrationDocument, styles: Styles): string[] {
  const lines = stages.flatMap(({ isLater, blocks, blocked, summary, noun }) => {
    if (isLater) return [];
    const others = summary.block - blocked.reduce((sum, group) => sum + group.count, 0);
    return [
      ...blocks,
      ...blocked.map((group) => groupText(group, noun)),
      ...(others > 0 ? [`${quantity(others, noun)} for other reasons`] : []),
    ].map((text) => `${styles.red('Blocked:')} ${escapeControls(text)}`);
  });
  return [...new Set(lines)];
}

/** Only a change of the playbook or of a decision brings these items further. */
const skippedLines = ({ stages }: MigrationDocument, styles: Styles): string[] => [
  ...new Set(
    stages.flatMap(({ skipped, noun }) =>
      skipped
        .filter(({ causes }) => causes?.some((code) => code === 'work-left-out' || code === 'left-key'))
        .map((group) => `${styles.yellow('Skipped:')} ${escapeControls(groupText(group, noun))}`),
    ),
  ),
];

const appearedLines = ({ appeared = [] }: MigrationDocument, styles: Styles): string[] =>
  appeared.map((group) => `${styles.yellow('Not touched:')} ${escapeControls(groupText(group, 'item'))}`);

const noteLines = (notes: readonly string[], styles: Styles): string[] =>
  [...new Set(notes)].map((note) => `${styles.yellow('Note:')} ${escapeControls(note)}`);

/** People sign a saved plan, and agree to the plan of a retirement, so those always have their whole notes. */
async function notesToShow(
  screen: Screen,
  notes: readonly string[],
  document: MigrationDocument,
  options: MigrationViewOptions,
): Promise<readonly string[]> {
  const { migration, digest, standing, stages, runs } = document;
  const isDecisive = runs.length === 0 && stages.length > 0 && (digest ?? standing) !== undefined;
  const [{ width }, { home, verbose }] = [screen, options];
  if (width === null || home === undefined || verbose || isDecisive) return notes;
  return await shortenRepeated(notes, { home, migration, cells: width - 'Note: '.length });
}

/** Several stages can say the same about their keys, and the sentence then stands once. */
function mergedNotes(sentences: readonly string[], stages: readonly StageDocument[]): readonly string[] {
  const counted = stages.flatMap(({ keyNotes = [] }) => keyNotes);
  const parts = [...new Set(sentences)].map(
    (sentence) => counted.find((each) => each.sentence === sentence) ?? { sentence, note: sentence, count: 0 },
  );
  return [...groupBy(parts, ({ note }) => note)].flatMap(([note, group]) => {
    if (group.length === 1) return group.map(({ sentence }) => sentence);
    const keys = group.reduce((sum, each) => sum + each.count, 0);
    return `${quantity(keys, 'key')}: ${note}`;
  });
}

/** If several stages have such sentences, each names its playbook, because the stages have different keys. */
function differenceLines(stages: readonly StageDocument[], isVerbose: boolean, isShort: boolean): string[] {
  const sentencesOf = (stage: StageDocument): readonly string[] =>
    isShort ? furtherDifferences({ differences: stage.diff }) : (isVerbose ? stage : stage.notable).differences;
  const differing = stages
    .map((stage) => ({ playbook: stage.playbook, sentences: sentencesOf(stage) }))
    .filter(({ sentences }) => sentences.length > 0);
  const lines = differing.flatMap(({ playbook, sentences }) =>
    sentences.map((sentence) => ({ sentence, end: differing.length > 1 ? ` (${playbook})` : '' })),
  );
  return [...new Set(lines.map(({ sentence, end }) => `${sentence}${end}`))];
}

export async function showMigrationPlan(
  screen: Screen,
  plan: MigrationDocument,
  options: MigrationViewOptions,
): Promise<void> {
  const { styles } = screen;
  const isShort = isShortOn(screen, options);
  const working = plan.stages.filter(({ isLater, summary }) => isLater || summary.move > 0);
  const final = (plan.cannotBeUndone ?? working.flatMap((stage) => stage.cannotBeUndone)).map(
    (sentence) => `${styles.red('Cannot be undone:')} ${escapeControls(sentence)}`,
  );
  const differences = differenceLines(working, options.verbose === true, isShort);
  const copiesObjects = plan.stages.some(({ stage }) => stage === 'objects');
  const notes = working.flatMap((stage) =>
    stage.isLater && !isConverting(stage.stage)
      ? []
      : [...(isShort ? stage.notable : stage).notes, ...(copiesObjects ? [] : stage.leftBehind)],
  );
  notes.push(...obstacleSentences(...plan.stages.flatMap(({ isLater, trials }) => (isLater ? [] : [trials]))));
  const work = [
    ...working.flatMap((stage) => [stageLine(stage, options), ...effectsOf(stage, options)].map(escapeControls)),
    // These steps have work even if they change no key.
    ...plan.stages.flatMap(unchangedLines),
    ...plan.stages.filter(({ onlyUpdatesList }) => onlyUpdatesList).map(listLine),
  ];
  const lines = [
    ...headLines(plan, styles, final),
    ...(work.length === 0 ? ['  There is nothing to do now.'] : work),
    ...(differences.length === 0 ? [] : [DIFF_TITLE, ...differences.map((line) => `  ${escapeControls(line)}`)]),
    ...noteLines(await notesToShow(screen, isShort ? mergedNotes(notes, working) : notes, plan, options), styles),
    ...blockLines(plan, styles),
    ...skippedLines(plan, styles),
    ...appearedLines(plan, styles),
    ...(plan.withoutStage ?? []).map(
      (group) =>
        `${styles.yellow(`Stays on ${escapeControls(plan.from)}:`)} ${escapeControls(groupText(group, 'key'))}`,
    ),
  ];
  if (working.some(({ stage, keys }) => stage === 'retire-3' && keys === undefined))
    lines.push(styles.dim('To list every key, add --items.'));
  await screen.result(lines.join('\n'));
  for (const { stage, will, keys } of plan.stages)
    if (keys !== undefined)
      await (await import('./step-keys-view.ts')).showStepKeys(screen, keys, ({ unused }) =>
        stage === 'retire-2' && unused !== undefined ? RETIREMENT_STEPS.unused.will : (RETIREMENT_VERBS[stage] ?? will),
      );
  await showMissingApprovers(screen, shortageIn(plan));
  await showAsks(screen, plan, options);
}

const shortageIn = ({ stages }: MigrationDocument): StageDocument['approverShortage'] =>
  stages.find(({ approverShortage }) => approverShortage !== undefined)?.approverShortage;

/** The stages with which a wave begins. */
const FIRST_STAGES: readonly string[] = ['escrow', 'move', 'replace', 'replace-pairs'];

/** A later plan that waits for its confirmation leaves the list out, because its command ends with one. */
async function showAsks(screen: Screen, plan: MigrationDocument, options: MigrationViewOptions): Promise<void> {
  const asks = options.asks?.map((text) => ({ text })) ?? [];
  const { stages, openWork, next, standing } = plan;
  if (standing !== undefined) return await showWorkForPeople(screen, plan, options);
  const isFirst = stages.some(({ stage, summary }) => FIRST_STAGES.includes(stage) && summary.move > 0);
  const isOnlyShown = next !== undefined || openWork === undefined;
  if ((openWork ?? asks).length === 0 || !(isFirst || isOnlyShown)) return;
  if (openWork !== undefined && isShortOn(screen, options)) return await showShortAsks(screen, plan, isFirst);
  await screen.result(screen.styles.bold('The migration will ask for this:'));
  if (openWork === undefined) await showNumbered(screen, asks);
  else await showOpenWork(screen, plan);
}

/** A plan that waits for its confirmation only names the tasks, because its command ends with those that are due. */
async function showShortAsks(
  screen: Screen,
  { openWork = [], edit, next }: MigrationDocument,
  isFirst: boolean,
): Promise<void> {
  const isEnding = next !== undefined;
  const briefOf = ({ what, brief }: OpenTask): string | undefined =>
    // The line of its stage names this option already.
    isEnding && !(isFirst && what === 'plaintext') ? brief : BRIEF[what];
  const due = openWork.filter((task) => briefOf(task) === undefined);
  const later = openWork.flatMap((task) => briefOf(task) ?? []);
  if (due.length > 0) await screen.result(screen.styles.bold('The migration needs this now:'));
  await showNumbered(screen, due);
  const rest = isFirst
    ? `The migration will ask for: ${later.join('; ')}.`
    : `${quantity(later.length, 'more task')} will follow.`;
  if (later.length > 0) await screen.result(`${rest} --verbose says more.`);
  // An escrow device should have its copies before the keys move.
  const needsEdit = due.length > 0 || openWork.some(({ what }) => what === 'escrow-device');
  if (isEnding && needsEdit) await showEdit(screen, edit);
}

/** `shownPlan` is the plan that the operator has just seen. */
export async function showMigrationResult(
  screen: Screen,
  result: MigrationDocument,
  shownPlan: MigrationDocument | undefined,
  options: MigrationViewOptions,
): Promise<void> {
  const { styles } = screen;
  const [isPlanShown, isShort] = [shownPlan !== undefined, isShortOn(screen, options)];
  const leftOut = isShort
    ? [...(result.check?.laterNotes ?? []), ...(shownPlan ? blockLines(shownPlan, styles) : [])]
    : [];
  const isNew = (line: string): boolean => !leftOut.includes(line);
  const { check, state, runs, requests = [], publicKeyFiles = [], unlisted, cutOverKeys = 0 } = result;
  const isIdle = runs.length + cutOverKeys === 0 && state === 'done' && unlisted === undefined;
  const cutOver = `${styles.green('Recorded:')} your applications no longer use ${quantity(cutOverKeys, 'replaced key')}.`;
  const lines = [
    ...(isPlanShown ? [] : headLines(result, styles)),
    ...(isIdle ? ['There is nothing to do.'] : []),
    ...(cutOverKeys === 0 ? [] : [cutOver]),
    ...writtenLines(requests, publicKeyFiles, isShort).map(escapeControls),
    ...(result.advice ?? []).map(escapeControls),
    ...(check === null ? [] : [styles.bold(escapeControls(check.sentence)), ...check.problems.map(escapeControls)]),
    ...(check?.grounds?.sentences ?? []),
    ...(check?.grounds?.statements ? [WHAT_A_STATEMENT_IS] : []),
    ...noteLines(await notesToShow(screen, check?.notes.filter(isNew) ?? [], result, options), styles),
    ...blockLines(result, styles).filter(isNew),
    ...skippedLines(result, styles),
    ...(isPlanShown ? [] : appearedLines(result, styles)),
  ];
  if (lines.length > 0) await screen.result(lines.join('\n'));
  if (!isPlanShown) await showMissingApprovers(screen, shortageIn(result));
  await showWorkForPeople(screen, result, { ...options, isWaiting: result.waitingFor.length > 0 });
}

function writtenLines(requests: readonly string[], publicKeys: readonly string[], isShort: boolean): readonly string[] {
  if (isShort && requests.length > 1) {
    const also = publicKeys.length === 0 ? '' : ` and ${quantity(publicKeys.length, 'public key')}`;
    return [`${quantity(requests.length, 'CSR')}${also} written into the folder ${dirname(requests[0] ?? '')}.`];
  }
  const lines = requests.map((path) => `CSR written: ${path}`);
  if (publicKeys.length > 0)
    lines.push(`Public ${publicKeys.length === 1 ? 'key' : 'keys'} written: ${firstNames(publicKeys, 3)}`);
  return lines;
}
