/**
 * Proves that a private key belongs to a public key. The device uses the private key in a way that its attributes
 * allow: it signs, decrypts, derives a shared key, or unwraps a key. This process checks the result with the public
 * key. For EC keys there is usually no other way, because most devices do not show the public point of an EC private
 * key.
 */
import {
  constants,
  createCipheriv,
  createPublicKey,
  diffieHellman,
  type KeyObject,
  publicEncrypt,
  randomBytes,
  verify,
} from 'node:crypto';
import { barePoint, ecFromSpki } from '../../../keys/curve.ts';
import { PROBE_BLOCKS } from '../../../keys/fingerprint.ts';
import { newKeyPair } from '../../../keys/new-key-pair.ts';
import { sessionKeyTemplate, ulongAttribute } from '../module/attribute-codec.ts';
import { isUnexplained } from '../module/ckr-errors.ts';
import { CKA, CKK, CKM, CKO, CKR } from '../module/constants.ts';
import { type Attribute, CryptokiError, type Handle, type Mechanism } from '../module/cryptoki.ts';
import type { KeyFacts } from '../objects/key-facts.ts';
import { findSpki } from '../objects/public-half.ts';
import { hasFipsLimitsForPairs } from '../probes/key-limits.ts';
import type { Token } from '../token.ts';
import { isProbeRefused } from './fingerprints.ts';
import { sign } from './signature.ts';
import { needsLength } from './unwrap.ts';

/**
 * Uses the private key once. Returns null if there is no public key to compare with, or if the key allows none of the
 * four proofs on this device. `spki`: the public key, if the device does not have it. Throws CryptokiError.
 */
export async function isPair(token: Token, key: KeyFacts, spki?: Uint8Array): Promise<boolean | null> {
  if (key.class !== 'private') return null;
  if (spki === undefined && key.provenKey !== undefined) return true;
  const half = spki === undefined ? await findSpki(token, key) : { spki };
  if (!('spki' in half)) return null;
  const publicKey = createPublicKey({ key: Buffer.from(half.spki), format: 'der', type: 'spki' });
  for (const proof of [bySignature, byDecryption, byKeyAgreement, byUnwrapping]) {
    try {
      const result = await proof(token, key, publicKey);
      if (result === true) token.cache.rememberProof(key, half.spki);
      if (result !== null) return result;
    } catch (error) {
      if (error instanceof CryptokiError && WRONG_KEY.has(error.value)) return false;
      if (!isProbeRefused(error)) throw error;
    }
  }
  return null;
}

/** The private key cannot open what the public key has encrypted. */
const WRONG_KEY: ReadonlySet<number> = new Set([CKR.ENCRYPTED_DATA_INVALID, CKR.WRAPPED_KEY_INVALID]);

type Proof = (token: Token, key: KeyFacts, publicKey: KeyObject) => Promise<boolean | null>;

const bySignature: Proof = async (token, { handle, type, attributes }, publicKey) => {
  const isEdwards = publicKey.asymmetricKeyType?.startsWith('ed') === true;
  if (attributes.sign !== true || (type === 'other' && !isEdwards)) return null;
  const data = randomBytes(32);
  const signature = await sign(token, { handle, type }, data);
  return verify(isEdwards ? null : 'sha256', data, { key: publicKey, dsaEncoding: 'ieee-p1363' }, signature);
};

/** With OAEP and SHA-1, this much fits under a key of 512 bits. */
const PLAINTEXT_BYTES = 16;

