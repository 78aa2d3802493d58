/** Owns the state of each listed file. It observes the file, asks the devices, and lets state.ts decide. */

import type { FileServices } from '../../../device/built-in/connection.ts';
import type { DescribedFile, FileForm, SourceFile } from '../../../device/built-in/described-files.ts';
import {
  earlierRecords,
  type FileReading,
  isFormerKey,
  isProven,
  type NamesOfKeys,
  NO_RENAMES,
  type ReencryptionRecord,
  withPresentNames,
} from '../../../device/built-in/file-record.ts';
import type {
  FileState,
  FileStates,
  LateWrites,
  ListedRow,
  OpenDevices,
  StateQuestion,
} from '../../../device/built-in/file-states.ts';
import type { Locator } from '../../../primitives/keys/key-record.ts';
import { FileNames } from '../../../primitives/storage/file-names.ts';
import { KeptRows } from '../new-manifest/late-writes.ts';
import { manifestFiles } from '../source-files.ts';
import { objectionTo } from './corrected-row.ts';
import { isBehind } from './current-rows.ts';
import { formOf } from './file-form.ts';
import { FoundFile, versionOf } from './found-file.ts';
import { ManifestIndex } from './manifest-rows.ts';
import { hasOtherLinks, isConfirmed } from './old-version.ts';
import { isRewritten, readListedFile, readRecord } from './reencrypted-file.ts';
import { type KnownMarks, whyUnreadable } from './result-proof.ts';
import { type Observation, stateFrom } from './state.ts';
import { writerOf } from './writer.ts';

/** Limits the memory. Further files are read each time. */
const MAX_FILES = 20_000;

interface KnownManifest {
  readonly version: string | undefined;
  readonly index: ManifestIndex | null;
  files?: readonly SourceFile[];
}

interface KnownFile {
  readonly record: ReencryptionRecord | null;
  reading?: FileReading;
}

export class ListedFileOwner implements FileStates {
  readonly #readsOnce: boolean;
  readonly #names: NamesOfKeys;
  readonly #manifests = new Map<string, KnownManifest>();
  readonly #files = new Map<string, KnownFile>();
  /** The files whose proven IV is missing in the new manifest. */
  readonly #readByOldRow = new Set<string>();
  readonly #marks: KnownMarks | undefined;
  readonly #fileNames: FileNames | undefined;
  readonly #keptRows: KeptRows;

  constructor(reads: 'once' | 'each-time', names: NamesOfKeys) {
    this.#names = names;
    this.#readsOnce = reads === 'once';
    this.#marks = this.#readsOnce ? new WeakMap() : undefined;
    this.#fileNames = this.#readsOnce ? new FileNames() : undefined;
    this.#keptRows = new KeptRows(this.#readsOnce);
  }

  manifestAt(path: string): ManifestIndex | null {
    return this.#manifest(path).index;
  }

