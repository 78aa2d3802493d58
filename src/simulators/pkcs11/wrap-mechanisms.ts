/** Wraps and unwraps key material with each mechanism. wrap-key.ts decides whether a key may be wrapped. */
import { randomBytes } from 'node:crypto';
import { CKR } from '../../adapters/pkcs11/module/constants.ts';
import type { Mechanism } from '../../adapters/pkcs11/module/cryptoki.ts';
import {
  unwrapKw,
  unwrapKwPkcs5,
  unwrapKwp,
  wrapKw,
  wrapKwPkcs5,
  wrapKwp,
} from '../../primitives/keys/aes-key-wrap.ts';
import { encryptGcm, gcmParameter, unwrapGcm } from './aes-gcm.ts';
import { cbc, initialisationVector } from './block-cipher.ts';
import type { CryptoPool } from './crypto-pool.ts';
import { refuse } from './direct-cryptoki.ts';
import type { CryptoInput } from './encrypt-and-sign.ts';
import type { MechanismRow } from './mechanism-table.ts';
import type { Refusals } from './personality.ts';
import { modulusBytes, oaepEncrypt, oaepHash, pkcs1Encrypt } from './rsa-encryption.ts';
import { asymmetricKey, type SimulatedObject } from './simulated-object.ts';

/** The AES key of CKM_RSA_AES_KEY_WRAP, which wraps one key only. */
const ONE_TIME_KEY_BYTES = 32;

/** Refuses with the personality's `payloadSize` if the payload does not fit the mechanism. */
export function wrapPayload({ row, mechanism, key, data, refusals }: CryptoInput): Uint8Array {
  return wrapOrNull(row, mechanism, key, data, refusals) ?? refuse(refusals.payloadSize);
}

function wrapOrNull(
  row: MechanismRow,
  mechanism: Mechanism,
  key: SimulatedObject,
  payload: Uint8Array,
  refusals: Refusals,
): Uint8Array | null {
  switch (row.operation) {
    case 'rsa-oaep':
      return oaepEncrypt(key, oaepHash(row, mechanism, refusals.oaepParameter), payload);
    case 'rsa-pkcs':
      return pkcs1Encrypt(key, payload);
    case 'aes-kw':
      return wrapKw(key.material, payload);
    case 'aes-kwp':
      return wrapKwp(key.material, payload);
    case 'aes-kw-pkcs5':
      return wrapKwPkcs5(key.material, payload);
    case 'aes-gcm':
      return encryptGcm(key.material, gcmParameter(row, mechanism), payload);
    case 'aes-cbc-pad':
      return cbc('aes', 'encrypt', {
        key: key.material,
        iv: initialisationVector(mechanism, 16),
        data: payload,
        isPadded: true,
      });
    case 'rsa-aes-kwp': {
      const oneTime = randomBytes(ONE_TIME_KEY_BYTES);
      const head = oaepEncrypt(key, oaepHash(row, mechanism, refusals.oaepParameter), oneTime);
      const tail = wrapKwp(oneTime, payload);
      return head === null || tail === null ? null : Buffer.concat([head, tail]);
    }
    default:
      return refuse(CKR.MECHANISM_INVALID);
  }
}

/**
 * Refuses with the personality's `unwrap` if decryption fails, and with CKR_WRAPPED_KEY_LEN_RANGE if the length cannot
 * be that of a wrapped key.
 */
export async function unwrapPayload(input: CryptoInput, pool: CryptoPool): Promise<Uint8Array> {
  const { row, mechanism, key, data, refusals } = input;
  if (row.operation === 'rsa-oaep' || row.operation === 'rsa-pkcs') {
    if (data.length !== modulusBytes(key)) refuse(CKR.WRAPPED_KEY_LEN_RANGE);
    const payload = await pool.decrypt(
      asymmetricKey(key),
      row.operation === 'rsa-oaep'
        ? { kind: 'oaep', hash: oaepHash(row, mechanism, refusals.oaepParameter).name }
        : { kind: 'pkcs1' },
      data,
    );
    return payload ?? refuse(refusals.unwrap);
  }
  if (row.operation === 'rsa-aes-kwp') {
    const headBytes = modulusBytes(key);
    if (data.length < headBytes + 16) refuse(CKR.WRAPPED_KEY_LEN_RANGE);
    const hash = oaepHash(row, mechanism, refusals.oaepParameter).name;
    const oneTime = await pool.decrypt(asymmetricKey(key), { kind: 'oaep', hash }, data.subarray(0, headBytes));
    if (oneTime?.length !== ONE_TIME_KEY_BYTES) refuse(refusals.unwrap);
    return unwrapKwp(oneTime, data.subarray(headBytes)) ?? refuse(refusals.unwrap);
  }
  return unwrapSymmetric(input) ?? refuse(refusals.unwrap);
}

function unwrapSymmetric({ row, mechanism, key, data }: CryptoInput): Uint8Array | null {
  switch (row.operation) {
    case 'aes-kw':
      return unwrapKw(key.material, data);
    case 'aes-kwp':
      return unwrapKwp(key.material, data);
    case 'aes-kw-pkcs5':
      return unwrapKwPkcs5(key.material, data);
    case 'aes-gcm':
      return unwrapGcm(key.material, gcmParameter(row, mechanism), data);
    case 'aes-cbc-pad':
      return unpadded(mechanism, key, data);
    default:
      return refuse(CKR.MECHANISM_INVALID);
  }
}

function unpadded(mechanism: Mechanism, key: SimulatedObject, data: Uint8Array): Uint8Array | null {
  const iv = initialisationVector(mechanism, 16);
  try {
    return cbc('aes', 'decrypt', { key: key.material, iv, data, isPadded: true });
  } catch {
    return null;
  }
}

/** Real modules check the parameter first, so this runs before all other checks of the call. */
export function checkWrapParameter(row: MechanismRow, mechanism: Mechanism, refusals: Refusals): void {
  if (row.operation === 'rsa-oaep' || row.operation === 'rsa-aes-kwp') oaepHash(row, mechanism, refusals.oaepParameter);
  if (row.operation === 'aes-cbc-pad') initialisationVector(mechanism, 16);
  if (row.operation === 'aes-gcm') gcmParameter(row, mechanism);
}

/**
 * Refuses data whose length cannot be that of a wrapped key. For RSA, the valid length depends on the key and is
 * checked later.
 */
export function checkWrappedLength(row: MechanismRow, wrapped: Uint8Array): void {
  switch (row.operation) {
    case 'aes-kw':
    case 'aes-kw-pkcs5':
      if (wrapped.length < 24 || wrapped.length % 8 !== 0) refuse(CKR.WRAPPED_KEY_LEN_RANGE);
      return;
    case 'aes-kwp':
      if (wrapped.length < 16 || wrapped.length % 8 !== 0) refuse(CKR.WRAPPED_KEY_LEN_RANGE);
      return;
    case 'aes-cbc-pad':
      if (wrapped.length < 16 || wrapped.length % 16 !== 0) refuse(CKR.WRAPPED_KEY_LEN_RANGE);
  }
}