/** OAEP comes first, because FIPS mode forbids PKCS#1 v1.5. Some devices and keys decrypt only with PKCS#1 v1.5. */
const byDecryption: Proof = async (token, { handle, type, attributes }, publicKey) => {
  if (attributes.decrypt !== true || type !== 'rsa') return null;
  const decrypts = async (mechanism: Mechanism, padding: number, oaepHash?: string): Promise<boolean> => {
    const data = randomBytes(PLAINTEXT_BYTES);
    const encrypted = publicEncrypt({ key: publicKey, padding, oaepHash }, data);
    return data.equals(await token.pool.use((session) => token.module.decrypt(session, mechanism, handle, encrypted)));
  };
  const withPkcs1 = (): Promise<boolean> => decrypts({ type: CKM.RSA_PKCS }, constants.RSA_PKCS1_PADDING);
  const hash = token.abilities.unwrap.has('rsa-oaep-sha1') ? 'sha1' : 'sha256';
  const oaep = token.abilities.unwrap.get(`rsa-oaep-${hash}`);
  if (oaep === undefined) return await withPkcs1();
  try {
    return await decrypts(oaep.mechanism, constants.RSA_PKCS1_OAEP_PADDING, hash);
  } catch (oaepError) {
    if (!isProbeRefused(oaepError) && !isUnexplained(oaepError)) throw oaepError;
    // A refusal of PKCS#1 v1.5 must not turn a failed call into "this key has no proof".
    return await withPkcs1().catch((error: unknown) => Promise.reject(isProbeRefused(error) ? oaepError : error));
  }
};

const SESSION_KEY = sessionKeyTemplate(CKO.SECRET_KEY, CKK.AES, { PRIVATE: true, SENSITIVE: true, ENCRYPT: true });
const SESSION_KEY_BYTES = 32;

/**
 * ECDH with a temporary pair of this process. Both sides get the same secret only if the private key belongs to the
 * public key.
 */
const byKeyAgreement: Proof = async (token, { type, curve, attributes, handle }, publicKey) => {
  if (attributes.derive !== true || type !== 'ec' || !token.mechanisms.has(CKM.ECDH1_DERIVE)) return null;
  // The return value of this refusal is not documented, so it could not be told from a failure.
  if (hasFipsLimitsForPairs(token)) return null;
  const { namedCurve = '' } = publicKey.asymmetricKeyDetails ?? {};
  const own = newKeyPair({ namedCurve });
  const { point } = ecFromSpki(own.publicKey.export({ type: 'spki', format: 'der' })) ?? {};
  const barePublicKey = curve === undefined || point === undefined ? null : barePoint(curve, point);
  if (barePublicKey === null) return null;
  const secret = diffieHellman({ privateKey: own.privateKey, publicKey });
  const mechanism = { type: CKM.ECDH1_DERIVE, parameter: { kind: 'ecdh', point: barePublicKey } } as const;
  const template = [...SESSION_KEY, ulongAttribute(CKA.VALUE_LEN, SESSION_KEY_BYTES)];
  const derived = await token.pool.use((session) => token.module.C_DeriveKey(session, mechanism, handle, template));
  // The standard takes the last bytes of a longer secret (pkcs11-curr §2.3.9). Some modules take the first ones.
  return await isOneOf(token, derived, [secret.subarray(-SESSION_KEY_BYTES), secret.subarray(0, SESSION_KEY_BYTES)]);
};

/** For keys that may only unwrap. */
const byUnwrapping: Proof = async (token, { type, attributes, handle }, publicKey) => {
  const wrap = token.abilities.unwrap.get('rsa-oaep-sha1');
  if (attributes.unwrap !== true || type !== 'rsa' || wrap === undefined) return null;
  const value = randomBytes(SESSION_KEY_BYTES);
  const wrapped = publicEncrypt({ key: publicKey, padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: 'sha1' }, value);
  const unwrapKey = (more: readonly Attribute[]) =>
    token.pool.use((session) =>
      token.module.C_UnwrapKey(session, wrap.mechanism, handle, wrapped, [...SESSION_KEY, ...more]),
    );
  const unwrapped = await unwrapKey(needsLength(token, wrap) ? [ulongAttribute(CKA.VALUE_LEN, SESSION_KEY_BYTES)] : []);
  return await isOneOf(token, unwrapped, [value]);
};

/** True if the session key encrypts as one of these AES-256 keys does. Destroys the session key. */
async function isOneOf(token: Token, sessionKey: Handle, values: readonly Uint8Array[]): Promise<boolean> {
  try {
    const actual = await token.pool.use((session) =>
      token.module.encrypt(session, { type: CKM.AES_ECB }, sessionKey, PROBE_BLOCKS),
    );
    return values.some((value) =>
      createCipheriv('aes-256-ecb', value, null).setAutoPadding(false).update(PROBE_BLOCKS).equals(actual),
    );
  } finally {
    await token.destroy(sessionKey);
  }
}
