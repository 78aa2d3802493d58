/** AES-GCM to wrap keys and to encrypt data, with the parameters of its PKCS#11 mechanisms. */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { CKR } from '../../adapters/pkcs11/module/constants.ts';
import type { Mechanism } from '../../adapters/pkcs11/module/cryptoki.ts';
import { refuse } from './direct-cryptoki.ts';
import type { MechanismRow } from './mechanism-table.ts';

const IV_BYTES = 12;
const TAG_BITS: readonly number[] = [64, 96, 104, 112, 120, 128];
const NAMES = { 16: 'aes-128-gcm', 24: 'aes-192-gcm', 32: 'aes-256-gcm' } as const;

interface GcmParameter {
  /** Null: the device creates the IV, and the ciphertext begins with it. */
  readonly iv: Uint8Array | null;
  readonly aad: Uint8Array;
  readonly tagBytes: number;
}

/** Refuses with CKR_MECHANISM_PARAM_INVALID if the parameter is not valid. */
export function gcmParameter({ operation }: MechanismRow, { parameter }: Mechanism): GcmParameter {
  if (parameter?.kind !== 'gcm' || !TAG_BITS.includes(parameter.tagBits)) refuse(CKR.MECHANISM_PARAM_INVALID);
  const { iv = new Uint8Array(0), aad, tagBits } = parameter;
  if ((operation === 'aes-gcm-with-iv') !== iv.length > 0) refuse(CKR.MECHANISM_PARAM_INVALID);
  return { iv: iv.length === 0 ? null : iv, aad, tagBytes: tagBits / 8 };
}

const nameOf = (key: Uint8Array): (typeof NAMES)[16 | 24 | 32] =>
  NAMES[key.length as 16 | 24 | 32] ?? refuse(CKR.WRAPPING_KEY_SIZE_RANGE);

/**
 * AES-GCM of the standard, and CloudHSM's own mechanism (user guide, CKM_CLOUDHSM_AES_GCM), where the device chooses a
 * 12-byte IV and returns IV, ciphertext and tag. Tags have 8 or 12 to 16 bytes (NIST SP 800-38D §5.2.1.2, and 8 is the
 * guide's minimum).
 */
export function encryptGcm(key: Uint8Array, { iv: given, aad, tagBytes }: GcmParameter, data: Uint8Array): Buffer {
  const iv = given ?? randomBytes(IV_BYTES);
  const cipher = createCipheriv(nameOf(key), key, iv, { authTagLength: tagBytes });
  cipher.setAAD(aad);
  const parts = [cipher.update(data), cipher.final(), cipher.getAuthTag()];
  return Buffer.concat(given === null ? [iv, ...parts] : parts);
}

/** A key has at least one byte. Null if it cannot be decrypted. */
export function unwrapGcm(key: Uint8Array, parameter: GcmParameter, wrapped: Uint8Array): Buffer | null {
  if (wrapped.length <= IV_BYTES + parameter.tagBytes) refuse(CKR.WRAPPED_KEY_LEN_RANGE);
  return decryptGcm(key, parameter, wrapped);
}

/** Null if the data cannot be decrypted. */
export function decryptGcm(
  key: Uint8Array,
  { iv: given, aad, tagBytes }: GcmParameter,
  data: Uint8Array,
): Buffer | null {
  const start = given === null ? IV_BYTES : 0;
  if (data.length < start + tagBytes) refuse(CKR.ENCRYPTED_DATA_LEN_RANGE);
  const cipher = createDecipheriv(nameOf(key), key, given ?? data.subarray(0, start), { authTagLength: tagBytes });
  cipher.setAAD(aad);
  cipher.setAuthTag(data.subarray(data.length - tagBytes));
  try {
    return Buffer.concat([cipher.update(data.subarray(start, data.length - tagBytes)), cipher.final()]);
  } catch {
    return null;
  }
}
