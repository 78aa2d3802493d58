/** Shows the list of runs. */

import { summaryJson } from '../../operations/report/json.ts';
import { isOver, type RunRecord } from '../../operations/status/run-record.ts';
import { count, quantity, timeInColumn } from '../../primitives/encoding/quantities.ts';
import type { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Screen } from '../terminal/screen.ts';
import type { Styles } from '../terminal/styles.ts';
import type { Cell } from '../terminal/table.ts';
import { paintedCell, showTable } from './item-table.ts';

export interface ListedRun {
  readonly run: string;
  /** Null if the journal cannot be read. `error` then contains the reason. */
  readonly record: RunRecord | null;
  readonly error: KeyferryError | null;
}

export const showRuns = (screen: Screen, runs: readonly ListedRun[], isJson: boolean): Promise<void> =>
  isJson ? showJson(screen, runs) : showText(screen, runs);

async function showJson(screen: Screen, runs: readonly ListedRun[]): Promise<void> {
  const listed = runs.map(({ run, record, error }) =>
    record === null
      ? { run, state: null, error: { code: error?.code ?? null, message: error?.message ?? null } }
      : {
          ...summaryJson(record),
          owned: record.isOwned,
          playbook: record.plan.playbook,
          startedAt: new Date(record.startedAt).toISOString(),
        },
  );
  await screen.json({ runs: listed });
}

/** All columns fit on terminals with at least this width in cells. */
const WIDE = 110;

async function showText(screen: Screen, runs: readonly ListedRun[]): Promise<void> {
  if (runs.length === 0) return await screen.result('No runs yet. Start one with: keyferry run PLAYBOOK');
  const { styles, width } = screen;
  const right = { align: 'right' } as const;
  const columns = [
    { title: 'RUN' },
    { title: 'STARTED (UTC)' },
    { title: 'STATE' },
    { title: 'KEYS', ...right },
    { title: 'DONE', ...right },
    { title: 'SKIPPED', ...right },
    { title: 'FAILED', ...right },
    { title: 'PLAYBOOK', shrinkTo: 12 },
  ];
  // The id of a run begins with its start time, so a narrow terminal does not need the column with the start time.
  const isShown = (_: unknown, column: number): boolean => column !== 1 || width === null || width >= WIDE;
  const rows = runs.map((run) => row(run, styles).filter(isShown));
  await showTable(screen, columns.filter(isShown), rows);
}

/** `needed`: how many other finished runs stay because they know where keys are. */
export async function showPruned(
  screen: Screen,
  runs: readonly string[],
  needed: number,
  isJson: boolean,
): Promise<void> {
  if (isJson) return await screen.json({ pruned: runs });
  await screen.result(
    runs.length === 0 ? 'Nothing to delete.' : `Deleted the records of ${quantity(runs.length, 'run')}.`,
  );
  if (needed === 0) return;
  const stay = needed === 1 ? 'stays, because it knows' : 'stay, because they know';
  await screen.note(`${quantity(needed, 'finished run')} ${stay} where keys and files are.`);
}

function row({ run, record, error }: ListedRun, styles: Styles): readonly Cell[] {
  if (record === null) return [run, '', paintedCell(`unreadable (${error?.code ?? 'unknown'})`, styles.red)];
  const { counts, state } = record;
  const lost = counts.failed + counts.needsAttention;
  const paint = state === 'done' && lost === 0 ? styles.green : isOver(state) ? styles.red : styles.yellow;
  return [
    run,
    timeInColumn(record.startedAt),
    paintedCell(state, paint),
    count(counts.total),
    count(counts.migrated + (counts.replaced ?? 0)),
    count(counts.skipped),
    lost === 0 ? '0' : paintedCell(count(lost), styles.red),
    record.plan.playbook,
  ];
}
