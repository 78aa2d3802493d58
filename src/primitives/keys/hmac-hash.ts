/**
 * Says which hash the applications use with an HMAC key. Most devices allow every hash, but a key in AWS KMS has one
 * for ever. The plan and the gate both ask this file. A hash has a name such as `sha256`.
 */
import { KeyferryError } from '../errors/keyferry-error.ts';
import type { KeyRecord } from './key-record.ts';

export const KMS_HASHES = ['sha224', 'sha256', 'sha384', 'sha512'] as const;
export type KmsHash = (typeof KMS_HASHES)[number];

export const isKmsHash = (hash: string | undefined): hash is KmsHash => KMS_HASHES.some((each) => each === hash);

export const HASH_SETTINGS = 'the input hmac_hash, or the column hmac-hash of a list of keys';

/** Reads the spellings of people, JOSE, Java and AWS, such as SHA-256, HS256, HmacSHA256 and HMAC_256. */
export function readHash(text: unknown): string | undefined {
  if (typeof text !== 'string') return undefined;
  const plain = text.toLowerCase().replaceAll(/[\s_\p{Pd}]/gu, '');
  const [, bits] = /^(?:ck[km])?(?:hs|hmac|sha2?|hmacsha2?)(1|224|256|384|512)(?:hmac)?$/.exec(plain) ?? [];
  return bits === undefined ? undefined : `sha${bits}`;
}

/** Throws `input-invalid`. A command that plans no playbook would otherwise ignore a mistake in this input. */
export function requireKnownHash({ hmac_hash: hash = 'none' }: Readonly<Record<string, string>>): void {
  if (hash === 'none' || isKmsHash(hash)) return;
  throw new KeyferryError('input-invalid', `The input hmac_hash cannot be "${hash}"; nothing was done.`, {
    hint: `Choose among the hashes of AWS KMS: ${KMS_HASHES.join(', ')}.`,
  });
}

export const hashInWords = (hash: string): string => hash.toUpperCase().replace(/^SHA/, 'SHA-');

type HmacKey = Pick<KeyRecord, 'type' | 'bits' | 'algorithm' | 'hmacHash' | 'restrictions'>;

export const isHmacKey = ({ type, algorithm }: Pick<HmacKey, 'type' | 'algorithm'>): boolean =>
  type === 'generic-secret' || (type === 'other' && algorithm?.startsWith('hmac-') === true);

/** The numbers of CKM_…_HMAC and CKM_…_HMAC_GENERAL in PKCS#11. */
const MECHANISMS: Readonly<Record<string, readonly number[]>> = {
  md5: [0x211, 0x212],
  sha1: [0x221, 0x222],
  sha224: [0x256, 0x257],
  sha256: [0x251, 0x252],
  sha384: [0x261, 0x262],
  sha512: [0x271, 0x272],
};

/** Returns the hash that the device or file of the key names, or undefined if it allows several. */
export function hashOfSource(key: HmacKey): string | undefined {
  if (!isHmacKey(key)) return undefined;
  if (key.hmacHash !== undefined) return key.hmacHash;
  if (key.type === 'other') return key.algorithm?.slice('hmac-'.length);
  const allowed = (key.restrictions?.['allowed-mechanisms'] ?? '').split(',').map(Number);
  const hashes = Object.keys(MECHANISMS).filter((hash) => MECHANISMS[hash]?.some((each) => allowed.includes(each)));
  return hashes.length === 1 ? hashes[0] : undefined;
}

/** The hashes that the operator has named. */
export interface HashChoice {
  /** From the row of the key. */
  readonly listed?: string | undefined;
  /** From the input for all keys. */
  readonly input?: string | undefined;
}

export interface NamedHash {
  readonly hash: string;
  readonly by: 'the list of keys' | 'the old device' | 'the input hmac_hash';
}

/**
 * The row counts most, and the input least. A successor verifies no old MAC, so a hash that AWS KMS lacks does not
 * bind it.
 */
export function namedHash(
  key: HmacKey,
  fate: 'copy' | 'successor',
  { listed, input }: HashChoice,
): NamedHash | undefined {
  if (listed !== undefined) return { hash: listed, by: 'the list of keys' };
  const own = hashOfSource(key);
  if (own !== undefined && (fate === 'copy' || isKmsHash(own))) return { hash: own, by: 'the old device' };
  return input === undefined ? undefined : { hash: input, by: 'the input hmac_hash' };
}

/** True if keyferry can only guess the hash from the length of the key. */
export function isHashGuessed(key: HmacKey, fate: 'copy' | 'successor', choice: HashChoice): boolean {
  return isHmacKey(key) && namedHash(key, fate, choice) === undefined;
}
