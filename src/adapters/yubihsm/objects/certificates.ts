/**
 * The certificates of a YubiHSM are opaque X.509 objects. The device connects them with no key, and may have chosen
 * their ids itself. So this file reads the public keys, and src/device/certificate-owners.ts decides.
 */

import { hash } from 'node:crypto';
import type { OtherObject } from '../../../device/adapter.ts';
import {
  bondsOf,
  type CertificateBond,
  type Ownership,
  ownedThrough,
  ownersAmong,
  type PossibleOwner,
} from '../../../device/certificate-owners.ts';
import { listedObject } from '../../../device/kit/listed-object.ts';
import { certificateFields } from '../../../primitives/formats/certificates/certificate-fields.ts';
import { type Certificate, type Certificates, nameIn } from '../../../primitives/formats/certificates/certificates.ts';
import { storedIssuers } from '../../../primitives/formats/certificates/stored-issuers.ts';
import { type KeyRecord, type KeyRef, labelHex, type Pkcs11Name } from '../../../primitives/keys/key-record.ts';
import { addTo, groupBy } from '../../../primitives/lists-by-key.ts';
import { getOpaque } from '../commands/objects.ts';
import { ALGORITHM } from '../wire/algorithms.ts';
import { idHex } from '../wire/object-names.ts';
import { OBJECT_TYPE, type ObjectInfo } from '../wire/objects.ts';
import { isNamed, type YubiHsm } from '../yubihsm.ts';
import { spkiOf } from './fingerprints.ts';
import { type HsmObject, kindOf, labelHexOf, objectInWords, whyNotExportable } from './key-model.ts';
import { locate } from './locate.ts';
import { nameReader } from './meta-objects.ts';
import { splitContent } from './opaque-content.ts';
import { Readings } from './readings.ts';
import { sessionLacks } from './request-checks.ts';
import { rightsText } from './rights.ts';

export const X509 = ALGORITHM['opaque-x509-certificate'];

interface Stored extends Required<Pick<Certificate, 'der' | 'id' | 'label' | 'rights'>> {
  readonly spki: Uint8Array;
  /** DER, in hex. */
  readonly subject: string;
  /** The object, which may hold further certificates. */
  readonly info: ObjectInfo;
  /** Null if the object holds more than certificates. The rest may be a secret, so it goes nowhere. */
  readonly content: Uint8Array | null;
}

interface Key extends PossibleOwner {
  readonly isExportable: boolean;
}

const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

/** Returns nothing if keyferry cannot read the fields of the certificate. */
function parsed(der: Uint8Array): Pick<Stored, 'der' | 'spki' | 'subject'>[] {
  try {
    const { publicKey, subject } = certificateFields(der);
    return [{ der, spki: publicKey, subject: hexOf(subject) }];
  } catch {
    return [];
  }
}

/** Returns null if this session cannot read the object. */
async function readCertificates(hsm: YubiHsm, info: ObjectInfo): Promise<readonly Stored[] | null> {
  const what = `read the ${objectInWords(info)}`;
  const stored = await hsm.call(getOpaque, { id: info.id }, what).catch((error: unknown) => {
    if (isNamed(error, 'insufficient-permissions')) return null;
    throw error;
  });
  if (stored === null) return null;
  const { certificates, hasMore } = splitContent(stored);
  const readable = certificates.flatMap(parsed);
  const content = hasMore || readable.length < certificates.length ? null : stored;
  const object = { id: idHex(info.id), label: labelHexOf(info), rights: rightsText(info), info, content };
  return readable.map((each) => ({ ...object, ...each }));
}

async function readKey(hsm: YubiHsm, info: ObjectInfo): Promise<Key> {
  const key = { info, isHalf: false };
  const isKnownKind = kindOf(info).bits > 0;
  const spki = isKnownKind ? await spkiOf(hsm, key) : null;
  return { id: idHex(info.id), label: labelHexOf(info), spki, isExportable: whyNotExportable(key) === null };
}

const CERTIFICATES = new Readings({ type: OBJECT_TYPE.opaque, algorithm: X509 }, readCertificates);
const KEYS = new Readings({ type: OBJECT_TYPE['asymmetric-key'] }, readKey);

export function forgetCertificates(hsm: YubiHsm): void {
  CERTIFICATES.forget(hsm);
  KEYS.forget(hsm);
}

/** Returns the certificates that this session can read. */
export async function storedCertificates(hsm: YubiHsm): Promise<readonly Stored[]> {
  return sessionLacks(hsm, 'get-opaque') === null ? (await CERTIFICATES.all(hsm)).flat() : [];
}

interface Owned extends Ownership<Key> {
  readonly stored: Stored;
  /** Its issuers, and everything that shares an object with it or with them. */
  issuers(): readonly Stored[];
}

