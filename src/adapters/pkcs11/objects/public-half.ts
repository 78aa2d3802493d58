/**
 * `findSpki` is the one function that decides which public key, and so which public object, belongs to a private key.
 * An RSA key shows its modulus. Most devices do not show the point of an EC private key. The point then comes from the
 * public object or certificate with its id, and with its label too if pairs share the id. Such a point is only a hint,
 * because a program can replace the private key and leave that object. operations/pair-proof.ts tests a hint. If the
 * id fits no object, or several, the key signs twice, and its signatures show the public key.
 */

import { createPublicKey } from 'node:crypto';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { barePoint, ecFromSpki, parametersOf, spkiFromPoint } from '../../../primitives/keys/curve.ts';
import { type Fingerprint, fingerprintOf } from '../../../primitives/keys/fingerprint.ts';
import type { KeyType, Locator, NamedCurve } from '../../../primitives/keys/key-record.ts';
import { rsaFromSpki, spkiFromRsa } from '../../../primitives/keys/public-key.ts';
import { recoverPublicKey } from '../../../primitives/keys/public-key-recovery.ts';
import { boolOf, bytesOf, hexOf } from '../module/attribute-codec.ts';
import { isGone, isUnable } from '../module/ckr-errors.ts';
import { CKA, CKM } from '../module/constants.ts';
import type { Attribute, Handle } from '../module/cryptoki.ts';
import { signRandomData } from '../operations/signature.ts';
import { ownEd25519 } from '../probes/curve-probe.ts';
import type { Token } from '../token.ts';
import { scopedState } from '../token-cache.ts';
import { certificatesWithId, spkiOfCertificate } from './certificates.ts';
import type { KeyFacts, PublicNumbers } from './key-facts.ts';
import { findByNumber, type KeyNumber, listedWith } from './number-search.ts';
import { nameOf, type ObjectIndex, parseName } from './object-index.ts';
import { entriesWithId, sharesItsId } from './shared-ids.ts';

type SpkiResult =
  /** `isHint`: another object shows this public key, and only the id links it to the private key. */
  | { readonly spki: Uint8Array; readonly isHint?: true }
  /** `guess`: the id fits several objects, and this one has the label too. No key is compared by a guess. */
  | { readonly lacking: string; readonly guess?: Uint8Array | undefined };

/** Returns the public key by which other objects are assigned to a key, or null. Throws CryptokiError. */
export async function likelySpki(token: Token, key: KeyFacts): Promise<Uint8Array | null> {
  const result = await findSpki(token, key);
  return 'spki' in result ? result.spki : (result.guess ?? null);
}

/** Throws `capability-missing` if the device does not show the public key. */
export async function spkiOf(token: Token, object: KeyFacts): Promise<Uint8Array> {
  const result = await findSpki(token, object);
  if ('spki' in result) return result.spki;
  if (object.class === 'public') await requireNumbers(token, object);
  throw token.fail('capability-missing', `${result.lacking}.`);
}

/** Throws CryptokiError if the module fails to read what makes up this public key. */
export async function requireNumbers(token: Token, { handle, type }: Pick<KeyFacts, 'handle' | 'type'>): Promise<void> {
  const numbers: Partial<Record<KeyType, readonly number[]>> = {
    rsa: [CKA.MODULUS, CKA.PUBLIC_EXPONENT],
    ec: [CKA.EC_POINT],
  };
  await token.read(handle, numbers[type] ?? [CKA.KEY_TYPE]);
}

/** Like `spkiOf`, but reads the facts of the object first. */
export async function spkiAt(token: Token, handle: Handle, keyClass: 'public' | 'private'): Promise<Uint8Array> {
  return await spkiOf(token, await token.facts(handle, keyClass));
}

/** Returns the public key, or what is missing. Throws CryptokiError. */
export async function findSpki(token: Token, object: KeyFacts): Promise<SpkiResult> {
  try {
    return await shownSpki(token, object);
  } catch (error) {
    // The device shows numbers that are not a key, or a point that is not on the curve.
    if (error instanceof KeyferryError && error.code === 'argument-invalid') {
      return { lacking: 'the public key that the device shows is not a valid key' };
    }
    throw error;
  }
}

async function shownSpki(token: Token, object: KeyFacts): Promise<SpkiResult> {
  if (object.class === 'secret') return { lacking: 'a secret key has no public key' };
  if (object.provenKey !== undefined) return { spki: object.provenKey };
  if (object.type === 'rsa') return await rsaSpki(token, object);
  if (object.type === 'ec' || object.curve !== undefined) return await ecSpki(token, object);
  return { lacking: 'keyferry does not support the public key of this type of key' };
}

