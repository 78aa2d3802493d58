/**
 * The content of a wrapped object (export-wrapped, export-rsa-wrapped) after decryption: a header of 59 bytes, then the
 * body. Yubico does not document the format. It was read from Yubico's own offline tool (yubihsm-wrap). For
 * authentication keys and wrap keys, the body contains the delegated capabilities.
 */

import { createCipheriv, createDecipheriv } from 'node:crypto';
import { ecCoordinateBytes, hmacSizes, rsaModulusBytes } from './algorithms.ts';
import { ByteReader, ByteWriter, WireError } from './bytes.ts';
import type { ObjectHeader } from './objects.ts';

export interface WrappedObject extends ObjectHeader {
  /** The algorithm of the wrap key, for example `aes256-ccm-wrap`. */
  readonly wrapAlgorithm: number;
  readonly type: number;
  readonly sequence: number;
  readonly origin: number;
  readonly body: Uint8Array;
}

export const WRAPPED_HEADER_BYTES = 59;

export function encodeWrappedObject(object: WrappedObject): Uint8Array {
  return new ByteWriter()
    .u8(object.wrapAlgorithm)
    .u64(object.capabilities)
    .u16(object.id)
    .u16(object.body.length)
    .u16(object.domains)
    .u8(object.type)
    .u8(object.algorithm)
    .u8(object.sequence)
    .u8(object.origin)
    .label(object.label)
    .bytes(object.body)
    .toBytes();
}

/** Throws WireError if the length in the header is not the length of the body. */
export function decodeWrappedObject(bytes: Uint8Array): WrappedObject {
  const reader = new ByteReader(bytes);
  const wrapAlgorithm = reader.u8();
  const capabilities = reader.u64();
  const id = reader.u16();
  const length = reader.u16();
  const header = {
    wrapAlgorithm,
    capabilities,
    id,
    domains: reader.u16(),
    type: reader.u8(),
    algorithm: reader.u8(),
    sequence: reader.u8(),
    origin: reader.u8(),
    label: reader.label(),
  };
  const body = reader.bytes(length);
  reader.end();
  return { ...header, body };
}

/**
 * The body of an RSA key, with its CRT components. The types below are the bodies of other keys. Symmetric keys and
 * opaque objects need no such type, because their body is simply their bytes.
 */
export interface RsaBody {
  readonly p: Uint8Array;
  readonly q: Uint8Array;
  readonly dp: Uint8Array;
  readonly dq: Uint8Array;
  readonly qinv: Uint8Array;
  readonly n: Uint8Array;
}

function modulusBytes(algorithm: number): number {
  const length = rsaModulusBytes(algorithm);
  if (length === undefined) throw new WireError(`algorithm ${algorithm} is not RSA`);
  return length;
}

export function encodeRsaBody(algorithm: number, body: RsaBody): Uint8Array {
  const length = modulusBytes(algorithm);
  const writer = new ByteWriter();
  for (const name of ['p', 'q', 'dp', 'dq', 'qinv'] as const) writer.fixed(body[name], length / 2, `RSA ${name}`);
  return writer.fixed(body.n, length, 'an RSA modulus').toBytes();
}

export function decodeRsaBody(algorithm: number, bytes: Uint8Array): RsaBody {
  const length = modulusBytes(algorithm);
  const reader = new ByteReader(bytes);
  const half = (): Uint8Array => reader.bytes(length / 2);
  const body = { p: half(), q: half(), dp: half(), dq: half(), qinv: half(), n: reader.bytes(length) };
  reader.end();
  return body;
}

export interface EcBody {
  readonly d: Uint8Array;
  readonly x: Uint8Array;
  readonly y: Uint8Array;
}

function coordinateBytes(algorithm: number): number {
  const length = ecCoordinateBytes(algorithm);
  if (length === undefined) throw new WireError(`algorithm ${algorithm} is not a curve`);
  return length;
}

export function encodeEcBody(algorithm: number, body: EcBody): Uint8Array {
  const length = coordinateBytes(algorithm);
  return new ByteWriter()
    .fixed(body.d, length, 'an EC private key')
    .fixed(body.x, length, 'an EC coordinate')
    .fixed(body.y, length, 'an EC coordinate')
    .toBytes();
}

export function decodeEcBody(algorithm: number, bytes: Uint8Array): EcBody {
  const length = coordinateBytes(algorithm);
  const reader = new ByteReader(bytes);
  const body = { d: reader.bytes(length), x: reader.bytes(length), y: reader.bytes(length) };
  reader.end();
  return body;
}

const INNER_PAD = 0x36;
const OUTER_PAD = 0x5c;

function blockBytes(algorithm: number): number {
  const sizes = hmacSizes(algorithm);
  if (sizes === undefined) throw new WireError(`algorithm ${algorithm} is not HMAC`);
  return sizes.block;
}

/**
 * Returns the two padded keys of RFC 2104. `key` has at most one block of the hash. The caller must hash a longer key
 * first.
 */
