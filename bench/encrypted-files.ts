/** The few small files of an application, for the jobs that have a cut-over. */
import { randomBytes } from 'node:crypto';
import { EncryptedFiles } from '../test/support/files/encrypted-files.ts';
import type { SecretKind } from '../test/support/modules/object-kinds.ts';

const FILES_PER_KEY = 4;

/** Writes four files under each AES-256 key, and lists them in files.csv. */
export function writeEncryptedFiles(folder: string, keys: readonly SecretKind[]): void {
  const files = new EncryptedFiles(folder);
  for (const { label, value } of keys) {
    files.keys.set(label, { old: value, new: value });
    for (let number = 1; number <= FILES_PER_KEY; number += 1)
      files.add(`${label}-${number}.enc`, 'aes-gcm', randomBytes(1000), { key: label });
  }
  files.writeManifest();
}
