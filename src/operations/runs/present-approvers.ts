/** Asks the devices file which approvers of a run are still there. */
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { currentApprovals, withPresentApprovers } from '../../records/approvals/state.ts';
import type { SessionOptions } from '../caller.ts';
import { readRun, withDevicesOf } from '../project/read-run.ts';
import { isOver, type RunRecord } from '../status/run-record.ts';

/** Returns the SHA-256 of the approvers' keys. A request needs no devices file, so the list is empty without one. */
export async function presentKeysOf(run: string, options: SessionOptions): Promise<readonly string[]> {
  const silent = { mention: async (): Promise<void> => undefined };
  const { devices } = await readRun(options.home, run, (journal) => withDevicesOf(silent, options, journal));
  const { readDevicesFile } = await import('../project/read-devices.ts');
  try {
    return Object.values((await readDevicesFile(devices)).approvers).map(({ spkiSha256 }) => spkiSha256);
  } catch (error) {
    if (error instanceof KeyferryError) return [];
    throw error;
  }
}

/** Returns the record of a run that needs signatures without the approvers who have left. */
export async function withoutLeftApprovers(record: RunRecord, options: SessionOptions): Promise<RunRecord> {
  const isAsking = !isOver(record.state) && currentApprovals(record.approvals).some(({ state }) => state !== 'granted');
  if (!isAsking) return record;
  return { ...record, plan: withPresentApprovers(record.plan, await presentKeysOf(record.run, options)) };
}
