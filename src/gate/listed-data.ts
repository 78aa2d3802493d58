/** Finds for each listed file of a key that is about to go another key that reads the file. */

import type { BoundDevice } from '../device/adapter.ts';
import { requireFiles } from '../device/built-in/built-ins.ts';
import { hasRecordedName, isFormerKey, type ReencryptionRecord } from '../device/built-in/file-record.ts';
import { inOrder } from '../device/in-parallel.ts';
import { formsOfKey, formsOfName } from '../keys/key-name.ts';
import { canReadData, type KeyRecord, type Locator, locatorName } from '../keys/key-record.ts';
import type { Ledger } from '../ledger/ledger.ts';
import type { ListedFile } from '../ledger/listed-files.ts';
import type { ManifestRows } from '../ledger/manifest-rows.ts';
import { rollbacksOf, switchingRuns } from '../ledger/way-back.ts';
import { statIfThere } from '../storage/read-file.ts';
import { AddedRows, addedUnder, wayForAdded } from './added-rows.ts';
import { CopyTrials, keyTypeOf, type Trial } from './copy-trials.ts';
import type { DeviceIndex } from './device-index.ts';
import { adviceFor, adviceForResult, lateWrite, otherListOf, wayToOldFile, whyNoSample } from './file-advice.ts';
import { FilesByRecord } from './files-by-record.ts';
import type { Copy } from './find-substitute.ts';
import type { OldKey } from './old-key.ts';
import { Samples } from './samples.ts';
import { unconvertedFiles } from './unconverted-files.ts';

export interface FileContext {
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
  | { readonly reader: Locator; readonly isConfirmed?: boolean }
  | { readonly sampled: Locator }
  | { readonly cause: 'deleted' | 'under-a-namesake' }
  | { readonly reason: string };

/** Collects the files that have a reader. Thousands of files have the same few keys. */
class Readers {
  /** Maps each path to true if a digest or a tag has confirmed the content that is in place. */
  readonly files = new Map<string, boolean>();
  readonly #keys = new Map<string, Locator>();

  add({ path }: ListedFile, key: Locator, isConfirmed = false): void {
    this.files.set(path, isConfirmed);
    this.#keys.set(locatorName(key), key);
  }

  get keys(): readonly Locator[] {
    return [...this.#keys.values()];
  }
}

/** `read`: a key has decrypted the files. `sampled`: the device of a copy has opened a sample in their form. */
export type FilesAnswer = Readonly<Record<'read' | 'sampled', Readers>> | FileNeed;

/** The file stands for all unconverted files of its form. */
interface Untried {
  readonly trial: Trial;
  readonly need: Required<FileNeed>;
}

/** A row whose key is on no device. It may be a mistyped name of any key. */
type Stray = ListedFile & { readonly name: string };

export class ListedData {
  readonly #context: FileContext;
  readonly #indexes: readonly DeviceIndex[];
  readonly #strays = new WeakMap<ManifestRows, Promise<readonly Stray[]>>();
  /** The ledger gets a new list of migrations when one of their files changes. */
  readonly #byRecord = new WeakMap<Ledger['migrations'], FilesByRecord>();
  /** Maps a manifest to the paths that runs have last read in it, or to null if no run has read it. */
  readonly #seenPaths = new Map<string, ReadonlySet<string> | null>();
  readonly #addedRows: AddedRows;
  readonly #untried = new WeakMap<Ledger['migrations'], Map<string, Promise<readonly Untried[]>>>();

  constructor(context: FileContext, indexes: readonly DeviceIndex[]) {
    this.#context = context;
    this.#indexes = indexes;
    this.#addedRows = new AddedRows(context.ledger);
  }

