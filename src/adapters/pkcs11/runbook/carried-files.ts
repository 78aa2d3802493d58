/** Writes the sentences of runbooks about files that people carry: public keys, wrapped keys and keys in plaintext. */
import { type RunbookBlank, type RunbookCall, type RunbookLine, words } from '../../../device/runbook.ts';
import { fileOf } from './outputs.ts';

const PUBLIC_KEY_FILE: RunbookBlank = { name: 'file with the public key', lookup: null };

/** If the file is known only in the ceremony, the operator fills in its name. */
export function publicKeyFile(args: RunbookCall['args']): {
  readonly path: string;
  readonly blanks: readonly RunbookBlank[];
} {
  const file = fileOf(args, 'public-key');
  return file === null
    ? { path: `<${PUBLIC_KEY_FILE.name}>`, blanks: [PUBLIC_KEY_FILE] }
    : { path: file.path, blanks: [] };
}

/** `more` is a sentence about the tool. */
export const bringPublicKey = (path: string, more = ''): RunbookLine =>
  words(
    `Bring ${path} here and compare its SHA-256 with that on the computer that wrote it. Do not send the SHA-256 in the same way as the file, because somebody who replaces this file can decrypt every key.${more}`,
  );

export const bringWrappedKey = (path: string): RunbookLine =>
  words(`Bring ${path} here. It contains the wrapped key, which nobody else can unwrap.`);

export const clearKeyWarning = (path: string): string =>
  `${path} contains the key in plaintext, so everybody who can read the file has the key. Carry it to the next device by hand, and leave no copy.`;

export const shredClearKey = (path: string): RunbookLine =>
  words(`Shred ${path} on every host that had it, once the key was compared.`);
