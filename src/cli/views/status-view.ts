/** Shows the state of a run. */

import { serialText } from '../../device/serial-numbers.ts';
import { itemJson, statusJson } from '../../operations/report/json.ts';
import type { Overview } from '../../operations/status/overview.ts';
import {
  isForWorkers,
  isOver,
  machineEvents,
  presentReason,
  type RecordedVerification,
  type RunRecord,
  retryable,
  shownSkips,
  verificationsOf,
} from '../../operations/status/run-record.ts';
import { missedCount, missedKeys } from '../../plan/selection/missed-keys.ts';
import { count, duration, quantity, time } from '../../primitives/encoding/quantities.ts';
import { keyKind } from '../../primitives/keys/key-record.ts';
import { currentApprovals, isUnsigned } from '../../records/approvals/state.ts';
import type { ApprovalRecord } from '../../records/approvals/statement.ts';
import type { StoredItem } from '../../records/journal/journal.ts';
import { readReason } from '../../records/plans/causes.ts';
import { nounOf, outcomeWord, workOf } from '../../records/plans/work.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import type { Styles } from '../terminal/styles.ts';
import type { Cell } from '../terminal/table.ts';
import { approvalLine, restartAdvice } from './approval-view.ts';
import { LABEL, labelOfItem, paintedCell, REASON_COLUMN, showTable } from './item-table.ts';
import { countsText, leftoverLines, reportCommand } from './run-view.ts';

export interface SummaryOptions {
  /** True to list all items. Otherwise the summary shows the first failures. */
  readonly hasItems: boolean;
  /** The name of the run in suggested commands. */
  readonly name: string;
  /** The state of all keys after all runs. */
  readonly whole: Overview;
}

export async function showStatusJson(screen: Screen, record: RunRecord, hasItems: boolean): Promise<void> {
  async function* lines(): AsyncIterable<string> {
    for await (const stored of record.items()) yield JSON.stringify(itemJson(stored));
  }
  if (hasItems) await resultLines(screen, lines());
  await screen.json(statusJson(record));
}

/** Number of failures shown without `--items`. */
const SHOWN = 20;

const COLUMNS = [LABEL, { title: 'TYPE' }, { title: 'STATE' }, { title: 'COMPARED BY' }, REASON_COLUMN];

/** `word`: what people see in place of `migrated`. */
async function showItems(
  screen: Screen,
  items: AsyncIterable<StoredItem> | Iterable<StoredItem>,
  word: string | null,
): Promise<void> {
  const { styles } = screen;
  async function* rows(): AsyncIterable<readonly Cell[]> {
    for await (const stored of items) yield row(stored, styles, word);
  }
  await showTable(screen, COLUMNS, rows());
}

export async function showStatus(
  screen: Screen,
  record: RunRecord,
  { hasItems, name, whole }: SummaryOptions,
): Promise<void> {
  if (hasItems) await showItems(screen, record.items(), outcomeWord(record.plan));
  const { styles } = screen;
  const approvals = currentApprovals(record.approvals);
  const lines = [
    ...summaryText(record, styles, whole.concerns.length === 0),
    ...approvals.map((approval) => `  ${approvalLine(approval, record.plan, styles)}`),
  ];
  await screen.result(lines.join('\n'));
  const failed = record.counts.failed + record.counts.needsAttention;
  const lost = failed + missedCount(record.plan, record.skippedBy);
  if (!hasItems && lost > 0) {
    const first: StoredItem[] = [];
    for await (const stored of record.items(['failed', 'needs-attention'])) {
      if (first.length === SHOWN) break;
      first.push(stored);
    }
    first.push(...(await missedKeys(record.plan, record.items(['skipped']), SHOWN - first.length)));
    await showItems(screen, first, null);
    if (lost > SHOWN) await screen.result(styles.dim(`… and ${count(lost - SHOWN)} more; --items shows all`));
  }
  if (isForWorkers(record))
    await screen.result('If a worker is running on another machine, it continues the run within a minute.');
  const advice = isOver(record.state) ? null : restartAdvice(approvals, record.plan);
  if (advice !== null) await screen.result(advice);
  const next = advice === null ? nextCommand(record, { approvals, run: name }) : `cancel ${name}`;
  await screen.result(wholeText(whole, styles));
  if (next !== null) await screen.next(next);
  if (whole.concerns.length > 0) await screen.next('overview');
}

/** Says how far the whole migration is, so that nobody takes the end of one run for the end of the work. */
function wholeText({ sentence, concerns, runs }: Overview, styles: Styles): string {
  const title = styles.bold(runs === 1 ? 'The migration:' : 'After all runs:');
  return [
    `${title} ${sentence}`,
    ...concerns.map(({ text }) => `  ${styles.yellow('!')} ${escapeControls(text)}`),
  ].join('\n');
}

function row(stored: StoredItem, styles: Styles, word: string | null): readonly Cell[] {
  const { item, state, verification } = stored;
  const kind = item.source.kind === 'key' ? keyKind(item.source.record) : `${count(item.source.size)} bytes`;
  const paints = {
    migrated: styles.green,
    replaced: styles.green,
    skipped: styles.dim,
    pending: styles.yellow,
    failed: styles.red,
    'needs-attention': styles.red,
    'rolled-back': styles.dim,
  };
  const compared = verification === null ? '-' : `${verification.method} (${verification.result})`;
  const reason = stored.reason ?? stored.error?.message ?? '';
  const { cause, text } = readReason(reason);
  return [
    labelOfItem(item),
    kind,
    paintedCell(state === 'migrated' ? (word ?? state) : state, paints[state]),
    compared,
    cause === 'already-there' ? text : reason,
  ];
}

