/** Shows the plan of one playbook: on one screen, or with all its steps, inputs and items. */

import { serialText } from '../../device/serial-numbers.ts';
import { planJson } from '../../operations/report/plan-json.ts';
import { declaredInputs, finalSentences, notableNotes } from '../../plan/forecast/highlights.ts';
import { asksForAll } from '../../plan/selection/missed-keys.ts';
import { canaryName } from '../../playbook/canary-kinds.ts';
import { count, duration, quantity } from '../../primitives/encoding/quantities.ts';
import { capitalised } from '../../primitives/encoding/wording.ts';
import { keyKind } from '../../primitives/keys/key-record.ts';
import { splitWarnings } from '../../records/plans/causes.ts';
import { differencesAsJson } from '../../records/plans/difference-sentences.ts';
import { CANARY, effectLines, effectsOfItem } from '../../records/plans/effects.ts';
import { newNameInWords } from '../../records/plans/key-list.ts';
import {
  approverShortage,
  mechanismSentences,
  type Plan,
  type PlanDevice,
  type PlanHead,
  type PlanItem,
  type PlanStepLine,
  playbookFileText,
  unusedFileNotes,
} from '../../records/plans/model.ts';
import { obstacleSentences } from '../../records/plans/trial-sentences.ts';
import { exposureOf, nothingToDo, nounOf, sourceFate, verbsOf } from '../../records/plans/work.ts';
import { escapeControls, folded } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import type { Styles } from '../terminal/styles.ts';
import type { Cell, Column } from '../terminal/table.ts';
import { diffSection } from './components/diff.ts';
import { type Group, groupLines } from './components/groups.ts';
import { groupsByReason } from './components/reasons.ts';
import { bullets, cannotBeUndone, notesSection, type Section, showSections, titled } from './components/sections.ts';
import { deviceKind } from './device-kind.ts';
import { LABEL, labelOfItem, REASON_COLUMN, showTable } from './item-table.ts';
import { approverSection } from './missing-approvers.ts';

export interface PlanViewOptions {
  readonly json: boolean;
  /** If true, shows the whole plan, with all items. */
  readonly items: boolean;
  /** If true, shows the whole plan, with its first items. */
  readonly verbose?: boolean;
}

export async function printPlan(screen: Screen, plan: Plan, options: PlanViewOptions): Promise<void> {
  if (options.json) return await screen.json(planJson(plan));
  if (options.verbose || options.items) await showWholePlan(screen, plan, options);
  else await showSections(screen, shortPlan(screen, plan));
  await showSections(screen, [approverSection(screen, approverShortage(plan.head))], 'below');
}

/** Without `--items`, at most this many blocked and this many moving items are shown. */
const SHOWN = 40;

/** The summary comes last, because the question whether to run the plan follows it. */
async function showWholePlan(
  screen: Screen,
  { head, items }: Plan,
  { items: allItems, verbose }: PlanViewOptions,
): Promise<void> {
  const { styles } = screen;
  const noun = items[0]?.source.kind === 'file' ? 'file' : nounOf(head);
  const nouns = `${noun}s`;
  const heading = capitalised(nouns);
  const of = (...actions: readonly PlanItem['action'][]) => items.filter(({ action }) => actions.includes(action));
  const missed = asksForAll(head) ? of('skip') : [];
  const others = missed.length > 0 ? of('duplicate') : of('skip', 'duplicate');
  await showLines(screen, [
    ...titleLines(head, styles, true),
    '',
    ...deviceLines(head.devices, styles),
    ...(head.devices.length === 0 ? [] : ['']),
    ...inputLines(head, styles),
    ...stepLines(`Before the ${nouns}:`, head.prepare, styles),
    ...stepLines(canaryTitle(head), canaryLines(head), styles),
    ...stepLines(`For each ${noun}:`, head.each, styles),
    ...stepLines(`After each ${noun}, even if it failed:`, head.afterEach ?? [], styles),
    ...stepLines('At the end:', head.finally, styles),
    ...mechanismSentences(head).flatMap((sentence, at, { length }) => [
      escapeControls(sentence),
      ...(at === length - 1 ? [''] : []),
    ]),
    ...section('Effects:', effectLines(head.effects), styles),
  ]);
  await showSections(screen, [
    diffSection(screen, differencesAsJson(head), verbose),
    cannotBeUndone(screen, finalSentences(head)),
    notesSection(screen, notesOf(head, head.warnings)),
  ]);
  await screen.text('\n');
  await showItems(screen, styles.red(`Blocked ${nouns}:`), of('block'), allItems);
  const verbs = verbsOf(head);
  const will = head.blocks.length > 0 ? 'would' : 'will';
  await showItems(screen, `${heading} that ${will} ${verbs.will}:`, of('move'), allItems);
  if (allItems) await resultLines(screen, itemEffectLines(head, of('move'), noun, styles));
  await showItems(screen, styles.red(`${heading} that will be missing:`), missed, allItems);
  if (allItems) await showItems(screen, `Not ${verbs.not}:`, others, allItems);
  else if (others.length > 0)
    await resultLines(screen, [...groupLines(screen, byReason({ title: 'skip', noun }, others)), '']);
  await showLines(screen, closingLines(head, nouns, styles));
}

