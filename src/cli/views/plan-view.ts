/**
 * Shows a plan: first the blocked keys, then the keys that will move, then how many others stay and why. The summary
 * comes last.
 */

import { serialText } from '../../device/serial-numbers.ts';
import { planJson } from '../../operations/report/plan-json.ts';
import { declaredInputs, finalSentences, notableDifferences, notableNotes } from '../../plan/forecast/highlights.ts';
import { asksForAll } from '../../plan/selection/missed-keys.ts';
import { canaryName } from '../../playbook/canary-kinds.ts';
import { count, duration, quantity } from '../../primitives/encoding/quantities.ts';
import { capitalised } from '../../primitives/encoding/wording.ts';
import { keyKind } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { splitWarnings } from '../../records/plans/causes.ts';
import { DIFF_TITLE, differenceSentences } from '../../records/plans/difference-sentences.ts';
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
import { escapeControls } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import type { Styles } from '../terminal/styles.ts';
import type { Cell, Column } from '../terminal/table.ts';
import { deviceKind } from './device-kind.ts';
import { LABEL, labelOfItem, REASON_COLUMN, showTable } from './item-table.ts';
import { showMissingApprovers } from './missing-approvers.ts';

export interface PlanViewOptions {
  readonly json: boolean;
  /** If true, shows all items. If false, shows only the first blocked and moving items, and counts the others. */
  readonly items: boolean;
  /**
   * If false, a terminal gets only what the answer depends on. Files and pipes get the whole plan, except
   * the differences without an effect.
   */
  readonly verbose?: boolean;
}

export async function printPlan(screen: Screen, plan: Plan, options: PlanViewOptions): Promise<void> {
  if (options.json) return await screen.json(planJson(plan));
  const isShort = screen.width !== null && options.verbose !== true && !options.items;
  if (isShort) await screen.result(shortPlan(plan, screen.styles).join('\n'));
  else await showWholePlan(screen, plan, options);
  await showMissingApprovers(screen, approverShortage(plan.head));
}

/** Without `--items`, at most this many blocked and this many moving items are shown. */
const SHOWN = 40;
/** Without `--items`, at most this many reasons for not moving are shown. */
const SHOWN_REASONS = 8;
/** The short plan shows this many reasons for each kind of item. */
const SHORT_REASONS = 4;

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
    `${styles.bold(`Plan: ${escapeControls(head.title)}`)} ${styles.dim(`(${escapeControls(head.playbook)})`)}`,
    `Digest ${head.digest}`,
    ...(head.playbookFile === undefined ? [] : [`Playbook ${escapeControls(playbookFileText(head.playbookFile))}`]),
    ...firstLines(head, styles),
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
    ...noteLines(head, styles),
    ...section(DIFF_TITLE, verbose ? differenceSentences(head.differences) : notableDifferences(head), styles),
  ]);
  await showItems(screen, styles.red(`Blocked ${nouns}:`), of('block'), allItems);
  const verbs = verbsOf(head);
  const will = head.blocks.length > 0 ? 'would' : 'will';
  await showItems(screen, `${heading} that ${will} ${verbs.will}:`, of('move'), allItems);
  if (allItems) await resultLines(screen, itemEffectLines(head, of('move'), noun, styles));
  await showItems(screen, styles.red(`${heading} that will be missing:`), missed, allItems);
  if (allItems) await showItems(screen, `Not ${verbs.not}:`, others, allItems);
  else await showLines(screen, reasonLines(others, `Not ${verbs.not}:`, styles));
  await showLines(screen, closingLines(head, nouns, styles));
}

/** The decision that cannot be undone stands first, and then a choice of keys that nobody may have meant. */
const firstLines = (head: PlanHead, styles: Styles): string[] => [
  ...finalSentences(head).map((sentence) => `${styles.red('Cannot be undone:')} ${escapeControls(sentence)}`),
];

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

/**
 * The plan for one screen: the devices, the counts, the mechanisms, and everything that is lost, deleted or blocked.
 */
