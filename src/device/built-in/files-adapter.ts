/**
 * Declares everything that the core asks about files. src/adapters/files answers it. The session loads that adapter
 * only if something names files, and passes it on in the playbook and in the ledger.
 */

import type { Locator } from '../../primitives/keys/key-record.ts';
import type { FileAction, FileServices } from './connection.ts';
import type { ManifestRow, SourceFile } from './described-files.ts';
import type { FileReading, NamesOfKeys, ReencryptionRecord } from './file-record.ts';
import type { FileStates, ManifestRows, OpenDevices } from './file-states.ts';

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

  newOwner(reads: 'once' | 'each-time', names: NamesOfKeys): FileStates;
  readRecord(path: string, names: NamesOfKeys): ReencryptionRecord | null;
  /** Returns the path of an old version under this key that has been written since its cut-over, or null. */
  changedOriginal(file: FileReading, key: Locator, names: NamesOfKeys): Promise<string | null>;
  /** True if this key has encrypted the result. The name of the key counts unless its material is seen to differ. */
  isResultKey(path: string, record: ReencryptionRecord, key: Locator, devices: OpenDevices): Promise<boolean>;

  /** Returns the serial numbers of the devices that the proofs below need for this file. */
  serialsToProve(path: string, record: ReencryptionRecord, isRollback: boolean): Promise<readonly string[]>;
  readsOriginal(path: string, record: ReencryptionRecord, devices: OpenDevices): Promise<boolean>;
  verifyResult(
    run: Pick<FileServices, 'devices' | 'names'>,
    path: string,
    manifest: string | null,
  ): Promise<FileVerification>;
}

export interface FileVerification {
  readonly method: string;
  readonly strength: 'strong' | 'weak' | 'none';
  readonly result: 'same' | 'not-compared';
}
