/**
 * Computes fingerprints and check values of keys on a token, as src/primitives/keys/fingerprint.ts defines them. Each
 * computation uses the key once. Only three bytes of the encrypted zero block leave this file. The rest is wiped,
 * because E(0) is the hash key of GCM.
 */

import { createHash } from 'node:crypto';
import {
  FINGERPRINT_METHODS,
  type Fingerprint,
  type FingerprintMethod,
  fingerprintOf,
  PROBE_BLOCKS,
  PROBE_MESSAGE,
  PROBE_SESSION_KEY,
  sameFingerprint,
} from '../../../primitives/keys/fingerprint.ts';
import type { AttributeName, KeyType } from '../../../primitives/keys/key-record.ts';
import {
  boolAttribute,
  boolAttributes,
  bytesOf,
  CKA_OF,
  hexOf,
  KEY_GENERATION,
  ulongAttribute,
} from '../module/attribute-codec.ts';
import { isGone, isTemplateRefusal, isUnable } from '../module/ckr-errors.ts';
import { CKA, CKM, CKR } from '../module/constants.ts';
import { CryptokiError } from '../module/cryptoki.ts';
import { discard } from '../module/optional-calls.ts';
import { HMAC_ALGORITHMS, mechanismOfAlgorithm } from '../objects/key-algorithms.ts';
import type { KeyFacts } from '../objects/key-facts.ts';
import { findSpki } from '../objects/public-half.ts';
import type { Token } from '../token.ts';
import { Answers, scopedState } from '../token-cache.ts';
import { createSessionKey } from './session-keys.ts';
import { cryptBlocks } from './single-blocks.ts';

const ECB: Readonly<Record<string, number>> = { aes: CKM.AES_ECB, des3: CKM.DES3_ECB };
const MAC: Readonly<Record<string, number>> = {
  aes: CKM.AES_CMAC,
  des3: CKM.DES3_CMAC,
  'generic-secret': CKM.SHA256_HMAC,
};

/** Methods that use the key. The method `public-key` only reads it. */
export type KeyUse = Exclude<FingerprintMethod, 'public-key'>;

/** Returns the methods that the token has mechanisms for. */
export function fingerprintMethods(token: Token): FingerprintMethod[] {
  const hasAny = (numbers: Readonly<Record<string, number>>): boolean =>
    Object.values(numbers).some((number) => token.mechanisms.has(number));
  const isSupported: Readonly<Record<FingerprintMethod, boolean>> = {
    'encrypt-ecb': hasAny(ECB) && !token.abilities.refusesAesEncryption,
    'decrypt-ecb': hasAny(ECB),
    mac: hasAny(MAC),
    'wrap-kw': token.abilities.sessionKeyWay !== null && token.abilities.wrap.has('aes-kw'),
    digest: token.abilities.canDigestKeys,
    'public-key': true,
  };
  return FINGERPRINT_METHODS.filter((method) => isSupported[method]);
}

/** Returns the mechanism with which this key supports the method, or undefined if the key does not support it. */
function mechanismFor(token: Token, facts: KeyFacts, method: KeyUse): number | undefined {
  const listed = (number: number | undefined): number | undefined =>
    number !== undefined && token.mechanisms.has(number) ? number : undefined;
  const mac = facts.type === 'other' ? mechanismOfAlgorithm(facts.algorithm) : MAC[facts.type];
  if (facts.class !== 'secret') return undefined;
  if (token.usageLimits?.isAccepted === false && facts.restrictions?.['usage-limit'] !== undefined) return undefined;
  switch (method) {
    case 'encrypt-ecb':
      if (facts.type === 'des3' && token.abilities.onlyDecryptsTripleDes) return undefined;
      return facts.attributes.encrypt === true ? listed(ECB[facts.type]) : undefined;
    case 'decrypt-ecb':
      return facts.attributes.decrypt === true ? listed(ECB[facts.type]) : undefined;
    case 'mac':
      return facts.attributes.sign === true ? listed(mac) : undefined;
    case 'digest':
      return facts.type !== 'des3' && token.abilities.canDigestKeys ? CKM.SHA256 : undefined;
    case 'wrap-kw':
      return facts.attributes.wrap === true && facts.type === 'aes' && token.abilities.sessionKeyWay !== null
        ? token.abilities.wrap.get('aes-kw')?.mechanism.type
        : undefined;
  }
}

