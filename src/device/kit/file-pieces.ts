/**
 * Decrypts and encrypts a file piece by piece, and computes its digest. This code runs in the process of a PKCS#11
 * module on this computer, so that only the plaintext passes between processes. For all other devices, it runs in the
 * engine. No file stays open between two pieces, and only `encrypt` opens one for writing.
 */

import { createHash, type Hash } from 'node:crypto';
import { constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { DATA_CIPHERS, looksRandom, withoutPadding } from '../../primitives/formats/encrypted-data/data-cipher.ts';
import { beginsOrderly } from '../../primitives/formats/encrypted-data/layout-signs.ts';
import type { EncryptsData } from '../abilities.ts';
import type { CryptRequest, CryptResult } from '../adapter.ts';
import { bulkBytes, discardBytes } from './bulk-bytes.ts';

/** A file that the engine holds open, so that no other file can get its inode. */
export interface OpenFile {
  /** An absolute path. */
  readonly path: string;
  readonly dev: bigint;
  readonly ino: bigint;
}

/** `iv` is the IV of the whole file. `data` is the plaintext for `encrypt`, and otherwise empty. */
export interface PieceRequest extends Omit<CryptRequest, 'direction'> {
  /** `decrypt` returns the plaintext, `digest` returns only its digest, and `encrypt` appends it to the file. */
  readonly task: 'decrypt' | 'digest' | 'encrypt';
  /** The name of the device, for errors. */
  readonly device: string;
  readonly file: OpenFile;
  readonly isIvInFront: boolean;
  /** Identifies one pass through the file. Its pieces are requested in their order, and may overlap in time. */
  readonly pass: string;
  readonly index: number;
  readonly isLast: boolean;
  /** The number of bytes to read from the file. */
  readonly length: number;
}

/** `data` is the plaintext after `decrypt`, and otherwise empty. */
export interface PieceResult extends CryptResult {
  /** Only for the last piece: SHA-256 in hex of the content after `digest`, and otherwise of the file. */
  readonly sha256?: string;
  /** Only for the first piece of `digest`. See `looksRandom` and `beginsOrderly`. */
  readonly isRandom?: boolean;
  readonly beginsOrderly?: boolean;
  /** An error of the file system. It is a value, because a thrown one would arrive in the engine as a bug. */
  readonly fileError?: Pick<NodeJS.ErrnoException, 'message' | 'code' | 'syscall'>;
}

/** The process of a PKCS#11 module has this method. It is not a part of the interface for adapters. */
export interface CryptsPieces {
  cryptPiece(request: PieceRequest): Promise<PieceResult>;
}

interface Pass {
  readonly digest: Hash;
  /** The index of the next piece. */
  index: number;
  /** The place in the file from which the next piece is read. */
  position: number;
  /** Resolves with the IV of the next piece. With CBC, that is the last encrypted block. */
  iv: Promise<Uint8Array>;
  /** Settles when the latest piece is finished. */
  finished: Promise<unknown>;
}

const passes = new Map<string, Pass>();
export const NO_BYTES = new Uint8Array(0);

/** Rejects with `data-invalid` if the file cannot be what the key has encrypted. A failed pass cannot be continued. */
export async function cryptPiece(device: EncryptsData, request: PieceRequest): Promise<PieceResult> {
  const pass = passOf(request);
  const piece = request.task === 'encrypt' ? encrypt(device, request, pass) : decrypt(device, request, pass);
  pass.finished = piece;
  // The piece reports the same error. Without a next piece, this would be an unhandled rejection.
  pass.iv.catch(() => undefined);
  try {
    const result = await piece;
    if (!request.isLast) return result;
    passes.delete(request.pass);
    return { ...result, sha256: pass.digest.digest('hex') };
  } catch (error) {
    passes.delete(request.pass);
    if (!(error instanceof Error && 'syscall' in error)) throw error;
    const { message, code, syscall } = error as NodeJS.ErrnoException;
    return { iv: NO_BYTES, data: NO_BYTES, fileError: { message, code, syscall } };
  }
}

function passOf({ pass: id, index, device, task, iv, isIvInFront }: PieceRequest): Pass {
  if (index === 0) {
    const digest = createHash('sha256');
    if (isIvInFront && task === 'decrypt') digest.update(iv);
    const position = isIvInFront ? iv.length : 0;
    passes.set(id, { digest, index, position, iv: Promise.resolve(iv), finished: Promise.resolve() });
  }
  const pass = passes.get(id);
  if (pass?.index !== index) {
    const message = `Device ${device}: the process of its module ended in the middle of a file`;
    throw new KeyferryError('device-lost', message, { device, outcome: 'not-applied' });
  }
  pass.index += 1;
  return pass;
}

/** The pieces are read one after the other, and the device decrypts them at the same time. */
async function decrypt(device: EncryptsData, request: PieceRequest, pass: Pass): Promise<PieceResult> {
  const { key, algorithm, aad, task, length, isLast } = request;
  const { block } = DATA_CIPHERS[algorithm];
  const { iv, position, finished } = pass;
  const encrypted = bulkBytes(length);
  pass.position += length;
  pass.iv = iv.then(async () => {
    const { bytesRead } = await withFile(request.file, constants.O_RDONLY, (file) =>
      file.read(encrypted, 0, length, position),
    );
    if (bytesRead < length || length === 0)
      throw new KeyferryError('data-invalid', 'the file is shorter than its encryption allows');
    if (task === 'decrypt') pass.digest.update(encrypted);
    return lastBlock(encrypted, block);
  });
  await pass.iv;
  const { data } = await device.crypt({ key, direction: 'decrypt', algorithm, iv: await iv, aad, data: encrypted });
  discardBytes(encrypted);
  try {
    await finished;
    const content = isLast && block > 0 ? withoutPadding(data, block) : data;
    if (task === 'decrypt') return { iv: request.iv, data: content };
    pass.digest.update(content);
    const guess = request.index === 0 ? { isRandom: looksRandom(content), beginsOrderly: beginsOrderly(content) } : {};
    discardBytes(data);
    return { iv: request.iv, data: NO_BYTES, ...guess };
  } catch (error) {
    discardBytes(data);
    throw error;
  }
}

/** The device encrypts one piece after the other, and a piece is written while it encrypts the next one. */
async function encrypt(device: EncryptsData, request: PieceRequest, pass: Pass): Promise<PieceResult> {
  const { key, algorithm, aad, isLast } = request;
  const { block } = DATA_CIPHERS[algorithm];
  const { finished } = pass;
  const encrypting = pass.iv.then(async (iv) => {
    const padded = isLast && block > 0 ? withPadding(request.data, block) : undefined;
    try {
      return await device.crypt({ key, direction: 'encrypt', algorithm, iv, aad, data: padded ?? request.data });
    } finally {
      padded?.fill(0);
    }
  });
  pass.iv = encrypting.then(({ data }) => lastBlock(data, block));
  const encrypted = await encrypting;
  await finished;
  // Some devices choose the IV of GCM themselves.
  const iv = block === 0 ? Uint8Array.from(encrypted.iv) : request.iv;
  await withFile(request.file, constants.O_WRONLY | constants.O_APPEND, async (file) => {
    for (const bytes of request.isIvInFront && request.index === 0 ? [iv, encrypted.data] : [encrypted.data]) {
      pass.digest.update(bytes);
      await file.appendFile(bytes);
    }
  });
  discardBytes(encrypted.data);
  return { iv, data: NO_BYTES };
}

const lastBlock = (data: Uint8Array, block: number): Uint8Array => Uint8Array.from(data.subarray(data.length - block));

/** Adds PKCS#7 padding (RFC 5652 §6.3). */
function withPadding(data: Uint8Array, block: number): Buffer {
  const count = block - (data.length % block);
  return Buffer.concat([data, Buffer.alloc(count, count)]);
}

/** Neither creates nor shortens a file, and leaves another file with this name untouched. */
async function withFile<T>(
  { path, dev, ino }: OpenFile,
  flags: number,
  work: (file: FileHandle) => Promise<T>,
): Promise<T> {
  const replaced = (): KeyferryError =>
    new KeyferryError('file-changed', `${path}: it was removed or replaced while keyferry was using it`);
  const file = await open(path, flags | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch((error: unknown) => {
    throw (error as NodeJS.ErrnoException).code === 'ENOENT' ? replaced() : error;
  });
  try {
    const now = await file.stat({ bigint: true });
    if (now.dev !== dev || now.ino !== ino) throw replaced();
    return await work(file);
  } finally {
    await file.close();
  }
}