async function withOwners(hsm: YubiHsm): Promise<readonly Owned[]> {
  const all = await storedCertificates(hsm);
  if (all.length === 0) return [];
  const ownersOf = ownersAmong(await KEYS.all(hsm));
  const bySubject = groupBy(all, ({ subject }) => subject);
  const byObject = groupBy(all, ({ id }) => id);
  const beside = ({ id }: Stored): readonly Stored[] => byObject.get(id) ?? [];
  // An object goes by the certificates of keys in it, or else by its first one. The others come along with those.
  const isOwn = (stored: Stored): boolean => ownersOf(stored).kind === 'own';
  const leads = (stored: Stored): boolean =>
    isOwn(stored) || (beside(stored)[0] === stored && !beside(stored).some(isOwn));
  return all.filter(leads).map((stored) => {
    const { keys, kind } = ownersOf(stored);
    const issuers = (): readonly Stored[] => {
      // Each of several chains may have its own copy of an issuer, and the copy in the same object comes first.
      const withSubject = (name: Uint8Array): readonly Stored[] =>
        (bySubject.get(hexOf(name)) ?? []).toSorted((a, b) => Number(b.id === stored.id) - Number(a.id === stored.id));
      const chain = storedIssuers(stored.der, withSubject);
      return [...new Set([...chain, ...[stored, ...chain].flatMap(beside)])].filter((each) => each !== stored);
    };
    // A stray certificate needs a decision of its own if the key with its id cannot take it anywhere.
    return { stored, kind, keys: keys.filter(({ isExportable }) => kind === 'own' || isExportable), issuers };
  });
}

function ownedBy({ info }: HsmObject, all: readonly Owned[]): readonly Owned[] {
  if (info.type !== OBJECT_TYPE['asymmetric-key']) return [];
  return all.filter(({ keys }) => keys.some(({ id }) => id === idHex(info.id)));
}

/** Returns the certificates with the public key of this key, under any id. */
export async function certificatesOf(hsm: YubiHsm, key: HsmObject): Promise<readonly Stored[]> {
  return ownedBy(key, await withOwners(hsm)).flatMap(({ stored, kind }) => (kind === 'own' ? stored : []));
}

const withObject = (
  { der, id, label, rights, content }: Stored,
  name: Pkcs11Name | undefined,
  keyId?: string,
): Certificate => ({
  der,
  rights,
  label: name?.label ?? label,
  opaque: { ...(id !== keyId && { id }), label, content: content ?? der, name },
});

/** For export-certificates. Each certificate has the name that Yubico's PKCS#11 module shows. */
export async function ownedCertificates(hsm: YubiHsm, ref: KeyRef): Promise<Certificates> {
  const key = ref.locator.class === 'private' ? await locate(hsm, ref) : null;
  const owned = key === null ? [] : ownedBy(key, await withOwners(hsm));
  if (key === null || owned.length === 0) return { kind: 'certificates', certificates: [] };
  const [nameOf, all] = [await nameReader(hsm), await storedCertificates(hsm)];
  const keyIds = [ref.locator.id, nameOf(key.info)?.id];
  const certificates = owned.map(({ stored, kind }): Certificate => {
    const name = nameOf(stored.info);
    const id = name?.id ?? stored.id;
    return {
      ...withObject(stored, name, ref.locator.id),
      ...(!keyIds.includes(id) && { id }),
      ...(kind === 'stray' && { isStray: true }),
    };
  });
  const above = new Set(owned.flatMap((each) => each.issuers()));
  for (const { stored } of owned) above.delete(stored);
  const issuers = [...above].map((stored): Certificate => {
    const name = nameOf(stored.info);
    const isAlone = !all.some((other) => other !== stored && other.id === stored.id);
    // With the name of a shared object, applications would take it for the certificate of the key.
    const ownName = () => ({ id: hash('sha256', stored.der).slice(0, 40), label: labelHex(nameIn(stored)) });
    return { ...withObject(stored, name), ...(isAlone ? { id: name?.id ?? stored.id } : ownName()) };
  });
  return { kind: 'certificates', certificates, ...(issuers.length === 0 ? {} : { issuers }) };
}

/** The certificate of an issuer belongs to every key whose certificate it has signed. */
export async function listedCertificates(hsm: YubiHsm): Promise<readonly OtherObject[]> {
  const all = await withOwners(hsm);
  const bonds = new Map<Stored, CertificateBond[]>();
  const certifiedKeys = new Map<Stored, string[]>();
  for (const owned of all)
    for (const link of [owned.stored, ...owned.issuers()]) {
      addTo(certifiedKeys, link, hexOf(owned.stored.spki));
      for (const bond of bondsOf(owned, link !== owned.stored)) addTo(bonds, link, bond);
    }
  const nameOf = all.length === 0 ? undefined : await nameReader(hsm);
  return [...certifiedKeys].map(([stored, keys]) => {
    const { id, label, der } = stored;
    const ofLone = bonds.has(stored) ? {} : { certifiedKeys: keys };
    const listed = listedObject(
      { kind: 'certificate', id, label, ...ownedThrough(bonds.get(stored)), ...ofLone },
      der,
      null,
    );
    const pkcs11Label = all.some((each) => each.stored === stored) ? nameOf?.(stored.info)?.label : undefined;
    return pkcs11Label === undefined ? listed : { ...listed, pkcs11Label };
  });
}

type Marks = Pick<KeyRecord, 'isCertificate' | 'isLoneCertificate'>;

/**
 * For one inventory, which has every opaque object. Returns a function that marks the certificates among them. An
 * object that holds more than certificates gets no mark, and so it needs a decision of its own.
 */
export function certificateMarker(hsm: YubiHsm): (info: ObjectInfo) => Promise<Marks> {
  let listed: readonly OtherObject[] | undefined;
  let stored: readonly Stored[] | undefined;
  return async (info) => {
    if (info.algorithm !== X509) return {};
    listed ??= await listedCertificates(hsm);
    const certificate = listed.find(({ id }) => id === idHex(info.id));
    stored ??= await storedCertificates(hsm);
    const isWhole = stored.some((each) => each.info.id === info.id && each.content !== null);
    if (certificate === undefined || !isWhole) return {};
    return certificate.owners.length > 0 ? { isCertificate: true } : { isCertificate: true, isLoneCertificate: true };
  };
}