async function showLines(screen: Screen, lines: readonly string[]): Promise<void> {
  if (lines.length > 0) await screen.result(lines.join('\n'));
}

async function showItems(screen: Screen, title: string, items: readonly PlanItem[], allItems: boolean): Promise<void> {
  if (items.length === 0) return;
  const { styles } = screen;
  const shown = allItems ? items : items.slice(0, SHOWN);
  const isOfFiles = shown[0]?.source.kind === 'file';
  const columns = isOfFiles
    ? [{ ...LABEL, title: 'FILE' }, { title: 'SIZE' }]
    : [LABEL, ID, { title: 'TYPE' }, { title: 'KCV' }];
  const hasReasons = shown.some((item) => reasonsOf(item) !== '');
  await showLines(screen, [styles.bold(title)]);
  const rows = shown.map((item) => itemRow(item, screen.withOptions(reasonsOf(item))));
  await showTable(screen, hasReasons ? [...columns, REASON_COLUMN] : columns, rows);
  if (items.length > shown.length)
    await showLines(screen, [styles.dim(`… and ${count(items.length - shown.length)} more; --items shows all`)]);
  await showLines(screen, ['']);
}

const byReason = (heading: Pick<Group, 'title' | 'noun' | 'paint'>, items: readonly PlanItem[]): readonly Group[] => {
  const rowsOf = (isDone: boolean): readonly Group[] =>
    groupsByReason(
      heading,
      items.filter(({ action }) => (action === 'duplicate') === isDone),
      (item) => [labelOfItem(item), item.reason ?? ''],
      // The reason of each item that is done names its own copy.
      isDone ? 1 : undefined,
    );
  return [...rowsOf(true), ...rowsOf(false)];
};

function itemGroups({ head, items }: Plan, noun: string, styles: Styles): readonly Group[] {
  const having = (action: PlanItem['action']): readonly PlanItem[] => items.filter((item) => item.action === action);
  const moving = having('move');
  const renamed = moving.filter(({ source }) => source.kind === 'key' && source.newName).length;
  const details = [...Object.keys(head.mechanisms ?? {}), ...(renamed === 0 ? [] : [`${count(renamed)} renamed`])];
  const work = { title: verbsOf(head).ask.toLowerCase(), noun, count: moving.length, remark: details.join(', ') };
  const skipped = asksForAll(head) ? { title: 'missing', paint: styles.red } : { title: 'skip' };
  return [
    { ...work, names: moving.slice(0, NAMED).map(labelOfItem) },
    ...byReason({ title: 'skip', noun }, having('duplicate')),
    ...byReason({ ...skipped, noun }, having('skip')),
    ...byReason({ title: 'blocked', paint: styles.red, noun }, having('block')),
  ].filter((group) => group.count > 0);
}

const NAMED = 3;