function shortPlan(plan: Plan, styles: Styles): string[] {
  const { head, items } = plan;
  const noun = items[0]?.source.kind === 'file' ? 'file' : nounOf(head);
  const steps = [...head.prepare, ...head.each, ...(head.afterEach ?? []), ...head.finally];
  // Without items, the steps are all that the plan does.
  const weighty = steps.filter(
    (step) => items.length === 0 || step.quorum !== undefined || (step.pointOfNoReturn && step.deletes !== 'temporary'),
  );
  const declared = declaredInputs(head);
  const inputs = Object.entries(head.inputs).filter(
    ([name, value]) => (name === 'prefix' && value !== '') || value !== declared[name]?.default,
  );
  const { will, not } = verbsOf(head);
  const having = (action: PlanItem['action']): readonly PlanItem[] => items.filter((item) => item.action === action);
  const renamed = having('move').filter(({ source }) => source.kind === 'key' && source.newName);
  const counted = (title: string, chosen: readonly PlanItem[], textOf = (_item: PlanItem): string => ''): string[] => {
    const sorted = [...groupBy(chosen, textOf)].sort(([, one], [, other]) => other.length - one.length);
    const lines = sorted.slice(0, SHORT_REASONS).map(([text, all]) => {
      const examples = `${all.slice(0, 2).map(labelOfItem).join(', ')}${all.length > 2 ? ', …' : ''}`;
      return `${title} ${quantity(all.length, noun)} (${escapeControls(examples)})${text && `: ${escapeControls(text)}`}`;
    });
    return sorted.length > lines.length
      ? [...lines, `${title} ${count(sorted.length - lines.length)} other cases, which --items lists`]
      : lines;
  };
  return [
    `${styles.bold(`Plan: ${escapeControls(head.title)}`)} ${styles.dim(`(${escapeControls(head.playbook)})`)}`,
    `Digest ${head.digest}`,
    ...firstLines(head, styles),
    ...deviceLines(head.devices, styles),
    ...(inputs.length === 0
      ? []
      : [`Inputs: ${escapeControls(inputs.map(([name, value]) => `${name}=${JSON.stringify(value)}`).join(', '))}`]),
    ...stepLines('Steps to know about:', weighty, styles),
    ...[...mechanismSentences({ ...head, trials: [] }), ...obstacleSentences(head.trials ?? [])].map(escapeControls),
    ...noteLines({ ...head, warnings: splitWarnings(head, 'public-halves')[1] }, styles),
    ...section(DIFF_TITLE, notableDifferences(head), styles),
    ...counted(`Will ${will}:`, having('move')),
    ...counted('  With a new name:', renamed),
    ...notableNotes(plan, noun).sentences.map((sentence) => `  ${escapeControls(sentence)}`),
    ...effectLines(head.effects?.filter(({ what }) => what !== CANARY)).map((line) => `  ${escapeControls(line)}`),
    ...counted(`Not ${not}:`, having('duplicate'), generalReason),
    ...counted(asksForAll(head) ? styles.red('Will be missing:') : `Not ${not}:`, having('skip'), generalReason),
    ...counted(styles.red('Blocked:'), having('block'), ({ reason }) => reason ?? ''),
    styles.dim('--verbose shows all steps, inputs and notes, and --items all keys.'),
    ...closingLines(head, `${noun}s`, styles),
  ].filter((line) => line !== '');
}

/** Matches outside the backticks in which a reason quotes a condition. */
const END_OF_GENERAL = /(?: as |: )(?=[^`]*(?:`[^`]*`[^`]*)*$)/;

const generalReason = ({ reason }: PlanItem): string => (reason ?? '').split(END_OF_GENERAL)[0] ?? '';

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

/**
 * Counts the items for each reason. Names of single objects are left out of the reasons, so that equal reasons count
 * together.
 */
function reasonLines(items: readonly PlanItem[], heading: string, styles: Styles): string[] {
  if (items.length === 0) return [];
  const counts = [...groupBy(items, generalReason)].map(([reason, { length }]) => [reason, length] as const);
  const reasons = counts.sort(([, a], [, b]) => b - a);
  const more = reasons.slice(SHOWN_REASONS).reduce((sum, [, many]) => sum + many, 0);
  return [
    styles.bold(heading),
    ...reasons.slice(0, SHOWN_REASONS).map(([reason, many]) => `  ${count(many)} ${escapeControls(reason)}`),
    ...(more === 0 ? [] : [`  ${count(more)} for other reasons`]),
    styles.dim('  --items lists them'),
    '',
  ];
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

function noteLines(head: PlanHead, styles: Styles): string[] {
  const lines = head.warnings.map((warning) => `${styles.yellow('Note:')} ${escapeControls(warning)}`);
  if (!head.fingerprinted)
    lines.push(
      `${styles.yellow('Note:')} this plan has no fingerprints, so it does not find keys that are already on the target.`,
    );
  return lines.length === 0 ? [] : [...lines, ''];
}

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
  const { isDeleted, text } = sourceFate(head);
  if (move > 0 && nouns !== 'files' && text !== null)
    lines.push(isDeleted ? styles.red(escapeControls(text)) : escapeControls(text));
  const blocked = block === 0 ? '' : `, ${styles.red(`${count(block)} blocked`)}`;
  const time = move === 0 || head.blocks.length > 0 ? '' : `, in about ${duration(head.estimateSeconds)}`;
  const verb = verbsOf(head).will;
  // A problem of the whole plan blocks all keys, even those that could move.
  const will = head.blocks.length > 0 && move > 0 ? `would ${verb} if the plan were not blocked` : `will ${verb}`;
  return [...lines, `${styles.bold(`${count(move)} of ${count(total)} ${nouns} ${will}`)}${time}${blocked}.`];
}
