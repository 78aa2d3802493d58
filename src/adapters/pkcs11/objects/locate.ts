/**
 * Finds the one object that a locator means. If several objects have the same name, their fingerprints decide. If no
 * object or more than one remains, this is an error, never a guess. An object that will be changed or deleted is read
 * again through its handle just before that.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { saltOf } from '../../../device/kit/acting-device.ts';
import type { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { Fingerprint } from '../../../primitives/keys/fingerprint.ts';
import { GIVE_A_NAME } from '../../../primitives/keys/key-name.ts';
import { inWords, type KeyRef, type Locator } from '../../../primitives/keys/key-record.ts';
import { bytesOf } from '../module/attribute-codec.ts';
import { isGone, isUnable } from '../module/ckr-errors.ts';
import { CKA } from '../module/constants.ts';
import type { Handle } from '../module/cryptoki.ts';
import { fingerprintKey, withAnyHash } from '../operations/fingerprints.ts';
import type { Token } from '../token.ts';
import type { KeyFacts } from './key-facts.ts';
import { nameOf, type ObjectName } from './object-index.ts';

/**
 * Rejects with `key-not-found` or `key-ambiguous`. For `change`, the object is read again and must be the only one that
 * matches.
 */
export async function locate(token: Token, key: KeyRef, purpose: 'use' | 'change' = 'use'): Promise<Handle> {
  const { locator } = key;
  if (locator.serial !== token.serial) {
    throw token.fail('key-not-found', `${inWords(locator)} is on the token ${locator.serial}, not on ${token.serial}.`);
  }
  await token.ensureIndexed();
  const name = nameOf(locator);
  let handles = token.index.handles(name);
  if (purpose === 'change') {
    const isSame = await Promise.all(handles.map((handle) => isStill(token, handle, locator)));
    handles = handles.filter((_, index) => isSame[index]);
  }
  const searched = handles.length === 0 ? await searchUnindexed(token, locator) : undefined;
  handles = searched?.handles ?? handles;
  const [only] = handles;
  if (only === undefined) throw missing(token, locator, searched?.hasUntyped === true);
  if (handles.length === 1) return only;
  return (await withUniqueId(token, locator, handles)) ?? (await chooseByFingerprint(token, key, handles, purpose));
}

/** Like `locate` for a change, but returns the facts of the key. Usually one call shows them and the name. */
export async function factsToChange(token: Token, key: KeyRef): Promise<KeyFacts> {
  const { locator } = key;
  await token.ensureIndexed();
  const [only, ...others] = locator.serial === token.serial ? token.index.handles(nameOf(locator)) : [];
  const facts = only === undefined || others.length > 0 ? undefined : await token.factsIfThere(only, locator.class);
  const isWhole = facts !== undefined && facts.failure === undefined && facts.unread === undefined;
  if (isWhole && nameOf(facts) === nameOf(locator)) return facts;
  return await token.facts(await locate(token, key, 'change'), locator.class);
}

/** Returns the object with the unique id of the locator, if the device has such ids. */
async function withUniqueId(
  token: Token,
  { uniqueId }: Locator,
  handles: readonly Handle[],
): Promise<Handle | undefined> {
  if (uniqueId === undefined) return undefined;
  const ids = await Promise.all(handles.map((handle) => token.uniqueIdOf(handle)));
  return handles[ids.indexOf(uniqueId)];
}

/**
 * True if an object with the name of a key is certainly not this key. An object without a fingerprint may be the key,
 * because the key may have lost the use that the fingerprint needs.
 */
export async function isNamesake(token: Token, key: KeyRef, handle: Handle): Promise<boolean> {
  const { locator } = key;
  const salt = saltOf(key, token);
  const { uniqueId, fingerprint } = locator;
  const ownId = uniqueId === undefined ? null : await token.uniqueIdOf(handle);
  if (ownId !== null) return ownId !== uniqueId;
  if (fingerprint === null || salt === null) return false;
  token.cache.forgetFingerprint(handle);
  const own = await cachedFingerprint(token, locator, handle, fingerprint, salt);
  return own !== null && own.value !== fingerprint.value;
}

/** If the module cannot read the type of an object with this name, that object may be the missing key. */
function missing(token: Token, name: ObjectName, hasUntyped: boolean): KeyferryError {
  if (!hasUntyped) return token.fail('key-not-found', `the device has no ${inWords(name)}.`);
  return token.fail(
    'device-refused',
    `the device has a ${inWords(name)}, but the module can no longer report its type.`,
  );
}

async function chooseByFingerprint(
  token: Token,
  key: KeyRef,
  handles: readonly Handle[],
  purpose: 'use' | 'change',
): Promise<Handle> {
  const { locator } = key;
  const ambiguous = (why: string) =>
    token.fail('key-ambiguous', `${handles.length} objects have the name ${inWords(locator)} and ${why}.`);
  if (locator.fingerprint === null)
    throw ambiguous(`cannot be told apart, because the key has no fingerprint; ${GIVE_A_NAME}`);
  const salt = saltOf(key, token);
  if (salt === null) throw ambiguous('cannot be told apart without the fingerprints of a plan');
  if (purpose === 'change') for (const handle of handles) token.cache.forgetFingerprint(handle);
  const same = await withFingerprint(token, locator, handles, locator.fingerprint, salt);
  const [only] = same;
  if (only === undefined)
    throw token.fail('key-not-found', `no ${inWords(locator)} on the device has the key's fingerprint.`);
  if (same.length === 1) return only;
  if (purpose === 'change') throw ambiguous('have the same fingerprint');
  // If the key is only used, it does not matter which copy is taken, as long as all copies have the same attributes.
  const copies = await Promise.all(same.map((handle) => token.facts(handle, locator.class)));
  if (new Set(copies.map(({ attributes }) => JSON.stringify(attributes))).size > 1)
    throw ambiguous('have the same fingerprint, but not the same attributes');
  return only;
}

