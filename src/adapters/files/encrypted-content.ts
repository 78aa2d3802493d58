/**
 * Leads devices through the content of files. Each piece is a call of its own, so time limits, progress and a stop of
 * the run apply to each piece. src/device/kit/file-pieces.ts carries out the calls.
 */
import { createHash, randomUUID } from 'node:crypto';
import type { FileHandle } from 'node:fs/promises';
import { resolve } from 'node:path';
import type { BoundDevice, KeyDevice } from '../../device/adapter.ts';
import { discardBytes } from '../../device/kit/bulk-bytes.ts';
import {
  type CryptsPieces,
  cryptPiece,
  NO_BYTES,
  type OpenFile,
  type PieceRequest,
  type PieceResult,
} from '../../device/kit/file-pieces.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { DATA_CIPHERS, type DataCipherName } from '../../primitives/formats/encrypted-data/data-cipher.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';

/** Describes the encryption of a file, with the key and its device. */
export interface ContentKey {
  readonly key: KeyRef;
  readonly device: BoundDevice;
  readonly algorithm: DataCipherName;
  readonly iv: Uint8Array;
  readonly aad: Uint8Array;
  /** True if the file begins with the IV. */
  readonly isIvInFront?: boolean;
}

/** For CBC, a file is passed to the devices in pieces of this size. It is a multiple of every block size. */
export const PIECE_BYTES = 1024 * 1024;

/** A device gets this many further pieces while it works on one. */
const PIECES_AHEAD = 2;

/** The handle must stay open while the result is used. */
export async function openFileOf(path: string, handle: FileHandle): Promise<OpenFile> {
  const { dev, ino } = await handle.stat({ bigint: true });
  return { path: resolve(path), dev, ino };
}

type Piece = Pick<PieceRequest, 'index' | 'isLast' | 'length' | 'data'>;
type FinishedPiece = Piece & PieceResult;

/** Begins a pass through a file, and returns the function that takes its pieces. */
function passThrough(
  task: PieceRequest['task'],
  file: OpenFile,
  { device: { device, settings }, key, algorithm, iv, aad, isIvInFront = false }: ContentKey,
): (piece: Piece) => Promise<FinishedPiece> {
  const { crypt, cryptPiece: inOwnProcess }: KeyDevice & Partial<CryptsPieces> = device;
  if (crypt === undefined)
    throw new KeyferryError(
      'capability-missing',
      `${settings.name} cannot ${task === 'encrypt' ? task : 'decrypt'} data`,
    );
  const pass = { task, device: settings.name, file, key, algorithm, iv, aad, isIvInFront, pass: randomUUID() };
  return async ({ index, isLast, length, data }) => {
    const request = { ...pass, index, isLast, length, data };
    const result = await (inOwnProcess?.(request) ?? cryptPiece({ crypt: crypt.bind(device) }, request));
    if (result.fileError !== undefined) throw Object.assign(new Error(), result.fileError);
    return { index, isLast, length, ...result };
  };
}

/** GCM has one piece. An empty file has one too, which the device refuses. */
function* piecesOf(size: number, { algorithm, iv, isIvInFront }: ContentKey): Generator<Piece> {
  let left = Math.max(0, size - (isIvInFront === true ? iv.length : 0));
  for (let index = 0; index === 0 || left > 0; index += 1) {
    const length = DATA_CIPHERS[algorithm].block === 0 ? left : Math.min(PIECE_BYTES, left);
    left -= length;
    yield { index, isLast: left === 0, length, data: NO_BYTES };
  }
}

/**
 * Keeps several calls running, and yields their results in order. It ends only when no call is running, so that nothing
 * is written after a failure. The caller wipes the results that it gets, and this function wipes all others.
 */
async function* overlapping<Input>(
  pieces: Iterable<Input> | AsyncIterable<Input>,
  call: (piece: Input) => Promise<FinishedPiece>,
): AsyncGenerator<FinishedPiece> {
  const running: Promise<FinishedPiece>[] = [];
  try {
    for await (const piece of pieces) {
      const result = call(piece);
      // The call can fail before it is awaited, which would be an unhandled rejection.
      result.catch(() => undefined);
      if (running.push(result) > PIECES_AHEAD) yield await (running.shift() as Promise<FinishedPiece>);
    }
    while (running.length > 0) yield await (running.shift() as Promise<FinishedPiece>);
  } finally {
    for (const result of running)
      await result.then(
        ({ data }) => discardBytes(data),
        () => undefined,
      );
  }
}

export interface ContentDigest {
  readonly sha256: string;
  /** True if a wrong key could have given this content. See `looksRandom`. */
  readonly isRandom: boolean;
  /** False if a wrong IV could have given the first block. */
  readonly beginsOrderly: boolean;
}

/**
 * Decrypts the whole file. Rejects with `data-invalid` if the file cannot be what the key has encrypted.
 * `onPiece` may throw to stop the work.
 */
export async function contentDigest(
  file: OpenFile,
  size: number,
  key: ContentKey,
  onPiece: (bytes: number) => void = () => undefined,
): Promise<ContentDigest> {
  let isRandom: boolean | undefined;
  let beginsOrderly: boolean | undefined;
  for await (const piece of overlapping(piecesOf(size, key), passThrough('digest', file, key))) {
    onPiece(piece.length);
    isRandom ??= piece.isRandom;
    beginsOrderly ??= piece.beginsOrderly;
    if (piece.sha256 !== undefined)
      return { sha256: piece.sha256, isRandom: isRandom ?? true, beginsOrderly: beginsOrderly ?? false };
  }
  throw new Error('the last piece has no digest');
}

interface CopiedContent {
  /** SHA-256 of the content, in hex. It must never be stored. */
  readonly content: string;
  /** SHA-256 of both files, in hex. */
  readonly digests: Readonly<Record<'source' | 'result', string>>;
  /** The IV of the result. */
  readonly iv: Uint8Array;
}

/** Decrypts `source`, and appends its content under another key to `result`. Rejects like `contentDigest`. */
export async function copyContent(
  { source, size, result }: { readonly source: OpenFile; readonly size: number; readonly result: OpenFile },
  { from, to }: Readonly<Record<'from' | 'to', ContentKey>>,
  onPiece: (content: Uint8Array) => void,
): Promise<CopiedContent> {
  const [decrypt, encrypt] = [passThrough('decrypt', source, from), passThrough('encrypt', result, to)];
  const digest = createHash('sha256');
  let ofSource: string | undefined;
  const passOn = async (piece: FinishedPiece): Promise<FinishedPiece> => {
    try {
      onPiece(piece.data);
      digest.update(piece.data);
      ofSource = piece.sha256;
      return await encrypt(piece);
    } finally {
      discardBytes(piece.data);
    }
  };
  for await (const { sha256, iv } of overlapping(overlapping(piecesOf(size, from), decrypt), passOn)) {
    if (sha256 !== undefined && ofSource !== undefined)
      return { content: digest.digest('hex'), digests: { source: ofSource, result: sha256 }, iv };
  }
  throw new Error('the last piece has no digest');
}

let last: Promise<unknown> = Promise.resolve();

/** Starts the work when all earlier work has ended, so that only one large file is in memory. */
export function oneByOne<T>(start: () => Promise<T>): Promise<T> {
  const next = last.then(start);
  last = next.catch(() => undefined);
  return next;
}