async function rsaSpki(token: Token, { numbers }: KeyFacts): Promise<SpkiResult> {
  const { modulus, exponent } = numbers ?? NO_NUMBERS;
  if (!modulus?.length) return { lacking: 'the device does not show the modulus of the key' };
  if (exponent?.length) return { spki: spkiFromRsa({ modulus, exponent }) };
  for (const half of await findByNumber(token, 'public', { type: CKA.MODULUS, value: modulus })) {
    const { numbers: shown = NO_NUMBERS } = await token.recentFacts(half, 'public');
    const isHalf = shown.modulus !== null && Buffer.compare(shown.modulus, modulus) === 0;
    if (isHalf && shown.exponent?.length) return { spki: spkiFromRsa({ modulus, exponent: shown.exponent }) };
  }
  return { lacking: 'the device shows neither the public exponent of the key nor its public key' };
}

const NO_NUMBERS: PublicNumbers = { modulus: null, exponent: null, point: null };

async function ecSpki(token: Token, object: KeyFacts): Promise<SpkiResult> {
  const { class: keyClass, id, curve, numbers } = object;
  if (curve === undefined) return { lacking: 'the device does not name a curve that keyferry knows' };
  if (curve === 'Ed25519' && object.type === 'ec' && token.profile.hasOwnEd25519 === true)
    return { lacking: `${ownEd25519(token)}; move the key with the vendor's tools, and list it under "leave"` };
  if (numbers?.point?.length) return { spki: spkiFromPoint(curve, numbers.point) };
  if (keyClass === 'public') return { lacking: 'the device does not show the point of the key' };
  const isCrowded = id !== '' && (await hasManyPoints(token, id, curve));
  const points = id === '' || isCrowded ? [] : await pointsWithId(token, id, curve);
  const [only] = points;
  const isOwn = points.length === 1 && (only?.labels.includes(object.label) || !(await sharesItsId(token, object)));
  const hint = (point: Uint8Array): SpkiResult => ({ spki: spkiFromPoint(curve, point), isHint: true });
  if (only !== undefined && isOwn) return hint(only.point);
  const spki = await signersKey(token, object, curve);
  if (spki !== null) return { spki };
  if (only !== undefined && points.length === 1 && canTestPoint(token, object)) return hint(only.point);
  const rest = 'the key shows no point, and it cannot sign to prove its public key';
  if (id === '') return { lacking: `the key has no id by which its public key could be found, ${rest}` };
  const guess = await spkiOfNamesake(token, object, curve);
  if (isCrowded) return { lacking: `different public keys on ${curve} have its id ${id}, ${rest}`, guess };
  if (only === undefined) return { lacking: `the device has no public key on ${curve} with its id ${id}, ${rest}` };
  if (points.length === 1)
    return { lacking: `another private key has its id ${id}, ${rest}; give its public key its label` };
  return { lacking: `${points.length} different public keys on ${curve} have its id ${id}, ${rest}`, guess };
}

/** Returns undefined unless exactly one private key and one public object have the id and label of this key. */
async function spkiOfNamesake(token: Token, key: KeyFacts, curve: NamedCurve): Promise<Uint8Array | undefined> {
  const [handle, ...further] = token.index.handles(nameOf({ ...key, class: 'public' }));
  if (handle === undefined || further.length > 0 || token.index.handles(nameOf(key)).length !== 1) return undefined;
  const half = token.cache.recentFacts(handle) ?? (await token.factsIfThere(handle, 'public'));
  return half?.curve === curve && half.numbers?.point?.length ? spkiFromPoint(curve, half.numbers.point) : undefined;
}

/** EdDSA and ECDH cannot show a point, but they refute a wrong one when the gate uses the key (pair-proof.ts). */
const canTestPoint = ({ mechanisms }: Token, { type, attributes }: KeyFacts): boolean =>
  type === 'ec' ? attributes.derive === true && mechanisms.has(CKM.ECDH1_DERIVE) : attributes.sign === true;

/** Up to this many public keys with one id are all read for each private key with that id. */
const MAX_SHARING = 8;

/** Some programs give all pairs one id. Two different points prove that this id says nothing, so the search ends. */
export async function hasManyPoints(token: Token, id: string, curve: NamedCurve): Promise<boolean> {
  const handles = token.index.publicKeys(id);
  const points = new Set<string>();
  for (const handle of handles.length > MAX_SHARING ? handles : []) {
    const half = token.cache.recentFacts(handle) ?? (await token.factsIfThere(handle, 'public'));
    const point = half?.id === id && half.curve === curve ? half.numbers?.point : null;
    if (point?.length && points.add(hexOf(barePoint(curve, point))).size > 1) return true;
  }
  return false;
}

