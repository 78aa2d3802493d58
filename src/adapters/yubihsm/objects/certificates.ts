/**
 * The certificates of a YubiHSM are opaque X.509 objects. The device connects them with no key, and may have chosen
 * their ids itself. So this file reads the public keys, and src/device/certificate-owners.ts decides.
 */

import { X509Certificate } from 'node:crypto';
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
import type { Certificate, Certificates } from '../../../primitives/formats/certificates/certificates.ts';
import { storedIssuers } from '../../../primitives/formats/certificates/stored-issuers.ts';
import type { KeyRecord, KeyRef } from '../../../primitives/keys/key-record.ts';
import { addTo, groupBy } from '../../../primitives/lists-by-key.ts';
import { getOpaque, unpackedCertificate } from '../commands/objects.ts';
import { ALGORITHM } from '../wire/algorithms.ts';
import { idHex } from '../wire/object-names.ts';
import { OBJECT_TYPE, type ObjectInfo } from '../wire/objects.ts';
import { isNamed, type YubiHsm } from '../yubihsm.ts';
import { spkiOf } from './fingerprints.ts';
import { type HsmObject, kindOf, labelHexOf, objectInWords, whyNotExportable } from './key-model.ts';
import { locate } from './locate.ts';
import { Readings } from './readings.ts';
import { sessionLacks } from './request-checks.ts';
import { rightsText } from './rights.ts';

export const X509 = ALGORITHM['opaque-x509-certificate'];

interface Stored extends Required<Pick<Certificate, 'der' | 'id' | 'label' | 'rights'>> {
  readonly spki: Uint8Array;
  /** DER, in hex. */
  readonly subject: string;
}

interface Key extends PossibleOwner {
  readonly isExportable: boolean;
}

const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

/** The device stores any bytes under this algorithm. Returns null if they are no certificate. */
function parsed(stored: Uint8Array): Pick<Stored, 'der' | 'spki' | 'subject'> | null {
  try {
    const der = new X509Certificate(unpackedCertificate(stored)).raw;
    const { publicKey, subject } = certificateFields(der);
    return { der, spki: publicKey, subject: hexOf(subject) };
  } catch {
    return null;
  }
}

/** Returns null if the object is no certificate, or if this session cannot read it. */
async function readCertificate(hsm: YubiHsm, info: ObjectInfo): Promise<Stored | null> {
  const what = `read the ${objectInWords(info)}`;
  const stored = await hsm.call(getOpaque, { id: info.id }, what).catch((error: unknown) => {
    if (isNamed(error, 'insufficient-permissions')) return null;
    throw error;
  });
  const content = stored && parsed(stored);
  return content && { id: idHex(info.id), label: labelHexOf(info), rights: rightsText(info), ...content };
}

async function readKey(hsm: YubiHsm, info: ObjectInfo): Promise<Key> {
  const key = { info, isHalf: false };
  const isKnownKind = kindOf(info).bits > 0;
  const spki = isKnownKind ? await spkiOf(hsm, key) : null;
  return { id: idHex(info.id), label: labelHexOf(info), spki, isExportable: whyNotExportable(key) === null };
}

const CERTIFICATES = new Readings({ type: OBJECT_TYPE.opaque, algorithm: X509 }, readCertificate);
const KEYS = new Readings({ type: OBJECT_TYPE['asymmetric-key'] }, readKey);

export function forgetCertificates(hsm: YubiHsm): void {
  CERTIFICATES.forget(hsm);
  KEYS.forget(hsm);
}

/** Returns the certificates that this session can read. */
export async function storedCertificates(hsm: YubiHsm): Promise<readonly Stored[]> {
  return sessionLacks(hsm, 'get-opaque') === null ? await CERTIFICATES.all(hsm) : [];
}

interface Owned extends Ownership<Key> {
  readonly stored: Stored;
  issuers(): readonly Stored[];
}

async function withOwners(hsm: YubiHsm): Promise<readonly Owned[]> {
  const all = await storedCertificates(hsm);
  if (all.length === 0) return [];
  const ownersOf = ownersAmong(await KEYS.all(hsm));
  const bySubject = groupBy(all, ({ subject }) => subject);
  return all.map((stored) => {
    const { keys, kind } = ownersOf(stored);
    const issuers = () => storedIssuers(stored.der, (name) => bySubject.get(hexOf(name)) ?? []);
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

/** For export-certificates. */
export async function ownedCertificates(hsm: YubiHsm, ref: KeyRef): Promise<Certificates> {
  const owned = ref.locator.class === 'private' ? ownedBy(await locate(hsm, ref), await withOwners(hsm)) : [];
  const certificates = owned.map(
    ({ stored: { der, id, label, rights }, kind }): Certificate => ({
      der,
      label,
      rights,
      ...(id !== ref.locator.id && { id }),
      ...(kind === 'stray' && { isStray: true }),
    }),
  );
  const above = new Set(owned.flatMap((each) => each.issuers()));
  for (const { stored } of owned) above.delete(stored);
  const issuers = [...above].map(({ der, id, label, rights }) => ({ der, id, label, rights }));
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
  return all.map(({ stored }) => {
    const { id, label, der } = stored;
    const ofLone = bonds.has(stored) ? {} : { certifiedKeys: certifiedKeys.get(stored) };
    return listedObject({ kind: 'certificate', id, label, ...ownedThrough(bonds.get(stored)), ...ofLone }, der, null);
  });
}

type Marks = Pick<KeyRecord, 'isCertificate' | 'isLoneCertificate'>;

/** For one inventory, which has every opaque object. Returns a function that marks the certificates among them. */
export function certificateMarker(hsm: YubiHsm): (info: ObjectInfo) => Promise<Marks> {
  let listed: readonly OtherObject[] | undefined;
  return async (info) => {
    if (info.algorithm !== X509) return {};
    listed ??= await listedCertificates(hsm);
    const certificate = listed.find(({ id }) => id === idHex(info.id));
    if (certificate === undefined) return {};
    return certificate.owners.length > 0 ? { isCertificate: true } : { isCertificate: true, isLoneCertificate: true };
  };
}
