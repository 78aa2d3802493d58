/** Says which listed file cannot be read without a key that is about to go. */

import { requireFiles } from '../../device/built-in/built-ins.ts';
import { hasRecordedName, isFormerKey, type ReencryptionRecord } from '../../device/built-in/file-record.ts';
import { orNull } from '../../errors/or-error.ts';
import { formsOfKey, formsOfName } from '../../keys/key-name.ts';
import { canReadData, type KeyRecord, type Locator, usesIn } from '../../keys/key-record.ts';
import { readRegularFile, statIfThere } from '../../storage/read-file.ts';
import type { Ledger } from '../ledger.ts';
import type { ListedFile } from '../listed-files.ts';
import type { ManifestRows } from '../manifest-rows.ts';
import { rollbacksOf } from '../way-back.ts';
import type { Scene } from './dependents.ts';
import type { DeviceIndex } from './device-index.ts';
import { FilesByRecord } from './files-by-record.ts';
import type { OldKey } from './old-key.ts';
import type { Copy } from './other-ways.ts';

/** `reason` is the end of a sentence about the key. `file` is absent if a whole manifest is in doubt. */
export interface FileNeed {
  readonly file?: string;
  readonly reason: string;
}

/** A row whose key is on no device. It may be a mistyped name of any key. */
type Stray = ListedFile & { readonly name: string };

const OFF_THE_LIST = 'take it off the list and run migrate or reencrypt-data again';

export class ListedData {
  readonly #scene: Scene;
  readonly #indexes: readonly DeviceIndex[];
  readonly #strays = new WeakMap<ManifestRows, Promise<readonly Stray[]>>();
  /** The ledger gets a new list of migrations when one of their files changes. */
  readonly #byRecord = new WeakMap<Ledger['migrations'], FilesByRecord>();
  /** Maps a manifest to the paths that runs have last read in it, or to null if no run has read it. */
  readonly #seenPaths = new Map<string, ReadonlySet<string> | null>();

  constructor(scene: Scene, indexes: readonly DeviceIndex[]) {
    this.#scene = scene;
    this.#indexes = indexes;
  }

