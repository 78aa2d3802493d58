/**
 * Says in the plan what a device cannot do with a new key: uses that it does not keep, and lengths that it does not
 * take. Where the vendor's documents leave a limit open, a trial key decides.
 */

import type { Finding } from '../../../device/adapter.ts';
import { block, blockKind, note } from '../../../device/kit/action.ts';
import { withoutEncryption } from '../../../device/properties/compare-keys.ts';
import type { PlannedKey } from '../../../device/properties/differences.ts';
import { type Fingerprint, PROBE_MESSAGE } from '../../../primitives/keys/fingerprint.ts';
import { idleUses } from '../../../primitives/keys/idle-uses.ts';
import { type KeyAttributes, type KeyRecord, keyKind } from '../../../primitives/keys/key-record.ts';
import { boolAttribute } from '../module/attribute-codec.ts';
import { CKA, CKF_MECHANISM, CKM } from '../module/constants.ts';
import type { Handle } from '../module/cryptoki.ts';
import { attempt, discard, provenRefusal } from '../module/optional-calls.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { BOTH_DIRECTIONS, onlyDecrypts } from './cipher-probe.ts';
import { temporaryKey } from './session-objects.ts';
import { type TrialKind, withTrialKey } from './trial-key.ts';

type Usable = Pick<KeyRecord, 'class' | 'type' | 'algorithm' | 'attributes'>;

/** Returns the attributes of a new key on this device, with only the uses that the device performs. */
export function performedOn({ profile, abilities }: Token, key: Usable): KeyAttributes {
  const attributes = key.type === 'des3' && abilities.onlyDecryptsTripleDes ? withoutEncryption(key) : key.attributes;
  const lacked = profile.lacksIdleUses === true ? idleUses(key) : [];
  return Object.assign({}, attributes, ...lacked.map((use) => ({ [use]: false })));
}

/** Says why a triple-DES key lacks a use on this device. */
export const limitedUses = ({ name, abilities }: Token, { type }: Usable): PlannedKey['reasons'] => {
  const reason = `On ${name}, triple DES only decrypts (FIPS mode), so applications need an AES key for new data`;
  return type === 'des3' && abilities.onlyDecryptsTripleDes ? { encrypt: reason, wrap: reason } : undefined;
};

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
    return [
      note(
        `${limit}; re-encrypt such data with OAEP while the old key exists; for listed DEKs, use the column new-algorithm`,
      ),
    ];
  }
  return [];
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
  return [];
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

const TRIPLE_DES_KEY = { class: 'secret', type: 'des3', bits: 192 } as const;

/** A device in FIPS mode may list all functions of triple DES, and refuse them with any code. */
async function testTripleDes(token: Token): Promise<boolean> {
  if (!token.mechanisms.has(CKM.DES3_ECB)) return false;
  const flags = (await token.mechanismInfo(CKM.DES3_ECB))?.flags ?? 0;
  if ((flags & (CKF_MECHANISM.ENCRYPT | CKF_MECHANISM.DECRYPT)) === CKF_MECHANISM.DECRYPT) return true;
  const verdict = await attempt(() =>
    withTrialKey(token, TRIPLE_DES_KEY, BOTH_DIRECTIONS, (key) => onlyDecrypts(token, CKM.DES3_ECB, key)),
  );
  // If the device takes no such key, FIPS mode still shows in the generation.
  return verdict ?? (token.profile.hasFipsMode === true && (await generatesNoTripleDes(token)));
}

/** True only if a test has shown that the device generates AES keys, but no triple-DES keys. Throws CryptokiError. */
async function generatesNoTripleDes(token: Token): Promise<boolean> {
  if (!token.isProbing) return false;
  const generate = async (type: 'aes' | 'des3'): Promise<void> =>
    await discard(token, ...(await temporaryKey(token, { class: 'secret', type }, [])));
  return await TRIPLE_DES.get(
    token,
    'generate',
    async () =>
      (await provenRefusal(
        () => generate('des3'),
        () => generate('aes'),
      )) !== null,
  );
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
  if ((await attempt(() => test(kind.bits))) !== null) return [];
  // A refusal concerns the length only if a key of a usual length works.
  const refusal = await provenRefusal(
    () => test(kind.bits),
    () => test(isRsa ? 2048 : 256),
  );
  if (refusal === null) return untested;
  return [blockKind(`${token.name} does not take ${keys}; replace the key with one of another length`)];
}

const HMAC = { type: CKM.SHA256_HMAC };

/** True unless the device says that it generates no RSA keys of this length. */
async function isUsualRsaLength(token: Token, bits: number): Promise<boolean> {
  const generator = token.profile.rsaKeyPairGen.find((type) => token.mechanisms.has(type));
  if (generator === undefined) return true;
  const { minKeySize = 0, maxKeySize = 0 } = (await token.mechanismInfo(generator)) ?? {};
  return bits >= minKeySize && (maxKeySize === 0 || bits <= maxKeySize);
}
