/** Declares the states of a listed file, and their one owner. src/adapters/files/listed implements them. */

import type { Locator } from '../../primitives/keys/key-record.ts';
import type { BoundDevice } from '../adapter.ts';
import type { DescribedFile, FileForm, ManifestRow, SourceFile } from './described-files.ts';
import type { FileReading, NamesOfKeys, ReencryptionRecord } from './file-record.ts';

export type Cells = ManifestRow['values'];

/**
 * Answers every question about where a listed file stands. The owner of a plan or a check reads each manifest and each
 * file once. The owner of a run reads them again for each question, because a run replaces files and destroys keys.
 */
export interface FileStates {
  /** Returns the same object as long as the rows count. Null: there is no such file. */
  manifestAt(path: string): ManifestRows | null;
  /** Returns the files of a manifest in its order, for a plan. */
  filesIn(manifest: string, onProgress?: (count: number) => void): Promise<readonly SourceFile[]>;
  /** Throws if the manifest exists and cannot be read. */
  rowsOf(path: string, manifest: string | null): readonly ListedRow[];
  /** Says how the file is encrypted, according to its own structure and to its row. Decrypts nothing. */
  formOf(file: DescribedFile, key?: Locator): Promise<FileForm>;

  recordOf(path: string): ReencryptionRecord | null;
  observe(path: string): Promise<FileReading>;
  /** Returns the SHA-256 of the file in hex, or null if there is no such file or if it is being written. */
  digestOf(path: string): Promise<string | null>;
  stateOf(file: FileReading, question: StateQuestion): Promise<FileState>;
  /** Returns null only if the new key, as it is on its device, reads the result that waits or is in place. */
  whyUnreadable(file: FileReading, devices: OpenDevices, sha256?: string): Promise<string | null>;
  /** True if a tag or a digest shows that this conversion of the file has found the right plaintext. */
  isConfirmed(file: FileReading, conversion: ReencryptionRecord, question: StateQuestion): Promise<boolean>;
  /** True if the old version of this conversion may still exist under a name that no list has. */
  hasOtherLinks(file: FileReading, conversion: ReencryptionRecord): boolean;
  /** True if a cut-over would write another row for this file into the new manifest. Ask for its state first. */
  isNewRowBehind(file: FileReading, manifest: string): boolean;
  /** Returns null unless a replaced version of this manifest may hold something that the manifest lacks. */
  lateWritesIn(manifest: string): Promise<LateWrites | null>;
}

export interface LateWrites {
  /** The number of rows that the next cut-over merges. It is 0 if a person must decide first. */
  readonly rows: number;
  /** The file of the first of these rows. */
  readonly file?: string;
  /** Says what was found, and how to go on. */
  readonly reason: string;
}

export interface StateQuestion {
  readonly devices: OpenDevices;
  readonly manifest: string | null;
  /** A step knows no manifest, and passes the cells that it has got. */
  readonly cells?: Cells | undefined;
  /** The old key that is about to go, or that a conversion would use. */
  readonly key?: Locator | undefined;
  readonly history?: FileHistory | undefined;
}

/** A journal of an earlier release, or of a colleague's cut-over, can lack each of these. */
export interface CutOver {
  /** The SHA-256 and the IV of the result, in hex. */
  readonly digest?: string | undefined;
  readonly iv?: string | undefined;
  /** The SHA-256 of the old file, in hex. Releases up to 0.6.1 have not recorded it. */
  readonly originalDigest?: string | undefined;
}

export interface PlacedResult extends Pick<CutOver, 'iv'> {
  readonly path: string;
}

/** Shows a cut-over whose record is gone. */
export interface FileHistory {
  readonly names: NamesOfKeys;
  readonly isDataKey: boolean;
  /** Returns the cut-over from the key with this name. */
  cutOverFrom(path: string, key: string): CutOver | undefined;
  /** Maps the SHA-256 of each result that a cut-over has put in place to its path and IV. */
  resultsInPlace(): ReadonlyMap<string, PlacedResult>;
  /** True if a run has read these cells for the file, and has left it unconverted. */
  wasListedAs(path: string, cells: Cells): boolean;
  keysNamed(side: 'old' | 'new', name: string): Promise<readonly Locator[]>;
}

/** docs/reference/file-states.md explains each state. A `reason` is the end of a sentence about the file. */
export type FileState = (
  | { readonly name: 'unconverted' | 'old-again' | 'deleted' }
  | { readonly name: 'converted' | 'in-place' | 'rewritten' | 'moved-on' }
  | { readonly name: 'outdated' | 'in-doubt'; readonly reason: string }
) & {
  /** Says why a result may have wrong content. No key helps against that, not even a copy of the old one. */
  readonly objection: string | null;
};

export type ListedRow = Pick<ManifestRow, 'values' | 'problem'>;

export interface ManifestEntry {
  /** The path as the row has it, which begins at the folder of the manifest. */
  readonly written: string;
  readonly algorithm: string;
}

/** The rows of a manifest, by the names of their keys. Each row is a need of its key. */
export interface ManifestRows {
  /** The absolute path of the manifest. */
  readonly path: string;
  /** Says why nobody can tell which keys the manifest names. Null if every row names a key. */
  readonly problem: string | null;
  /** Maps each name in the column `key` to its rows. */
  readonly byName: ReadonlyMap<string, readonly ManifestEntry[]>;
  /** The names in the column `key` that have a row whose conversion nothing will confirm. */
  readonly namesWithoutDigest: ReadonlySet<string>;
  /** The IVs that several rows have, in lower-case hex. */
  sharedIvs(): ReadonlySet<string>;
  /** Returns the names in the column `key` that have one of these forms of `formsOfKey`. */
  namesOf(forms: readonly string[]): ReadonlySet<string>;
  /** True if one of these rows is not in the manifest, or has another key there. */
  lacksAny(rows: readonly Readonly<Record<'key' | 'path', string>>[]): boolean;
  pathOf(entry: Pick<ManifestEntry, 'written'>): string;
  /** A link can lead to another file now, although the manifest has not changed. */
  forgetPaths(): void;
}

/** Maps roles to open devices. */
export type OpenDevices = ReadonlyMap<string, BoundDevice>;