export function encodeHmacBody(algorithm: number, key: Uint8Array): Uint8Array {
  const block = blockBytes(algorithm);
  if (key.length > block) throw new WireError(`an HMAC key has ${key.length} bytes; ${block} is the most`);
  const body = new Uint8Array(2 * block);
  body.fill(INNER_PAD, 0, block);
  body.fill(OUTER_PAD, block);
  for (const [index, byte] of key.entries()) {
    body[index] = byte ^ INNER_PAD;
    body[block + index] = byte ^ OUTER_PAD;
  }
  return body;
}

/**
 * Returns the key, padded with zeros to one block. The body does not contain the original length, which makes no
 * difference for HMAC. Throws WireError if the two halves do not come from the same key.
 */
export function decodeHmacBody(algorithm: number, bytes: Uint8Array): Uint8Array {
  const block = blockBytes(algorithm);
  if (bytes.length !== 2 * block) throw new WireError(`an HMAC body has ${bytes.length} bytes instead of ${2 * block}`);
  const key = Uint8Array.from(bytes.subarray(0, block), (byte) => byte ^ INNER_PAD);
  if (key.some((byte, index) => (byte ^ OUTER_PAD) !== bytes[block + index])) {
    key.fill(0);
    throw new WireError('the two halves of an HMAC body are not of one key');
  }
  return key;
}

/** An Ed25519 key as expanded by RFC 8032. */
export interface Ed25519Body {
  /** Clamped and big-endian, as Yubico's offline tool writes it. */
  readonly scalar: Uint8Array;
  /** The second half of the SHA-512 of the seed. */
  readonly prefix: Uint8Array;
  readonly publicKey: Uint8Array;
  /**
   * Only in format 1 (firmware 2.4). Without the seed, the key works on a YubiHSM but cannot be moved to another kind
   * of device.
   */
  readonly seed: Uint8Array | null;
}

/**
 * The position of the seed is not documented. It is written last here. After decoding, the caller has to check that it
 * really is the seed.
 */
export function encodeEd25519Body(body: Ed25519Body): Uint8Array {
  const writer = new ByteWriter()
    .fixed(body.scalar, 32, 'an Ed25519 scalar')
    .fixed(body.prefix, 32, 'an Ed25519 prefix')
    .fixed(body.publicKey, 32, 'an Ed25519 public key');
  return (body.seed === null ? writer : writer.fixed(body.seed, 32, 'an Ed25519 seed')).toBytes();
}

export function decodeEd25519Body(bytes: Uint8Array): Ed25519Body {
  const reader = new ByteReader(bytes);
  const body = { scalar: reader.bytes(32), prefix: reader.bytes(32), publicKey: reader.bytes(32) };
  const seed = reader.remaining === 0 ? null : reader.bytes(32);
  reader.end();
  return { ...body, seed };
}

export interface DelegatingBody {
  readonly delegatedCapabilities: bigint;
  /** Authentication key: K-ENC | K-MAC, or X | Y. Wrap key: AES key, or the RSA body. Public wrap key: n. */
  readonly key: Uint8Array;
}

export const encodeDelegatingBody = (body: DelegatingBody): Uint8Array =>
  new ByteWriter().u64(body.delegatedCapabilities).bytes(body.key).toBytes();

export function decodeDelegatingBody(bytes: Uint8Array): DelegatingBody {
  const reader = new ByteReader(bytes);
  return { delegatedCapabilities: reader.u64(), key: reader.rest() };
}

/**
 * AES-CCM as wrap keys use it (NIST SP 800-38C): a nonce of 13 bytes, the ciphertext and a tag of 16 bytes. There is no
 * associated data.
 */
export const CCM_NONCE_BYTES = 13;
const CCM_TAG_BYTES = 16;
export const CCM_OVERHEAD_BYTES = CCM_NONCE_BYTES + CCM_TAG_BYTES;

const ccmName = (key: Uint8Array): 'aes-128-ccm' | 'aes-192-ccm' | 'aes-256-ccm' => {
  switch (key.length) {
    case 16:
      return 'aes-128-ccm';
    case 24:
      return 'aes-192-ccm';
    case 32:
      return 'aes-256-ccm';
    default:
      throw new RangeError(`an AES key of ${key.length} bytes`);
  }
};

export function sealCcm(key: Uint8Array, nonce: Uint8Array, plaintext: Uint8Array): Uint8Array {
  const cipher = createCipheriv(ccmName(key), key, nonce, { authTagLength: CCM_TAG_BYTES });
  const sealed = cipher.update(plaintext);
  cipher.final();
  return new Uint8Array(Buffer.concat([nonce, sealed, cipher.getAuthTag()]));
}

/** Returns null if the blob was sealed under another key, or if it was altered. */
export function openCcm(key: Uint8Array, blob: Uint8Array): Uint8Array | null {
  if (blob.length < CCM_OVERHEAD_BYTES) return null;
  const cipher = createDecipheriv(ccmName(key), key, blob.subarray(0, CCM_NONCE_BYTES), {
    authTagLength: CCM_TAG_BYTES,
  });
  cipher.setAuthTag(blob.subarray(blob.length - CCM_TAG_BYTES));
  try {
    // OpenSSL checks the tag in `update`, which throws before it returns any plaintext.
    const plaintext = cipher.update(blob.subarray(CCM_NONCE_BYTES, blob.length - CCM_TAG_BYTES));
    cipher.final();
    return new Uint8Array(plaintext);
  } catch {
    return null;
  }
}
