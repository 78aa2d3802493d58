/**
 * Declares everything that the core asks about files. src/adapters/files answers it. The session loads that adapter
 * only if something names files, and passes it on in the playbook and in the ledger.
 */

import type { Locator } from '../../keys/key-record.ts';
import type { FileAction, OpenDevices } from './connection.ts';
import type { FileReading, ReencryptionRecord } from './file-record.ts';
import type { FileStates, ManifestRows } from './file-states.ts';

export interface FilesAdapter {
  /** The actions of the role `file`. Each names the files that it writes. */
  readonly actions: readonly FileAction[];
  /** These actions undo others. A playbook cannot name them. */
  readonly undoActions: readonly FileAction[];

  sourceFiles(pattern: string): Promise<SourceFile[]>;
  /** Returns sentences about what a conversion of these files will change besides their key. Needs no device. */
  conversionNotes(manifest: string, files: readonly SourceFile[]): Promise<readonly string[]>;
  readManifest(path: string): { readonly rows: readonly ManifestRow[] };
  manifestRows(path: string): ManifestRows;

  newOwner(reads: 'once' | 'each-time'): FileStates;
  readRecord(path: string): ReencryptionRecord | null;
  /** Returns the path of an old version under this key that has been written since its cut-over, or null. */
  changedOriginal(file: FileReading, key: Locator): Promise<string | null>;
  /** True if this key has encrypted the result. The name of the key counts unless its material is seen to differ. */
  isResultKey(path: string, record: ReencryptionRecord, key: Locator, devices: OpenDevices): Promise<boolean>;

  /** Returns the serial numbers of the devices that the proofs below need for this file. */
  serialsToProve(path: string, record: ReencryptionRecord, isRollback: boolean): Promise<readonly string[]>;
  readsOriginal(path: string, record: ReencryptionRecord, devices: OpenDevices): Promise<boolean>;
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
  /** The name of today, if the row names its key by a former one. */
  readonly oldKey?: string;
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
