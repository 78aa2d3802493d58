/**
 * Declares everything that the core asks about files. src/adapters/files answers it. The session loads that adapter
 * only if something names files, and passes it on in the playbook and in the ledger.
 */
import type { Locator } from '../../keys/key-record.ts';
import type { FileAction, OpenDevices } from './connection.ts';
import type { FileReading, ReencryptionRecord, ReencryptionState } from './file-record.ts';

export interface FilesAdapter {
  /** The actions of the role `file`. Each names the files that it writes. */
  readonly actions: readonly FileAction[];
  /** These actions undo others. A playbook cannot name them. */
  readonly undoActions: readonly FileAction[];

  sourceFiles(pattern: string): Promise<SourceFile[]>;
  manifestFiles(path: string, onProgress?: (count: number) => void): Promise<SourceFile[]>;
  /** Returns sentences about what a conversion of these files will change besides their key. Needs no device. */
  conversionNotes(manifest: string, files: readonly SourceFile[]): Promise<readonly string[]>;
  readManifest(path: string): { readonly rows: readonly ManifestRow[] };
  hasRow(path: string, manifest: string): boolean;
  /** Says how the file is encrypted, according to its own structure and to its row. Decrypts nothing. */
  formOf(file: DescribedFile, key?: Locator): Promise<FileForm>;

  readRecord(path: string): ReencryptionRecord | null;
  readListedFile(path: string): Promise<FileReading>;
  stateOf(path: string): Promise<ReencryptionState>;
  isOriginalInPlace(path: string, record: ReencryptionRecord): Promise<boolean>;
  /** Returns the path of an old version under this key that has been written since its cut-over, or null. */
  changedOriginal(path: string, key: Locator): Promise<string | null>;
  /** True if this key has encrypted the result. The name of the key counts unless its material is seen to differ. */
  isResultKey(path: string, record: ReencryptionRecord, key: Locator, devices: OpenDevices): Promise<boolean>;

  /** Returns the serial numbers of the devices that the proofs below need for this file. */
  serialsToProve(path: string, record: ReencryptionRecord, isRollback: boolean): Promise<readonly string[]>;
  /** Returns null only if the new key, as it is on its device now, reads the result. */
  whyUnreadable(path: string, devices: OpenDevices, justRead?: Pick<FileReading, 'current'>): Promise<string | null>;
  /** For a file that does not match its record. Returns null only if it was deleted, or if the new key reads it. */
  whyChangedNeeds(path: string, record: ReencryptionRecord, question: ChangedFile): Promise<string | null>;
  isRewrittenWithNewKey(path: string, question: RowQuestion): Promise<boolean>;
  /** Returns null unless the file was cut over, and a conversion by its row could damage it without an error. */
  whyMayBeNew(path: string, question: CutOverQuestion): Promise<string | null>;
  readsOriginal(path: string, record: ReencryptionRecord, devices: OpenDevices): Promise<boolean>;
  /** Returns null unless the manifest now says something else about the file than when its result was made. */
  whyListedOtherwise(path: string, question: RowQuestion, justRead?: ReencryptionState): Promise<string | null>;
  verifyResult(devices: OpenDevices, path: string, manifest: string | null): Promise<FileVerification>;
}

export interface DescribedFile {
  readonly path: string;
  readonly manifest: string | null;
  /** Empty if the row names none. */
  readonly algorithm: string;
}

export interface FileForm {
  /** A CMS message has one algorithm for each recipient that the key can be. Empty: keyferry knows none. */
  readonly algorithms: readonly string[];
  /** The size in bytes, or 0 if the file is missing. */
  readonly size: number;
  readonly isCms?: true;
  /** True if the file can hold a wrapped key. */
  readonly mayBeDataKey: boolean;
  /** The length of the IV of AES-GCM. */
  readonly ivBytes?: number | undefined;
}

export interface RowQuestion {
  readonly devices: OpenDevices;
  readonly manifest: string | null;
  /** The old key that is about to go. */
  readonly key?: Locator;
}

export interface CutOverQuestion {
  readonly devices: OpenDevices;
  readonly manifest: string;
  readonly row: ManifestRow['values'];
  readonly reading: FileReading;
  readonly isDataKey: boolean;
  /** Set if a journal shows a cut-over from the key of the row. Earlier releases recorded no digest of the result. */
  readonly cutOver: { readonly digest: string | undefined } | undefined;
  /** True if a run has read these cells for the file, and has left it unconverted. */
  wasListedAs(cells: ManifestRow['values']): boolean;
  keysNamed(role: 'source' | 'target', name: string): Promise<readonly Locator[]>;
}

export interface ChangedFile {
  readonly devices: OpenDevices;
  readonly manifest: string | null;
  /** Tells the operator how to finish an incomplete re-encryption. */
  readonly advice: string;
}

export interface FileVerification {
  readonly method: string;
  readonly strength: 'strong' | 'weak' | 'none';
  readonly result: 'same' | 'not-compared';
}

export interface FileRow {
  /** When the file was last changed (ISO 8601), or an empty text if it does not exist. */
  readonly modified: string;
  /** The columns of the row, as expressions name them. */
  readonly values: Readonly<Record<string, string>>;
  /** For a row without `new-key`: the other name that the plan has found for the copy or successor of its key. */
  readonly newKey?: string;
}

/** A file that the playbook's `items:` names. */
export interface SourceFile {
  /** Absolute path. */
  readonly path: string;
  /** The name of the file, or its path as the manifest lists it. */
  readonly name: string;
  /** Size in bytes. */
  readonly size: number;
  /** Only for files that a manifest lists. */
  readonly row?: FileRow;
  /** Only for files that a manifest lists: the row, for example `files.csv:12`. */
  readonly place?: string;
  /** Only for files that a manifest lists: where the row has a mistake, and which. */
  readonly problem?: string;
}

export interface ManifestRow {
  /** For example `files.csv:12`. */
  readonly place: string;
  /** The cells that are not empty, by the name of their column. */
  readonly values: Readonly<Record<string, string>>;
  /** Says where the row has a mistake, and which. Null if the row is correct. */
  readonly problem: string | null;
  /** True if the file ends in the middle of this row, or if a missing line end may have joined two rows. */
  readonly mayHideRows?: true;
  /** The cells of the columns that keyferry does not know. */
  readonly others?: Readonly<Record<string, unknown>> | undefined;
  /** The comment lines that follow the row. */
  readonly comments?: readonly string[];
  /** The row as it is in the file, without the line end. */
  readonly text: string;
}
