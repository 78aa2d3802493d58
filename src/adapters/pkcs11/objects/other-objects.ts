/**
 * Lists the objects of a token besides its keys: certificates, public keys of partners, and data objects. Those that no
 * private key takes along would be lost with the device.
 */

import { createHash } from 'node:crypto';
import type { OtherObject } from '../../../device/adapter.ts';
import { bondsOf, type CertificateBond, ownedThrough } from '../../../device/certificate-owners.ts';
import { allOf, inParallel } from '../../../device/in-parallel.ts';
import { listedObject } from '../../../device/kit/listed-object.ts';
import { certificateFields } from '../../../primitives/formats/certificates/certificate-fields.ts';
import { certificateRole } from '../../../primitives/formats/certificates/certificate-role.ts';
import { nameIn } from '../../../primitives/formats/certificates/certificates.ts';
import { labelHex, labelText } from '../../../primitives/keys/key-record.ts';
import { spkiSha256 } from '../../../primitives/keys/public-key.ts';
import { addTo, groupBy } from '../../../primitives/lists-by-key.ts';
import { hexOf, ulongOf } from '../module/attribute-codec.ts';
import { isGone } from '../module/ckr-errors.ts';
import { CKA, CKO } from '../module/constants.ts';
import type { Handle } from '../module/cryptoki.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { allCertificates, digestOf, isListedCertificate, issuersOnToken } from './certificates.ts';
import { CLASS_WORDS, FailedSearch, listObjectsOf, type SearchedClass } from './class-search.ts';
import { ownersUnder } from './key-certificates.ts';
import { trustObjects } from './nss-trust.ts';
import { type ObjectName, parseName } from './object-index.ts';
import { withOtherMaterial } from './other-material.ts';
import { findSpki, privateKeyOf } from './public-half.ts';

/** Says what to do if the device cannot list a class. */
type OnFailure = (failure: FailedSearch) => void;

const rethrow: OnFailure = (failure) => {
  throw failure;
};

/** Resolves with an empty list after `onFailure` has returned. */
const listOr = <T>(onFailure: OnFailure, list: Promise<readonly T[]>): Promise<readonly T[]> =>
  list.catch((error: unknown) => {
    if (!(error instanceof FailedSearch)) throw error;
    onFailure(error);
    return [];
  });

/** Makes the searches of `allOtherObjects`, which need no index of the keys. */
export async function searchOtherObjects(token: Token): Promise<void> {
  const lists = (['other', 'certificate', 'data'] as const).map((searched) => listObjectsOf(token, searched));
  // `allOtherObjects` searches again for a class that has failed, and reports it.
  await listOr(() => undefined, allOf([allCertificates(token, true), ...lists]));
}

/** Lists everything besides the keys. One entry stands for each class that the device cannot list. */
export async function allOtherObjects(token: Token, salt: Uint8Array | null): Promise<readonly OtherObject[]> {
  // Every verdict about a whole device needs this list.
  if (token.access === 'pin-missing') {
    const problem =
      'the token has a user PIN, and the devices file has none. Without a login, its private objects are hidden.';
    throw token.fail('login-refused', problem, 'Add the PIN to the entry of the device: pin: { env: … }');
  }
  const unlisted = new Map<SearchedClass, OtherObject>();
  const note: OnFailure = ({ searched, words: name }) => {
    const label = labelHex(`unlisted ${CLASS_WORDS[searched]}`);
    unlisted.set(searched, { kind: 'hidden', unlisted: searched, id: '', label, name, digest: null, owners: [] });
  };
  const list = (searched: SearchedClass): Promise<readonly Handle[]> => listOr(note, listObjectsOf(token, searched));
  // Some modules show certificates only to a search for their class.
  const [known, all, certificates, data] = await allOf([
    otherObjects(token, salt, note),
    list('other'),
    list('certificate'),
    list('data'),
  ]);
  const unknown = await unknownObjects(token, salt, [...all, ...certificates], data);
  const failures = [...unlisted].toSorted(([one], [other]) => one.localeCompare(other, 'en'));
  return [
    ...known,
    ...unknown,
    ...failures.map(([, failure]) => failure),
    ...(token.access === 'login-impossible' ? [UNSEEN] : []),
  ];
}

