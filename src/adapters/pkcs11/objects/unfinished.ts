/**
 * Finds objects that a module did not finish because its process ended. SoftHSM 2.6.1 writes an object in three steps:
 * first without a name, then with label, id and permissions, and last the key itself. After the second step, the object
 * looks like a key but cannot be used.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { FINGERPRINT_METHODS, type FingerprintMethod } from '../../../primitives/keys/fingerprint.ts';
import { hashOfSource } from '../../../primitives/keys/hmac-hash.ts';
import { KEY_CLASSES, type KeyClass } from '../../../primitives/keys/key-record.ts';
import { CKO_OF, ulongAttribute } from '../module/attribute-codec.ts';
import { isGone } from '../module/ckr-errors.ts';
import { CKA, CKO, CKR } from '../module/constants.ts';
import { type Attribute, CryptokiError, type Handle } from '../module/cryptoki.ts';
import { answerOrRefusal } from '../module/optional-calls.ts';
import { isSoftHsm } from '../module/softhsm-searches.ts';
import {
  canUse,
  fingerprintKey,
  hasWorked,
  isForbidden,
  type KeyUse,
  worksWithOthers,
} from '../operations/fingerprints.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { searchClass } from './class-search.ts';
import type { KeyFacts } from './key-facts.ts';

const NO_SALT = new Uint8Array(0);

/**
 * A secret key is unfinished if it refuses a method that its attributes allow, while the method works with other keys
 * of its type. A key whose use the device forbids is finished. A public or private key is unfinished if the device
 * shows its numbers as empty. Throws CryptokiError.
 */
export async function isUnfinished(
  token: Token,
  facts: KeyFacts,
  methods: readonly FingerprintMethod[] = FINGERPRINT_METHODS,
): Promise<boolean> {
  if (facts.class !== 'secret') return await hasEmptyNumbers(token, facts);
  const uses = methods.filter((method): method is KeyUse => method !== 'public-key' && canUse(token, facts, method));
  if (uses.length === 0 || (await fingerprintKey(token, facts, NO_SALT, uses)) !== null) return false;
  for (const use of uses) {
    // A generic secret is tried with SHA-256, which its allowed mechanisms may rule out.
    if (use === 'mac' && facts.type === 'generic-secret' && (hashOfSource(facts) ?? 'sha256') !== 'sha256') continue;
    if (await isForbidden(token, facts, use)) continue;
    if (hasWorked(token, facts, use) || (await worksWithOthers(token, facts.type, use))) return true;
  }
  return false;
}

async function hasEmptyNumbers(token: Token, { handle, class: keyClass, type }: KeyFacts): Promise<boolean> {
  if (type !== 'rsa' && type !== 'ec') return false;
  const number = type === 'rsa' ? CKA.MODULUS : keyClass === 'private' ? CKA.EC_PARAMS : CKA.EC_POINT;
  const [reading] = await token.read(handle, [number]);
  return reading?.value?.length === 0;
}

/** A process that is still creating an object gives it a name within a much shorter time. */
export const MAKING_MS = 1_000;
const NO_NAME: readonly Attribute[] = [CKA.LABEL, CKA.ID].map((type) => ({ type, value: new Uint8Array(0) }));
const SEARCHES = new Answers<boolean>((isFound) => isFound);

/**
 * True if the token has objects without label and id that contain no key. Some do not even have a class. Killed
 * processes leave such objects, and SoftHSM also leaves one when it reports an error. New ones can appear at any time,
 * so the result is remembered only if it is true. It leads only to a notice, so a refused search stops nothing.
 */
export function hasUnnamed(token: Token): Promise<boolean> {
  return SEARCHES.get(token.login, 'unnamed', async () => (await answerOrRefusal(() => searchUnnamed(token))) === true);
}

async function searchUnnamed(token: Token): Promise<boolean> {
  const found = await suspects(token);
  // SoftHSM 2.6.1 can lose a new key if another process reads it before it is finished. So it is read only later.
  const first = isSoftHsm(token.info) ? found : await emptyAmong(token, found);
  if (first.length === 0) return false;
  await delay(MAKING_MS);
  const earlier = new Set(first.map(({ handle }) => handle));
  const lasting = (await suspects(token)).filter(({ handle }) => earlier.has(handle));
  return (await emptyAmong(token, lasting)).length > 0;
}

/** A key without a name, or an object without a known class. */
interface Suspect {
  readonly handle: Handle;
  readonly keyClass?: KeyClass;
}

/**
 * Finds the objects that may be empty, without reading any. The searches do not name CKA_TOKEN: SoftHSM 2.6.1 first
 * writes each object of the token as if it were an object of the session.
 */
async function suspects(token: Token): Promise<Suspect[]> {
  const find = (template: readonly Attribute[]) =>
    token.pool.use((session) => token.module.findObjects(session, template));
  const classless = new Set(await find([]));
  for (const number of Object.values(CKO))
    for (const handle of await searchClass(token, number, [])) classless.delete(handle);
  const found: Suspect[] = [...classless].map((handle) => ({ handle }));
  for (const keyClass of KEY_CLASSES)
    for (const handle of await find([ulongAttribute(CKA.CLASS, CKO_OF[keyClass]), ...NO_NAME]))
      found.push({ handle, keyClass });
  return found;
}

async function emptyAmong(token: Token, objects: readonly Suspect[]): Promise<Suspect[]> {
  const empty: Suspect[] = [];
  for (const object of objects) if (await isEmpty(token, object)) empty.push(object);
  return empty;
}

async function isEmpty(token: Token, { handle, keyClass }: Suspect): Promise<boolean> {
  if (keyClass === undefined) return await token.pool.use((session) => isWithoutClass(token.module, session, handle));
  const facts = await token.factsIfThere(handle, keyClass);
  return facts !== undefined && (await isUnfinished(token, facts));
}

export async function isWithoutClass(module: Token['module'], session: Handle, handle: Handle): Promise<boolean> {
  try {
    const readings = await module.C_GetAttributeValue(session, handle, [CKA.CLASS, CKA.LABEL, CKA.ID]);
    return readings.every(({ value }) => value === null || value.length === 0);
  } catch (error) {
    // SoftHSM returns this for an object whose class is not written yet.
    if (error instanceof CryptokiError && error.value === CKR.ATTRIBUTE_VALUE_INVALID) return true;
    if (isGone(error)) return false;
    throw error;
  }
}