  /** `copies` is null if the key has neither a copy nor a receipt. It is read only as far as the files need it. */
  async readersWithout(old: OldKey, copies: AsyncIterable<Copy> | null): Promise<FilesAnswer> {
    const { ledger } = this.#context;
    const { locator } = old.record;
    const isReading = canReadData(locator.class, old.uses) && ledger.isCounted(locator);
    const manifests = isReading ? ledger.manifestsOf(locator.serial) : [];
    for (const { problem } of manifests)
      if (problem !== null)
        return { reason: `the manifest may list files that need it, and has a mistake (${problem}); correct it` };

    const trials = copies && new CopyTrials(copies, Samples.of(this.#context));
    const [read, sampled] = [new Readers(), new Readers()];
    const files = await this.#filesOf(old.record);
    const look = (file: ListedFile): Promise<FirstLook> => firstLook(file, locator, this.#context);
    for await (const { file, first, isFinal } of inOrder(files, FILES_AT_ONCE, look)) {
      const reading = isFinal || trials === null ? first : await this.#withCopies(file, first, locator, trials);
      if ('reason' in reading) {
        const reason = `${file.path} still needs it: ${reading.reason}${otherListOf(file, manifests)}`;
        return { file: file.path, reason };
      }
      if ('reader' in reading) read.add(file, reading.reader, reading.isConfirmed);
      if ('sampled' in reading) sampled.add(file, reading.sampled);
    }
    const doubt = isReading
      ? ((await this.#strayNeed(locator, trials)) ?? (await this.#addedNeed(locator, trials)))
      : null;
    return doubt ?? { read, sampled };
  }

  async #strayNeed(key: Locator, trials: CopyTrials | null): Promise<FileNeed | null> {
    for (const manifest of this.#context.ledger.manifestsOf(key.serial))
      for (const stray of await this.#straysOf(manifest))
        if ((await trials?.find(await this.#trialOf(stray, key))) === undefined)
          return {
            reason: `${stray.path} may need it: the manifest gives this file the key ${JSON.stringify(stray.name)}, which no device has; correct that row of ${manifest.path}`,
          };
    return null;
  }

  async #addedNeed(key: Locator, trials: CopyTrials | null): Promise<FileNeed | null> {
    for (const manifest of this.#addedRows.of(key.serial)) {
      const { problem } = manifest.rows;
      if (problem !== null)
        return { reason: `the new manifest may list files that need it, and has a mistake (${problem}); correct it` };
      for (const file of addedUnder(manifest, key))
        if ((await trials?.find(await this.#trialOf(file, key))) === undefined)
          return { reason: `${file.path} may need it: ${wayForAdded(manifest)}` };
    }
    return null;
  }

  async #withCopies(file: ListedFile, reading: Reading, key: Locator, trials: CopyTrials): Promise<Reading> {
    const { ledger, devices } = this.#context;
    const adapter = requireFiles(ledger.files.adapter);
    // A copy also reads a result that a wrong row has damaged.
    const correction = await adapter.whyListedOtherwise(file.path, { manifest: file.manifest, devices });
    if (correction !== null) return { reason: correction };
    if (!('reason' in reading)) return reading;

    const { state, record } = await adapter.stateOf(file.path);
    const trial = await this.#trialOf(
      state === 'committed' ? { ...file, algorithm: record.result.algorithm } : file,
      key,
    );
    const copy = (await trials.find(trial))?.record.locator;
    if (copy === undefined)
      return record === null
        ? { reason: whyNoSample(file, key, { ...trial, failure: trials.failure }, this.#context) }
        : reading;
    if (state !== 'committed') return { sampled: copy };
    // The cut-over can have put the file under a key with other material.
    for (const each of [key, copy])
      if (await adapter.isResultKey(file.path, record, each, devices)) return { sampled: copy };
    return reading;
  }

  async #trialOf(file: ListedFile, key?: Locator): Promise<Trial> {
    const { files, migrations } = this.#context.ledger;
    const form = await requireFiles(files.adapter).formOf(file, key);
    const isData = migrations.some(({ manifest }) => manifest?.path === file.manifest);
    return { ...form, mayBeDataKey: form.mayBeDataKey && !isData, listed: file.algorithm };
  }

  /**
   * Looks at the unconverted files that the key could decrypt, whichever key their rows name. Returns the copies that
   * could take its place, or a file for which there is none.
   */
  async copiesForUnconverted(old: OldKey, copies: AsyncIterable<Copy> | null): Promise<readonly Copy[] | FileNeed> {
    const trials = copies && new CopyTrials(copies, Samples.of(this.#context));
    const found: Copy[] = [];
    for (const { trial, need } of await this.#untriedOn(old.record.locator.serial)) {
      const algorithms = trial.algorithms.filter((algorithm) => keyTypeOf(algorithm) === old.record.type);
      if (algorithms.length === 0 && trial.algorithms.length > 0) continue;
      if (!trial.mayBeDataKey && !old.mayHaveHad('decrypt')) continue;
      const copy = await trials?.find({ ...trial, algorithms });
      if (copy === undefined) return need;
      found.push(copy);
    }
    return found;
  }

  #untriedOn(serial: string): Promise<readonly Untried[]> {
    const { migrations } = this.#context.ledger;
    const bySerial = this.#untried.get(migrations) ?? new Map<string, Promise<readonly Untried[]>>();
    this.#untried.set(migrations, bySerial);
    const known = bySerial.get(serial);
    if (known !== undefined) return known;
    const untried = this.#findUntried(serial);
    bySerial.set(serial, untried);
    untried.catch(() => bySerial.delete(serial));
    return untried;
  }

  /** Returns the largest file of each form, because the others have the same answer. */
  async #findUntried(serial: string): Promise<readonly Untried[]> {
    const forms = new Map<string, Untried>();
    const add = async (file: ListedFile, substitute: string): Promise<void> => {
      const trial = await this.#trialOf(file);
      const form = JSON.stringify({ ...trial, size: 0 });
      const reason = `${file.path} may need it, because the key in its row has not decrypted that file yet: ${substitute}`;
      if (trial.size > (forms.get(form)?.trial.size ?? -1))
        forms.set(form, { trial, need: { file: file.path, reason } });
    };
    for await (const { file, named } of unconvertedFiles(serial, this.#context)) {
      if (this.#hasLeftBothLists(file)) continue;
      const runs = switchingRuns(named?.decryption);
      const first = runs.length === 0 ? '' : `; a conversion first needs: ${rollbacksOf(runs)}`;
      await add(file, `check that row; ${adviceFor(file, { serial }, this.#context)}${first}`);
    }
    for (const manifest of this.#addedRows.of(serial))
      for (const [name, files] of manifest.added)
        if (!(await this.#isOnlyNewName(name, serial)))
          for (const file of files) await add(file, wayForAdded(manifest));
    return [...forms.values()];
  }

  async #isOnlyNewName(name: string, oldSerial: string): Promise<boolean> {
    const old = this.#indexes.find(({ bound }) => bound.description.serial === oldSerial);
    return (await old?.named(formsOfName(name)))?.length === 0 && (await this.#isOnDevice(name));
  }

  /** Returns null unless files were encrypted with a successor that is lost. `loss` says how it is lost. */
  async whySuccessorIsNeeded(key: KeyRecord, loss: string): Promise<string | null> {
    const { ledger, devices } = this.#context;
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
    const { files } = this.#context.ledger;
    const readers = new Readers();
    for (const copy of copies)
      for (const file of [...(await this.#recordedUnder(copy)), ...files.under(copy)]) {
        const reading = await readingWithout(file, copy, this.#context);
        if ('reader' in reading) readers.add(file, reading.reader);
        if (!('reason' in reading)) continue;
        // Older runs than the last cut-over and its conversion may belong to an earlier migration.
        const runs = files.writersOf([file.path]).slice(0, 2);
        return {
          file: file.path,
          reason: `${file.path} is encrypted with the copy; first ${wayToOldFile(file.path, runs)}`,
        };
      }
    return { read: readers, sampled: new Readers() };
  }

  /** Returns the files whose row or record names the key, or a key of which it is a copy. */
  async #filesOf(key: KeyRecord): Promise<readonly ListedFile[]> {
    const { ledger } = this.#context;
    const files = new Map<string, ListedFile>();
    for (const each of [key, ...ledger.originsOf(key.locator)])
      for (const file of [...ledger.filesOf(each), ...(await this.#recordedUnder(each.locator))])
        if (!files.has(file.path)) files.set(file.path, file);
    return [...files.values()].filter((file) => !this.#hasLeftBothLists(file));
  }

  /** A later migration reads only the new manifest. That reading also ends a row that has left the old manifest too. */
  #hasLeftBothLists({ path, manifest }: ListedFile): boolean {
    if (manifest === null) return false;
    const { files } = this.#context.ledger;
    const next = `${manifest}.new`;
    if (!this.#seenPaths.has(next))
      this.#seenPaths.set(next, files.hasRead(next) ? new Set(files.seenIn(next).map((row) => row.path)) : null);
    if (this.#seenPaths.get(next)?.has(path) !== false) return false;
    return ![manifest, next].some((list) => requireFiles(files.adapter).hasRow(path, list));
  }

  #recordedUnder(key: Locator): Promise<readonly ListedFile[]> {
    const { ledger, devices } = this.#context;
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
    const { ledger, devices } = this.#context;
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

/** Files that are read at the same time share the call that proves their new key. */
const FILES_AT_ONCE = 32;

interface FirstLook {
  readonly file: ListedFile;
  readonly first: Reading;
  /** True if no copy of the key can change the answer. */
  readonly isFinal: boolean;
}

async function firstLook(file: ListedFile, key: Locator, context: FileContext): Promise<FirstLook> {
  const original = await requireFiles(context.ledger.files.adapter).changedOriginal(file.path, key);
  if (original !== null) return { file, first: { reason: lateWrite(file.path, original) }, isFinal: true };
  const first = await readingWithout(file, key, context);
  return { file, first, isFinal: 'cause' in first };
}

/** Looks in the record of the file for another key than `key`, and tries that key on its device. */
async function readingWithout(file: ListedFile, key: Locator, context: FileContext): Promise<Reading> {
  const { ledger, readers = [] } = context;
  const devices = new Map([...readers, ...context.devices]);
  const { path, manifest } = file;
  const adapter = requireFiles(ledger.files.adapter);
  const current = await adapter.stateOf(path);
  const { state, record } = current;
  const advice = (): string => adviceFor(file, key, { ledger, devices });
  if (record === null) return { reason: `it has not been re-encrypted; ${advice()}` };
  if (await adapter.isResultKey(path, record, key, devices)) {
    // `NAME.original` is no substitute, because applications read only the file that is in place.
    if (!(await adapter.isOriginalInPlace(path, record)))
      return { reason: `it is encrypted with this key; ${adviceForResult(file, key, ledger) ?? advice()}` };
    if (await adapter.readsOriginal(path, record, devices)) return { reader: record.original.key };
    return {
      reason:
        'its result is encrypted with this key, and no open device reads the old file; cut over, or roll back the run that wrote the result',
    };
  }
  // Another key has the name of the lost new key, and the unchanged result cannot need it.
  if (state !== 'none' && hasRecordedName(record.result, key)) return { cause: 'under-a-namesake' };
  const correction = await adapter.whyListedOtherwise(path, { manifest, devices, key }, current);
  if (correction !== null) return { reason: correction };
  if (isFormerKey(record, key)) return await readingAfterLaterMigration(file, record, { ledger, devices });
  if (state === 'ready') {
    const isOfMigration = ledger.manifestsOf(key.serial).some((each) => each.path === manifest);
    return {
      reason: `its result is not in its place yet; run ${isOfMigration ? 'migrate --cut-over' : 'commit-data'} first`,
    };
  }
  if (state === 'committed') return await readingOfResult(file, record, { ledger, devices });
  const reason = await adapter.whyChangedNeeds(path, record, { devices, manifest, advice: advice() });
  if (reason !== null) return { reason };
  return (await statIfThere(path)) === null ? { cause: 'deleted' } : { reader: record.result.key };
}

async function readingOfResult(
  { path }: ListedFile,
  record: ReencryptionRecord,
  { ledger, devices }: FileContext,
): Promise<Reading> {
  const current = { state: 'committed', record } as const;
  const reason = await requireFiles(ledger.files.adapter).whyUnreadable(path, devices, { current });
  if (reason === null) return { reader: record.result.key, isConfirmed: !['readable', 'none'].includes(record.proof) };
  const commit = ledger.files.writersOf([path]).slice(0, 1);
  return { reason: `${reason}; if that key is lost for good, ${wayToOldFile(path, commit)}` };
}

/** A later migration has taken over the file, so one of the keys of that migration must read it. */
async function readingAfterLaterMigration(
  file: ListedFile,
  record: ReencryptionRecord,
  context: FileContext,
): Promise<Reading> {
  const adapter = requireFiles(context.ledger.files.adapter);
  if (await adapter.isOriginalInPlace(file.path, record)) {
    if (await adapter.readsOriginal(file.path, record, context.devices)) return { reader: record.original.key };
  } else if (await isReadByNewKey(file, context)) return { reader: record.result.key };
  return {
    reason:
      'a later migration has converted it again, and no open device reads it; add the new device of that migration to the devices file, or run the check of that migration for the reason',
  };
}

async function isReadByNewKey(
  { path, manifest }: Pick<ListedFile, 'path' | 'manifest'>,
  { ledger, devices }: FileContext,
): Promise<boolean> {
  const adapter = requireFiles(ledger.files.adapter);
  if ((await adapter.whyUnreadable(path, devices)) === null) return true;
  return await adapter.isRewrittenWithNewKey(path, { manifest, devices });
}
