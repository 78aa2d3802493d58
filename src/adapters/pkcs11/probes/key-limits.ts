/**
 * Says in the plan what a device cannot do with a new key: uses that it does not keep, and lengths that it does not
 * take. Where the vendor's documents leave a limit open, a trial key decides.
 */

import type { Finding } from '../../../device/adapter.ts';
import { block, note } from '../../../device/kit/action.ts';
import { type Difference, keyDifference } from '../../../keys/differences.ts';
import { type Fingerprint, PROBE_BLOCKS, PROBE_MESSAGE } from '../../../keys/fingerprint.ts';
import { idleUses } from '../../../keys/idle-uses.ts';
import { type KeyRecord, keyKind, usesIn } from '../../../keys/key-record.ts';
import { boolAttribute } from '../module/attribute-codec.ts';
import { hadNoEffect } from '../module/ckr-errors.ts';
import { CKA, CKF_MECHANISM, CKM } from '../module/constants.ts';
import { CryptokiError, type Handle } from '../module/cryptoki.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { type TrialKind, withTrialKey } from './trial-key.ts';
import { attempt } from './wrap-probe.ts';

type Usable = Pick<KeyRecord, 'class' | 'type' | 'algorithm' | 'attributes'>;

/** Names the uses of the key that a new key of its type does not have on this device. */
export function idleDifferences({ name, profile }: Token, key: Usable): readonly Difference[] {
  const reason = `On ${name}, keys of this type have no such attribute, and no mechanism for this use`;
  const lost = profile.lacksIdleUses === true ? usesIn(key.attributes, idleUses(key)) : [];
  return lost.map((use) => keyDifference(use, true, reason));
}

/** Like `idleDifferences`, for a successor. */
export function successorFindings(token: Token, key: Usable): readonly Finding[] {
  const lost = idleDifferences(token, key).map(({ attribute }) => attribute);
  const reason = `its successor lacks ${lost.join(', ')}, because keys of this type have no such attribute on ${token.name}`;
  return lost.length === 0 ? [] : [note(reason)];
}

/** PKCS#11 does not show FIPS mode, so the limit of triple DES stands for it. */
export const hasFipsLimitsForPairs = ({ profile, abilities }: Token): boolean =>
  profile.limitsPairsInFipsMode === true && abilities.onlyDecryptsTripleDes;

type TypeAndUses = Pick<KeyRecord, 'type' | 'attributes'>;

/** `fingerprint`: the one that the new key will be compared with, if the plan has it. */
export function fipsFindings(
  token: Token,
  key: TypeAndUses,
  fingerprint: Fingerprint | null = null,
): readonly Finding[] {
  if (key.type === 'des3') return tripleDesFindings(token, key, fingerprint);
  return hasFipsLimitsForPairs(token) ? pairFindings(token, key) : [];
}

function pairFindings({ name }: Token, { type, attributes }: TypeAndUses): readonly Finding[] {
  if (type === 'rsa' && (attributes.decrypt === true || attributes.unwrap === true)) {
    const limit = `cannot decrypt or unwrap with PKCS#1 v1.5 padding on ${name} (FIPS mode)`;
    return [note(`${limit}; re-encrypt such data with OAEP while the old key exists`)];
  }
  if (type !== 'ec' || attributes.derive !== true) return [];
  const limit = `cannot use ECDH without a KDF on ${name} (FIPS mode)`;
  if (attributes.sign === true) return [note(limit)];
  return [note(`${limit}, so keyferry compares only its public key; test the copy with its application`)];
}

function tripleDesFindings(
  { name, abilities }: Token,
  { attributes }: TypeAndUses,
  fingerprint: Fingerprint | null,
): readonly Finding[] {
  if (attributes.encrypt !== true || !abilities.onlyDecryptsTripleDes) return [];
  const limit = `cannot encrypt on ${name}, where triple DES only decrypts (FIPS mode)`;
  // A device would have given the plan a fingerprint by decryption. A folder has only the one that was packed.
  if (fingerprint?.method === 'encrypt-ecb' && attributes.decrypt === true)
    return [block(`${limit}, so nothing can compare it with its file; move it directly from an HSM`)];
  return [note(`${limit}; applications need an AES key for new data`)];
}

const TRIPLE_DES = new Answers<boolean>();