/** Returns null if the key cannot make ECDSA signatures, or if the device wants the PIN again for each of them. */
export async function signersKey(token: Token, key: KeyFacts, curve: NamedCurve): Promise<Uint8Array | null> {
  if (key.type !== 'ec' || key.attributes.sign !== true) return null;
  try {
    const [asksForPin] = await token.read(key.handle, [CKA.ALWAYS_AUTHENTICATE]);
    if (boolOf(asksForPin?.value ?? null) === true) return null;
    const spki = recoverPublicKey(curve, await signRandomData(token, key), await signRandomData(token, key));
    if (spki !== null) token.cache.rememberProof(key, spki);
    return spki;
  } catch (error) {
    if (isUnable(error)) return null;
    throw error;
  }
}

interface StoredPoint {
  readonly point: Uint8Array;
  /** The labels of the objects that hold the point, in hex. */
  readonly labels: readonly string[];
}

/**
 * Returns each point only once, because the same public key may be stored twice. If there is no public key, the
 * certificates of the key are read.
 */
async function pointsWithId(token: Token, id: string, curve: NamedCurve): Promise<StoredPoint[]> {
  const points = new Map<string, StoredPoint>();
  const add = (point: Uint8Array, label: string): void => {
    const name = hexOf(spkiFromPoint(curve, point));
    points.set(name, { point, labels: [...(points.get(name)?.labels ?? []), label] });
  };
  for (const half of await publicKeysWithId(token, id)) {
    const point = half.curve === curve ? half.numbers?.point : null;
    if (point?.length) add(point, half.label);
  }
  for (const { der, label } of points.size === 0 ? await certificatesWithId(token, id) : []) {
    const spki = spkiOfCertificate(der);
    const ec = spki === null ? null : ecFromSpki(spki);
    if (ec?.curve === curve) add(ec.point, label);
  }
  return [...points.values()];
}

/** Returns the public key objects that hold this key (SPKI, DER), whatever their names are. Throws CryptokiError. */
export async function publicObjectsOf(
  token: Token,
  spki: Uint8Array,
  byNumber = findByNumber,
): Promise<readonly Handle[]> {
  const ec = ecFromSpki(spki);
  // Some devices store the point without the OCTET STRING around it.
  const searches: readonly KeyNumber[] =
    ec === null
      ? [{ type: CKA.MODULUS, value: rsaFromSpki(spki).modulus }]
      : [ec.point, barePoint(ec.curve, ec.point) ?? ec.point].map((value) => ({ type: CKA.EC_POINT, value }));
  for (const search of searches) {
    const handles = await byNumber(token, 'public', search);
    if (handles.length > 0) return handles;
  }
  return [];
}

/**
 * Returns the public object of a pair, or null if the device has none with this key. Some programs give the two halves
 * different names. If the device has several, the one that has the private key's own id and label counts, and
 * then one with its id.
 */
export async function publicHalfOf(token: Token, key: KeyFacts, spki: Uint8Array): Promise<KeyFacts | null> {
  const namesakes = token.index.handles(nameOf({ ...key, class: 'public' }));
  for (const half of await Promise.all(namesakes.map((handle) => token.recentFacts(handle, 'public')))) {
    const shown = await findSpki(token, half);
    if ('spki' in shown && Buffer.compare(shown.spki, spki) === 0) return half;
  }
  const handles = await publicObjectsOf(token, spki);
  const halves = await Promise.all(handles.map((handle) => token.recentFacts(handle, 'public')));
  return halves.find(({ id }) => id === key.id) ?? halves[0] ?? null;
}

/**
 * Later lookups use the index, because a device may need as long for one search as for a list of all its keys. After a
 * retirement, it can have thousands of public keys and certificates without a private key.
 */
const MAX_SEARCHES = 16;
const lookupsOf = scopedState(() => ({ count: 0 }));

/**
 * Finds the private key that belongs to a public key (SPKI, DER), whatever the names of both are. Most devices show the
 * point of an EC key only in its public object. So the keys with the id of that object are tried first, then those
 * without a public object. Returns null if there is none. Throws CryptokiError.
 */
export async function privateKeyOf(token: Token, spki: Uint8Array): Promise<KeyFacts | null> {
  const lookups = lookupsOf(token.login);
  lookups.count += 1;
  const [byNumber, byId] = lookups.count > MAX_SEARCHES ? [listedWith, listedWithId] : [findByNumber, findById];
  const ec = ecFromSpki(spki);
  if (ec === null && !isRsa(spki)) return null;
  const tried = new Set<Handle>();
  const ownerAmong = async (handles: readonly Handle[]): Promise<KeyFacts | null> => {
    for (const handle of handles.filter((each) => !tried.has(each))) {
      tried.add(handle);
      const facts = await token.recentFacts(handle, 'private');
      const shown = ec?.curve === facts.curve ? await findSpki(token, facts) : null;
      if (shown !== null && 'spki' in shown && Buffer.compare(shown.spki, spki) === 0) return facts;
    }
    return null;
  };
  if (ec === null)
    return await ownerAmong(await byNumber(token, 'private', { type: CKA.MODULUS, value: rsaFromSpki(spki).modulus }));
  for (const half of await publicObjectsOf(token, spki, byNumber)) {
    const { id } = await token.nameAt(half, 'public');
    const owner = await ownerAmong(await byId(token, id));
    if (owner !== null) return owner;
  }
  await token.ensureIndexed();
  return await ownerAmong(token.index.derived(withoutPublicObject));
}

