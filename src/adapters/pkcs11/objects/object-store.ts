/**
 * Finds, reads and lists certificates, public keys and data objects as objects of their own. Each class is listed once,
 * because a search for each object would take time that grows with the square of their number.
 */

import { allOf, inParallel } from '../../../device/in-parallel.ts';
import { type Fingerprint, sameFingerprint } from '../../../primitives/keys/fingerprint.ts';
import {
  type KeyRecord,
  type Locator,
  locatorName,
  OBJECT_CLASSES,
  type ObjectClass,
} from '../../../primitives/keys/key-record.ts';
import {
  contentFingerprint,
  MAX_CONTENT_BYTES,
  type ObjectName,
  objectInWords,
  objectRecord,
  sha256Hex,
} from '../../../primitives/keys/other-object.ts';
import type { Traits } from '../../../primitives/keys/traits.ts';
import { addTo, groupBy } from '../../../primitives/lists-by-key.ts';
import { bytesOf, hexOf } from '../module/attribute-codec.ts';
import { isGone } from '../module/ckr-errors.ts';
import { CKA } from '../module/constants.ts';
import type { Handle } from '../module/cryptoki.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { certificateTraits, spkiOfCertificate } from './certificates.ts';
import { findObjectsOf, listObjectsOf } from './class-search.ts';
import { otherObjects } from './other-objects.ts';
import { findSpki } from './public-half.ts';
import { traitsIn, traitTypes } from './traits.ts';

export interface ReadObject extends ObjectName {
  readonly handle: Handle;
  readonly traits: Traits;
  /** Null if the device does not show it, or shows something that keyferry does not know. */
  readonly content: Uint8Array | null;
}

const idType = (objectClass: ObjectClass): number => (objectClass === 'data' ? CKA.APPLICATION : CKA.ID);
const nameOf = ({ id, label }: Omit<ObjectName, 'class'>): string => `${id}/${label}`;

/** Returns null if the object no longer exists. Throws CryptokiError. */
export async function readObject(token: Token, objectClass: ObjectClass, handle: Handle): Promise<ReadObject | null> {
  try {
    if (objectClass === 'public-key') {
      const facts = await token.facts(handle, 'public');
      const { id, label, traits = {} } = facts;
      const half = await findSpki(token, facts);
      return { class: objectClass, handle, id, label, traits, content: 'spki' in half ? half.spki : null };
    }
    const readings = await token.readPartly(
      handle,
      [idType(objectClass), CKA.LABEL, CKA.VALUE],
      traitTypes(objectClass),
    );
    const [id = null, label = null, value = null] = readings.map((reading) => reading.value);
    const name = { class: objectClass, handle, id: hexOf(id), label: hexOf(label) };
    if (objectClass === 'data') return { ...name, traits: traitsIn(readings, 'data'), content: value };
    const der = value !== null && spkiOfCertificate(value) !== null ? value : null;
    return { ...name, traits: der === null ? {} : certificateTraits(readings, der), content: der };
  } catch (error) {
    if (isGone(error)) return null;
    throw error;
  }
}

type Names = Map<string, Handle[]>;
/** Handles are valid for one login only. */
const LISTS = new Answers<Names>();

function namesOn(token: Token, objectClass: ObjectClass, isFresh = false): Promise<Names> {
  if (isFresh) LISTS.forget(token.login, objectClass);
  return LISTS.get(token.login, objectClass, () => listNames(token, objectClass));
}

async function listNames(token: Token, objectClass: ObjectClass): Promise<Names> {
  const names: Names = new Map();
  await inParallel(await listObjectsOf(token, objectClass), token.parallel, async (handle) => {
    const readings = await token.read(handle, [idType(objectClass), CKA.LABEL]).catch((error: unknown) => {
      if (!isGone(error)) throw error;
    });
    const [id = '', label = ''] = readings?.map(({ value }) => hexOf(value)) ?? [];
    if (readings !== undefined) addTo(names, nameOf({ id, label }), handle);
  });
  return names;
}

export async function noteCreated(token: Token, object: ReadObject): Promise<void> {
  const names = await namesOn(token, object.class);
  if (names.get(nameOf(object))?.includes(object.handle) !== true) addTo(names, nameOf(object), object.handle);
}

