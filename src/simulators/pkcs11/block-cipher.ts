/**
 * AES and 3DES (ECB, CBC, CMAC) and RSA decryption through node:crypto. CMAC follows RFC 4493, and NIST SP 800-38B for
 * 3DES. Node 20 has no `des-ecb`. Its `des-ede3` is three-key 3DES in ECB mode.
 */
import { constants, createCipheriv, createDecipheriv, type KeyObject, privateDecrypt } from 'node:crypto';
import { CKR } from '../../adapters/pkcs11/module/constants.ts';
import type { Mechanism } from '../../adapters/pkcs11/module/cryptoki.ts';
import { refuse } from './direct-cryptoki.ts';

export type Cipher = 'aes' | 'des3';
export type Direction = 'encrypt' | 'decrypt';

export const BLOCK_BYTES = { aes: 16, des3: 8 } as const;

const ECB_NAMES: Readonly<Record<number, string>> = { 16: 'aes-128-ecb', 24: 'aes-192-ecb', 32: 'aes-256-ecb' };
const CBC_NAMES: Readonly<Record<number, string>> = { 16: 'aes-128-cbc', 24: 'aes-192-cbc', 32: 'aes-256-cbc' };

function run(
  name: string,
  direction: Direction,
  key: Uint8Array,
  iv: Uint8Array | null,
  data: Uint8Array,
  isPadded: boolean,
): Buffer {
  const cipher = direction === 'encrypt' ? createCipheriv(name, key, iv) : createDecipheriv(name, key, iv);
  cipher.setAutoPadding(isPadded);
  const head = cipher.update(data);
  // Without padding, final() returns no bytes. Skipping it saves an allocation for each call.
  return isPadded ? Buffer.concat([head, cipher.final()]) : head;
}

/** The length of `data` must be a multiple of the block size. */
export function ecb(cipher: Cipher, direction: Direction, key: Uint8Array, data: Uint8Array): Buffer {
  const name = cipher === 'des3' ? 'des-ede3' : (ECB_NAMES[key.length] ?? '');
  return run(name, direction, key, null, data, false);
}

/** Throws an Error without a code if the padding is wrong after decryption. */
export function cbc(
  cipher: Cipher,
  direction: Direction,
  options: { readonly key: Uint8Array; readonly iv: Uint8Array; readonly data: Uint8Array; readonly isPadded: boolean },
): Buffer {
  const name = cipher === 'des3' ? 'des-ede3-cbc' : (CBC_NAMES[options.key.length] ?? '');
  return run(name, direction, options.key, options.iv, options.data, options.isPadded);
}

/**
 * Doubles a block in GF(2^n): shifts left, and if a bit is carried out, XORs the last byte with 0x87 (16-byte blocks)
 * or 0x1b (8-byte blocks).
 */
function doubled(block: Uint8Array): Buffer {
  const out = Buffer.alloc(block.length);
  let carry = 0;
  for (let i = block.length - 1; i >= 0; i -= 1) {
    const byte = block[i] ?? 0;
    out[i] = ((byte << 1) | carry) & 0xff;
    carry = byte >> 7;
  }
  if (carry === 1) out[block.length - 1] = (out[block.length - 1] ?? 0) ^ (block.length === 16 ? 0x87 : 0x1b);
  return out;
}

export function cmac(cipher: Cipher, key: Uint8Array, message: Uint8Array): Buffer {
  const size = BLOCK_BYTES[cipher];
  const first = doubled(ecb(cipher, 'encrypt', key, Buffer.alloc(size)));
  const blocks = Math.max(1, Math.ceil(message.length / size));
  const padded = Buffer.alloc(blocks * size);
  padded.set(message);
  const isWhole = message.length === padded.length;
  if (!isWhole) padded[message.length] = 0x80;
  const mask = isWhole ? first : doubled(first);
  const lastAt = padded.length - size;
  for (let i = 0; i < size; i += 1) padded[lastAt + i] = (padded[lastAt + i] ?? 0) ^ (mask[i] ?? 0);
  const chain = cbc(cipher, 'encrypt', { key, iv: Buffer.alloc(size), data: padded, isPadded: false });
  return chain.subarray(chain.length - size);
}

/**
 * RSA private decryption is the slowest operation of a migration: 327 µs for 2048 bits. The calling thread and the
 * worker threads share this code. PKCS#1 v1.5 padding is removed here, because Node refuses to do it on OpenSSL builds
 * without implicit rejection.
 */
export type RsaPadding =
  | { readonly kind: 'oaep'; readonly hash: 'sha1' | 'sha224' | 'sha256' | 'sha384' | 'sha512' }
  | { readonly kind: 'pkcs1' };

/** Null if the ciphertext cannot be decrypted. */
export function rsaDecrypt(key: KeyObject, padding: RsaPadding, data: Uint8Array): Uint8Array | null {
  try {
    if (padding.kind === 'oaep') {
      return privateDecrypt({ key, padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: padding.hash }, data);
    }
    return withoutPadding(privateDecrypt({ key, padding: constants.RSA_NO_PADDING }, data));
  } catch {
    return null;
  }
}

/** Removes the padding 00 02, at least eight non-zero bytes, 00 (RFC 8017 §7.2.2). */
function withoutPadding(block: Uint8Array): Uint8Array | null {
  if (block[0] !== 0 || block[1] !== 2) return null;
  const end = block.indexOf(0, 2);
  return end < 10 ? null : block.subarray(end + 1);
}

export function initialisationVector(mechanism: Mechanism, bytes: number): Uint8Array {
  const { parameter } = mechanism;
  if (parameter?.kind !== 'bytes' || parameter.value.length !== bytes) refuse(CKR.MECHANISM_PARAM_INVALID);
  return parameter.value;
}
