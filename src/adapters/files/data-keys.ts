/**
 * Replaces the encrypted data key of a file, and copies the encrypted content byte for byte. As in a re-encryption, the
 * result is written beside the file and committed later.
 */
import { createHash } from 'node:crypto';
import type { FileHandle } from 'node:fs/promises';
import { boundDevice, type FilesConnection } from '../../device/built-in/connection.ts';
import type { Encryption, ReencryptionRecord } from '../../device/built-in/file-record.ts';
import type { Arguments } from '../../device/kit/action.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { dataKeyAlgorithm } from '../../formats/encrypted-data/data-key.ts';
import { HEAD_BYTES } from '../../formats/encrypted-data/data-key-file.ts';
import { isKeyRef, type KeyRef } from '../../keys/key-record.ts';
import { isWrappedKey, type WrappedKey } from '../../keys/wrapped-key.ts';
import { dataKeyFile } from './data-key-source.ts';
import { type ContentKey, crypt, PIECE_BYTES, withoutPadding } from './encrypted-content.ts';
import { changed, writeResult } from './reencryption.ts';
import { markOfKey } from './result-proof.ts';

type KeyRun = Pick<FilesConnection, 'devices' | 'salt'>;

interface DataKeyChange {
  readonly path: string;
  readonly oldKey: KeyRef;
  readonly newKey: KeyRef;
  /** The encrypted data key that the file has now. */
  readonly old: WrappedKey;
}

function changeOf(path: string, args: Arguments): DataKeyChange {
  const { 'old-key': oldKey, 'new-key': newKey, from } = args;
  if (!isKeyRef(oldKey) || !isKeyRef(newKey) || !isWrappedKey(from))
    throw new KeyferryError(
      'argument-invalid',
      'a data key needs its old key, its new key and the result of read-data-key',
    );
  return { path, oldKey, newKey, old: from };
}

/** Writes the result for a data key that the devices have wrapped under the new key. */
export async function writeDataKey(run: KeyRun, path: string, args: Arguments): Promise<ReencryptionRecord> {
  const change = changeOf(path, args);
  if (!isWrappedKey(args.data))
    throw new KeyferryError('argument-invalid', 'write-data-key needs the wrapped data key');
  const isProven = dataKeyAlgorithm(change.old.mechanism)?.isAuthenticated === true;
  return await writeKey(run, change, args, args.data, isProven ? 'key-wrap' : proofOf(args));
}

const proofOf = (args: Arguments): ReencryptionRecord['proof'] => (args.sha256 ? 'sha256' : 'none');

/**
 * Decrypts a data key with its old key and encrypts it with its new one, if the devices cannot unwrap and wrap it
 * themselves. The data key is in the memory of this process for a moment.
 */
export async function rewrapInClear(run: KeyRun, path: string, args: Arguments): Promise<ReencryptionRecord> {
  const change = changeOf(path, args);
  const { mechanism, bytes, iv = new Uint8Array(0) } = change.old;
  const isGcm = mechanism === 'aes-gcm';
  const algorithm = isGcm ? 'aes-gcm' : 'aes-cbc';
  const aad = Buffer.from(String(args.aad ?? ''), 'hex');
  const side = (key: KeyRef): ContentKey => ({ key, device: boundDevice(run, key), algorithm, iv, aad });
  const { data: dataKey } = await crypt(side(change.oldKey), 'decrypt', bytes, iv);
  try {
    // With CBC, the padding stays as it is. It is only checked.
    const value = mechanism === 'aes-cbc' ? withoutPadding(dataKey, 16) : dataKey;
    if (args.sha256 && createHash('sha256').update(value).digest('hex') !== String(args.sha256).toLowerCase())
      throw new KeyferryError('data-invalid', `${path}: the data key does not have the SHA-256 of the manifest`);
    const encrypted = await crypt(side(change.newKey), 'encrypt', dataKey, iv);
    const { data: again } = await crypt(side(change.newKey), 'decrypt', encrypted.data, encrypted.iv);
    const isSame = Buffer.compare(again, dataKey) === 0;
    again.fill(0);
    if (!isSame) throw new KeyferryError('verification-failed', `the result for ${path} is not the same data key`);
    const data = { ...change.old, bytes: encrypted.data, iv: encrypted.iv };
    return await writeKey(run, change, args, data, isGcm ? 'gcm-tag' : proofOf(args));
  } finally {
    dataKey.fill(0);
  }
}

/** Writes the file with the new data key. The bytes after the data key are copied. */
async function writeKey(
  { devices, salt }: KeyRun,
  { path, oldKey, newKey, old }: DataKeyChange,
  args: Arguments,
  data: WrappedKey,
  proof: ReencryptionRecord['proof'],
): Promise<ReencryptionRecord> {
  return await writeResult(path, String(args.modified ?? ''), async ({ source, onRead, append }) => {
    const { buffer, bytesRead } = await source.read(Buffer.alloc(HEAD_BYTES), 0, HEAD_BYTES, 0);
    const beginning = buffer.subarray(0, bytesRead);
    const file = await dataKeyFile(path, oldKey, old.iv, beginning);
    if (Buffer.compare(file.bytes, old.bytes) !== 0) throw changed(path, 'it has another data key than a moment ago');
    const { head, rest } = file.withKey(data.bytes, data.wrappingBits ?? 0, data.iv);
    onRead(beginning.subarray(0, rest));
    await append(head);
    for await (const piece of piecesFrom(source, rest)) {
      onRead(piece);
      await append(piece);
    }
    return {
      original: encryptionOf(oldKey, old, args),
      result: encryptionOf(newKey, data, args),
      oldKey: await markOfKey(boundDevice({ devices }, oldKey), oldKey, salt ?? new Uint8Array(0)),
      newKey: await markOfKey(boundDevice({ devices }, newKey), newKey, salt ?? new Uint8Array(0)),
      proof,
      isDataKey: true,
    };
  });
}

const encryptionOf = ({ locator }: KeyRef, { mechanism, iv }: WrappedKey, { aad = '' }: Arguments): Encryption => ({
  key: locator,
  algorithm: mechanism,
  iv: Buffer.from(iv ?? []).toString('hex'),
  aad: String(aad),
});

async function* piecesFrom(file: FileHandle, start: number): AsyncGenerator<Uint8Array> {
  for (let position = start; ; ) {
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(PIECE_BYTES), 0, PIECE_BYTES, position);
    if (bytesRead === 0) return;
    yield buffer.subarray(0, bytesRead);
    position += bytesRead;
  }
}