  /** `copies` is asked only if a file depends on them. `isMoved`: the key has a copy or a receipt. */
  async needOf(old: OldKey, isMoved: boolean, copies: () => AsyncIterable<Copy>): Promise<FileNeed | null> {
    const { ledger, devices } = this.#scene;
    const { locator } = old.record;
    const isReading = canReadData(locator.class, old.uses) && ledger.isCounted(locator);
    const manifests = isReading ? ledger.manifestsOf(locator.serial) : [];
    const unreadable = manifests.find(({ problem }) => problem !== null);
    if (unreadable !== undefined)
      return {
        reason: `the manifest may list files that need it, and has a mistake (${unreadable.problem}); correct it`,
      };
    const [known, rest] = [[] as Copy[], copies()[Symbol.asyncIterator]()];
    const isReadByCopy = async (file: ListedFile): Promise<boolean> => {
      for (let at = 0; ; at += 1) {
        if (at === known.length) {
          const next = await rest.next();
          if (next.done) return false;
          known.push(next.value);
        }
        const copy = known[at];
        if (copy !== undefined && (await reads(copy, file))) return true;
      }
    };
    for (const file of await this.#filesOf(old.record)) {
      if (isMoved && (await isReadByCopy(file))) {
        // A copy also reads a result that a wrong row has damaged.
        const question = { manifest: file.manifest, devices };
        const correction = await requireFiles(ledger.files.adapter).whyListedOtherwise(file.path, question);
        if (correction === null) continue;
        return { file: file.path, reason: `${file.path} still needs it: ${correction}` };
      }
      const reason = await whyNeeded(file, locator, this.#scene);
      if (reason === null) continue;
      const advice = `copy the key to a PKCS#11 device that has it, or convert the file yourself and ${file.isSeen ? OFF_THE_LIST : 'take it off the list'}`;
      const why =
        isMoved && !ledger.isDataKey(file)
          ? `no device with a copy can decrypt it with ${file.algorithm || 'its cipher'}; ${advice}`
          : reason;
      return { file: file.path, reason: `${file.path} still needs it: ${why}${otherListOf(file, manifests)}` };
    }
    for (const manifest of manifests)
      for (const stray of await this.#straysOf(manifest))
        if (!isMoved || !(await isReadByCopy(stray)))
          return {
            reason: `${stray.path} may need it: the manifest gives this file the key ${JSON.stringify(stray.name)}, which no device has; correct that row of ${manifest.path}`,
          };
    return null;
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

  /** Returns null unless runs have put listed files under this copy. Its source may not read their new format. */
  async whyCopyIsNeeded(copy: Locator): Promise<string | null> {
    const { files } = this.#scene.ledger;
    for (const file of [...(await this.#recordedUnder(copy)), ...files.under(copy)]) {
      if ((await whyNeeded(file, copy, this.#scene)) === null) continue;
      // Older runs than the last cut-over and its conversion may belong to an earlier migration.
      const runs = files.writersOf([file.path]).slice(0, 2);
      const undo =
        runs.length === 0 ? 'roll back its cut-over first' : `first put the old file back with: ${rollbacksOf(runs)}`;
      return `${file.path} is encrypted with the copy; ${undo}`;
    }
    return null;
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

/** The largest part of a file that is no ciphertext: the tag of GCM. */
const TAG_BYTES = 16;

/** Algorithms of data keys about which PKCS#11 devices report nothing. Nearly every module has them. */
const UNLISTED: readonly string[] = ['aes-ecb', 'aes-cbc-nopad', 'rsa-pkcs1'];

/** A key service says `decrypt` too, but it reads only its own format, so it has no `ciphers`. */
async function reads({ holder, record }: Copy, { path, algorithm }: ListedFile): Promise<boolean> {
  const { ciphers, unwrap } = holder.description.capabilities;
  if (ciphers === undefined || usesIn(record.attributes, ['decrypt', 'unwrap']).length === 0) return false;
  // A CMS message names its algorithm itself, and so does a ciphertext of Vault.
  if (algorithm === '') return !orNull(() => readRegularFile(path, 16).toString('latin1').startsWith('vault:v'));
  const limit = Object.hasOwn(ciphers, algorithm) ? ciphers[algorithm as keyof typeof ciphers] : undefined;
  if (limit === undefined) return unwrap.includes(algorithm) || UNLISTED.includes(algorithm);
  return limit === null || Number((await statIfThere(path))?.size ?? 0) - TAG_BYTES <= limit;
}

/** Says how a file gets its new key. */
function adviceFor(file: ListedFile, key: Locator, { ledger, devices }: Pick<Scene, 'ledger' | 'devices'>): string {
  const migrating = 'run migrate with --allow-plaintext and --cut-over, or take it off the list';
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

/** Returns null if another key, which is on its device now, can read the file. */
async function whyNeeded(file: ListedFile, key: Locator, scene: Scene): Promise<string | null> {
  const { ledger, readers = [] } = scene;
  const devices = new Map([...readers, ...scene.devices]);
  const { path, manifest } = file;
  const adapter = requireFiles(ledger.files.adapter);
  const { state, record } = await adapter.stateOf(path);
  const advice = adviceFor(file, key, { ledger, devices });
  if (record === null) return `it has not been re-encrypted; ${advice}`;
  if (await adapter.isResultKey(path, record, key, devices)) {
    // `NAME.original` is no other way, because applications read only the file that is in place.
    if (!(await adapter.isOriginalInPlace(path, record)))
      return `it is encrypted with this key; ${adviceForResult(file, key, ledger) ?? advice}`;
    if (await adapter.readsOriginal(path, record, devices)) return null;
    return 'its result is encrypted with this key, and no open device reads the old file; cut over, or roll back the run that wrote the result';
  }
  // Another key has the name of the lost new key, and the unchanged result cannot need it.
  if (state !== 'none' && hasRecordedName(record.result, key)) return null;
  const correction = await adapter.whyListedOtherwise(path, { manifest, devices, key });
  if (correction !== null) return correction;
  if (isFormerKey(record, key)) return await whyFormerKeyIsNeeded(file, record, { ledger, devices });
  if (state === 'ready') return 'its result is not in its place yet; run commit-data first';
  if (state === 'committed') {
    const why = await adapter.whyUnreadable(path, devices);
    const commit = ledger.files.writersOf([path]).slice(0, 1);
    if (why === null || commit.length === 0) return why;
    return `${why}; if that key is lost for good, put the old file back with: ${rollbacksOf(commit)}`;
  }
  return await adapter.whyChangedNeeds(path, record, { devices, manifest, advice });
}

/** A later migration has taken over the file, so one of the keys of that migration must read it. */
async function whyFormerKeyIsNeeded(
  { path, manifest }: ListedFile,
  record: ReencryptionRecord,
  { ledger, devices }: Scene,
): Promise<string | null> {
  const adapter = requireFiles(ledger.files.adapter);
  const isRead = (await adapter.isOriginalInPlace(path, record))
    ? await adapter.readsOriginal(path, record, devices)
    : await isReadByNewKey({ path, manifest }, { ledger, devices });
  if (isRead) return null;
  return `a later migration has converted it again, and no open device reads it; add the new device of that migration to the devices file, or run the check of that migration for the reason`;
}

async function isReadByNewKey(
  { path, manifest }: Pick<ListedFile, 'path' | 'manifest'>,
  { ledger, devices }: Scene,
): Promise<boolean> {
  const adapter = requireFiles(ledger.files.adapter);
  if ((await adapter.whyUnreadable(path, devices)) === null) return true;
  return await adapter.isRewrittenWithNewKey(path, { manifest, devices });
}
