/** Finds for each listed file of a key that is about to go another key that reads the file. */

import { type BoundDevice, isKind } from '../../device/adapter.ts';
import { requireFiles } from '../../device/built-in/built-ins.ts';
import { hasRecordedName, isFormerKey, type ReencryptionRecord } from '../../device/built-in/file-record.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { formsOfKey, formsOfName } from '../../keys/key-name.ts';
import { canReadData, type KeyRecord, type Locator, locatorName, usesIn } from '../../keys/key-record.ts';
import { readRegularFile, statIfThere, unreadableFile } from '../../storage/read-file.ts';
import type { Ledger } from '../ledger.ts';
import type { ListedFile } from '../listed-files.ts';
import type { ManifestRows } from '../manifest-rows.ts';
import { rollbacksOf } from '../way-back.ts';
import type { DeviceIndex } from './device-index.ts';
import { FilesByRecord } from './files-by-record.ts';
import type { OldKey } from './old-key.ts';
import type { Copy } from './other-ways.ts';

export interface FileScene {
  readonly ledger: Ledger;
  /** Maps roles to open devices. */
  readonly devices: ReadonlyMap<string, BoundDevice>;
  /** The devices on which the gate tries files that a later migration has converted again. */
  readonly readers?: ReadonlyMap<string, BoundDevice> | undefined;
}

/** `reason` is the end of a sentence about the key. `file` is absent if a whole manifest is in doubt. */
interface FileNeed {
  readonly file?: string;
  readonly reason: string;
}

/** A file has a key that reads it, or a cause for which it needs none, or it needs the key that is about to go. */
type Reading =
  | { readonly reader: Locator }
  | { readonly cause: 'deleted' | 'under-a-namesake' }
  | { readonly reason: string };

/** Counts the files that have a reader. Thousands of files have the same few keys. */
class Readers {
  count = 0;
  readonly #keys = new Map<string, Locator>();

  add(key: Locator): void {
    this.count += 1;
    this.#keys.set(locatorName(key), key);
  }

  get keys(): readonly Locator[] {
    return [...this.#keys.values()];
  }
}

export type FilesAnswer = Readers | FileNeed;

/** A row whose key is on no device. It may be a mistyped name of any key. */
type Stray = ListedFile & { readonly name: string };

const OFF_THE_LIST = 'take it off the list and run migrate or reencrypt-data again';

export class ListedData {
  readonly #scene: FileScene;
  readonly #indexes: readonly DeviceIndex[];
  readonly #strays = new WeakMap<ManifestRows, Promise<readonly Stray[]>>();
  /** The ledger gets a new list of migrations when one of their files changes. */
  readonly #byRecord = new WeakMap<Ledger['migrations'], FilesByRecord>();
  /** Maps a manifest to the paths that runs have last read in it, or to null if no run has read it. */
  readonly #seenPaths = new Map<string, ReadonlySet<string> | null>();

  constructor(scene: FileScene, indexes: readonly DeviceIndex[]) {
    this.#scene = scene;
    this.#indexes = indexes;
  }

