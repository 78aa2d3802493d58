/**
 * Reads the source of a plan: the keys of a device, or files. The planner and the engine use the same functions, so
 * `where` and `when` work the same in both.
 */

import { basename } from 'node:path';
import type { BoundDevice, InventoryQuery, Outputs } from '../../device/adapter.ts';
import type { SourceFile } from '../../device/built-in/described-files.ts';
import { NO_RENAMES } from '../../device/built-in/file-record.ts';
import type { FileStates } from '../../device/built-in/file-states.ts';
import { whileReadingAhead } from '../../device/in-parallel.ts';
import type { PlannedKey } from '../../playbook/key-scope.ts';
import { keyScope as fieldScope } from '../../playbook/key-scope.ts';
import type { ItemScope, KeyScope, Over, Playbook, Scope } from '../../playbook/model.ts';
import { expandPath } from '../../playbook/source-tree.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { compactRecord } from '../../primitives/keys/compact-record.ts';
import {
  isKeyRef,
  isObjectClass,
  type KeyRecord,
  type KeyRef,
  type Locator,
  locatorName,
} from '../../primitives/keys/key-record.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { listedHashIn } from '../../records/plans/decision.ts';
import { type Listing, preparedNameIn } from '../../records/plans/key-list.ts';
import type { Pin } from '../saved/pin.ts';
import { templateValue } from '../steps/preview-arguments.ts';
import { arrivalDevices, commonFingerprints } from '../steps/routes.ts';
import { preparedLabels } from './prepared-labels.ts';

/** `role` is the device's name in the playbook. */
export const keyRefOf = (record: KeyRecord, role: string): KeyRef => ({
  kind: 'key',
  device: role,
  locator: record.locator,
  record,
});

/** Returns the values that expressions can use. `key` is the KeyRef, and `key.label` is one of its fields. */
export function keyScope(
  record: KeyRecord,
  role: string,
  planned: PlannedKey & Listing & Pick<KeyRef, 'preparedKey' | 'recordedKey' | 'otherHalf'> = {},
  isTried = false,
): KeyScope {
  const { newName, mechanism, listedUsage, preparedKey, recordedKey, otherHalf } = planned;
  const choice = mechanism && { plannedMechanism: mechanism };
  const ref = Object.assign(keyRefOf(record, role), newName && { newName }, choice, isTried && { isTried });
  if (listedUsage !== undefined) Object.assign(ref, { listedUsage });
  Object.assign(ref, preparedKey && { preparedKey }, recordedKey && { recordedKey }, otherHalf && { otherHalf });
  const cell = preparedKey === undefined ? undefined : preparedNameIn(planned);
  if (cell?.isAlias) Object.assign(ref, { listedAlias: cell.name });
  const listedHash = listedHashIn(planned);
  if (listedHash === undefined) return fieldScope(record, ref, planned);
  return fieldScope(record, Object.assign(ref, { listedHash }), { newName, mechanism, listedHash, listedUsage });
}

/**
 * Devices put their name from the devices file into key references. This function replaces it with the role in the
 * playbook.
 */
export function adoptOutputs(outputs: Outputs, role: string): Outputs {
  if (Object.values(outputs).every((value) => !isKeyRef(value) || value.device === role)) return outputs;
  const adopted: Record<string, unknown> = {};
  for (const name in outputs) {
    const value = outputs[name];
    adopted[name] = isKeyRef(value) ? { ...value, device: role } : value;
  }
  return adopted;
}

export type OverKeys = Extract<Over, { kind: 'keys' }>;
export type OverFiles = Extract<Over, { kind: 'files' }>;

/** A key on the source device. */
export interface SourceKey {
  readonly record: KeyRecord;
  /** True if the playbook's `where` selects the key. */
  readonly isChosen: boolean;
  /** True if the device could not report what the key is. `where` may have skipped it by mistake. */
  readonly isUnclear: boolean;
  /** True if the key has no fingerprint and another object on the device has the same class, type, id and label. */
  readonly isAmbiguous: boolean;
}

