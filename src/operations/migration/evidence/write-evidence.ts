/** Writes a signed folder about a run or a whole migration for an auditor. It needs no device. */
import { type KeyObject, sign } from 'node:crypto';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join, resolve, sep } from 'node:path';
import { Interruption } from '../../../primitives/errors/interruption.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { openHome } from '../../../primitives/storage/home.ts';
import { readRegularFile } from '../../../primitives/storage/read-file.ts';
import { type NewFile, writeWholeFile, writeWholeFolder } from '../../../primitives/storage/write-file.ts';
import type { Journal } from '../../../records/journal/journal.ts';
import { lockRun } from '../../../records/journal/run-lock.ts';
import { refreshRun } from '../../../records/journal/run-store.ts';
import { openJournal } from '../../../records/journal/sqlite/sqlite-journal.ts';
import type { Caller } from '../../caller.ts';
import { findRun } from '../../project/find-run.ts';
import { isOver, type RunRecord, readRunRecord } from '../../status/run-record.ts';
import { LIST, runFiles, SIGNATURE, type Subject, subjectOfRun, timeStampRequest, withList } from './evidence.ts';
import {
  type MigrationState,
  migrationFiles,
  type OpenRun,
  stateOf,
  subjectOfMigration,
} from './evidence-of-migration.ts';
import { overviewIn, readAllRuns } from './read-overview.ts';

export interface Assignment {
  /** Absolute path. */
  readonly folder: string;
  /** Null for the whole migration. */
  readonly run: string | null;
  readonly key: KeyObject;
}

export async function writeEvidence(
  caller: Caller,
  { home, folder, run, key, timeStamp }: Assignment & { readonly home: string; readonly timeStamp?: string },
): Promise<MigrationState | null> {
  requireUnused(folder, timeStamp);
  const write = (files: AsyncIterable<NewFile>, subject: Subject): Promise<void> =>
    writeFolder(caller, folder, withSignature(withList(files, subject, Date.now()), key));
  try {
    const state = run === null ? await writeMigration(home, write) : await writeRun(home, run, write);
    if (timeStamp === undefined) return state;
    const request = timeStampRequest(readRegularFile(join(folder, LIST)));
    await writeWholeFile(timeStamp, request, { replace: false, mode: 0o644 });
    return state;
  } catch (error) {
    if (error instanceof KeyferryError || !(error instanceof Error) || !('code' in error)) throw error;
    throw new KeyferryError('output-unwritable', `The evidence cannot be written: ${error.message}`, {
      hint: 'Choose another folder with --out, or free some space.',
      cause: error,
    });
  }
}

type Write = (files: AsyncIterable<NewFile>, subject: Subject) => Promise<void>;

async function writeRun(home: string, run: string, write: Write): Promise<null> {
  // This comes first, because the lock would make the run look as if it were still at work.
  const whole = await overviewIn(home);
  const { record, proof, close } = await openFinishedRun(home, run);
  await write(runFiles(record, proof, whole), subjectOfRun(proof)).finally(close);
  return null;
}

/** Nobody can change the journal until `close` is called. Rejects with `run-held` if a process works on the run. */
async function openFinishedRun(home: string, run: string): Promise<OpenRun> {
  const dir = await (await openHome(home)).runDir(run);
  await refreshRun(dir, run);
  const lock = await lockRun(dir, run);
  let journal: Journal | undefined;
  const close = async (): Promise<void> => {
    try {
      await journal?.close();
    } finally {
      lock.release();
    }
  };
  try {
    journal = await openJournal({ dir, run, readOnly: true });
    const record = readRunRecord(journal, false);
    requireFinished(record);
    const { entries, head } = await journal.verifyChain();
    const { digest, migrationPlan } = record.plan;
    return { record, proof: { run, plan: digest, migrationPlan: migrationPlan?.digest, entries, hash: head }, close };
  } catch (error) {
    await close();
    throw error;
  }
}

function requireFinished({ run, state }: RunRecord): void {
  if (!isOver(state))
    throw new KeyferryError('run-unfinished', `Run ${run} is not finished (${state}). Nothing was written.`);
}

async function writeMigration(home: string, write: Write): Promise<MigrationState> {
  const { all, known } = await readAllRuns({ home });
  if (known.unreadable.length > 0)
    throw new KeyferryError('journal-damaged', `${known.unreadable.join(' ')} Nothing was written.`, {
      hint: 'Restore what cannot be read from a backup of the state directory, or write the evidence of single runs.',
    });
  if (known.records.length + known.ledger.checks.size === 0) await findRun(home);
  known.records.forEach(requireFinished);
  const state = stateOf(known);
  const openRun = (run: string): Promise<OpenRun> => openFinishedRun(home, run);
  await write(migrationFiles({ home, known, all, state, openRun }), subjectOfMigration(state));
  return state;
}

/**
 * If `key` is a private key, signs the list with it. If it is a public key, the operator signs the list later, for
 * example with an HSM.
 */
async function* withSignature(files: AsyncIterable<NewFile>, key: KeyObject): AsyncIterable<NewFile> {
  for await (const file of files) {
    yield file;
    if (file.name === LIST && typeof file.content === 'string' && key.type === 'private')
      yield { name: SIGNATURE, content: sign('sha256', Buffer.from(file.content), key) };
  }
}

/** After Ctrl-C, waits until the unfinished folder is deleted. */
async function writeFolder(caller: Caller, folder: string, files: AsyncIterable<NewFile>): Promise<void> {
  let isInterrupted = false;
  async function* untilInterrupted(): AsyncIterable<NewFile> {
    for await (const file of files) {
      if (isInterrupted) throw new Interruption();
      yield file;
    }
  }
  const writing = writeWholeFolder(folder, untilInterrupted());
  const release = caller.onInterrupt(async () => {
    isInterrupted = true;
    await writing.catch(() => undefined);
  });
  await writing.finally(release);
}

/** Existing evidence is never replaced, because somebody may rely on it. Only an empty folder may be used again. */
function requireUnused(folder: string, timeStamp: string | undefined): void {
  const isUsed = existsSync(folder) && !(statSync(folder).isDirectory() && readdirSync(folder).length === 0);
  const used = isUsed ? folder : timeStamp !== undefined && existsSync(timeStamp) ? timeStamp : null;
  if (used !== null)
    throw new KeyferryError('file-unreadable', `${used} already exists and was left as it is.`, {
      hint: 'Choose another name, or move the old folder or file away.',
    });
  if (timeStamp !== undefined && resolve(timeStamp).startsWith(`${folder}${sep}`))
    throw new KeyferryError('usage', 'The time-stamp request must not be in the folder with the evidence.', {
      hint: 'Name a file outside the folder. Only the answer of the authority belongs into the folder.',
    });
}
