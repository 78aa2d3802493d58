/** The command `status`: one line for each migration. */
import type { Client } from '@temporalio/client';
import type { Fleet } from './fleet-file.ts';
import { hasWorker, type Observation, observe, startedNames } from './observe.ts';
import type { Job, Standing } from './protocol.ts';
import { nextCommand, standingWords } from './words.ts';

export interface Line {
  readonly name: string;
  readonly site: string;
  readonly state: Standing['state'] | 'not-started' | 'queued' | 'ended';
  readonly detail: string;
  /** The arguments of the command that takes the migration further. */
  readonly next: string | null;
  readonly hasWorker: boolean;
  /** How the entry in the fleet file compares with the one from the start. */
  readonly entry: 'same' | 'changed' | 'removed';
  /** The last standing that the workflow has recorded. */
  readonly standing: Standing | null;
}

export async function statusOf(client: Client, fleet: Fleet): Promise<readonly Line[]> {
  const listed = new Map(fleet.entries.map(({ job }) => [job.name, job]));
  const workers = new Map<string, boolean>();
  const lines: Line[] = [];
  for (const name of new Set([...listed.keys(), ...(await startedNames(client, fleet.name))])) {
    const seen = await observe(client, { fleet: fleet.name, name });
    const own = listed.get(name);
    const job = seen?.job ?? own;
    if (job === undefined || (own === undefined && seen && isOver(seen))) continue;
    const { site } = job;
    if (!workers.has(site)) workers.set(site, await hasWorker(client, job));
    const entry = own === undefined ? 'removed' : own.entry === job.entry ? 'same' : 'changed';
    const standing = seen?.standing ?? null;
    lines.push({ name, site, ...progressOf(job, seen), hasWorker: workers.get(site) === true, entry, standing });
  }
  return lines;
}

/** True if nothing more happens without a new start. */
export const isOver = ({ isOpen, standing }: Observation): boolean =>
  !isOpen || standing.state === 'done' || standing.state === 'cancelled';

export function progressOf(job: Job, seen: Observation | undefined): Pick<Line, 'state' | 'detail' | 'next'> {
  if (seen === undefined) return { state: 'not-started', detail: '', next: 'start' };
  const { standing, isOpen, isRunning, hasNews, counts, retryReason } = seen;
  const detail = standingWords(job, standing);
  if (!isOpen && standing.state !== 'done')
    return { state: 'ended', detail: 'its workflow was ended in Temporal', next: `start ${job.name}` };
  if (standing.state === 'working' && !isRunning)
    return { state: 'queued', detail: retryReason ? `${detail}, again after ${retryReason}` : detail, next: null };
  if (standing.state === 'working')
    return {
      state: 'working',
      detail: counts?.total ? `${detail}, ${counts.done} of ${counts.total}` : detail,
      next: null,
    };
  if (hasNews && !isOver(seen))
    return { state: 'queued', detail: 'a signal or timer waits for the worker', next: null };
  return { state: standing.state, detail, next: nextCommand(job, standing) };
}

export function tableOf(lines: readonly Line[]): string {
  const rows = lines.map(({ name, site, state, detail, next, hasWorker, entry }) => {
    const notes = [
      detail,
      hasWorker || state === 'done' ? '' : 'NO WORKER',
      entry === 'same' ? '' : `${entry.toUpperCase()} in the fleet file`,
      next === null ? '' : `Next: ${next}`,
    ];
    return [name, site, state, notes.filter((note) => note !== '').join('. ')];
  });
  const table = [['MIGRATION', 'SITE', 'STATE', 'DETAIL'], ...rows];
  const widthOf = (column: number): number => Math.max(...table.map((row) => row[column]?.length ?? 0));
  const widths = [0, 1, 2].map(widthOf);
  return table.map((row) => row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join('  ')).join('\n');
}
