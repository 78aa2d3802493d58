/** Shows the result of `keyferry check`. */

import { count } from '../../encoding/quantities.ts';
import { type CheckReport, type CheckRow, checkJson, waysToKeepMaterial } from '../../report/check-report.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import { tableLines } from '../terminal/table.ts';
import { LABEL, REASON_COLUMN } from './item-table.ts';

interface ViewOptions {
  readonly json: boolean;
  /** True to list every object. Otherwise only those that still need the old device are listed. */
  readonly items: boolean;
}

/** `unusedRows`: the rows of `--leave` that name no object of the device. */
export function showCheck(
  screen: Screen,
  report: CheckReport,
  unusedRows: readonly string[],
  { json, items }: ViewOptions,
): Promise<void> {
  const rows = report.groups.flatMap((group) => (items || !group.mayGo ? group.rows : []));
  return json
    ? screen.json({ ...checkJson(report), unusedRows, items: rows })
    : showText(screen, report, { rows, unusedRows, items });
}

interface Listed extends Pick<ViewOptions, 'items'> {
  readonly rows: readonly CheckRow[];
  readonly unusedRows: readonly string[];
}

/** Moving or replacing does not help objects with these findings. */
const WITH_OWN_ADVICE: readonly string[] = [
  'hidden',
  'unknown-needs',
  'service-need',
  'no-escrow',
  'open-trust',
  'other-format',
];

/** Number of objects that are shown without `--items`. */
const SHOWN = 20;

async function showText(screen: Screen, report: CheckReport, listed: Listed): Promise<void> {
  const { styles, width } = screen;
  const { head, canGo, sentence, groups, problems } = report;
  const { rows, unusedRows, items } = listed;
  await screen.result((canGo ? styles.green : styles.red)(escapeControls(sentence)));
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
  const cells = shown.map(({ label, id, kind, reason, decision }) => [
    label,
    id || '-',
    kind,
    decision === null ? reason : `left behind by ${decision.by}: ${decision.reason}`,
  ]);
  const columns = [LABEL, { title: 'ID', shrinkTo: 9, cut: 'middle' } as const, { title: 'TYPE' }, REASON_COLUMN];
  await resultLines(screen, tableLines(cells, { columns, styles, width }));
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
  if (report.lostUses !== undefined) await screen.result(escapeControls(report.lostUses.text));
  if (groups.some(({ name }) => name === 'service-need')) await screen.result(waysToKeepMaterial());
  if (groups.some(({ name, mayGo }) => !mayGo && !WITH_OWN_ADVICE.includes(name)))
    await screen.result(
      'Move or replace these objects, or list them in a file for --leave, with who has decided that and why. --write-leave FILE begins that file.',
    );
}