const UNSEEN: OtherObject = {
  kind: 'hidden',
  id: '',
  label: labelHex('private objects'),
  name: 'the private objects of a token that has a user PIN, but accepts no login',
  digest: null,
  owners: [],
};

/** Throws CryptokiError. */
export async function otherObjects(
  token: Token,
  salt: Uint8Array | null,
  onFailure: OnFailure = rethrow,
): Promise<readonly OtherObject[]> {
  await token.ensureIndexed();
  const [stored, data] = await Promise.all([
    listOr(onFailure, oncePerReading(token, 'certificates', certificates)),
    listOr(onFailure, dataObjects(token, salt)),
  ]);
  return [...stored, ...(await oncePerReading(token, 'public keys', lonePublicKeys)), ...data];
}

const LISTS = new Answers<readonly OtherObject[]>();

/** Each plan of a migration asks for these lists, and finding the owner of every object takes long. */
function oncePerReading(
  token: Token,
  name: string,
  list: (token: Token) => Promise<readonly OtherObject[]>,
): Promise<readonly OtherObject[]> {
  const scope = token.cache.shared?.conclusions;
  return scope === undefined ? list(token) : LISTS.get(scope, name, () => list(token));
}

async function lonePublicKeys(token: Token): Promise<readonly OtherObject[]> {
  const privateKeys = new Map<string, Handle[]>();
  const publicKeys: (ObjectName & { readonly handle: Handle })[] = [];
  for (const [name, handle] of token.index.entries()) {
    const object = parseName(name);
    if (object.class === 'private' && object.id !== '') addTo(privateKeys, object.id, handle);
    if (object.class === 'public') publicKeys.push({ ...object, handle });
  }
  const found: OtherObject[] = [];
  const unpaired = await inParallel([...groupBy(publicKeys, ({ id }) => id)], token.parallel, ([id, keys]) =>
    withOtherMaterial(token, keys, privateKeys.get(id) ?? []),
  );
  for (const { handle, id, label } of unpaired.flat()) {
    const half = await findSpki(token, await token.recentFacts(handle, 'public'));
    if ('spki' in half && (await privateKeyOf(token, half.spki)) !== null) continue;
    const content = 'spki' in half && { digest: spkiSha256(half.spki), certifiedKeys: [hexOf(half.spki)] };
    found.push({ kind: 'public-key', id, label, name: nameOf({ label, id }), digest: null, owners: [], ...content });
  }
  return found;
}

const nameOf = ({ label, id }: Pick<ObjectName, 'label' | 'id'>): string =>
  label === '' ? `id ${id === '' ? 'unknown' : id}` : `"${labelText(label) ?? label}"`;

/** The certificate of an issuer belongs to every key whose certificate it has signed. */
async function certificates(token: Token): Promise<OtherObject[]> {
  const bonds = new Map<string, CertificateBond[]>();
  const all = [...(await allCertificates(token, true))];
  await inParallel(all, token.parallel, async ([id, stored]) => {
    for (const owned of await ownersUnder(token, id, stored)) {
      const { certificate, keys } = owned;
      for (const bond of bondsOf(owned)) addTo(bonds, digestOf(certificate), bond);
      for (const issuer of keys.length === 0 ? [] : await issuersOnToken(token, certificate))
        for (const bond of bondsOf(owned, true)) addTo(bonds, digestOf(issuer), bond);
    }
  });
  return all.flatMap(([id, stored]) =>
    stored.map(({ der, label }): OtherObject => {
      const [digest, spki] = [digestOf({ der }), certificateFields(der).publicKey];
      return {
        kind: 'certificate',
        id,
        label,
        name: label === '' ? nameIn({ der }) : `${nameOf({ label, id: '' })} (${nameIn({ der })})`,
        digest,
        role: certificateRole(der),
        publicKey: spkiSha256(spki),
        ...ownedThrough(bonds.get(digest)),
        ...(!bonds.has(digest) && { certifiedKeys: [hexOf(spki)] }),
      };
    }),
  );
}