/** True if the key's attributes and the token's mechanisms allow the method. The key may still refuse it. */
export const canUse = (token: Token, facts: KeyFacts, method: KeyUse): boolean =>
  mechanismFor(token, facts, method) !== undefined;

const isEncryptionRefused = ({ abilities }: Token, { type }: KeyFacts): boolean =>
  type === 'aes' && abilities.refusesAesEncryption;

/** The method is not left out, because a key without a fingerprint would never be recognised as a copy. */
const encryptionLast = (methods: readonly FingerprintMethod[]): readonly FingerprintMethod[] => [
  ...methods.filter((method) => method !== 'encrypt-ecb'),
  ...methods.filter((method) => method === 'encrypt-ecb'),
];

/** Uses the first method that the key supports. Returns null if there is none. */
export async function fingerprintKey(
  token: Token,
  facts: KeyFacts,
  salt: Uint8Array,
  methods: readonly FingerprintMethod[],
): Promise<Fingerprint | null> {
  for (const method of isEncryptionRefused(token, facts) ? encryptionLast(methods) : methods) {
    if (method === 'public-key') {
      const publicKey = await findSpki(token, facts);
      if ('spki' in publicKey) return fingerprintOf(method, salt, publicKey.spki);
      continue;
    }
    const number = mechanismFor(token, facts, method);
    if (number === undefined) continue;
    const results = token.cache.shared?.results(facts);
    const use = method === 'mac' ? `mac ${number}` : method;
    const known = results?.[use];
    const bytes = known === undefined ? await runUnlessRefused(token, facts, method, number) : bytesOf(known);
    if (bytes === null) continue;
    if (results !== undefined) results[use] = hexOf(bytes);
    provenUses(token).add(`${facts.type}/${method}`);
    return fingerprintOf(method, salt, bytes);
  }
  return null;
}

/** Lets a generic secret compute the HMAC of a key with this type, for example `hmac-sha512`. */
export const asHmacKey = (facts: KeyFacts, algorithm: string): KeyFacts => ({ ...facts, type: 'other', algorithm });

/** Keys that share a name are compared with each other's fingerprints, which must not cost a call each time. */
const OTHER_HASHES = new Answers<Fingerprint | null>();

/**
 * A generic secret may be the copy of an HMAC key with a type of its own, whose fingerprint has another hash. An equal
 * HMAC shows the same material with every hash. Returns `expected` if the key computes it, and otherwise `own`.
 */
export async function withAnyHash(
  token: Token,
  facts: KeyFacts,
  salt: Uint8Array,
  { own, expected }: Readonly<Record<'own' | 'expected', Fingerprint | null>>,
): Promise<Fingerprint | null> {
  const areMacs = facts.type === 'generic-secret' && own?.method === 'mac' && expected?.method === 'mac';
  if (!areMacs || sameFingerprint(own, expected)) return own;
  for (const algorithm of HMAC_ALGORITHMS.filter((name) => name !== 'hmac-sha256')) {
    const other = await OTHER_HASHES.get(facts, `${algorithm}/${hexOf(salt)}`, () =>
      token.tryUse(() => fingerprintKey(token, asHmacKey(facts, algorithm), salt, ['mac'])),
    );
    if (sameFingerprint(other, expected)) return other;
  }
  return own;
}

/**
 * True for an error that does not say whether the key is the cause. SoftHSM returns CKR_GENERAL_ERROR if a key without
 * a value has to wrap. CKR_FUNCTION_FAILED does not count here, because a cluster may return it until it has copied the
 * key to a second HSM.
 */
