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
import { PROBE_BLOCKS } from '../../../primitives/keys/fingerprint.ts';
import { newKeyPair } from '../../../primitives/keys/new-key-pair.ts';
import { onlySignaturePadding } from '../../../primitives/keys/operation-limits.ts';
import { ulongAttribute } from '../module/attribute-codec.ts';
import { isRefusal } from '../module/ckr-errors.ts';
import { CKA, CKM, CKR } from '../module/constants.ts';
import { type Attribute, CryptokiError, type Handle, type Mechanism } from '../module/cryptoki.ts';
import { answerOrRefusal, discard } from '../module/optional-calls.ts';
import type { KeyFacts } from '../objects/key-facts.ts';
import { nameOf } from '../objects/object-index.ts';
import { findSpki, hasManyPoints, signersKey } from '../objects/public-half.ts';
import { hasFipsLimitsForPairs } from '../probes/key-limits.ts';
import type { Token } from '../token.ts';
import { isProbeRefused } from './fingerprints.ts';
import { derive, refusesPlainEcdh, SESSION_KEY, SESSION_KEY_BYTES } from './key-agreement.ts';
import { withSessionCopy } from './session-copy.ts';
import { canSign, signRandomData, signWithPss } from './signature.ts';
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
  let refusal: CryptokiError | undefined;
  for (const proof of [bySignature, byDecryption, byKeyAgreement, byUnwrapping]) {
    try {
      const result = await proof(token, key, publicKey);
      if (result === true) token.cache.rememberProof(key, half.spki);
      if (result !== null) return result;
    } catch (error) {
      if (!(error instanceof CryptokiError) || !isProbeRefused(error)) throw error;
      if (proof === bySignature && (await shouldSign(token, key, error))) refusal = error;
    }
  }
  // A key that is meant to sign, and that its device does not let sign, must not pass as one that has no proof.
  if (refusal !== undefined) throw refusal;
  return null;
}

/** proven: the key shows its public key itself, or has proven it. foreign: the public key belongs to another key. */
type Pairing = 'proven' | 'unproven' | 'foreign';

interface PairingRequest {
  /** Without a use, only the key's own numbers and an earlier proof count. */
  readonly byUse: boolean;
  /** If true, a key that has no use for a proof may give one through a session copy. */
  readonly mayCopy: boolean;
}

/** Says whether the public key that `findSpki` returns for a private key is really its own. Throws CryptokiError. */
export async function pairingOf(token: Token, key: KeyFacts, { byUse, mayCopy }: PairingRequest): Promise<Pairing> {
  const half = await findSpki(token, key);
  const spki = 'spki' in half ? half.spki : undefined;
  const isShown = 'spki' in half && half.isHint === undefined;
  const isAsked = byUse && key.provenKey === undefined;
  const result = isAsked ? await provesPublicKey(token, key, spki, mayCopy && !isShown) : null;
  if (result === false) return 'foreign';
  return result === true || isShown ? 'proven' : 'unproven';
}

/** Like `isPair`, but with `mayCopy`, a session copy answers for a key that has no use for a proof. */
export async function provesPublicKey(
  token: Token,
  key: KeyFacts,
  spki: Uint8Array | undefined,
  mayCopy: boolean,
): Promise<boolean | null> {
  const result = spki === undefined ? null : await isPair(token, key, spki);
  return result === null && mayCopy ? await isPairByCopy(token, key, spki) : result;
}

/** Without `spki`, the signatures of the copy show the public key. */
async function isPairByCopy(token: Token, key: KeyFacts, spki: Uint8Array | undefined): Promise<boolean | null> {
  const { curve } = key;
  if (curve === undefined) return null;
  for (const use of key.type === 'ec' && spki !== undefined ? (['sign', 'derive'] as const) : (['sign'] as const)) {
    const proof = await withSessionCopy(token, key, use, async (copy) => {
      const provenKey = spki ?? (await signersKey(token, copy, curve));
      const isOwn = provenKey && (spki === undefined || (await isPair(token, copy, provenKey)));
      if (provenKey !== null && isOwn === true) token.cache.rememberProof(key, provenKey);
      return isOwn;
    });
    if (proof !== null) return proof;
  }
  return null;
}

/**
 * Returns the other private keys with the name of an EC key. With one public object, they all look like copies of each
 * other, so each of them needs a proof. Throws CryptokiError.
 */
export async function twinsOf(token: Token, key: KeyFacts): Promise<readonly KeyFacts[]> {
  const handles = token.index.handles(nameOf(key)).filter((each) => each !== key.handle);
  if (handles.length === 0 || key.curve === undefined || key.id === '') return [];
  if (await hasManyPoints(token, key.id, key.curve)) return [];
  const twins: KeyFacts[] = [];
  for (const handle of handles) {
    const twin = token.cache.recentFacts(handle) ?? (await token.factsIfThere(handle, 'private'));
    if (twin !== undefined) twins.push(twin);
  }
  return twins;
}

/** False if the restrictions of the key or the mechanisms of the device explain why the key has not signed. */
async function shouldSign(token: Token, { type, restrictions }: KeyFacts, error: CryptokiError): Promise<boolean> {
  const isOfKey = error.value === CKR.KEY_FUNCTION_NOT_PERMITTED || !isRefusal(error);
  if (isOfKey || restrictions?.['allowed-mechanisms'] !== undefined) return false;
  return await canSign(token, type === 'rsa' || type === 'ec' ? type : 'other');
}