export interface SourceKeysOptions {
  readonly pin?: Pin | undefined;
  /** Reads only the keys with these names. They count as chosen, because an earlier plan has chosen them. */
  readonly only?: readonly Locator[] | undefined;
  /** The `locatorName` of each key of a stage. Data objects among them are read too. */
  readonly listed?: Iterable<string> | undefined;
  /** Knows the labels of prepared keys in a key service. */
  readonly ledger?: Ledger | undefined;
  readonly playbook: Playbook;
  readonly devices: ReadonlyMap<string, BoundDevice>;
  readonly inputs: Readonly<Record<string, unknown>>;
  /** Salt of the fingerprints. Null: no key is used, so there are neither fingerprints nor check values. */
  readonly salt: Uint8Array | null;
  /** Called for each exportable key. */
  readonly onExportable?: ((key: KeyRecord) => void) | undefined;
  /** Called with the number of keys read so far. */
  readonly onProgress?: ((count: number) => void) | undefined;
}

/**
 * Reads all keys of the source device. Devices may return keys in any order, but a plan must always have the same
 * one, so the keys are sorted. Rejects with errors of the device or of the `where` expression.
 */
export async function readSourceKeys(over: OverKeys, options: SourceKeysOptions): Promise<readonly SourceKey[]> {
  const source = options.devices.get(over.from);
  if (source === undefined) {
    throw new KeyferryError('device-unknown', `no device is bound to ${over.from}, where the keys come from`);
  }
  const query = { ...inventoryQuery(source, options), objects: over.isObjects, only: options.only };
  const targets = arrivalDevices(options.playbook, options.devices);
  const keys = await whileReadingAhead(source, targets, readKeys(source, query, over, options));
  if (query.fingerprint === undefined || query.decryptsTripleDes === true || !keys.some(isEncryptingTripleDes))
    return keys;
  // These keys need fingerprints that the target can compute too.
  const answers = await Promise.all(targets.map(({ device }) => device.onlyDecryptsTripleDes?.()));
  return answers.includes(true) ? await readKeys(source, { ...query, decryptsTripleDes: true }, over, options) : keys;
}

const isEncryptingTripleDes = ({ isChosen, record }: SourceKey): boolean =>
  isChosen && record.type === 'des3' && record.attributes.encrypt === true;

async function readKeys(
  source: BoundDevice,
  query: InventoryQuery,
  over: OverKeys,
  options: SourceKeysOptions,
): Promise<readonly SourceKey[]> {
  const { inputs } = options;
  const records: KeyRecord[] = [];
  const unclear = new Set<KeyRecord>();
  const share = options.pin?.sharedRecords();
  const names = options.only && new Set(options.only.map(locatorName));
  const withLabel = preparedLabels(source, options.ledger);
  for await (const batch of batchesOf(source, query, options)) {
    for (const object of batch) {
      if (over.isObjects && !isObjectClass(object.class)) continue;
      const compact = compactRecord(withLabel(object));
      if (names?.has(locatorName(compact.locator)) === false) continue;
      const record = share?.(compact) ?? compact;
      records.push(record);
      if (object.isUnclear === true) unclear.add(record);
      if (record.exportable) options.onExportable?.(record);
    }
    options.onProgress?.(records.length);
  }
  records.sort((a, b) => compareLocators(a.locator, b.locator) || compare(JSON.stringify(a), JSON.stringify(b)));
  return records.map((record, index) => ({
    record,
    isChosen:
      names !== undefined ||
      over.where === null ||
      over.where.evaluate({ inputs, steps: {}, key: keyScope(record, over.from) }) === true,
    isUnclear: unclear.has(record),
    isAmbiguous:
      record.locator.fingerprint === null &&
      (source.description.keepsVersions !== true || record.locator.uniqueId === undefined) &&
      [records[index - 1], records[index + 1]].some((neighbour) => isNamesake(neighbour, record)),
  }));
}

