/** Looks up what the runs of a home folder know about the folder of a handover or a backup. Changes nothing. */
import { KeyferryError } from '../errors/keyferry-error.ts';
import type { Journal } from '../journal/journal.ts';
import { withoutBackupMark } from '../keys/backup-mark.ts';
import { isKeyRef, type Locator, locatorName } from '../keys/key-record.ts';
import { opensHandover } from '../plan/handovers.ts';
import { isPacking, type PlanHead, workInPlace } from '../plan/model.ts';
import { readRunRecord } from '../report/run-record.ts';
import { runsIn } from './find-run.ts';
import { readRun } from './read-run.ts';

/** See `OpenContext.packedKeys`. A key is left out if it is not certain which material was packed last. */
export async function packedKeys(home: string, serial: string, salt: string): Promise<readonly Locator[]> {
  const newest = new Map<string, Locator | null>();
  for (const run of await runsIn(home)) {
    try {
      const packed = await readRun(home, run, (journal) => packedBy(journal, serial, salt));
      for (const [name, locator] of packed) if (!newest.has(name)) newest.set(name, locator);
    } catch (error) {
      if (!(error instanceof KeyferryError)) throw error;
      // This run may have replaced the files of all earlier runs.
      break;
    }
  }
  return [...newest.values()].filter((locator) => locator !== null);
}

/** Maps names in the folder to source keys. Null: the run may have written the file, with unknown material. */
async function packedBy(journal: Journal, serial: string, salt: string): Promise<ReadonlyMap<string, Locator | null>> {
  const plan = journal.head().plan as PlanHead;
  const packed = new Map<string, Locator | null>();
  if (!isPacking(plan) || !plan.devices.some((device) => device.serial === serial)) return packed;
  for await (const { item, state } of journal.items()) {
    if (item.action !== 'move' || item.source.kind !== 'key') continue;
    const { locator } = item.source.record;
    const name = locatorName({ ...locator, serial });
    packed.set(name, state === 'migrated' && plan.salt === salt && !packed.has(name) ? locator : null);
  }
  return packed;
}

/** The key pair that opens a folder. */
export interface FolderPair {
  readonly locator: Locator;
  /** The name of its device in the devices file, when the pair was generated. */
  readonly device: string;
  /** The run that has deleted the pair, or null. */
  readonly deletedBy: string | null;
}

/** Returns null if no run of this home folder has generated the pair. Runs that cannot be read are left out. */
export async function pairOf(home: string, spkiSha256: string): Promise<FolderPair | null> {
  let pair: FolderPair | null = null;
  const runs = (await runsIn(home)).toReversed();
  const read = <T>(run: string, use: Parameters<typeof readRun<T>>[2]): Promise<T | null> =>
    readRun(home, run, use).catch((error: unknown) => {
      if (error instanceof KeyferryError) return null;
      throw error;
    });
  for (const run of runs) {
    pair ??= await read(run, async (journal, isOwned) => {
      const generated = generatedBy(journal, spkiSha256);
      if (generated === null) return null;
      return { ...generated, deletedBy: readRunRecord(journal, isOwned).handoverKey() === null ? run : null };
    });
  }
  if (pair === null || pair.deletedBy !== null) return pair;
  const { locator } = pair;
  for (const run of runs)
    if (await read(run, (journal) => hasDeleted(journal, locator))) return { ...pair, deletedBy: run };
  return pair;
}

function generatedBy(journal: Journal, spkiSha256: string): Omit<FolderPair, 'deletedBy'> | null {
  const plan = journal.head().plan as PlanHead;
  if (!opensHandover(plan)) return null;
  for (const { entry } of journal.entries({ kinds: ['outcome'], scopes: ['prepare'] })) {
    const { private_key: key, spki_sha256: generated } = (entry.kind === 'outcome' ? entry.outputs : null) ?? {};
    if (generated !== spkiSha256 || !isKeyRef(key)) continue;
    return { locator: key.locator, device: plan.devices.find(({ role }) => role === key.device)?.name ?? key.device };
  }
  return null;
}

async function hasDeleted(journal: Journal, key: Locator): Promise<boolean> {
  if (workInPlace(journal.head().plan as PlanHead) !== 'destroyed') return false;
  const name = locatorName(withoutBackupMark(key));
  for await (const { item } of journal.items(['migrated']))
    if (item.source.kind === 'key' && locatorName(withoutBackupMark(item.source.record.locator)) === name) return true;
  return false;
}