const isVague = (error: unknown): boolean => error instanceof CryptokiError && error.value === CKR.GENERAL_ERROR;

/**
 * Returns null if the key refuses the method. After a vague error, the method is tried with another key. If that works
 * and this key fails again, this counts as a refusal.
 */
async function runUnlessRefused(
  token: Token,
  facts: KeyFacts,
  method: KeyUse,
  type: number,
): Promise<Uint8Array | null> {
  for (let isSecondTry = false; ; isSecondTry = true) {
    try {
      return await runMethod(token, facts, method, type);
    } catch (error) {
      if (isProbeRefused(error) || (isSecondTry && isVague(error))) return null;
      if (!isVague(error) || !(await worksWithOthers(token, facts.type, method))) throw error;
    }
  }
}

/**
 * True if the device says that the key may not be used like this, for example because somebody is changing its
 * attributes on a cluster.
 */
export async function isForbidden(token: Token, facts: KeyFacts, method: KeyUse): Promise<boolean> {
  const type = mechanismFor(token, facts, method);
  if (type === undefined) return true;
  try {
    await runMethod(token, facts, method, type);
    return false;
  } catch (error) {
    return error instanceof CryptokiError && error.value === CKR.KEY_FUNCTION_NOT_PERMITTED;
  }
}

const PERMISSION: Readonly<Record<KeyUse, AttributeName>> = {
  'encrypt-ecb': 'encrypt',
  'decrypt-ecb': 'decrypt',
  digest: 'sign',
  mac: 'sign',
  'wrap-kw': 'wrap',
};

/**
 * True if the method works at the moment with a temporary key of this type. False if the device cannot create such a
 * key.
 */
export async function worksWithOthers(token: Token, type: KeyType, method: KeyUse): Promise<boolean> {
  const generator = KEY_GENERATION[type];
  if (!token.isProbing || generator === undefined) return false;
  const { module, pool } = token;
  const attributes = { [PERMISSION[method]]: true };
  const template = [
    ...boolAttributes({ TOKEN: false, PRIVATE: true, SENSITIVE: true }),
    boolAttribute(CKA_OF[PERMISSION[method]], true),
    ...(type === 'des3' ? [] : [ulongAttribute(CKA.VALUE_LEN, 32)]),
  ];
  try {
    const handle = await pool.use((session) => module.C_GenerateKey(session, { type: generator }, template));
    const other = { handle, class: 'secret', type, id: '', label: '', bits: 0, attributes, checkValue: null } as const;
    try {
      const number = mechanismFor(token, other, method);
      return number !== undefined && (await runMethod(token, other, method, number)).length > 0;
    } finally {
      await discard(token, handle);
    }
  } catch (error) {
    if (error instanceof CryptokiError) return false;
    throw error;
  }
}

const EMPTY = createHash('sha256').digest();

/**
 * True if the module can compute digests of keys. Some modules can, but do not list the mechanism. So this function
 * asks for the digest of a key that does not exist. A module with C_DigestKey answers that the key does not exist.
 */
export async function probeDigest(token: Token): Promise<boolean> {
  try {
    await token.pool.use((session) => token.module.digestKey(session, { type: CKM.SHA256 }, 0n));
    return false;
  } catch (error) {
    if (!(error instanceof CryptokiError)) throw error;
    return isGone(error);
  }
}