  /** `copies` is null if the key has neither a copy nor a receipt. It is read only as far as the files need it. */
  async readersWithout(old: OldKey, copies: AsyncIterable<Copy> | null): Promise<FilesAnswer> {
    const { ledger } = this.#scene;
    const { locator } = old.record;
    const isReading = canReadData(locator.class, old.uses) && ledger.isCounted(locator);
    const manifests = isReading ? ledger.manifestsOf(locator.serial) : [];
    for (const { problem } of manifests)
      if (problem !== null)
        return { reason: `the manifest may list files that need it, and has a mistake (${problem}); correct it` };

    const findCopy = copies && copyFinder(copies);
    const readers = new Readers();
    for (const file of await this.#filesOf(old.record)) {
      const reading = await this.#readingOf(file, locator, findCopy);
      if ('reason' in reading) {
        const reason = `${file.path} still needs it: ${reading.reason}${otherListOf(file, manifests)}`;
        return { file: file.path, reason };
      }
      if ('reader' in reading) readers.add(reading.reader);
    }
    for (const manifest of manifests)
      for (const stray of await this.#straysOf(manifest))
        if ((await findCopy?.(stray)) === undefined)
          return {
            reason: `${stray.path} may need it: the manifest gives this file the key ${JSON.stringify(stray.name)}, which no device has; correct that row of ${manifest.path}`,
          };
    return readers;
  }

  async #readingOf(file: ListedFile, key: Locator, findCopy: CopyFinder | null): Promise<Reading> {
    const { ledger, devices } = this.#scene;
    const copy = await findCopy?.(file);
    if (copy !== undefined) {
      // A copy also reads a result that a wrong row has damaged.
      const question = { manifest: file.manifest, devices };
      const correction = await requireFiles(ledger.files.adapter).whyListedOtherwise(file.path, question);
      return correction === null ? { reader: copy.record.locator } : { reason: correction };
    }
    const reading = await readingWithout(file, key, this.#scene);
    if (!('reason' in reading) || findCopy === null || ledger.isDataKey(file)) return reading;
    const advice = `copy the key to a PKCS#11 device that has it, or convert the file yourself and ${file.isSeen ? OFF_THE_LIST : 'take it off the list'}`;
    return { reason: `no device with a copy can decrypt it with ${file.algorithm || 'its cipher'}; ${advice}` };
  }

  /** Returns null unless files were encrypted with a successor that is lost. `loss` says how it is lost. */
  async whySuccessorIsNeeded(key: KeyRecord, loss: string): Promise<string | null> {
    const { ledger, devices } = this.#scene;
    const adapter = requireFiles(ledger.files.adapter);
    const files: string[] = [];
    for (const file of ledger.filesOf(key))
      if (adapter.readRecord(file.path) !== null && !(await isReadByNewKey(file, { ledger, devices })))
        files.push(file.path);
    if (files.length === 0) return null;
    const which = files.length === 1 ? `${files[0]} is` : `${files.length} files are (the first: ${files[0]})`;
    const runs = ledger.files.writersOf(files);
    const otherwise = runs.length === 0 ? '' : `; if there is none, take the results back with: ${rollbacksOf(runs)}`;
    return `${loss}, and ${which} encrypted with it; restore that key from a backup of its device${otherwise}`;
  }

  /** Runs can have put listed files under a copy. Its source may not read their new format. */
  async readersWithoutCopies(copies: readonly Locator[]): Promise<FilesAnswer> {
    const { files } = this.#scene.ledger;
    const readers = new Readers();
    for (const copy of copies)
      for (const file of [...(await this.#recordedUnder(copy)), ...files.under(copy)]) {
        const reading = await readingWithout(file, copy, this.#scene);
        if ('reader' in reading) readers.add(reading.reader);
        if (!('reason' in reading)) continue;
        // Older runs than the last cut-over and its conversion may belong to an earlier migration.
        const runs = files.writersOf([file.path]).slice(0, 2);
        const undo =
          runs.length === 0 ? 'roll back its cut-over first' : `first put the old file back with: ${rollbacksOf(runs)}`;
        return { file: file.path, reason: `${file.path} is encrypted with the copy; ${undo}` };
      }
    return readers;
  }

  /** Returns the files whose row or record names the key, or a key of which it is a copy. */
  async #filesOf(key: KeyRecord): Promise<readonly ListedFile[]> {
    const { ledger } = this.#scene;
    const files = new Map<string, ListedFile>();
    for (const each of [key, ...ledger.originsOf(key.locator)])
      for (const file of [...ledger.filesOf(each), ...(await this.#recordedUnder(each.locator))])
        if (!files.has(file.path)) files.set(file.path, file);
    return [...files.values()].filter((file) => !this.#hasLeftBothLists(file));
  }

  /** A later migration reads only the new manifest. That reading also ends a row that has left the old manifest too. */
  #hasLeftBothLists({ path, manifest }: ListedFile): boolean {
    if (manifest === null) return false;
    const { files } = this.#scene.ledger;
    const next = `${manifest}.new`;
    if (!this.#seenPaths.has(next))
      this.#seenPaths.set(next, files.hasRead(next) ? new Set(files.seenIn(next).map((row) => row.path)) : null);
    if (this.#seenPaths.get(next)?.has(path) !== false) return false;
    return ![manifest, next].some((list) => requireFiles(files.adapter).hasRow(path, list));
  }

  #recordedUnder(key: Locator): Promise<readonly ListedFile[]> {
    const { ledger, devices } = this.#scene;
    const byRecord = this.#byRecord.get(ledger.migrations) ?? new FilesByRecord(ledger);
    this.#byRecord.set(ledger.migrations, byRecord);
    return byRecord.of(key, devices);
  }

  #straysOf(manifest: ManifestRows): Promise<readonly Stray[]> {
    const strays = this.#strays.get(manifest) ?? this.#findStrays(manifest);
    this.#strays.set(manifest, strays);
    strays.catch(() => this.#strays.delete(manifest));
    return strays;
  }

  /** Returns one stray row for each algorithm, because the others have the same answer. */
  async #findStrays(manifest: ManifestRows): Promise<readonly Stray[]> {
    const { ledger, devices } = this.#scene;
    const adapter = requireFiles(ledger.files.adapter);
    const unknown = new Set(manifest.byName.keys());
    for (const { locator } of unknown.size === 0 ? [] : ledger.keys())
      if (locator.class !== 'public') for (const name of manifest.namesOf(formsOfKey(locator))) unknown.delete(name);
    const strays = new Map<string, Stray>();
    for (const name of unknown) {
      if (await this.#isOnDevice(name)) continue;
      for (const row of manifest.byName.get(name) ?? []) {
        if (strays.has(row.algorithm)) continue;
        const path = manifest.pathOf(row);
        const isConverted =
          (await adapter.stateOf(path)).state === 'committed' &&
          (await adapter.whyUnreadable(path, devices)) === null &&
          (await adapter.whyListedOtherwise(path, { manifest: manifest.path, devices })) === null;
        if (!isConverted) strays.set(row.algorithm, { ...row, name, path, manifest: manifest.path, place: 'old' });
      }
    }
    return [...strays.values()];
  }

  async #isOnDevice(name: string): Promise<boolean> {
    for (const index of this.#indexes) if ((await index.named(formsOfName(name))).length > 0) return true;
    return false;
  }
}

/** Names the list of a file if it is not the one that people would look at. */
function otherListOf({ manifest }: ListedFile, current: readonly ManifestRows[]): string {
  if (manifest === null || current.length === 0 || current.some(({ path }) => path === manifest)) return '';
  return ` (it is listed in ${manifest})`;
}

type CopyFinder = (file: ListedFile) => Promise<Copy | undefined>;

/** Each further copy costs device calls, so those that are known already are tried first. */
function copyFinder(copies: AsyncIterable<Copy>): CopyFinder {
  const known: Copy[] = [];
  const rest = copies[Symbol.asyncIterator]();
  return async (file) => {
    for (const copy of known) if (await reads(copy, file)) return copy;
    for (let next = await rest.next(); next.done !== true; next = await rest.next()) {
      known.push(next.value);
      if (await reads(next.value, file)) return next.value;
    }
    return undefined;
  };
}

/** The largest part of a file that is no ciphertext: the tag of GCM. */
const TAG_BYTES = 16;

/** Algorithms of data keys about which PKCS#11 devices report nothing. Nearly every module has them. */
const UNLISTED: readonly string[] = ['aes-ecb', 'aes-cbc-nopad', 'rsa-pkcs1'];

/** A key service says `decrypt` too, but it reads only its own format, so it has no `ciphers`. */
async function reads({ holder, record }: Copy, { path, algorithm }: ListedFile): Promise<boolean> {
  const { ciphers, unwrap } = holder.description.capabilities;
  if (ciphers === undefined || usesIn(record.attributes, ['decrypt', 'unwrap']).length === 0) return false;
  // A CMS message names its algorithm itself, and so does a ciphertext of Vault.
  if (algorithm === '') return !(await isOfVault(path));
  const limit = Object.hasOwn(ciphers, algorithm) ? ciphers[algorithm as keyof typeof ciphers] : undefined;
  if (limit === undefined) return unwrap.includes(algorithm) || UNLISTED.includes(algorithm);
  return limit === null || Number((await statIfThere(path))?.size ?? 0) - TAG_BYTES <= limit;
}

async function isOfVault(path: string): Promise<boolean> {
  if ((await statIfThere(path)) === null) return false;
  try {
    return readRegularFile(path, 16).toString('latin1').startsWith('vault:v');
  } catch (cause) {
    throw cause instanceof KeyferryError ? cause : unreadableFile(path, 'The listed file', cause);
  }
}

/** Says how a file gets its new key. */
function adviceFor(file: ListedFile, key: Locator, { ledger, devices }: Pick<FileScene, 'ledger' | 'devices'>): string {
  const migrating = 'run migrate with --allow-plaintext and --cut-over, or take it off the list';
  const others = [...devices.values()].filter(({ description }) => description.serial !== key.serial);
  const hasOnlyYubiHsms = others.length > 0 && others.every(({ settings }) => isKind(settings, 'yubihsm'));
  if (hasOnlyYubiHsms)
    return 'keyferry converts no file for a YubiHSM, so convert it with its application, and take it off the list';
  if (ledger.isDataKey(file)) return migrating;
  const old = [...devices.values()].find(({ description }) => description.serial === key.serial);
  if (old !== undefined && old.description.capabilities.ciphers === undefined)
    return `if it holds a data key, run rewrap-data-keys and commit-data, or list it under deks; otherwise convert it with its application, and ${file.isSeen ? OFF_THE_LIST : 'take it off the list'}`;
  return file.isSeen ? `run reencrypt-data and commit-data, or ${OFF_THE_LIST}` : migrating;
}

/** Returns null if a migration of this device lists the file already. */
function adviceForResult({ manifest }: ListedFile, { serial }: Locator, ledger: Ledger): string | null {
  if (manifest === null || ledger.manifestsOf(serial).some(({ path }) => path === manifest)) return null;
  return `convert it again, with the manifest that its cut-over has written (${manifest}.new)`;
}

/** Looks in the record of the file for another key than `key`, and tries that key on its device. */
async function readingWithout(file: ListedFile, key: Locator, scene: FileScene): Promise<Reading> {
  const { ledger, readers = [] } = scene;
  const devices = new Map([...readers, ...scene.devices]);
  const { path, manifest } = file;
  const adapter = requireFiles(ledger.files.adapter);
  const { state, record } = await adapter.stateOf(path);
  const advice = adviceFor(file, key, { ledger, devices });
  if (record === null) return { reason: `it has not been re-encrypted; ${advice}` };
  if (await adapter.isResultKey(path, record, key, devices)) {
    // `NAME.original` is no other way, because applications read only the file that is in place.
    if (!(await adapter.isOriginalInPlace(path, record)))
      return { reason: `it is encrypted with this key; ${adviceForResult(file, key, ledger) ?? advice}` };
    if (await adapter.readsOriginal(path, record, devices)) return { reader: record.original.key };
    return {
      reason:
        'its result is encrypted with this key, and no open device reads the old file; cut over, or roll back the run that wrote the result',
    };
  }
  // Another key has the name of the lost new key, and the unchanged result cannot need it.
  if (state !== 'none' && hasRecordedName(record.result, key)) return { cause: 'under-a-namesake' };
  const correction = await adapter.whyListedOtherwise(path, { manifest, devices, key });
  if (correction !== null) return { reason: correction };
  if (isFormerKey(record, key)) return await readingAfterLaterMigration(file, record, { ledger, devices });
  if (state === 'ready') {
    const isOfMigration = ledger.manifestsOf(key.serial).some((each) => each.path === manifest);
    return {
      reason: `its result is not in its place yet; run ${isOfMigration ? 'migrate --cut-over' : 'commit-data'} first`,
    };
  }
  if (state === 'committed') return await readingOfResult(file, record, { ledger, devices });
  const reason = await adapter.whyChangedNeeds(path, record, { devices, manifest, advice });
  if (reason !== null) return { reason };
  return (await statIfThere(path)) === null ? { cause: 'deleted' } : { reader: record.result.key };
}

async function readingOfResult(
  { path }: ListedFile,
  record: ReencryptionRecord,
  { ledger, devices }: FileScene,
): Promise<Reading> {
  const reason = await requireFiles(ledger.files.adapter).whyUnreadable(path, devices);
  if (reason === null) return { reader: record.result.key };
  const commit = ledger.files.writersOf([path]).slice(0, 1);
  if (commit.length === 0) return { reason };
  return { reason: `${reason}; if that key is lost for good, put the old file back with: ${rollbacksOf(commit)}` };
}

/** A later migration has taken over the file, so one of the keys of that migration must read it. */
async function readingAfterLaterMigration(
  file: ListedFile,
  record: ReencryptionRecord,
  scene: FileScene,
): Promise<Reading> {
  const adapter = requireFiles(scene.ledger.files.adapter);
  if (await adapter.isOriginalInPlace(file.path, record)) {
    if (await adapter.readsOriginal(file.path, record, scene.devices)) return { reader: record.original.key };
  } else if (await isReadByNewKey(file, scene)) return { reader: record.result.key };
  return {
    reason:
      'a later migration has converted it again, and no open device reads it; add the new device of that migration to the devices file, or run the check of that migration for the reason',
  };
}

async function isReadByNewKey(
  { path, manifest }: Pick<ListedFile, 'path' | 'manifest'>,
  { ledger, devices }: FileScene,
): Promise<boolean> {
  const adapter = requireFiles(ledger.files.adapter);
  if ((await adapter.whyUnreadable(path, devices)) === null) return true;
  return await adapter.isRewrittenWithNewKey(path, { manifest, devices });
}
