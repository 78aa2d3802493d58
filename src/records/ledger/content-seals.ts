/**
 * A seal lets a later check see whether the content of an object has changed. People could guess a short secret from
 * its digest, so secret content gets only a 16-bit tag from PBKDF2. One in 65,536 wrong guesses matches such a tag, and
 * one in 65,536 changes goes unnoticed.
 */

import { createHash, getFips, pbkdf2, scrypt } from 'node:crypto';
import { promisify } from 'node:util';
import { type BoundDevice, isPublicObject, type OtherObject } from '../../device/adapter.ts';
import { withoutBackupMark } from '../../device/names/backup-mark.ts';
import { materialOf, refOn, saltBytes } from '../../device/proof/material.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { FINGERPRINT_METHODS } from '../../primitives/keys/fingerprint.ts';
import { isGuessable, isOtherKcv, type KeyRecord, keyKind, type Locator } from '../../primitives/keys/key-record.ts';

export interface Seal {
  /** A fingerprint method, `identity` or `content`. Empty if the device has shown nothing. */
  readonly method: string;
  readonly tag: string;
  /**
   * The function behind a 16-bit tag. Absent: scrypt, as in versions up to 0.3.1. These versions ignore the field, and
   * so report the object of a newer seal as changed.
   */
  readonly kdf?: 'pbkdf2' | undefined;
  readonly kcv?: string | undefined;
}

/** An object as it is now. */
export interface Content {
  /** Has all public facts that must stay the same, and nothing that depends on a secret. */
  readonly name: string;
  seal(): Promise<Seal>;
  fitsAny(seals: readonly Seal[]): Promise<boolean>;
}

/** Both costs take a few milliseconds for each object, because a list can name many thousands of objects. */
const PBKDF2_ITERATIONS = 10_000;
const SCRYPT_COST = { N: 2048, r: 8, p: 1 };
/** OpenSSL in FIPS mode derives no less than 112 bits (NIST SP 800-132 §5), so the tag is cut from a longer result. */
const PBKDF2_BYTES = 32;
const TAG_BYTES = 2;

/** The salt includes the name of the object, so one guess cannot be tested against many objects at once. */
async function shortTag(value: string, salt: string, kdf: Seal['kdf']): Promise<string> {
  if (kdf === undefined) return await scryptTag(value, salt);
  const derived = await promisify(pbkdf2)(value, salt, PBKDF2_ITERATIONS, PBKDF2_BYTES, 'sha256');
  return derived.subarray(0, TAG_BYTES).toString('hex');
}

async function scryptTag(value: string, salt: string): Promise<string> {
  try {
    return await new Promise<string>((resolve, reject) =>
      scrypt(value, salt, TAG_BYTES, SCRYPT_COST, (error, tag) =>
        error ? reject(error) : resolve(tag.toString('hex')),
      ),
    );
  } catch (cause) {
    if (getFips() === 0) throw cause;
    throw new KeyferryError(
      'platform-unsupported',
      'An earlier version of keyferry has recorded a secret in the list for leave with scrypt, which Node.js lacks in FIPS mode. Nothing was changed.',
      {
        hint: 'Make sure that the secrets in that list may still stay behind, and write a new reason into their rows. Or use a Node.js without FIPS mode.',
        cause,
      },
    );
  }
}

const longTag = async (value: string, salt: string): Promise<string> =>
  createHash('sha256').update(salt).update(value).digest('base64url').slice(0, 16);

