/**
 * Stores runs in the state directory. To own a run, a process takes its lock, then opens its journal and its inbox. It
 * releases the lock last.
 */
import { rm } from 'node:fs/promises';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { openHome } from '../../primitives/storage/home.ts';
import { isLocked, lockForRun } from '../../primitives/storage/lock.ts';
import { newRunId } from '../../primitives/storage/run-id.ts';
import { type Inbox, openInbox, parseMessage } from './inbox.ts';
import type { Journal } from './journal.ts';
import type { OwnedRun, Ownership, RunStore } from './owned-run.ts';
import type { SharedRun } from './postgres/shared-run.ts';
import { lockIn, lockRun } from './run-lock.ts';
import { sharedFile } from './shared-file.ts';
import type { JournalFile } from './sqlite/journal-reader.ts';
import type { JournalTuning } from './sqlite/journal-writer.ts';
import { createJournal, openJournal } from './sqlite/sqlite-journal.ts';

type Postgres = typeof import('./postgres/postgres.ts');

/** Only a command or a run that names a database needs this code. */
const loadPostgres = (): Promise<Postgres> => import('./postgres/postgres.ts');

/**
 * Opens the run store in the state directory `path`. With `address`, the address of a database, new runs have their
 * journal there, so that another machine can continue them. Rejects with the errors of `openHome`.
 */
export async function openRunStore(path: string, tuning: JournalTuning = {}, address?: string): Promise<RunStore> {
  const home = await openHome(path);
  const take = async (run: string, isHelp: boolean): Promise<OwnedRun> => {
    const dir = await home.runDir(run);
    const options = { dir, run, isWhole: true, ...tuning };
    return own(dir, run, async (share) => {
      const file = sharedFile(dir);
      if (file === null) return await openJournal(options);
      const shared = share(await (await loadPostgres()).SharedRun.take(file, dir, run, isHelp));
      return await openJournal({ ...options, committer: (journal) => shared.committer(journal) });
    });
  };
  return {
    newRunId: () => newRunId(),
    listRuns: () => home.listRuns(),
    create: async ({ head, items }) => {
      const { run } = head;
      const dir = await home.createRun(run);
      const options = { dir, run, head, items, ...tuning };
      try {
        return await own(dir, run, async (share) => {
          if (address === undefined) return await createJournal(options);
          const { SharedRun } = await loadPostgres();
          const committer = async (file: JournalFile) =>
            share(await SharedRun.create(address, dir, run)).committer(file);
          return await createJournal({ ...options, committer });
        });
      } catch (error) {
        // The run has not started, so nothing in the folder is needed.
        await rm(dir, { recursive: true, force: true }).catch(() => undefined);
        throw error;
      }
    },
    open: (run) => take(run, false),
    help: (run) => take(run, true),
  };
}

/** Copies the runs of a database into the state directory, so that this machine can continue them. */
export async function fetchSharedRuns(
  path: string,
  address: string,
  isWorker = false,
): ReturnType<Postgres['fetchRuns']> {
  const { fetchRuns } = await loadPostgres();
  const home = await openHome(path);
  return await fetchRuns(address, { known: await home.listRuns(), isWorker }, (run) => home.createRun(run));
}

/**
 * Says whether a process works on the run in `dir`. If the journal is in a database, its copy in `dir` is completed. If
 * the database is gone, the copy stays as it is.
 */
export async function refreshRun(dir: string, run: string): Promise<Ownership> {
  // A killed process loses its lock. So this answer is right even if the last entry of the journal says that the run
  // has an owner.
  if (isLocked(lockIn(dir))) return true;
  const file = sharedFile(dir);
  if (file === null) return false;
  const lock = await lockForRun(lockIn(dir), run);
  if (lock === null) return true;
  try {
    return await (await loadPostgres()).completeCopy(file, dir, run);
  } catch (error) {
    if (error instanceof KeyferryError && error.code === 'journal-unreachable') return null;
    throw error;
  } finally {
    lock.release();
  }
}

/**
 * `getJournal` passes the run's journal in a database to `share`, if there is one. It is then released together with
 * the run.
 */
async function own(
  dir: string,
  run: string,
  getJournal: (share: (shared: SharedRun) => SharedRun) => Promise<Journal>,
): Promise<OwnedRun> {
  const lock = await lockRun(dir, run);
  let shared: SharedRun | null = null;
  const release = async (): Promise<void> => {
    await shared?.close();
    lock.release();
  };
  const closeAll = async (journal: Journal, inbox: Inbox): Promise<void> => {
    try {
      await journal.close();
    } finally {
      inbox.close();
      await release();
    }
  };
  try {
    const journal = await getJournal((taken) => {
      shared = taken;
      return taken;
    });
    try {
      const inbox = await openInbox(dir);
      let closing: Promise<void> | null = null;
      return {
        journal,
        ...(shared === null ? {} : { sharedWork: shared }),
        readInbox: async (handle) => {
          await inbox.read(handle);
          await shared?.readMessages(async (text) => {
            const message = parseMessage(text);
            if (message !== null) await handle(message);
          });
        },
        close: () => {
          closing ??= closeAll(journal, inbox);
          return closing;
        },
      };
    } catch (error) {
      await journal.close();
      throw error;
    }
  } catch (error) {
    await release();
    throw error;
  }
}