/** `retire` takes the data objects with the disposition `destroy` through the same runs as the keys. */
async function* batchesOf(
  { device }: BoundDevice,
  query: InventoryQuery,
  { listed = [], only = [] }: SourceKeysOptions,
): AsyncIterable<readonly KeyRecord[]> {
  if (query.objects === true) return yield* device.inventory(query);
  const data = new Set(only.filter((key) => key.class === 'data').map(locatorName));
  for (const name of listed) if (name.includes('/data/other/')) data.add(name);
  yield* device.inventory({ ...query, only: query.only?.filter((key) => key.class !== 'data') });
  if (data.size === 0) return;
  for await (const batch of device.inventory({ ...query, objects: true, only: undefined }))
    yield batch.filter(({ locator }) => data.has(locatorName(locator)));
}

/** Compares by UTF-16 code units, so the order is the same on every machine. */
const compare = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);

/**
 * Sorts keys by label first, because people search a plan by label. Returns 0 if a locator cannot distinguish the keys.
 */
export const compareLocators = (a: Locator, b: Locator): number =>
  compare(a.label, b.label) ||
  compare(a.id, b.id) ||
  compare(a.class, b.class) ||
  compare(a.type, b.type) ||
  compare(a.fingerprint?.method ?? '', b.fingerprint?.method ?? '') ||
  compare(a.fingerprint?.value ?? '', b.fingerprint?.value ?? '');

export const isNamesake = (neighbour: KeyRecord | undefined, { locator }: KeyRecord): boolean =>
  neighbour !== undefined && locatorName(neighbour.locator) === locatorName(locator);

function inventoryQuery(source: BoundDevice, { playbook, devices, salt }: SourceKeysOptions): InventoryQuery {
  if (salt === null) {
    return { kcv: false };
  }
  const { capabilities } = source.description;
  const targets = arrivalDevices(playbook, devices);
  const common = commonFingerprints(capabilities, targets);
  // Methods that only the source supports are still useful: they distinguish its own keys and show later changes.
  const methods = [...common, ...capabilities.fingerprints.filter((method) => !common.includes(method))];
  if (methods.length === 0) return { kcv: true };
  const decryptsTripleDes = targets.some(({ description }) => description.capabilities.onlyDecryptsTripleDes);
  return { kcv: true, fingerprint: { salt, methods }, ...(decryptsTripleDes ? { decryptsTripleDes } : {}) };
}

/** Returns the values that expressions can use for a file. */
export function itemScope({
  path,
  size,
  row,
  like = '',
}: Pick<SourceFile, 'path' | 'size' | 'row'> & { readonly like?: string }): ItemScope {
  const name = basename(path);
  if (row === undefined) return { path, name, size, like };
  // A plan keeps such an object for each of its files. With the spread at the end, V8 needs a quarter of the memory.
  const scope = { name, size, modified: row.modified, path, ...row.values };
  scope.path = path;
  if (row.oldKey !== undefined) Object.assign(scope, { key: row.oldKey });
  return row.newKey === undefined ? scope : Object.assign(scope, { new_key: row.newKey });
}

/**
 * Reads the list of files again for every plan and every run, so changes are noticed. `source` is the pattern, or the
 * path of the manifest. `onProgress` is called with the number of files that were looked up so far.
 */
export async function itemFiles(
  { adapter, files, isManifest }: OverFiles,
  scope: Scope,
  { onProgress, fileStates }: FileListing = {},
): Promise<{ readonly source: string; readonly files: readonly SourceFile[] }> {
  const source = String(templateValue(files, scope));
  // Inputs of the type `string` reach this point as they were typed.
  const path = source.startsWith('~/') ? expandPath(source, '.') : source;
  if (!isManifest) return { source, files: await adapter.sourceFiles(path) };
  return { source, files: await (fileStates ?? adapter.newOwner('each-time', NO_RENAMES)).filesIn(path, onProgress) };
}

interface FileListing {
  readonly onProgress?: ((count: number) => void) | undefined;
  readonly fileStates?: FileStates | undefined;
}
