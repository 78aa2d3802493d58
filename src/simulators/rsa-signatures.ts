/**
 * RSA signatures over digests that the caller has computed. node:crypto can only sign messages, because it always
 * hashes its input. Section numbers are from RFC 8017.
 */
import {
  constants,
  createHash,
  type KeyObject,
  privateDecrypt,
  privateEncrypt,
  publicDecrypt,
  publicEncrypt,
  randomBytes,
  timingSafeEqual,
} from 'node:crypto';
import { maskWithMgf1 } from '../primitives/keys/mgf1.ts';

/** The DER prefix of each digest in a signature (§9.2, note 1). */
const DIGEST_INFO = {
  sha1: '3021300906052b0e03021a05000414',
  sha224: '302d300d06096086480165030402040500041c',
  sha256: '3031300d060960864801650304020105000420',
  sha384: '3041300d060960864801650304020205000430',
  sha512: '3051300d060960864801650304020305000440',
} as const;

export type SignatureHash = keyof typeof DIGEST_INFO;

export const withDigestInfo = (hash: SignatureHash, digest: Uint8Array): Buffer =>
  Buffer.concat([Buffer.from(DIGEST_INFO[hash], 'hex'), digest]);

export const signPkcs1 = (key: KeyObject, hash: SignatureHash, digest: Uint8Array): Buffer =>
  privateEncrypt({ key, padding: constants.RSA_PKCS1_PADDING }, withDigestInfo(hash, digest));

export function isPkcs1Signature(
  key: KeyObject,
  hash: SignatureHash,
  digest: Uint8Array,
  signature: Uint8Array,
): boolean {
  const actual = openSignature(signature, key, () =>
    publicDecrypt({ key, padding: constants.RSA_PKCS1_PADDING }, signature),
  );
  const expected = withDigestInfo(hash, digest);
  return actual?.length === expected.length && timingSafeEqual(actual, expected);
}

/** Null if the signature has another length than the modulus, or if OpenSSL refuses it. */
function openSignature(signature: Uint8Array, key: KeyObject, open: () => Buffer): Buffer | null {
  if (signature.length !== (key.asymmetricKeyDetails?.modulusLength ?? 0) / 8) return null;
  try {
    return open();
  } catch {
    return null;
  }
}

export interface PssParameters {
  readonly hash: SignatureHash;
  readonly mgf1Hash: SignatureHash;
  readonly saltBytes: number;
}

/** Encodes the digest as in §9.1.1. The modulus must have whole bytes. Null if the salt is too long for the key. */
export function signPss(key: KeyObject, digest: Uint8Array, parameters: PssParameters): Buffer | null {
  const { hash, mgf1Hash, saltBytes } = parameters;
  const encoded = Buffer.alloc((key.asymmetricKeyDetails?.modulusLength ?? 0) / 8);
  const data = encoded.subarray(0, encoded.length - digest.length - 1);
  const saltStart = data.length - saltBytes;
  if (saltStart < 1) return null;
  const salt = randomBytes(saltBytes);
  const seed = saltedHash(hash, digest, salt);
  data[saltStart - 1] = 1;
  data.set(salt, saltStart);
  maskWithMgf1(data, seed, mgf1Hash);
  // The encoded message has one bit less than the modulus.
  data[0] = (data[0] ?? 0) & 0x7f;
  encoded.set(seed, data.length);
  encoded[encoded.length - 1] = 0xbc;
  return privateDecrypt({ key, padding: constants.RSA_NO_PADDING }, encoded);
}

/** Checks the encoded message (§9.1.2). The salt is as long as the hash, and MGF1 uses the same hash. */
export function isPssSignature(
  key: KeyObject,
  hash: SignatureHash,
  digest: Uint8Array,
  signature: Uint8Array,
): boolean {
  const encoded = openSignature(signature, key, () =>
    publicEncrypt({ key, padding: constants.RSA_NO_PADDING }, signature),
  );
  if (encoded === null) return false;
  const block = encoded.subarray(0, encoded.length - digest.length - 1);
  const seed = encoded.subarray(block.length, -1);
  if (encoded.at(-1) !== 0xbc || (block[0] ?? 0) >= 0x80) return false;
  maskWithMgf1(block, seed, hash);
  block[0] = (block[0] ?? 0) & 0x7f;
  const saltAt = block.length - digest.length;
  if (block[saltAt - 1] !== 1 || block.subarray(0, saltAt - 1).some((byte) => byte !== 0)) return false;
  return timingSafeEqual(saltedHash(hash, digest, block.subarray(saltAt)), seed);
}

const saltedHash = (hash: SignatureHash, digest: Uint8Array, salt: Uint8Array): Buffer =>
  createHash(hash).update(new Uint8Array(8)).update(digest).update(salt).digest();