/** The plan for one screen: the devices, the counts, and everything that is lost, deleted or blocked. */
function shortPlan(screen: Screen, plan: Plan): readonly Section[] {
  const [{ head, items }, { styles }] = [plan, screen];
  const noun = items[0]?.source.kind === 'file' ? 'file' : nounOf(head);
  const steps = [...head.prepare, ...head.each, ...(head.afterEach ?? []), ...head.finally];
  // Without items, the steps are all that the plan does.
  const weighty = steps.filter(
    (step) => items.length === 0 || step.quorum !== undefined || (step.pointOfNoReturn && step.deletes !== 'temporary'),
  );
  const declared = declaredInputs(head);
  const inputs = Object.entries(head.inputs)
    .filter(([name, value]) => (name === 'prefix' && value !== '') || value !== declared[name]?.default)
    .map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  const notes = [
    ...splitWarnings(head, 'public-halves')[1],
    ...obstacleSentences(head.trials ?? []),
    ...notableNotes(plan, noun).sentences,
  ];
  const effects = effectLines(head.effects?.filter(({ what }) => what !== CANARY));
  const fitted = (lines: readonly string[]): Section =>
    lines.flatMap((line) => folded(screen.withOptions(line), screen.width));
  return [
    fitted([
      ...titleLines(head, styles),
      ...deviceLines(head.devices, styles),
      ...(inputs.length === 0 ? [] : [escapeControls(`Inputs: ${inputs.join(', ')}`)]),
    ]),
    groupLines(screen, itemGroups(plan, noun, styles)),
    fitted(stepLines('Steps to know about', weighty, styles)),
    titled(styles.bold('Effects'), bullets(screen, effects)),
    diffSection(screen, differencesAsJson(head)),
    cannotBeUndone(screen, finalSentences(head)),
    notesSection(screen, notesOf(head, notes)),
    fitted([
      styles.dim('--verbose shows all steps, inputs and notes, and --items all keys.'),
      ...closingLines(head, `${noun}s`, styles),
    ]),
  ];
}

/** The path matters only if the playbook is not the one that comes with keyferry. */
const titleLines = (head: PlanHead, styles: Styles, hasPath = head.playbookFile?.isShipped === false): Section => [
  `${styles.bold(`Plan: ${escapeControls(head.title)}`)} ${styles.dim(`(${escapeControls(head.playbook)})`)}`,
  `Digest ${head.digest}`,
  ...(hasPath && head.playbookFile ? [`Playbook ${escapeControls(playbookFileText(head.playbookFile))}`] : []),
];

const ID: Column = { title: 'ID', shrinkTo: 9, cut: 'middle' };

const reasonsOf = ({ reason, notes, source }: PlanItem): string =>
  [reason, ...(source.kind === 'key' ? [newNameInWords(source), source.mechanism] : []), ...notes]
    .filter((text) => typeof text === 'string')
    .join('; ');

function itemRow(item: PlanItem, reasons: string): readonly Cell[] {
  const { source, label } = item;
  if (source.kind === 'file') return [label, `${count(source.size)} bytes`, reasons];
  const { id, kcv } = source.record;
  return [labelOfItem(item), id === '' ? '-' : id, keyKind(source.record), kcv ?? '-', reasons];
}

function deviceLines(devices: readonly PlanDevice[], styles: Styles): string[] {
  return devices.map((device) => {
    const name = device.name === device.role ? device.role : `${device.role} → ${device.name}`;
    const trust = device.trust === 'hardware' ? styles.green('hardware') : styles.yellow(device.trust.toUpperCase());
    return `  ${styles.bold(escapeControls(name))}  ${deviceKind(device)}, token "${escapeControls(device.label)}", serial ${escapeControls(serialText(device.serial))}  ${trust}`;
  });
}

/** Shows each input with the description from the playbook, which says what the value means. */
function inputLines(head: PlanHead, styles: Styles): string[] {
  const inputs = Object.entries(head.inputs);
  if (inputs.length === 0) return [];
  const declared = declaredInputs(head);
  const lines = inputs.map(([name, value]) => {
    const text = typeof value === 'string' && value !== '' ? value : JSON.stringify(value);
    const description = declared[name]?.description;
    const meaning = typeof description === 'string' ? `  ${styles.dim(escapeControls(description))}` : '';
    return `  ${escapeControls(name)}: ${styles.cyan(escapeControls(text))}${meaning}`;
  });
  return [styles.bold('Inputs:'), ...lines, ''];
}