async function dataObjects(token: Token, salt: Uint8Array | null): Promise<readonly OtherObject[]> {
  const handles = await listObjectsOf(token, 'data');
  return await inParallel(handles, token.parallel, async (handle): Promise<OtherObject> => {
    const attributes = await token.read(handle, [CKA.LABEL, CKA.APPLICATION]);
    const [label = '', id = ''] = attributes.map((attribute) => hexOf(attribute?.value ?? null));
    const text = label || id;
    const name = text === '' ? 'one without a name' : `"${labelText(text) ?? text}"`;
    const digest = salt === null ? null : await contentDigest(token, handle, salt);
    return { kind: 'data', id, label, name, digest, owners: [] };
  });
}

/** Applications keep secrets in data objects, so the content is wiped here. Returns null if the token hides it. */
async function contentDigest(token: Token, handle: Handle, salt: Uint8Array): Promise<string | null> {
  const [content] = await token.read(handle, [CKA.VALUE]);
  const value = content?.value ?? null;
  if (value === null) return null;
  const digest = createHash('sha256').update(salt).update(value).digest('hex');
  value.fill(0);
  return digest;
}

/** CKO_HW_FEATURE, CKO_MECHANISM and CKO_PROFILE describe the device, and hold nothing of its users. */
const DEVICE_CLASSES: readonly number[] = [5, 7, 9];
const KEY_CLASSES: readonly number[] = [CKO.PUBLIC_KEY, CKO.PRIVATE_KEY, CKO.SECRET_KEY];

/**
 * Lists the objects that keyferry cannot copy: certificates that are not X.509, domain parameters, OTP keys, and the
 * classes of vendors. A certificate or data object that the search for its class has missed is listed here too. Call it
 * after `otherObjects`. Throws CryptokiError.
 */
async function unknownObjects(
  token: Token,
  salt: Uint8Array | null,
  all: readonly Handle[],
  data: readonly Handle[],
): Promise<readonly OtherObject[]> {
  const handles = new Set(all.filter((handle) => !isListedCertificate(token, handle)));
  const trust = await trustObjects(token, salt);
  for (const handle of [...data, ...trust.handles]) handles.delete(handle);
  for (const [, handle] of token.index.entries()) handles.delete(handle);
  const found = await inParallel([...handles], token.parallel, (handle) =>
    unknownObject(token, handle, salt).catch((error: unknown) => {
      if (isGone(error)) return [];
      throw error;
    }),
  );
  return [...trust.objects, ...found.flat()];
}

async function unknownObject(token: Token, handle: Handle, salt: Uint8Array | null): Promise<readonly OtherObject[]> {
  const attribute = async (type: number) => (await token.read(handle, [type]))[0]?.value ?? null;
  const objectClass = ulongOf(await attribute(CKA.CLASS));
  if (KEY_CLASSES.includes(objectClass) || DEVICE_CLASSES.includes(objectClass)) return [];
  const [label, id] = [hexOf(await attribute(CKA.LABEL)), hexOf(await attribute(CKA.ID))];
  const className = `class 0x${objectClass.toString(16)}`;
  const value = salt === null ? null : await attribute(CKA.VALUE);
  const content = value && Buffer.concat([Buffer.from(className), value]);
  // An object without a label gets one, because people need a name to leave it behind.
  const object = listedObject({ kind: 'other', id, label: label || labelHex(className), owners: [] }, content, salt);
  value?.fill(0);
  content?.fill(0);
  return [object];
}
