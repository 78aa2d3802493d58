/** Shows the result of `keyferry check`. */

import type { CheckResult } from '../../operations/migration/check/check-old-device.ts';
import {
  adviceFor,
  type CheckGroup,
  type CheckReport,
  type CheckRow,
  checkJson,
} from '../../operations/migration/check/check-report.ts';
import type { ExplainedObject } from '../../operations/report/documents.ts';
import { namesAndMore } from '../../primitives/encoding/wording.ts';
import { FINDINGS, type Finding } from '../../records/ledger/findings.ts';
import { decisionInWords } from '../../records/plans/decision.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import { type Group, groupLines } from './components/groups.ts';
import { groupsByReason } from './components/reasons.ts';
import { notesSection, paragraph, type Section, showSections } from './components/sections.ts';
import { presentNotes, verdictSection } from './components/verdict.ts';
import { LABEL, paintedCell, REASON_COLUMN, showTable } from './item-table.ts';
import type { Verbosity } from './next-view.ts';

interface ViewOptions extends Verbosity {
  readonly json: boolean;
  /** True to list every object. With `verbose`, those that still need the old device are listed. */
  readonly items: boolean;
  /** True if the open work of a migration follows, which has the ways on. */
  readonly isOfMigration: boolean;
}

type Checked = Pick<CheckResult, 'report' | 'unusedRows' | 'explained'>;

/** The tasks of a migration explain these findings, so the screen repeats them only for a few objects. */
const IN_TASKS: readonly Finding[] = [
  'only-here',
  'open-data',
  'open-trust',
  'other-format',
  'service-need',
  'uncertified',
  'unreleased',
  'untried-data',
];
const FEW = 2;

export async function showCheck(screen: Screen, checked: Checked, options: ViewOptions): Promise<void> {
  const { json, items, verbose = false, isOfMigration } = options;
  const { report, unusedRows, explained } = checked;
  const rows = report.groups.flatMap((group) => (items || !group.mayGo ? group.rows : []));
  const document = checkJson(report);
  if (json) return await screen.json({ ...document, unusedRows, explained, items: rows });
  const isListed = items || verbose;
  const hasTasks = isOfMigration && rows.length > FEW;
  const groups = report.groups.flatMap((group) => groupsOf(screen, group, { isListed, hasTasks, isOfMigration }));
  await showSections(screen, [
    [...verdictSection(screen, document), ...limitsOf(screen, report)],
    groupLines(screen, groups),
  ]);
  if (isListed) await showObjects(screen, rows);
  const advice = hasTasks && !isListed ? [] : adviceOf(report, isOfMigration);
  const notes = [...presentNotes(document, isListed || !hasTasks), ...unusedRowNotes(unusedRows, report)];
  await showSections(screen, [notesSection(screen, notes), advice.flatMap((text) => paragraph(screen, text))], 'below');
  for (const object of explained ?? []) await showNeeds(screen, object);
}

function limitsOf(screen: Screen, { filter, head: { simulated = [] } }: CheckReport): Section {
  const are = simulated.length === 1 ? 'is' : 'are';
  const limits = [
    ...(filter === undefined ? [] : [filter.sentence]),
    ...(simulated.length === 0
      ? []
      : [`${simulated.join(' and ')} ${are} simulated, so this says nothing about real devices.`]),
  ];
  return limits.flatMap((text) => paragraph(screen, text)).map(screen.styles.yellow);
}

const nameOf = ({ name, label }: CheckRow): string => name ?? label;

/** An open finding gets a row for each reason, unless a task or the list of objects has the reasons. */
function groupsOf(
  { styles }: Screen,
  { words, mayGo, rows }: CheckGroup,
  { isListed, hasTasks, isOfMigration }: Readonly<Record<'isListed' | 'hasTasks' | 'isOfMigration', boolean>>,
): readonly Group[] {
  const heading = { title: mayGo ? 'cleared' : 'needed', paint: mayGo ? styles.green : styles.red, noun: 'object' };
  // The task about old versions quotes the reason.
  const isInTask = ({ finding, blocked }: CheckRow): boolean =>
    (isOfMigration && finding === 'old-version') || (hasTasks && blocked === undefined && IN_TASKS.includes(finding));
  const hasReason = (row: CheckRow): boolean => !mayGo && !isListed && !isInTask(row);
  return groupsByReason(heading, rows, (row) => [nameOf(row), hasReason(row) ? `${words}: ${row.reason}` : words]).map(
    (group) => (group.remark === words ? { ...group, minNames: 1 } : group),
  );
}

async function showObjects(screen: Screen, rows: readonly CheckRow[]): Promise<void> {
  if (rows.length === 0) return;
  const cells = rows.map((row) => {
    const { id, kind, reason, decision } = row;
    const why = decision === null ? reason : `left behind by ${decision.by}: ${decision.reason}`;
    return [nameOf(row), id || '-', kind, why];
  });
  const columns = [LABEL, { title: 'ID', shrinkTo: 9, cut: 'middle' } as const, { title: 'TYPE' }, REASON_COLUMN];
  await screen.text('\n');
  await showTable(screen, columns, cells);
}

const SHOWN_ROWS = 20;

const unusedRowNotes = (rows: readonly string[], { head }: CheckReport): readonly string[] =>
  rows.length === 0 ? [] : [`These rows name no object of ${head.device.name}: ${namesAndMore(rows, SHOWN_ROWS)}`];

function adviceOf({ groups, lostUses }: CheckReport, isOfMigration: boolean): readonly string[] {
  const findings = groups.flatMap(({ name }) => (name === 'left-behind' ? [] : [name]));
  // Only `check` can begin the list of objects to leave behind, so it says that in a migration too.
  const mayStay = (finding: Finding): boolean => ['move', 'decision'].includes(FINDINGS[finding].task);
  if (isOfMigration) return adviceFor(findings.filter(mayStay));
  return [...(lostUses === undefined ? [] : [lostUses.text]), ...adviceFor(findings)];
}

async function showNeeds(screen: Screen, object: ExplainedObject): Promise<void> {
  const { styles } = screen;
  const { label, id, kind, mayGo, decision, needs } = object;
  const shown = object.name ?? label;
  const name = `${shown} (${id === '' || shown === `id ${id}` ? kind : `${kind}, id ${id}`})`.trim();
  const fate = mayGo ? 'can go' : 'is still needed';
  const heading =
    decision === null ? `${name} ${fate}.` : `${name} is left behind by ${decision.by}: ${decision.reason}`;
  await resultLines(screen, ['', styles.bold(escapeControls(heading))]);
  for (const each of object.decisions)
    await screen.result(
      escapeControls(`Decision${each.place === undefined ? '' : ` in ${each.place}`}: ${decisionInWords(each)}`),
    );
  const answers = {
    met: paintedCell('met', styles.green),
    open: paintedCell('OPEN', styles.red),
    'not-concerned': paintedCell('not concerned', styles.dim),
  };
  const cells = needs.map((need) => {
    const advice = need.state === 'open' && decision === null ? need.advice : undefined;
    return [need.title, answers[need.state], advice === undefined ? need.text : `${need.text}. ${advice}`];
  });
  const columns = [{ title: 'NEED' }, { title: 'ANSWER' }, REASON_COLUMN];
  await showTable(screen, columns, cells);
}