/**
 * True if the device decrypts with triple DES, but does not encrypt. Tests the device once, and notes the answer in its
 * abilities. Throws CryptokiError.
 */
export async function onlyDecryptsTripleDes(token: Token): Promise<boolean> {
  const answer = await TRIPLE_DES.get(token, 'des3', () => testTripleDes(token));
  token.abilities.onlyDecryptsTripleDes = answer;
  return answer;
}

/** The return value of the refusal is not documented, so any error counts if it persists while decryption works. */
async function testTripleDes(token: Token): Promise<boolean> {
  const { module, pool, info } = token;
  const mechanism = { type: CKM.DES3_ECB };
  if (!token.mechanisms.has(mechanism.type)) return false;
  const { flags } = await module.C_GetMechanismInfo(info.slot, mechanism.type);
  if ((flags & (CKF_MECHANISM.ENCRYPT | CKF_MECHANISM.DECRYPT)) === CKF_MECHANISM.DECRYPT) return true;
  const works = async (operation: 'encrypt' | 'decrypt', key: Handle): Promise<boolean> =>
    (await attempt(() => pool.use((session) => module[operation](session, mechanism, key, PROBE_BLOCKS)))) !== null;
  const uses = [boolAttribute(CKA.ENCRYPT, true), boolAttribute(CKA.DECRYPT, true)];
  const verdict = await attempt(() =>
    withTrialKey(
      token,
      { class: 'secret', type: 'des3', bits: 192 },
      uses,
      async (key) => !(await works('encrypt', key)) && (await works('decrypt', key)) && !(await works('encrypt', key)),
    ),
  );
  return verdict === true;
}

const LENGTHS = new Answers<readonly Finding[]>();

/** Blocks a key if the device refuses a trial key of the same length. Throws CryptokiError. */
export function lengthFindings(token: Token, key: KeyRecord): Promise<readonly Finding[]> {
  const isLongHmacKey =
    key.type === 'generic-secret' &&
    key.attributes.sign === true &&
    key.bits / 8 > (token.profile.certainHmacBytes ?? Number.POSITIVE_INFINITY);
  if (!isLongHmacKey && (key.type !== 'rsa' || key.bits === 0)) return Promise.resolve([]);
  return LENGTHS.get(token, keyKind(key), () => testLength(token, key));
}

/** A longer trial key would take minutes to generate. */
const MAX_TRIAL_RSA_BITS = 8192;

async function testLength(token: Token, kind: TrialKind): Promise<readonly Finding[]> {
  const isRsa = kind.type === 'rsa';
  if (isRsa && (await isUsualRsaLength(token, kind.bits))) return [];
  const keys = isRsa ? `RSA keys of ${kind.bits} bits` : `HMAC keys of ${kind.bits / 8} bytes`;
  const untested = [note(`${token.name} may refuse ${keys}, and keyferry could not test this`)];
  if (isRsa && kind.bits > MAX_TRIAL_RSA_BITS) return untested;
  const use = async (key: Handle): Promise<true> => {
    if (!isRsa) await token.pool.use((session) => token.module.sign(session, HMAC, key, PROBE_MESSAGE));
    return true;
  };
  const test = (bits: number) => withTrialKey(token, { ...kind, bits }, [boolAttribute(CKA.SIGN, true)], use);
  try {
    return (await test(kind.bits)) === null ? untested : [];
  } catch (error) {
    if (!(error instanceof CryptokiError)) throw error;
    // The refusal concerns the length only if a key of a usual length works.
    if (!hadNoEffect(error) || (await attempt(() => test(isRsa ? 2048 : 256))) === null) return untested;
    return [block(`${token.name} does not take ${keys}; replace the key with one of another length`)];
  }
}

const HMAC = { type: CKM.SHA256_HMAC };

/** True unless the device says that it generates no RSA keys of this length. */
async function isUsualRsaLength({ profile, mechanisms, module, info }: Token, bits: number): Promise<boolean> {
  const generator = profile.rsaKeyPairGen.find((type) => mechanisms.has(type));
  if (generator === undefined) return true;
  const { minKeySize, maxKeySize } = await module.C_GetMechanismInfo(info.slot, generator);
  return bits >= minKeySize && (maxKeySize === 0 || bits <= maxKeySize);
}