/** `salt` is hex. If the object may be secret, its `digest` must have been computed with this salt. */
export function contentsOfObject(object: OtherObject, salt: string): readonly Content[] {
  const { kind, id, label, digest, parts = [''] } = object;
  const isSecret = digest !== null && !isPublicObject(object);
  return parts.map((part): Content => {
    const name = [kind, id, label, part, isSecret ? '' : digest].join('/');
    const method = digest === null ? '' : 'content';
    const tags = new Map<Seal['kdf'], Promise<string>>();
    const tagBy = (kdf: Seal['kdf']): Promise<string> => {
      const tag = tags.get(kdf) ?? (isSecret ? shortTag(digest, salt + name, kdf) : Promise.resolve(''));
      tags.set(kdf, tag);
      return tag;
    };
    return {
      name,
      seal: async () => ({ method, tag: await tagBy('pbkdf2'), kdf: isSecret ? 'pbkdf2' : undefined }),
      async fitsAny(seals) {
        for (const seal of seals) if (seal.method === method && seal.tag === (await tagBy(seal.kdf))) return true;
        return false;
      },
    };
  });
}

export interface SealedKey {
  readonly holder: BoundDevice;
  readonly record: KeyRecord;
  /** The key under the name with which it was first recorded, so that a rename is no change. */
  readonly firstName: Locator;
  /** The salt of the fingerprint in the record, in hex. */
  readonly recordSalt: string;
  /** The digests of the certificates that the key takes along. */
  readonly certificates: readonly string[];
  /** True if a run has disabled uses of the key, which may then be unable to show its material. */
  readonly isSwitchedOff: boolean;
}

export function contentOfKey(key: SealedKey, salt: string): Content {
  const { record, certificates, isSwitchedOff } = key;
  const { class: keyClass, id, label, uniqueId = '' } = withoutBackupMark(key.firstName);
  const name = [keyClass, id, label, keyKind(record), uniqueId, ...certificates.toSorted()].join('/');
  const tags = new Map<string, Promise<string | null>>();
  const tagOf = (value: string, kdf: Seal['kdf']): Promise<string> =>
    isGuessable(record) ? shortTag(value, salt + name, kdf) : longTag(value, salt + name);
  const tagBy = (method: string, kdf: Seal['kdf']): Promise<string | null> => {
    const tag = tags.get(`${method}/${kdf}`) ?? shownBy(key, method, salt).then((value) => value && tagOf(value, kdf));
    tags.set(`${method}/${kdf}`, tag);
    return tag;
  };
  const seal = async (): Promise<Seal> => {
    const method = record.locator.fingerprint?.method ?? 'identity';
    const kdf = isGuessable(record) ? 'pbkdf2' : undefined;
    const tag = await tagBy(method, kdf);
    const kcv = record.kcv ?? undefined;
    return tag === null ? { method: '', tag: '', kcv } : { method, tag, kdf, kcv };
  };
  const fits = async ({ method, tag, kdf, kcv: then }: Seal): Promise<boolean> => {
    const kcv = then ?? null;
    if (isOtherKcv(kcv, record.kcv)) return false;
    const now = method === '' ? null : await tagBy(method, kdf);
    if (now !== null) return now === tag;
    if (kcv !== null && record.kcv !== null) return true;
    return method === '' ? (await seal()).method === '' : isSwitchedOff;
  };
  return {
    name,
    seal,
    async fitsAny(seals) {
      for (const each of seals) if (await fits(each)) return true;
      return false;
    },
  };
}

/** Returns null if the key cannot show its material with this method now. */
async function shownBy(
  { holder, record, recordSalt }: SealedKey,
  method: string,
  salt: string,
): Promise<string | null> {
  const { fingerprint } = record.locator;
  if (fingerprint?.method === method && recordSalt === salt) return fingerprint.value;
  const key = refOn(holder, record.locator, materialOf(record.locator, recordSalt));
  const methods = FINGERPRINT_METHODS.filter((each) => each === method);
  try {
    if (methods.length > 0)
      return (await holder.device.fingerprint({ key, salt: saltBytes(salt), methods }))?.value ?? null;
    const identity = await holder.device.identity?.(key);
    return identity ? Buffer.from(identity).toString('hex') : null;
  } catch (error) {
    // Keys that cannot be read are often the ones that people leave behind.
    if (error instanceof KeyferryError && error.scope !== 'run' && error.scope !== 'transient') return null;
    throw error;
  }
}