async function runMethod(token: Token, facts: KeyFacts, method: KeyUse, type: number): Promise<Uint8Array> {
  const { module, pool } = token;
  switch (method) {
    case 'encrypt-ecb':
      return await cryptBlocks(token, facts, 'encrypt', type, PROBE_BLOCKS);
    case 'decrypt-ecb':
      return await cryptBlocks(token, facts, 'decrypt', type, PROBE_BLOCKS);
    case 'mac':
      return await pool.use((session) => module.sign(session, { type }, facts.handle, PROBE_MESSAGE));
    case 'digest': {
      const digest = await pool.use((session) => module.digestKey(session, { type }, facts.handle));
      // An object that a killed process did not finish has no value.
      if (EMPTY.equals(digest)) throw new CryptokiError('C_DigestKey', CKR.KEY_SIZE_RANGE);
      return digest;
    }
    case 'wrap-kw': {
      const probe = await createSessionKey(token, PROBE_SESSION_KEY);
      try {
        return await pool.use((session) => module.C_WrapKey(session, { type }, facts.handle, probe));
      } finally {
        await discard(token, probe);
      }
    }
  }
}

/**
 * Reads the check value and the fingerprint with one encryption, because each call to a real device takes milliseconds.
 * ECB encrypts every block on its own, so the values are the same as from two calls. Returns null if this key does not
 * allow it. `checkValue` and `fingerprintKey` then find out why.
 */
export async function checkAndFingerprint(
  token: Token,
  facts: KeyFacts,
  salt: Uint8Array,
  [method]: readonly FingerprintMethod[],
): Promise<{ readonly kcv: string; readonly fingerprint: Fingerprint } | null> {
  const type = mechanismFor(token, facts, 'encrypt-ecb');
  if (method !== 'encrypt-ecb' || type === undefined || isEncryptionRefused(token, facts)) return null;
  const results = token.cache.shared?.results(facts);
  const { kcv: knownKcv, [method]: known } = results ?? {};
  if (knownKcv !== undefined && known !== undefined)
    return { kcv: knownKcv, fingerprint: fingerprintOf(method, salt, bytesOf(known)) };
  const zero = zeroBlock(facts);
  const data = Buffer.concat([zero, PROBE_BLOCKS]);
  try {
    const bytes = await cryptBlocks(token, facts, 'encrypt', type, data);
    provenUses(token).add(`${facts.type}/${method}`);
    const fingerprint = fingerprintOf(method, salt, bytes.subarray(zero.length));
    if (results !== undefined) results[method] = hexOf(bytes.subarray(zero.length));
    const kcv = takeCheckValue(bytes);
    if (results !== undefined) results.kcv = kcv;
    return { kcv, fingerprint };
  } catch (error) {
    if (error instanceof CryptokiError) return null;
    throw error;
  }
}

const zeroBlock = (facts: KeyFacts): Uint8Array => new Uint8Array(facts.type === 'des3' ? 8 : 16);

/** Wipes `encrypted`, which begins with E(0). */
function takeCheckValue(encrypted: Uint8Array): string {
  const value = Buffer.from(encrypted.subarray(0, 3)).toString('hex');
  encrypted.fill(0);
  return value;
}

/**
 * Returns six hex digits. They are computed from E(0) if the key may encrypt. Otherwise this is the value that the
 * device shows, or null.
 */
export async function checkValue(token: Token, facts: KeyFacts): Promise<string | null> {
  const type = mechanismFor(token, facts, 'encrypt-ecb');
  if (type === undefined || isEncryptionRefused(token, facts)) return await token.shownCheckValue(facts);
  const known = token.cache.shared?.results(facts)?.kcv;
  if (known !== undefined) return known;
  const zero = zeroBlock(facts);
  try {
    return takeCheckValue(await cryptBlocks(token, facts, 'encrypt', type, zero));
  } catch (error) {
    if (isUnable(error)) return await token.shownCheckValue(facts);
    throw error;
  }
}

/** True if the key cannot use the method, or if the device's policy forbids the session key that the method needs. */
export const isProbeRefused = (error: unknown): boolean => isUnable(error) || isTemplateRefusal(error);

const provenUses = scopedState(() => new Set<string>());

/** True if the method has worked on this token with a key of the same type. */
export const hasWorked = (token: Token, { type }: KeyFacts, method: KeyUse): boolean =>
  provenUses(token).has(`${type}/${method}`);
