/**
 * Wraps and unwraps keys with CKM_RSA_AES_KEY_WRAP (PKCS#11 v2.40 current mechanisms §2.1.21), as the device does for
 * RSA. The first part is an ephemeral AES key under RSA-OAEP, as long as the modulus. The second part is the payload
 * under that AES key, with AES key wrap with padding (RFC 5649).
 */
import { constants, createHash, type KeyObject, privateDecrypt, publicEncrypt, randomBytes } from 'node:crypto';
import { unwrapKwp, wrapKwp } from '../../../primitives/keys/aes-key-wrap.ts';
import { maskWithMgf1 } from '../../../primitives/keys/mgf1.ts';
import { HASH_BYTES, type HashName } from './algorithms.ts';

export interface RsaWrapOptions {
  readonly publicKey: KeyObject;
  /** The length of the ephemeral key in bytes: 16, 24 or 32. */
  readonly aesKeyBytes: number;
  readonly oaep: OaepParameters;
}

/** Throws RangeError for an empty payload. */
export function rsaWrap(payload: Uint8Array, options: RsaWrapOptions): Uint8Array {
  const aesKey = randomBytes(options.aesKeyBytes);
  const encryptedKey = oaepEncrypt(options.publicKey, aesKey, options.oaep);
  const wrappedPayload = wrapKwp(aesKey, payload);
  aesKey.fill(0);
  if (wrappedPayload === null) throw new RangeError('key wrap of nothing');
  return new Uint8Array(Buffer.concat([encryptedKey, wrappedPayload]));
}

/**
 * Returns null if the blob was not made for this key with these parameters, or if it was altered. The caller must wipe
 * the result.
 */
export function rsaUnwrap(blob: Uint8Array, privateKey: KeyObject, oaep: OaepParameters): Uint8Array | null {
  const parts = splitRsaWrap(blob, modulusBytes(privateKey));
  const aesKey = parts === null ? null : oaepDecrypt(privateKey, parts.encryptedKey, oaep);
  if (parts === null || aesKey === null) return null;
  const isAesKey = aesKey.length === 16 || aesKey.length === 24 || aesKey.length === 32;
  const payload = isAesKey ? unwrapKwp(aesKey, parts.wrappedPayload) : null;
  aesKey.fill(0);
  if (payload === null) return null;
  const copy = new Uint8Array(payload);
  payload.fill(0);
  return copy;
}

/**
 * The parameters of EME-OAEP (RFC 8017 §7.1). The device's messages contain the digest of the label and a separate hash
 * for MGF1, and node:crypto accepts neither. So the padding is computed here, and node:crypto only does the RSA
 * operation.
 */
export interface OaepParameters {
  /** The digest of the label, made with `hash`. */
  readonly labelDigest: Uint8Array;
  readonly hash: HashName;
  readonly mgf1Hash: HashName;
}

export const digestOfLabel = (hash: HashName, label: Uint8Array = new Uint8Array(0)): Uint8Array =>
  new Uint8Array(createHash(hash).update(label).digest());

function checkedHashBytes(parameters: OaepParameters): number {
  const size = HASH_BYTES[parameters.hash];
  if (parameters.labelDigest.length !== size) throw new RangeError('the label digest is not of the OAEP hash');
  return size;
}

export const modulusBytes = (key: KeyObject): number => (key.asymmetricKeyDetails?.modulusLength ?? 0) / 8;

/** Throws RangeError if the message is too long for the key. */
export function oaepEncrypt(key: KeyObject, message: Uint8Array, parameters: OaepParameters): Uint8Array {
  const hashBytes = checkedHashBytes(parameters);
  const encoded = new Uint8Array(modulusBytes(key));
  const dataStart = 1 + hashBytes;
  const messageStart = encoded.length - message.length;
  if (messageStart < dataStart + hashBytes + 1) throw new RangeError('the message is too long for the RSA key');
  const seed = encoded.subarray(1, dataStart);
  const data = encoded.subarray(dataStart);
  seed.set(randomBytes(hashBytes));
  data.set(parameters.labelDigest);
  encoded[messageStart - 1] = 1;
  encoded.set(message, messageStart);
  maskWithMgf1(data, seed, parameters.mgf1Hash);
  maskWithMgf1(seed, data, parameters.mgf1Hash);
  return new Uint8Array(publicEncrypt({ key, padding: constants.RSA_NO_PADDING }, encoded));
}

/**
 * Returns null if the message was not encrypted to this key with these parameters. The reasons are not distinguished
 * (RFC 8017 §7.1.2, note).
 */
export function oaepDecrypt(key: KeyObject, ciphertext: Uint8Array, parameters: OaepParameters): Uint8Array | null {
  const hashBytes = checkedHashBytes(parameters);
  if (ciphertext.length !== modulusBytes(key)) return null;
  const encoded = rsaDecrypt(key, ciphertext);
  if (encoded === null) return null;
  const seed = encoded.subarray(1, 1 + hashBytes);
  const data = encoded.subarray(1 + hashBytes);
  maskWithMgf1(seed, data, parameters.mgf1Hash);
  maskWithMgf1(data, seed, parameters.mgf1Hash);
  let isWrong = encoded[0] ?? 1;
  for (let index = 0; index < hashBytes; index += 1) {
    isWrong |= (data[index] ?? 0) ^ (parameters.labelDigest[index] ?? 0);
  }
  const separator = data.findIndex((byte, index) => index >= hashBytes && byte !== 0);
  const message = isWrong === 0 && data[separator] === 1 ? data.slice(separator + 1) : null;
  encoded.fill(0);
  return message;
}

function rsaDecrypt(key: KeyObject, ciphertext: Uint8Array): Uint8Array | null {
  try {
    // Returns a copy, because slices of a Buffer are views: wiping the rest would also wipe the message.
    return new Uint8Array(privateDecrypt({ key, padding: constants.RSA_NO_PADDING }, ciphertext));
  } catch {
    // The ciphertext is a number that is not smaller than the modulus.
    return null;
  }
}

export interface RsaWrapParts {
  readonly encryptedKey: Uint8Array;
  readonly wrappedPayload: Uint8Array;
}

/** The shortest result of AES key wrap with padding, in bytes. */
const SHORTEST_PAYLOAD = 16;

/**
 * The parts are views of the blob. Returns null if the blob is too short, or if the length of the second part is not a
 * multiple of eight.
 */
export function splitRsaWrap(blob: Uint8Array, modulusBytes: number): RsaWrapParts | null {
  const payloadBytes = blob.length - modulusBytes;
  if (payloadBytes < SHORTEST_PAYLOAD || payloadBytes % 8 !== 0) return null;
  return { encryptedKey: blob.subarray(0, modulusBytes), wrappedPayload: blob.subarray(modulusBytes) };
}
