/** Tells the gate what a device must be able to do in order to read a listed file. */
import type { FileForm } from '../../../device/built-in/described-files.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { cmsRecipients, isEnvelopedData } from '../../../primitives/formats/encrypted-data/cms-recipient.ts';
import { DATA_CIPHERS } from '../../../primitives/formats/encrypted-data/data-cipher.ts';
import { dataKeyAlgorithm } from '../../../primitives/formats/encrypted-data/data-key.ts';
import { HEAD_BYTES, MAX_KEY_BYTES } from '../../../primitives/formats/encrypted-data/data-key-file.ts';
import type { Locator } from '../../../primitives/keys/key-record.ts';
import { readRegularFile, statIfThere, unreadableFile } from '../../../primitives/storage/read-file.ts';

export async function formOf(
  path: string,
  { algorithm, iv }: { readonly algorithm: string; readonly iv?: string | undefined },
  key?: Locator,
): Promise<FileForm> {
  const size = Number((await statIfThere(path))?.size ?? 0);
  const start = size === 0 ? Buffer.alloc(0) : beginningOf(path, 32);
  if (isEnvelopedData(start)) return { algorithms: cmsAlgorithms(path, key), size, mayBeDataKey: true, isCms: true };
  const isKnown = Object.hasOwn(DATA_CIPHERS, algorithm) || dataKeyAlgorithm(algorithm) !== undefined;
  const isOfVault = start.toString('latin1').startsWith('vault:v');
  return {
    algorithms: isKnown && !isOfVault ? [algorithm] : [],
    size,
    mayBeDataKey: size <= MAX_KEY_BYTES,
    ivBytes: iv === undefined ? undefined : Math.min(Math.ceil(iv.length / 2), MAX_IV_BYTES),
  };
}

/** OpenSSL takes no longer IV for a sample. */
const MAX_IV_BYTES = 128;

/** A recipient with an algorithm that keyferry lacks could be this key, so nothing is known about such a message. */
export function cmsAlgorithms(path: string, key: Locator | undefined): readonly string[] {
  const recipients = cmsRecipients(beginningOf(path, HEAD_BYTES));
  if (typeof recipients === 'string' || recipients.some(({ hasUnknownPeer }) => hasUnknownPeer)) return [];
  const possible = recipients.filter(({ keyId }) => key === undefined || (keyId === null) === (key.type === 'rsa'));
  return [...new Set(possible.map(({ algorithm }) => algorithm))];
}

export function beginningOf(path: string, bytes: number): Buffer {
  try {
    return readRegularFile(path, bytes);
  } catch (cause) {
    throw cause instanceof KeyferryError ? cause : unreadableFile(path, 'The listed file', cause);
  }
}