  async filesIn(manifest: string, onProgress?: (count: number) => void): Promise<readonly SourceFile[]> {
    const known = this.#manifest(manifest);
    const files = known.files ?? (await manifestFiles(manifest, onProgress, this.#fileNames));
    if (this.#readsOnce && files.length <= MAX_FILES) known.files = files;
    // The new manifest of an earlier migration is the list of this one. A conversion by an outdated row damages a file.
    const late = await this.lateWritesIn(manifest);
    return late === null ? files : files.map((file) => ({ ...file, problem: `${file.place}: ${late.reason}` }));
  }

  rowsOf(path: string, manifest: string | null): readonly ListedRow[] {
    return manifest === null ? [] : (this.manifestAt(manifest)?.rowsOf(path) ?? []);
  }

  formOf(file: DescribedFile, key?: Locator): Promise<FileForm> {
    const iv = file.algorithm === 'aes-gcm' ? this.rowsOf(file.path, file.manifest)[0]?.values.iv : undefined;
    return formOf(file.path, { algorithm: file.algorithm, iv }, key);
  }

  recordOf(path: string): ReencryptionRecord | null {
    const { record } = this.#file(path);
    // A check reads the records before it looks for renamed keys.
    return record && withPresentNames(record, this.#names);
  }

  async observe(path: string): Promise<FileReading> {
    const known = this.#file(path);
    known.reading ??= await readListedFile(path, known.record && withPresentNames(known.record, this.#names));
    return known.reading;
  }

  digestOf(path: string): Promise<string | null> {
    return new FoundFile(path).digest();
  }

  async stateOf(file: FileReading, question: StateQuestion): Promise<FileState> {
    const { manifest, cells, key } = question;
    const { state, record } = file.current;
    // A row in a replaced version of the new manifest matters only for a file that no record describes.
    const lateRow =
      manifest !== null && state === 'none' ? this.#keptRows.rowOf(file.path, `${manifest}.new`) : undefined;
    const newManifest = manifest === null ? null : this.manifestAt(`${manifest}.new`);
    const newRows = this.#newRowsOf(file.path, manifest);
    const seen: Observation = {
      file,
      manifest,
      rows: cells === undefined ? this.rowsOf(file.path, manifest) : [{ values: cells, problem: null }],
      newRows: newRows.concat(lateRow ?? []),
      hasNewManifest: newManifest?.isReadable === true,
      whyNewRowIsUnknown: newRows.length === 0 ? (newManifest?.problem ?? null) : null,
      hasMovedOn: record !== null && key !== undefined && isFormerKey(record, key),
    };
    const objection = await objectionTo(seen, question);
    const writer = objection === null ? await writerOf(seen, question) : null;
    if (writer === 'old-row' && seen.newRows.length > 0) this.#readByOldRow.add(file.path);
    return stateFrom(seen, { objection, writer });
  }

  whyUnreadable({ path, current }: FileReading, devices: OpenDevices, sha256 = ''): Promise<string | null> {
    return whyUnreadable(path, devices, { current, sha256, marks: this.#marks });
  }

  isConfirmed(
    file: FileReading,
    conversion: ReencryptionRecord,
    { manifest, devices }: StateQuestion,
  ): Promise<boolean> {
    // Most conversions are proven, and the rows of a large manifest take much memory.
    if (isProven(conversion)) return Promise.resolve(true);
    const rows = { rows: this.rowsOf(file.path, manifest), newRows: this.#newRowsOf(file.path, manifest) };
    return isConfirmed({ file, ...rows }, conversion, devices);
  }

  hasOtherLinks({ path, current: { record } }: FileReading, conversion: ReencryptionRecord): boolean {
    return hasOtherLinks(path, conversion, conversion === record ? 0 : earlierRecords(conversion).length + 1);
  }

  isNewRowBehind(file: FileReading, manifest: string): boolean {
    if (isRewritten(file) && this.#readByOldRow.has(file.path)) return true;
    const row = this.rowsOf(file.path, manifest).at(-1)?.values;
    return row !== undefined && isBehind(file, row, this.#newRowsOf(file.path, manifest).at(-1)?.values);
  }

  lateWritesIn(manifest: string): Promise<LateWrites | null> {
    return this.#keptRows.lateWritesIn(manifest);
  }

  /** A manifest that cannot be read gives no rows, which does not show that it has none. */
  #newRowsOf(path: string, manifest: string | null): readonly ListedRow[] {
    const index = manifest === null ? null : this.manifestAt(`${manifest}.new`);
    return index?.isReadable ? index.rowsOf(path) : [];
  }

  #file(path: string): KnownFile {
    const known = this.#files.get(path) ?? { record: readRecord(path, NO_RENAMES) };
    if (this.#readsOnce && this.#files.size < MAX_FILES) this.#files.set(path, known);
    return known;
  }

  /** Thousands of files share a manifest, so even a run parses it again only when it has changed. */
  #manifest(path: string): KnownManifest {
    const known = this.#manifests.get(path);
    if (known !== undefined && this.#readsOnce) return known;
    const version = versionOf(path);
    if (known !== undefined && known.version === version) return known;
    const read = { version, index: version === undefined ? null : new ManifestIndex(path, this.#fileNames) };
    this.#manifests.set(path, read);
    return read;
  }
}

/** The steps of a plan share its owner. A step of a run observes its file again. */
export const statesFor = ({ fileStates, names }: Pick<FileServices, 'fileStates' | 'names'>): FileStates =>
  fileStates ?? new ListedFileOwner('each-time', names);