/** Returns the handles whose key has this fingerprint. The fingerprint is computed only once per key and salt. */
export async function withFingerprint(
  token: Token,
  object: Pick<ObjectName, 'class'>,
  handles: readonly Handle[],
  expected: Fingerprint,
  salt: Uint8Array,
): Promise<Handle[]> {
  const same: Handle[] = [];
  for (const handle of handles) {
    const fingerprint = await cachedFingerprint(token, object, handle, expected, salt);
    if (fingerprint?.value === expected.value) same.push(handle);
  }
  return same;
}

export async function cachedFingerprint(
  token: Token,
  object: Pick<ObjectName, 'class'>,
  handle: Handle,
  wanted: Fingerprint,
  salt: Uint8Array,
): Promise<Fingerprint | null> {
  try {
    const own = await token.cache.fingerprint(handle, salt, wanted.method, async () =>
      fingerprintKey(token, await token.facts(handle, object.class), salt, [wanted.method]),
    );
    if (own?.method !== 'mac' || own.value === wanted.value) return own;
    return await withAnyHash(token, await token.recentFacts(handle, object.class), salt, { own, expected: wanted });
  } catch (error) {
    // The object was deleted in the meantime, or its key cannot be used. So it is not the right one.
    if (isUnable(error) || isGone(error)) return null;
    throw error;
  }
}

/** True if the handle still belongs to the object with this name. */
export async function isStill(token: Token, handle: Handle, object: ObjectName): Promise<boolean> {
  try {
    return nameOf(await token.nameAt(handle, object.class)) === nameOf(object);
  } catch (error) {
    if (isGone(error)) return false;
    throw error;
  }
}

/**
 * Searches the device, not the index, and updates the index with the result. Empty ids and labels are not part of the
 * search. They are compared here.
 */
export async function findByName(token: Token, object: ObjectName): Promise<Handle[]> {
  return (await searchByName(token, object)).handles;
}

interface FoundByName {
  readonly handles: Handle[];
  /** True if an object of an unknown type has the class, the id and the label. */
  readonly hasUntyped: boolean;
}

const ENOUGH_VAIN_SEARCHES = 16;

/**
 * Some devices read all their objects for each search, and a plan can ask for a free name for every key. So a shared
 * reading relies on its index once searches have confirmed it. A run always searches.
 */
async function searchUnindexed(token: Token, object: ObjectName): Promise<FoundByName> {
  const { cache, index } = token;
  const { shared } = cache;
  if (shared !== undefined && shared.vainSearches >= ENOUGH_VAIN_SEARCHES && index.isLoaded && !index.hasDiffered)
    return { handles: [], hasUntyped: index.handles(nameOf({ ...object, type: 'other' })).length > 0 };
  const found = await searchByName(token, object);
  if (shared !== undefined && found.handles.length === 0) shared.vainSearches += 1;
  return found;
}

async function searchByName(token: Token, object: ObjectName): Promise<FoundByName> {
  const searchTemplate = [
    ...(object.label === '' ? [] : [{ type: CKA.LABEL, value: bytesOf(object.label) }]),
    ...(object.id === '' ? [] : [{ type: CKA.ID, value: bytesOf(object.id) }]),
  ];
  const name = nameOf(object);
  const indexed = [...token.index.handles(name)];
  const candidates = await token.find(object.class, searchTemplate);
  const names = await Promise.all(candidates.map((handle) => token.nameIfThere(handle, object.class)));
  const handles = candidates.filter((_, index) => {
    const actualName = names[index];
    return actualName !== undefined && nameOf(actualName) === name;
  });
  // Objects that other calls have created or deleted during the search are already right in the index.
  if (token.index.isLoaded) {
    const { version } = token.index;
    for (const handle of indexed) if (!handles.includes(handle)) token.index.remove(object, handle);
    for (const handle of handles) if (!indexed.includes(handle)) token.index.add(object, handle);
    if (token.index.version !== version) token.index.hasDiffered = true;
  }
  const untyped = nameOf({ ...object, type: 'other' });
  return { handles, hasUntyped: names.some((each) => each !== undefined && nameOf(each) === untyped) };
}

/** The index may lack changes by other programs for this long. */
const INDEX_AGE_MS = 10_000;
const updates = new WeakMap<Token['login'], { readonly at: number; readonly end: Promise<void> }>();

/**
 * Like `findByName`, but searches the device only from time to time, for all names at once. Each object is read again
 * through its handle.
 */
export async function findInIndex(token: Token, object: ObjectName): Promise<Handle[]> {
  let update = updates.get(token.login);
  if (update === undefined || performance.now() - update.at > INDEX_AGE_MS) {
    update = { at: performance.now(), end: token.catchUp() };
    updates.set(token.login, update);
    update.end.catch(() => updates.delete(token.login));
  }
  await update.end;
  const handles = token.index.handles(nameOf(object));
  const isSame = await Promise.all(handles.map((handle) => isStill(token, handle, object)));
  return handles.filter((_, index) => isSame[index]);
}

/**
 * Calls `look` until it returns something, or until enough reads have shown that there is nothing. A device that
 * synchronises may not show a new object at once.
 */
export async function lookRepeatedly<T>(
  token: Token,
  look: () => Promise<T | undefined> | T | undefined,
): Promise<T | undefined> {
  for (let read = 1; ; read += 1) {
    const result = await look();
    if (result !== undefined || read >= token.settle.reads) return result;
    await delay(token.settle.intervalMs);
  }
}
