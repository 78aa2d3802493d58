/** Shows the summary that `report` gives on a terminal. It fits on one screen, and says how to get the whole report. */

import type { FilteredRecord } from '../../operations/status/filtered-view.ts';
import type { Overview } from '../../operations/status/overview.ts';
import { type RunRecord, retryable, shownOutcomeOf, verificationsOf } from '../../operations/status/run-record.ts';
import { type FilterNotice, filterArguments } from '../../operations/status/view-filter.ts';
import { count, duration, quantity, time } from '../../primitives/encoding/quantities.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { isAlreadyThere, type StoredItem } from '../../records/journal/journal.ts';
import { lastingFactsOf, lastingPhrases } from '../../records/ledger/lasting-facts.ts';
import { readReason } from '../../records/plans/causes.ts';
import { nounOf, outcomeWord } from '../../records/plans/work.ts';
import { escapeControls, truncate } from '../terminal/display-width.ts';
import type { Screen } from '../terminal/screen.ts';
import { labelOfItem } from './item-table.ts';
import { countsText, leftoverLines, reportCommand } from './run-view.ts';
import { verifiedText } from './status-view.ts';

const NAMED = 3;
/** Each list of the summary has at most this many entries. */
const LISTED = 4;
/** A longer entry is cut after this many cells, so that it takes at most two rows. */
const ENTRY_CELLS = 150;

/** The items with one result. */
interface Group {
  many: number;
  readonly names: string[];
  /** The reason or the comparison of the first item. */
  readonly detail: string;
}

function detailOf(stored: StoredItem): string {
  const { state, reason, error, verification } = stored;
  if (state === 'skipped' && isAlreadyThere(stored)) return '';
  if (state === 'migrated' && verification?.result === 'same') return `compared by ${verification.method}`;
  return reason === null ? (error?.message ?? '') : readReason(reason).text;
}

/** There are only a few different results, however many keys a run has. */
async function resultLinesOf(record: RunRecord): Promise<readonly string[]> {
  const word = outcomeWord(record.plan);
  const groups = new Map<string, Group>();
  for await (const stored of record.items()) {
    if (stored.state === 'pending') continue;
    const outcome = shownOutcomeOf(stored, record.plan, word);
    const group = groups.get(outcome) ?? { many: 0, names: [], detail: detailOf(stored) };
    groups.set(outcome, group);
    group.many += 1;
    if (group.names.length <= NAMED) group.names.push(labelOfItem(stored.item));
  }
  return [...groups].map(([outcome, { many, names, detail }]) => {
    const example = detail === '' ? '' : `; ${many === 1 ? '' : 'the first: '}${detail}`;
    return entry(`${count(many)} ${outcome} (${firstNames(names, NAMED)})${example}`);
  });
}

const entry = (text: string): string => `  ${truncate(escapeControls(text), ENTRY_CELLS)}`;

const firstOf = (lines: readonly string[]): readonly string[] =>
  lines.length <= LISTED ? lines : [...lines.slice(0, LISTED), `  … and ${count(lines.length - LISTED)} more`];

const simulatedLines = (names: readonly string[], { styles }: Screen): readonly string[] =>
  names.length === 0 ? [] : [styles.yellow(`SIMULATED: ${escapeControls(names.join(', '))}`)];

const filterLines = (filter: FilterNotice | undefined, { styles }: Screen): readonly string[] =>
  filter === undefined ? [] : [styles.yellow(escapeControls(filter.sentence))];

/** `name` is the name of the run in suggested commands. */
export async function showSummary(screen: Screen, record: FilteredRecord, name: string): Promise<void> {
  const { styles } = screen;
  const { run, plan, state, counts, devices, filter } = record;
  const total = counts.total === 0 ? '' : `${quantity(counts.total, nounOf(plan))}: `;
  const verified = verificationsOf(record).at(-1);
  const simulated = devices.filter(({ trust }) => trust === 'simulated').map((device) => device.name);
  const lines = [
    `${styles.bold(`Report of run ${run}`)} (${escapeControls(plan.playbook)})`,
    ...simulatedLines(simulated, screen),
    ...filterLines(filter, screen),
    `State: ${state}, started ${time(record.startedAt)}, ${duration(record.seconds)} at work`,
    ...(record.reason === null ? [] : [entry(`reason: ${record.reason}`)]),
    `${total}${countsText(record, styles)}`,
    ...(await resultLinesOf(record)),
    ...lastingPhrases(await lastingFactsOf(record), NAMED).map((phrase) => styles.yellow(entry(phrase))),
    ...(verified === undefined ? [] : [`  ${verifiedText(verified, nounOf(plan), styles)}`]),
    ...firstOf(leftoverLines([...record.held, ...record.leftovers], plan, styles)),
  ];
  await screen.result(lines.join('\n'));
  const subject = `${name}${escapeControls(filterArguments(filter))}`;
  await screen.next(`report ${subject} --format csv --out report.csv`, `get a row for each ${nounOf(plan)}`);
  await screen.next(reportCommand(subject), 'get a page to read, print and sign');
  if (!record.isOver) await screen.next(record.isOwned ? `status ${name} --watch` : `resume ${name}`);
  else await screen.next(retryable(record) > 0 ? `retry ${name}` : 'overview');
}

export async function showSummaryOfAll(screen: Screen, overview: Overview): Promise<void> {
  const { runs, simulated, sentence, concerns, filter } = overview;
  const lines = [
    screen.styles.bold(`Report of ${quantity(runs, 'run')}`),
    ...simulatedLines(simulated, screen),
    ...filterLines(filter, screen),
    sentence,
    ...firstOf(concerns.map(({ text }) => entry(`! ${text}`))),
  ];
  await screen.result(lines.join('\n'));
  const subject = `--all${escapeControls(filterArguments(filter))}`;
  await screen.next(`report ${subject} --format csv --out report.csv`, 'get a row for each key');
  await screen.next(`report ${subject} --format html --out report.html`, 'get a page to read, print and sign');
  await screen.next('overview');
}