/** `isCalm`: no key of the whole migration needs attention. */
function summaryText(record: RunRecord, styles: Styles, isCalm: boolean): string[] {
  const { state, plan, counts } = record;
  const [starter] = record.sessions;
  const last = record.sessions.at(-1);
  const { alreadyThere, cannotLeave, leftOut } = shownSkips(record);
  const skipped = [
    ...(alreadyThere > 0 ? [`${count(alreadyThere)} already there`] : []),
    ...(cannotLeave > 0 ? [`${count(cannotLeave)} non-exportable`] : []),
    ...(leftOut > 0 ? [`${count(leftOut)} left out`] : []),
  ];
  const verified = verificationsOf(record).at(-1);
  const reason = presentReason(record);
  const paint = state === 'done' ? styles.green : state === 'failed' ? styles.red : styles.yellow;
  const lines = [
    `${styles.bold(`Run ${record.run}`)}  ${escapeControls(plan.title)}`,
    `  ${paint(state)}, started ${time(record.startedAt)}, ${duration(record.seconds)} at work`,
    ...(reason === null ? [] : [`  reason: ${escapeControls(reason)}`]),
    ...(isOver(state) || record.isOwned || typeof last?.lostAt !== 'number'
      ? []
      : [`  last sign of life: ${time(last.lostAt)}`]),
    counts.total === 0
      ? `  ${countsText({ counts, plan, state }, styles)}`
      : `  ${quantity(counts.total, nounOf(plan))}: ${countsText(record, styles)}`,
    ...(skipped.length === 0 ? [] : [`  skipped: ${skipped.join(', ')}`]),
    ...(verified === undefined ? [] : [`  ${verifiedText(verified, nounOf(plan), styles)}`]),
    `  operator: ${escapeControls(starter?.operator ?? 'not recorded')}, host: ${escapeControls(starter?.host ?? 'not recorded')}`,
    ...machineLines(record, styles, isCalm),
    ...record.devices.map((device) => {
      const trust = device.trust === 'hardware' ? device.trust : styles.yellow(device.trust.toUpperCase());
      return `  ${escapeControls(device.role)}: ${escapeControls(device.name)}, serial ${escapeControls(serialText(device.serial))}, ${trust}`;
    }),
  ];
  return [...lines, ...leftoverLines([...record.held, ...record.leftovers], plan, styles).map((line) => `  ${line}`)];
}

/** Number of events that `status` shows. The report has all. */
const EVENTS = 3;

function machineLines(record: RunRecord, styles: Styles, isCalm: boolean): string[] {
  const { sessions, helpers, isOwned, state, counts, leftovers } = record;
  const isGood = counts.failed + counts.needsAttention + leftovers.length === 0 && (isOwned || state === 'done');
  const isAtWork = isOwned && !isOver(state);
  const machines = isAtWork
    ? [sessions.at(-1), ...helpers.filter(({ endedAt, lostAt }) => endedAt === null && lostAt === null)]
    : [...sessions, ...helpers];
  const hosts = [...new Set(machines.map((machine) => machine?.host ?? 'not recorded'))];
  const events = machineEvents(record, time);
  return [
    ...(hosts.length > 1 || hosts[0] !== (sessions[0]?.host ?? 'not recorded')
      ? [`  machines${isAtWork ? ' at work' : ''}: ${escapeControls(hosts.join(', '))}`]
      : []),
    ...(events.length > EVENTS
      ? [styles.dim(`  … and ${quantity(events.length - EVENTS, 'earlier event')} in the report`)]
      : []),
    ...events.slice(-EVENTS).map((text) => `  ${escapeControls(text)}`),
    ...(events.length > 0 && isGood && isCalm ? [`  ${styles.green('No key needs your attention.')}`] : []),
  ];
}

export function verifiedText(
  { at, same, different, notCompared, replaced = 0 }: RecordedVerification,
  noun: 'key' | 'file' | 'object',
  styles: Styles,
): string {
  const when = `verified ${time(at)}: `;
  if (different > 0) return styles.red(`${when}${quantity(different, noun)} missing or different`);
  const rest = notCompared === 0 ? '' : `, ${count(notCompared)} not comparable`;
  if (same + notCompared + replaced === 0) return `${when}nothing was left to compare`;
  const successors = replaced === 0 ? '' : `${quantity(replaced, 'successor')} there, with nothing to compare`;
  if (successors !== '' && same + notCompared === 0) return `${when}${successors}`;
  return `${when}${quantity(same, noun)} the same${rest}${successors && `, ${successors}`}`;
}

function nextCommand(
  record: RunRecord,
  { approvals, run }: { readonly approvals: readonly ApprovalRecord[]; readonly run: string },
): string | null {
  const { state } = record;
  if (!isOver(state)) {
    if (approvals.some((approval) => isUnsigned(approval))) return `approve ${run}`;
    return record.isOwned || record.isOutdated ? `status ${run} --watch` : `resume ${run}`;
  }
  if (retryable(record) > 0) return `retry ${run}`;
  if (record.counts.total === 0) return null;
  const isVerified =
    !workOf(record.plan).isComparable || record.counts.migrated === 0 || verificationsOf(record).length > 0;
  return isVerified ? reportCommand(run) : `verify ${run}`;
}