/** Reads the objects with this name. `isSearched`: also finds those that were created since the class was listed. */
export async function namesakesOf(token: Token, name: ObjectName, isSearched = false): Promise<readonly ReadObject[]> {
  const handles = isSearched
    ? await findObjectsOf(token, name.class, [{ type: CKA.LABEL, value: bytesOf(name.label) }])
    : ((await namesOn(token, name.class)).get(nameOf(name)) ?? []);
  const namesakes: ReadObject[] = [];
  for (const handle of handles) {
    const object = await readObject(token, name.class, handle);
    if (object !== null && nameOf(object) === nameOf(name)) namesakes.push(object);
  }
  if (isSearched) for (const object of namesakes) await noteCreated(token, object);
  return namesakes;
}

export const fingerprintOfObject = ({ content }: ReadObject, salt: Uint8Array | null): Fingerprint | null =>
  content === null || salt === null ? null : contentFingerprint(salt, content);

type ObjectLocator = Locator & ObjectName;

/** Returns null if the locator says nothing about the content. */
export function hasContent(object: ReadObject, locator: ObjectLocator, salt: Uint8Array | null): boolean | null {
  if (locator.class !== 'data' && locator.uniqueId !== undefined)
    return object.content !== null && sha256Hex(object.content) === locator.uniqueId;
  if (locator.fingerprint === null || salt === null) return null;
  return sameFingerprint(fingerprintOfObject(object, salt), locator.fingerprint);
}

/**
 * Returns the object that has the content of the locator, or else the only one with its name. Rejects with
 * `key-not-found` or `key-ambiguous`.
 */
export async function locateObject(token: Token, locator: ObjectLocator, salt: Uint8Array | null): Promise<ReadObject> {
  const listed = locator.serial === token.serial ? await namesakesOf(token, locator) : [];
  const namesakes =
    listed.length > 0 || locator.serial !== token.serial ? listed : await namesakesOf(token, locator, true);
  const [only] = namesakes;
  const same = namesakes.find((object) => hasContent(object, locator, salt) === true);
  if (only === undefined) throw token.fail('key-not-found', `the device has no ${objectInWords(locator)}.`);
  if (same !== undefined || namesakes.length === 1) return same ?? only;
  throw token.fail('key-ambiguous', `${namesakes.length} objects have the name of the ${objectInWords(locator)}.`);
}

export function whyUncopyable({ class: objectClass, content }: ReadObject): string | null {
  if (content === null)
    return objectClass === 'data' ? 'the device does not show its value' : 'keyferry does not know its type';
  return content.length > MAX_CONTENT_BYTES
    ? `it has ${content.length} bytes, and the limit is ${MAX_CONTENT_BYTES}`
    : null;
}

export const recordOfObject = (token: Token, object: ReadObject, salt: Uint8Array | null): KeyRecord =>
  objectRecord({
    ...object,
    serial: token.serial,
    fingerprint: fingerprintOfObject(object, salt),
    digest: object.class === 'data' || object.content === null ? undefined : sha256Hex(object.content),
    problem: whyUncopyable(object),
  });

/** Lists the objects that no key takes along. Throws CryptokiError. */
export async function loneObjects(token: Token, salt: Uint8Array | null): Promise<readonly KeyRecord[]> {
  const listing = allOf(OBJECT_CLASSES.map((objectClass) => namesOn(token, objectClass, true)));
  const [all] = await allOf([otherObjects(token, null), listing]);
  const others = all.filter(({ owners }) => owners.length === 0);
  const lone = new Set(others.map(({ kind, id, label, digest }) => [kind, id, label, digest].join('/')));
  const records: KeyRecord[] = [];
  for (const objectClass of OBJECT_CLASSES)
    await inParallel([...(await namesOn(token, objectClass)).values()].flat(), token.parallel, async (handle) => {
      const object = await readObject(token, objectClass, handle);
      if (object === null) return;
      const record = recordOfObject(token, object, salt);
      if (lone.has([objectClass, object.id, object.label, record.locator.uniqueId].join('/'))) records.push(record);
      if (objectClass === 'data') object.content?.fill(0);
    });
  // Applications find a data object by its name. Without fingerprints, a plan blocks different ones with one name.
  return [...groupBy(records, ({ locator }) => locatorName(locator)).values()].flatMap((namesakes) =>
    namesakes[0]?.class === 'data' && new Set(namesakes.map(({ locator }) => locator.fingerprint?.value)).size > 1
      ? namesakes.map((record) => ({ ...record, locator: { ...record.locator, fingerprint: null } }))
      : namesakes,
  );
}
