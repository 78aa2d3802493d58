/** Connects a state directory with the database of `--journal`. Without a database, it loads no further code. */
import { operatorError } from '../../primitives/errors/or-error.ts';
import type { OtherComputers } from '../../records/ledger/other-computers.ts';
import { isShared } from '../../records/ledger/shared-folder.ts';
import type { Caller, SessionOptions } from '../caller.ts';

const loadExchange = () => import('./exchange-records.ts');

/**
 * Brings the runs and records of the other computers before a command, and passes on its records afterwards. A command
 * that depends on the records exchanges them again, and reports a failure itself.
 */
export async function withDatabase<Result>(
  caller: Pick<Caller, 'notice'>,
  { home, journal }: Pick<SessionOptions, 'home' | 'journal'>,
  work: () => Promise<Result>,
): Promise<Result> {
  if (journal !== undefined) {
    await (await import('../../records/journal/run-store.ts')).fetchSharedRuns(home, journal);
    const { rememberDatabase, exchangeRecords } = await loadExchange();
    await rememberDatabase(home, journal);
    await exchangeRecords(home).catch(operatorError);
  }
  const before = isShared(home) ? await (await loadExchange()).stampOfLedger(home) : '';
  try {
    return await work();
  } finally {
    if (isShared(home)) await publishChanges(caller, home, before);
  }
}

async function publishChanges(caller: Pick<Caller, 'notice'>, home: string, before: string): Promise<void> {
  const { stampOfLedger, exchangeRecords } = await loadExchange();
  if ((await stampOfLedger(home)) === before) return;
  const error = await exchangeRecords(home).catch(operatorError);
  if (error !== undefined) await caller.notice(`${error.message} ${error.hint}`);
}

/** For a computer that starts a run, and may not survive it. The end of the command reports a failure. */
export async function publishRecords(home: string): Promise<void> {
  if (isShared(home)) await (await loadExchange()).exchangeRecords(home).catch(operatorError);
}

/** A run of an earlier release can be continued in its database without `--journal`. */
export async function joinDatabaseOfRun(home: string, address: string | undefined): Promise<void> {
  if (address !== undefined && !isShared(home)) await (await loadExchange()).rememberDatabase(home, address);
}

/** Returns undefined if the state directory has never used a database. */
export async function otherComputersOf(home: string): Promise<OtherComputers | undefined> {
  if (!isShared(home)) return undefined;
  const [{ exchangeRecords }, job] = await Promise.all([
    loadExchange(),
    import('../../records/ledger/other-computers.ts'),
  ]);
  return await job.OtherComputers.open(home, (options) => exchangeRecords(home, options));
}