const findById = (token: Token, id: string): Promise<readonly Handle[]> =>
  token.find('private', [{ type: CKA.ID, value: bytesOf(id) }]);

async function listedWithId(token: Token, id: string): Promise<readonly Handle[]> {
  // The list by id leaves out the keys without one.
  if (id === '') return await findById(token, id);
  const entries = await entriesWithId(token, id);
  return entries.flatMap(([name, handle]) => (token.index.handles(name).includes(handle) ? handle : []));
}

/** Returns the private keys whose id no public key has. */
function withoutPublicObject(index: ObjectIndex): readonly Handle[] {
  const handles: Handle[] = [];
  for (const [name, handle] of index.entries())
    if (name.startsWith('private/') && index.publicKeys(parseName(name).id).length === 0) handles.push(handle);
  return handles;
}

function isRsa(spki: Uint8Array): boolean {
  try {
    return createPublicKey({ key: Buffer.from(spki), format: 'der', type: 'spki' }).asymmetricKeyType === 'rsa';
  } catch {
    // Node.js does not know this type of key.
    return false;
  }
}

/** True if the private key has a certificate with its id and its public key. Throws CryptokiError. */
export async function isCertified(token: Token, facts: KeyFacts): Promise<boolean> {
  const certificates = await certificatesWithId(token, facts.id);
  const half = certificates.length === 0 ? null : await findSpki(token, facts);
  if (half === null || !('spki' in half)) return false;
  return certificates.some(({ der }) => Buffer.compare(spkiOfCertificate(der) ?? der, half.spki) === 0);
}

/** Searches the device only if the index has no such key, or if another program has changed one of them. */
async function publicKeysWithId(token: Token, id: string): Promise<KeyFacts[]> {
  const read = (handles: readonly Handle[]) =>
    Promise.all(handles.map((handle) => token.recentFacts(handle, 'public')));
  try {
    const indexed = await read(token.index.publicKeys(id));
    if (indexed.length > 0 && indexed.every((facts) => facts.id === id)) return indexed;
  } catch (error) {
    if (!isGone(error)) throw error;
  }
  return await read(await token.find('public', [{ type: CKA.ID, value: bytesOf(id) }]));
}

/**
 * Returns the attributes that hold the key itself in a public key object. Throws `argument-invalid` if the key is of
 * another type.
 */
export function publicNumbers(type: KeyType, spki: Uint8Array): readonly Attribute[] {
  const ec = type === 'rsa' ? null : ecFromSpki(spki);
  if (ec !== null) {
    return [
      { type: CKA.EC_PARAMS, value: parametersOf(ec.curve) },
      { type: CKA.EC_POINT, value: ec.point },
    ];
  }
  const { modulus, exponent } = rsaFromSpki(spki);
  return [
    { type: CKA.MODULUS, value: modulus },
    { type: CKA.PUBLIC_EXPONENT, value: exponent },
  ];
}

/** Finds a public key that has another id than its private key. The fingerprint is that of the public key. */
async function pointWith(token: Token, wanted: Fingerprint | null, curve: NamedCurve): Promise<Uint8Array | undefined> {
  const { salt } = token;
  if (wanted?.method !== 'public-key' || salt === null) return undefined;
  for (const handle of await token.find('public', [{ type: CKA.EC_PARAMS, value: parametersOf(curve) }])) {
    const point = (await token.recentFacts(handle, 'public')).numbers?.point;
    const isWanted =
      point?.length && fingerprintOf(wanted.method, salt, spkiFromPoint(curve, point)).value === wanted.value;
    if (isWanted) return point;
  }
  return undefined;
}

/**
 * NSS creates an EC private key only if the template has this attribute with the public key. Unless its point is known,
 * the public key must be on the device already. Returns null if it is not.
 */
export async function nssPublicValue(
  token: Token,
  { id, fingerprint }: Pick<Locator, 'id' | 'fingerprint'>,
  curve: NamedCurve,
  knownPoint?: Uint8Array,
): Promise<Attribute | null> {
  const [sameId] = id === '' || knownPoint !== undefined ? [] : await pointsWithId(token, id, curve);
  const point = knownPoint ?? sameId?.point ?? (await pointWith(token, fingerprint, curve));
  const value = point === undefined ? null : barePoint(curve, point);
  return value === null ? null : { type: CKA.NSS_DB, value };
}
