/** Shows the result of `keyferry check`. */

import { groundsInWords, WHAT_A_STATEMENT_IS } from '../../gate/grounds.ts';
import type { CheckResult } from '../../operations/migration/check/check-old-device.ts';
import {
  adviceFor,
  type CheckReport,
  type CheckRow,
  checkJson,
} from '../../operations/migration/check/check-report.ts';
import type { ExplainedObject } from '../../operations/report/documents.ts';
import { count } from '../../primitives/encoding/quantities.ts';
import { FINDINGS, type Finding } from '../../records/ledger/findings.ts';
import { decisionInWords } from '../../records/plans/decision.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import { LABEL, paintedCell, REASON_COLUMN, showTable } from './item-table.ts';
import { isShort, type Verbosity } from './next-view.ts';

interface ViewOptions extends Verbosity {
  readonly json: boolean;
  /** True to list every object. Otherwise only those that still need the old device are listed. */
  readonly items: boolean;
  /** True if the open work of a migration follows, which has the ways on. */
  readonly isOfMigration: boolean;
}

type Checked = Pick<CheckResult, 'report' | 'unusedRows' | 'explained'>;

/** The tasks of a migration explain these findings, so a terminal repeats them only for a few objects. */
const IN_TASKS: readonly Finding[] = [
  'only-here',
  'open-data',
  'open-trust',
  'other-format',
  'service-need',
  'uncertified',
];
const FEW = 2;

export async function showCheck(screen: Screen, checked: Checked, options: ViewOptions): Promise<void> {
  const { json, items, isOfMigration } = options;
  const { report, unusedRows, explained } = checked;
  const rows = report.groups.flatMap((group) => (items || !group.mayGo ? group.rows : []));
  if (json) return await screen.json({ ...checkJson(report), unusedRows, explained, items: rows });
  if (isOfMigration && !items && isShort(screen, options) && rows.length > FEW) {
    const notes = report.notes.filter((note) => !report.head.laterNotes?.includes(note));
    const sentence = `${report.sentence} --verbose lists them.`;
    const special = rows.filter(({ finding, blocked }) => blocked !== undefined || !IN_TASKS.includes(finding));
    await showText(screen, { ...report, notes, sentence }, { rows: special, unusedRows, items });
  } else {
    await showText(screen, report, { rows, unusedRows, items });
    await showAdvice(screen, report, isOfMigration);
  }
  for (const object of explained ?? []) await showNeeds(screen, object);
}

interface Listed extends Pick<ViewOptions, 'items'>, Pick<Checked, 'unusedRows'> {
  readonly rows: readonly CheckRow[];
}

/** Number of objects that are shown without `--items`. */
const SHOWN = 20;

async function showText(screen: Screen, report: CheckReport, listed: Listed): Promise<void> {
  const { styles } = screen;
  const { head, canGo, sentence, groups, problems } = report;
  const { rows, unusedRows, items } = listed;
  await screen.result((canGo ? styles.green : styles.red)(escapeControls(sentence)));
  if (report.filter !== undefined) await screen.result(styles.yellow(escapeControls(report.filter.sentence)));
  for (const line of canGo ? groundsInWords(head.grounds) : []) await screen.result(escapeControls(line));
  if (canGo && head.grounds?.statements) await screen.result(WHAT_A_STATEMENT_IS);
  const { simulated = [] } = head;
  if (simulated.length > 0)
    await screen.result(
      styles.yellow(
        `${escapeControls(simulated.join(' and '))} ${simulated.length === 1 ? 'is' : 'are'} simulated, so this says nothing about real devices.`,
      ),
    );
  const lines = groups.map(
    ({ words, mayGo, rows: { length } }) =>
      `${count(length).padStart(9)}  ${(mayGo ? styles.green : styles.red)(escapeControls(words))}`,
  );
  if (lines.length > 0) await resultLines(screen, ['', ...lines, '']);
  const shown = items ? rows : rows.slice(0, SHOWN);
  const cells = shown.map(({ label, name, id, kind, reason, decision }) => [
    name ?? label,
    id || '-',
    kind,
    decision === null ? reason : `left behind by ${decision.by}: ${decision.reason}`,
  ]);
  const columns = [LABEL, { title: 'ID', shrinkTo: 9, cut: 'middle' } as const, { title: 'TYPE' }, REASON_COLUMN];
  await showTable(screen, columns, cells);
  if (rows.length > shown.length)
    await screen.result(styles.dim(`… and ${count(rows.length - shown.length)} more; --items shows all`));
  for (const problem of problems) await screen.result(styles.red(escapeControls(problem)));
  for (const note of report.notes) await screen.result(`${styles.yellow('Note:')} ${escapeControls(note)}`);
  if (unusedRows.length > 0) {
    const more = unusedRows.length > SHOWN ? `, and ${count(unusedRows.length - SHOWN)} more` : '';
    await screen.note(
      escapeControls(
        `These rows name no object of ${head.device.name}: ${unusedRows.slice(0, SHOWN).join(', ')}${more}`,
      ),
    );
  }
}

async function showAdvice(screen: Screen, { groups, lostUses }: CheckReport, isOfMigration: boolean): Promise<void> {
  if (lostUses !== undefined && !isOfMigration) await screen.result(escapeControls(lostUses.text));
  const findings = groups.flatMap(({ name }) => (name === 'left-behind' ? [] : [name]));
  // Only `check` can begin the list of objects to leave behind, so it says that in a migration too.
  const mayStay = (finding: Finding): boolean => ['move', 'decision'].includes(FINDINGS[finding].task);
  for (const advice of adviceFor(isOfMigration ? findings.filter(mayStay) : findings)) await screen.result(advice);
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
