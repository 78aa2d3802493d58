/** Says what depends on a key that is about to go, and has no other way: files, or a key service. */
import { existsSync } from 'node:fs';
import type { BoundDevice } from '../../device/adapter.ts';
import { whyChangedUnreadable } from '../../device/files/changed-file.ts';
import {
  isFile,
  originalPath,
  readRecord,
  resultPath,
  stateOf,
  statIfThere,
} from '../../device/files/reencrypted-file.ts';
import { whyUnreadable } from '../../device/files/result-proof.ts';
import { type Locator, locatorName } from '../../keys/key-record.ts';
import { isOff } from '../entry.ts';
import type { Ledger } from '../ledger.ts';
import type { ListedFile } from '../listed-files.ts';
import type { OldKey } from './old-key.ts';

export interface Scene {
  readonly ledger: Ledger;
  /** Maps roles to open devices. */
  readonly devices: ReadonlyMap<string, BoundDevice>;
}

/** Looks for a listed file that cannot be read without this key. `reason` is the end of a sentence about the key. */
export async function whyFilesNeed(
  key: Locator,
  scene: Scene,
): Promise<{ readonly file: string; readonly reason: string } | null> {
  for (const file of scene.ledger.files.of(key)) {
    const reason = await whyNeeded(file, key, scene);
    if (reason !== null) return { file: file.path, reason: `${file.path} still needs it: ${reason}` };
  }
  return null;
}

/** Returns null if another key, which is on its device now, can read the file. */
async function whyNeeded(
  { path, manifest }: ListedFile,
  key: Locator,
  { ledger, devices }: Scene,
): Promise<string | null> {
  const { state, record } = await stateOf(path);
  const advice = 'run reencrypt-data and commit-data, or take it off the list and run reencrypt-data again';
  if (record === null) return `it has not been re-encrypted; ${advice}`;
  if (locatorName(record.result.key) === locatorName(key)) {
    // The old version is another way, as long as it has the same content and its key works.
    const { destroyed, decryption } = ledger.find({ locator: record.original.key }) ?? {};
    const isOld = await isFile(state === 'committed' ? originalPath(path) : path, record.original);
    return isOld && destroyed === undefined && !isOff(decryption) ? null : 'it is encrypted with this key';
  }
  if (state === 'ready') return 'its result is not in its place yet; run commit-data first';
  if (state === 'committed') return await whyUnreadable(path, devices);
  const isUncommitted = (await statIfThere(resultPath(path))) !== null || (await isFile(path, record.original));
  if (isUncommitted) return `its result is not complete; ${advice}`;
  if ((await statIfThere(path)) === null)
    return (await statIfThere(originalPath(path))) === null ? null : `only ${originalPath(path)} is left of it`;
  return await whyChangedUnreadable(path, record, { devices, manifest });
}

/** Returns null unless files were encrypted with a successor that is lost. `loss` says how it is lost. */
export async function whySuccessorIsNeeded(
  key: Locator,
  loss: string,
  { ledger, devices }: Scene,
): Promise<string | null> {
  const files: string[] = [];
  for (const { path } of ledger.files.of(key))
    if (readRecord(path) !== null && (await whyUnreadable(path, devices)) !== null) files.push(path);
  if (files.length === 0) return null;
  const which = files.length === 1 ? `${files[0]} is` : `${files.length} files are (the first: ${files[0]})`;
  const runs = ledger.files.writersOf(files).map((run) => `keyferry rollback ${run}`);
  const otherwise = runs.length === 0 ? '' : `; if there is none, take the results back with: ${runs.join(', then ')}`;
  return `${loss}, and ${which} encrypted with it; restore that key from a backup of its device${otherwise}`;
}

/** Call this only for a key without another copy. Returns null if no service may need its material again. */
export async function whyServiceNeeds(old: OldKey, ledger: Ledger): Promise<string | null> {
  const service = ledger.serviceOf(old.record);
  if (service === undefined || (await hasTriedBackup(old, ledger))) return null;
  return serviceNeed(service.name, `run ${service.by.run}`);
}

export const serviceNeed = (name: string, run: string): string =>
  `${name} got its material in ${run}, and may need it again: after a loss or an expiry, the key on ${name} works only when the same material is ` +
  'imported again; copy this key to the target of the plan first, for example with to-hsm';

/** The backup must be on this computer, and the pair that opens it must be on another device than the key. */
async function hasTriedBackup(old: OldKey, ledger: Ledger): Promise<boolean> {
  const { serial } = old.record.locator;
  for (const packing of old.entry?.packings ?? []) {
    const folder = ledger.folders.get(packing.locator.serial);
    const trial = ledger.find({ locator: packing.locator })?.trial;
    if (packing.state !== 'holds' || !folder?.isBackup || trial === undefined || trial.at < packing.at) continue;
    const isOpenedElsewhere =
      trial.by.devices.every((device) => device.serial !== serial) && !ledger.folders.isClosed(folder);
    if (isOpenedElsewhere && existsSync(folder.path) && (await old.wasSourceOf(packing)) === true) return true;
  }
  return false;
}
