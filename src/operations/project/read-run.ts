/** Opens the journal of a run in the state directory, to read it or to add entries. */
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { openHome } from '../../primitives/storage/home.ts';
import type { Journal } from '../../records/journal/journal.ts';
import type { OwnedRun, Ownership } from '../../records/journal/owned-run.ts';
import { openRunStore, refreshRun } from '../../records/journal/run-store.ts';
import { openJournal } from '../../records/journal/sqlite/sqlite-journal.ts';
import type { Caller, SessionOptions } from '../caller.ts';
import { type RunRecord, readRunRecord } from '../status/run-record.ts';

/**
 * Opens the run's journal, passes it to `use` and closes it. `isOwned` is true while a process works on the run.
 * Rejects with `run-unknown` or `journal-…`.
 */
export async function readRun<T>(
  home: string,
  run: string,
  use: (journal: Journal, isOwned: Ownership) => Promise<T>,
): Promise<T> {
  const dir = await (await openHome(home)).runDir(run);
  // The owner is checked before the journal is read. If it ends in between, the journal already contains the end of the
  // run.
  const isOwned = await refreshRun(dir, run);
  const journal = await openJournal({ dir, run, readOnly: true });
  try {
    return await use(journal, isOwned);
  } finally {
    await journal.close();
  }
}

/**
 * Like `readRun`, but for a command that adds entries to the journal. This process owns the run while `use` is running.
 * If another process already owns the run, `use` gets a journal that it can only read, and `isWritable` is false. The
 * whole journal is checked first.
 */
export async function annotateRun<T>(
  home: string,
  run: string,
  use: (journal: Journal, isWritable: boolean) => Promise<T>,
): Promise<T> {
  let owned: OwnedRun;
  try {
    owned = await (await openRunStore(home)).open(run);
  } catch (error) {
    if (!(error instanceof KeyferryError) || error.code !== 'run-held') throw error;
    return await readRun(home, run, async (journal) => {
      await journal.verifyChain();
      return await use(journal, false);
    });
  }
  try {
    return await use(owned.journal, true);
  } finally {
    await owned.close();
  }
}

/** The items of the record can be read as long as `use` is running. */
export const withRecord = <T>(home: string, run: string, use: (record: RunRecord) => Promise<T>): Promise<T> =>
  readRun(home, run, (journal, isOwned) => use(readRunRecord(journal, isOwned)));

export const recordOf = (home: string, run: string): Promise<RunRecord> =>
  withRecord(home, run, async (record) => record);

/** Without `--devices`, a command uses the devices file with which this computer worked on the run last. */
export async function withDevicesOf(
  caller: Pick<Caller, 'mention'>,
  options: SessionOptions,
  journal: Journal,
): Promise<SessionOptions> {
  if (options.hasDevices) return options;
  let devices = options.devices;
  for (const { entry } of journal.entries({ kinds: ['owner'] }))
    if (entry.kind === 'owner' && entry.event === 'started' && entry.host === hostname() && entry.devicesFile)
      devices = resolve(options.home, entry.devicesFile);
  if (devices === options.devices || !existsSync(devices)) return options;
  await caller.mention(`Using the devices file of this run: ${devices}`);
  return { ...options, devices };
}
