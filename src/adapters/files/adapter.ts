/** The adapter for files: it lists them, has the actions of the role `file`, and proves which key reads a file. */

import type { FilesAdapter } from '../../device/built-in/files-adapter.ts';
import { checkFolder } from './actions/check-folder.ts';
import { commitFile } from './actions/commit.ts';
import { discardResult } from './actions/discard.ts';
import { markFile } from './actions/mark.ts';
import { readFile } from './actions/read.ts';
import { readDataKeyOfFile } from './actions/read-data-key.ts';
import { reencryptFile } from './actions/reencrypt.ts';
import { restoreFile } from './actions/restore.ts';
import { rewrapDataKeyInClear } from './actions/rewrap-in-clear.ts';
import { showAddress } from './actions/show-address.ts';
import { shredFile } from './actions/shred.ts';
import { writeFile } from './actions/write.ts';
import { writeDataKeyOfFile } from './actions/write-data-key.ts';
import { writeManifest } from './actions/write-manifest.ts';
import { writePackage } from './actions/write-package.ts';
import { writePlaintext } from './actions/write-plaintext.ts';
import { conversionNotes } from './conversion-notes.ts';
import { changedOriginal } from './listed/later-migration.ts';
import { ManifestIndex } from './listed/manifest-rows.ts';
import { ListedFileOwner } from './listed/owner.ts';
import { readRecord, serialsToProve } from './listed/reencrypted-file.ts';
import { isResultKey, readsOriginal } from './listed/result-proof.ts';
import { readManifest } from './manifest.ts';
import { sourceFiles } from './source-files.ts';
import { verifyResult } from './verify-result.ts';

export const files: FilesAdapter = {
  actions: [
    checkFolder,
    readFile,
    writeFile,
    writePackage,
    writePlaintext,
    shredFile,
    markFile,
    reencryptFile,
    readDataKeyOfFile,
    writeDataKeyOfFile,
    rewrapDataKeyInClear,
    commitFile,
    writeManifest,
    showAddress,
  ],
  undoActions: [discardResult, restoreFile],
  sourceFiles,
  conversionNotes,
  readManifest,
  manifestRows: (path) => new ManifestIndex(path),
  newOwner: (reads, names) => new ListedFileOwner(reads, names),
  readRecord,
  changedOriginal,
  isResultKey,
  serialsToProve,
  readsOriginal,
  verifyResult,
};