/** The private key cannot open what the public key has encrypted. */
const WRONG_KEY: ReadonlySet<number> = new Set([CKR.ENCRYPTED_DATA_INVALID, CKR.WRAPPED_KEY_INVALID]);

type PairTest = (token: Token, key: KeyFacts, publicKey: KeyObject) => Promise<boolean | null>;

const bySignature: PairTest = async (token, key, publicKey) => {
  const { handle, type, bits, attributes } = key;
  const isEdwards = publicKey.asymmetricKeyType?.startsWith('ed') === true;
  if (attributes.sign !== true || (type === 'other' && !isEdwards)) return null;
  if (onlySignaturePadding(key) === 'pss') {
    const message = randomBytes(32);
    const padded = { key: publicKey, padding: constants.RSA_PKCS1_PSS_PADDING };
    return verify('sha256', message, padded, await signWithPss(token, handle, message));
  }
  const { data, hash, signature } = await signRandomData(token, { handle, type, bits });
  return verify(isEdwards ? null : hash, data, { key: publicKey, dsaEncoding: 'ieee-p1363' }, signature);
};

/** With OAEP and SHA-1, this much fits under a key of 512 bits. */
const PLAINTEXT_BYTES = 16;

/** OAEP comes first, because FIPS mode forbids PKCS#1 v1.5. Some devices and keys decrypt only with PKCS#1 v1.5. */
const byDecryption: PairTest = async (token, { handle, type, attributes }, publicKey) => {
  if (attributes.decrypt !== true || type !== 'rsa') return null;
  const decrypts = async (mechanism: Mechanism, padding: number, oaepHash?: string): Promise<boolean> => {
    const data = randomBytes(PLAINTEXT_BYTES);
    const encrypted = publicEncrypt({ key: publicKey, padding, oaepHash }, data);
    return data.equals(await token.pool.use((session) => token.module.decrypt(session, mechanism, handle, encrypted)));
  };
  const ways = ['sha1', 'sha256'].flatMap((hash) => {
    const oaep = token.abilities.unwrap.get(`rsa-oaep-${hash}`);
    return oaep === undefined ? [] : [() => decrypts(oaep.mechanism, constants.RSA_PKCS1_OAEP_PADDING, hash)];
  });
  if (!hasFipsLimitsForPairs(token)) ways.push(() => decrypts({ type: CKM.RSA_PKCS }, constants.RSA_PKCS1_PADDING));
  const refusals: CryptokiError[] = [];
  for (const way of ways) {
    const answer = await answerOrRefusal(way);
    if (!(answer instanceof CryptokiError)) return answer;
    refusals.push(answer);
  }
  // Only the usual way can show a wrong key. CloudHSM refuses PKCS#1 v1.5 with CKR_ENCRYPTED_DATA_INVALID.
  if (WRONG_KEY.has(refusals[0]?.value ?? CKR.OK)) return false;
  // The refusal of one padding must not turn the failure of another into "this key has no proof".
  const failure = refusals.find((refusal) => !isProbeRefused(refusal));
  if (failure !== undefined) throw failure;
  return null;
};

/**
 * ECDH with a temporary pair of this process. Both sides get the same secret only if the private key belongs to the
 * public key.
 */
const byKeyAgreement: PairTest = async (token, { type, curve, attributes, handle }, publicKey) => {
  if (attributes.derive !== true || type !== 'ec' || !token.mechanisms.has(CKM.ECDH1_DERIVE)) return null;
  if (curve === undefined || (await refusesPlainEcdh(token))) return null;
  const { namedCurve = '' } = publicKey.asymmetricKeyDetails ?? {};
  const own = newKeyPair({ namedCurve });
  const derived = await derive(token, handle, curve, own.publicKey);
  if (derived === null) return null;
  const secret = diffieHellman({ privateKey: own.privateKey, publicKey });
  // The standard takes the last bytes of a longer secret (pkcs11-curr §2.3.9). Some modules take the first ones.
  return await isOneOf(token, derived, [secret.subarray(-SESSION_KEY_BYTES), secret.subarray(0, SESSION_KEY_BYTES)]);
};

/** For keys that may only unwrap. */
const byUnwrapping: PairTest = async (token, { type, attributes, handle }, publicKey) => {
  const wrap = token.abilities.unwrap.get('rsa-oaep-sha1');
  if (attributes.unwrap !== true || type !== 'rsa' || wrap === undefined) return null;
  const value = randomBytes(SESSION_KEY_BYTES);
  const wrapped = publicEncrypt({ key: publicKey, padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: 'sha1' }, value);
  const unwrapKey = (more: readonly Attribute[]) =>
    token.pool.use((session) =>
      token.module.C_UnwrapKey(session, wrap.mechanism, handle, wrapped, [...SESSION_KEY, ...more]),
    );
  const length = needsLength(token, wrap) ? [ulongAttribute(CKA.VALUE_LEN, SESSION_KEY_BYTES)] : [];
  const unwrapped = await answerOrRefusal(() => unwrapKey(length));
  if (!(unwrapped instanceof CryptokiError)) return await isOneOf(token, unwrapped, [value]);
  if (WRONG_KEY.has(unwrapped.value)) return false;
  throw unwrapped;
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
    await discard(token, sessionKey);
  }
}