function stepLines(title: string, steps: readonly PlanStepLine[], styles: Styles): string[] {
  if (steps.length === 0) return [];
  const lines = steps.map((step) => {
    const { quorum, object } = step;
    const isTemporary = step.deletes === 'temporary';
    const final = step.pointOfNoReturn && !isTemporary ? ` ${styles.red('(cannot be undone)')}` : '';
    const what = object === undefined ? '' : `: ${escapeControls(object)}${isTemporary ? ' (temporary)' : ''}`;
    const approval = quorum === undefined ? '' : ` ${styles.yellow(`(waits for ${quantity(quorum, 'approval')})`)}`;
    return `  ${styles.cyan(escapeControls(step.do))}  ${styles.dim(escapeControls(step.summary) + what)}${final}${approval}`;
  });
  return [styles.bold(title), ...lines, ''];
}

function canaryTitle({ moreCanaries = [], canaryMechanisms }: PlanHead): string {
  const kinds = Object.keys(canaryMechanisms ?? {});
  if (kinds.length > 0)
    return `First, as a test, with a throw-away key of each kind (${escapeControls(kinds.join(', '))}):`;
  const more =
    moreCanaries.length === 0 ? '' : `, and one more of each other kind (${moreCanaries.map(canaryName).join(', ')})`;
  return `First, as a test, with a throw-away key${more}:`;
}

const canaryLines = ({ canary }: PlanHead): readonly PlanStepLine[] =>
  canary === undefined || canary === null ? [] : [canary];

const NO_FINGERPRINTS = 'This plan has no fingerprints, so it does not find keys that are already on the target.';

const notesOf = ({ fingerprinted }: PlanHead, notes: readonly string[]): readonly string[] =>
  fingerprinted ? notes : [...notes, NO_FINGERPRINTS];

function* itemEffectLines(head: PlanHead, items: readonly PlanItem[], noun: string, styles: Styles): Iterable<string> {
  if (head.effects?.some(({ isOfItems }) => isOfItems) !== true) return;
  yield styles.bold(`Effects for each ${noun}:`);
  for (const item of items)
    for (const line of effectLines(effectsOfItem(item, head.effects)))
      yield escapeControls(`  ${labelOfItem(item)}  ${line}`);
  yield '';
}

function section(title: string, sentences: readonly string[], styles: Styles): string[] {
  const lines = sentences.map((sentence) => `  ${escapeControls(sentence)}`);
  return lines.length === 0 ? [] : [styles.bold(title), ...lines, ''];
}

function closingLines(head: PlanHead, nouns: string, styles: Styles): string[] {
  const { total, move, block } = head.summary;
  // These notes are at the end, because the operator has to see them before the question.
  const lines = unusedFileNotes(head.playbookFile).map((note) => `${styles.yellow('Note:')} ${escapeControls(note)}`);
  if (head.exposesPlaintext)
    lines.push(styles.red(`This playbook exposes ${exposureOf(head)}; run needs --allow-plaintext.`));
  for (const reason of head.blocks) lines.push(`${styles.red('Blocked:')} ${escapeControls(reason)}`);
  if (head.blocks.length === 0 && block > 0)
    lines.push(
      `${styles.red('Blocked:')} run refuses this plan until every problem is solved. With --skip-blocked, it goes on with the other ${nouns}.`,
    );
  if (total === 0) return [...lines, styles.bold(`There are ${nothingToDo(head)}.`)];
  // A deletion stands under "Cannot be undone".
  const { isDeleted, text } = sourceFate(head);
  if (move > 0 && nouns !== 'files' && text !== null && !isDeleted) lines.push(escapeControls(text));
  const blocked = block === 0 ? '' : `, ${styles.red(`${count(block)} blocked`)}`;
  const time = move === 0 || head.blocks.length > 0 ? '' : `, in about ${duration(head.estimateSeconds)}`;
  const verb = verbsOf(head).will;
  // A problem of the whole plan blocks all keys, even those that could move.
  const will = head.blocks.length > 0 && move > 0 ? `would ${verb} if the plan were not blocked` : `will ${verb}`;
  return [...lines, `${styles.bold(`${count(move)} of ${count(total)} ${nouns} ${will}`)}${time}${blocked}.`];
}
