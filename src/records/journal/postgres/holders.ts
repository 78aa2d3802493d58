/**
 * Decides which processes may work on a run whose journal is in a database. A process that works on a run is a holder.
 * It has to give signs of life. When two of them have not come, another process may take its work, and it writes
 * nothing more.
 */
import { hostname } from 'node:os';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { Machine } from '../shared-work.ts';
import type { Query } from './database.ts';

export interface Holder {
  readonly run: string;
  /** Unique for each time that a process takes a run. */
  readonly id: string;
}

const RENEW = `UPDATE keyferry.holders SET until = now() + $3 * interval '1 millisecond', is_doubted = false
  WHERE run = $1 AND id = $2`;

/**
 * The clock of the database server can jump. After a jump forward, all processes seem to be dead, so each gets the time
 * for one more sign of life. After a jump back, a dead process would seem to be alive until the clock shows the old
 * time again.
 */
const DOUBT = `UPDATE keyferry.holders SET until = now() + lease / 2, is_doubted = is_doubted OR until <= now()
  WHERE ($1::text IS NULL OR run = $1) AND (until > now() + lease OR (until <= now() AND NOT is_doubted))`;

/**
 * Gives the holders that seem to be dead the time for one more sign of life. `run` is null for the holders of all runs.
 */
export const doubtHolders = (query: Query, run: string | null): Promise<unknown> => query(DOUBT, [run]);

/**
 * From now on, a process that only seemed to be dead can write nothing more. Returns the dead processes, except for the
 * owner.
 */
export async function removeDead(query: Query, run: string): Promise<readonly Machine[]> {
  await doubtHolders(query, run);
  const { rows } = await query(
    'DELETE FROM keyferry.holders WHERE run = $1 AND is_doubted AND until <= now() RETURNING name, is_owner',
    [run],
  );
  return rows.filter((row) => row.is_owner !== true).map(({ name }) => machineOf(String(name)));
}

/** Messages show these names. The database stores them. */
const nameOf = ({ pid, host }: Machine): string => `process ${pid} on ${host}`;
function machineOf(name: string): Machine {
  const [, pid, host = name] = /^process (\d+) on (.*)$/s.exec(name) ?? [];
  return { pid: Number(pid), host };
}

export async function addHolder(query: Query, { run, id }: Holder, isOwner: boolean, leaseMs: number): Promise<void> {
  const name = nameOf({ pid: process.pid, host: hostname() });
  const insert = `INSERT INTO keyferry.holders
    SELECT $1, $2, $3, $4, now() + lease, lease FROM (SELECT $5 * interval '1 millisecond' AS lease) AS l`;
  await query(insert, [run, id, name, isOwner, leaseMs]);
}

/** Returns false if this process is no holder any more. */
export async function renewHolder(query: Query, { run, id }: Holder, leaseMs: number): Promise<boolean> {
  return (await query(RENEW, [run, id, leaseMs])).rowCount === 1;
}

/**
 * Makes this process the owner. Rejects with `run-held` while another one gives signs of life. `former` is an owner
 * that is known to be dead.
 */
export async function becomeOwner(query: Query, holder: Holder, former: string, leaseMs: number): Promise<void> {
  const { run } = holder;
  if ((await lockRun(query, run)) === undefined)
    throw new KeyferryError('run-unknown', `The database has no run ${run}.`);
  // The operator says that the owner is dead. So one sign of life that did not come is enough.
  await query(
    'DELETE FROM keyferry.holders WHERE run = $1 AND is_owner AND (until <= now() OR is_doubted OR id = $2)',
    [run, former],
  );
  await doubtHolders(query, run);
  const { rows } = await query(
    'SELECT name, ceil(extract(epoch FROM until - now())) AS seconds FROM keyferry.holders WHERE run = $1 AND is_owner',
    [run],
  );
  const [owner] = rows;
  if (owner !== undefined)
    throw new KeyferryError('run-held', `${owner.name} works on run ${run}. Nothing was changed.`, {
      hint: `If that machine is dead, try again in ${Math.max(1, Number(owner.seconds))} s.`,
    });
  await addHolder(query, holder, true, leaseMs);
}

type Row = Readonly<Record<string, unknown>>;

/**
 * Locks the run until the transaction ends, and gives a sign of life. Rejects with `run-taken` if this process is no
 * holder any more, and with `journal-foreign` if the database does not have the run or the entry `known`.
 */
export async function requireHolder(
  query: Query,
  { run, id }: Holder,
  {
    leaseMs,
    known,
  }: { readonly leaseMs: number; readonly known?: { readonly seq: number; readonly hash: Uint8Array } },
): Promise<Row> {
  const row = await lockRun(query, run, known?.seq);
  if (row === undefined || (known !== undefined && !isSameHash(row.hash, known.hash))) throw journalForeign(run);
  if (!(await renewHolder(query, { run, id }, leaseMs))) throw runTaken(run);
  return row;
}

/**
 * Locks the row of the run until the transaction ends. So the holders and the entries of a run change in one
 * transaction at a time. `hash` is that of the entry `seq`. Returns undefined if the database does not have the run.
 */
async function lockRun(query: Query, run: string, seq = 0): Promise<Row | undefined> {
  const { rows } = await query(
    `SELECT last_seq, items, next_item, (SELECT hash FROM keyferry.entries e WHERE e.run = r.run AND seq = $2) AS hash
      FROM keyferry.runs r WHERE run = $1 FOR UPDATE`,
    [run, seq],
  );
  return rows[0];
}

export const isSameHash = (one: unknown, other: unknown): boolean =>
  one instanceof Uint8Array && other instanceof Uint8Array && Buffer.compare(one, other) === 0;

export const journalForeign = (run: string, hint?: string): KeyferryError =>
  new KeyferryError(
    'journal-foreign',
    `The database does not have the last entries of run ${run} that this machine knows. It was probably restored from an older backup.`,
    {
      hint: hint ?? `Continue the run with: keyferry resume ${run}. This gives the lost entries back to the database.`,
    },
  );

export const runTaken = (run: string): KeyferryError =>
  new KeyferryError(
    'run-taken',
    `Another process has taken over run ${run}, because this one gave no sign of life for too long.`,
  );
