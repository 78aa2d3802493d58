/** A CMS message names a recipient by its certificate. This file finds the names of the old key and of the new one. */

import { X509Certificate } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { boundDevice } from '../../device/built-in/connection.ts';
import type { FileReading } from '../../device/built-in/file-record.ts';
import { byAge, certificatesIn } from '../../device/certificate-files.ts';
import { refOn } from '../../device/proof/material.ts';
import { certificatesOfKey } from '../../device/returned-certificates.ts';
import { contentOf, derElement, TAG } from '../../primitives/encoding/der.ts';
import { orNull } from '../../primitives/errors/or-error.ts';
import { certificateFields } from '../../primitives/formats/certificates/certificate-fields.ts';
import { readExtension } from '../../primitives/formats/certificates/extensions.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import { askOnce, type KekRun, kekName } from './keks.ts';

/** RFC 5280 §4.2.1.2. */
const SUBJECT_KEY_IDENTIFIER = '551d0e';
const KEY_IDENTIFIER_TAG = 0x80;

/** RFC 5652 §6.2.1: the issuer with the serial number, and the key identifier if the certificate has one. */
function namesOf({ raw }: X509Certificate): readonly Uint8Array[] {
  const { issuer, serial, extensions } = certificateFields(raw);
  const identifiers = extensions.map(readExtension).filter(({ type }) => type === SUBJECT_KEY_IDENTIFIER);
  return [
    derElement(TAG.SEQUENCE, issuer, serial),
    ...identifiers.map(({ value }) => derElement(KEY_IDENTIFIER_TAG, contentOf(value))),
  ];
}

const publicKeyOf = (run: KekRun, key: KeyRef): Promise<Buffer> =>
  askOnce(run, `public key ${kekName(key)}`, async () =>
    Buffer.from(await boundDevice(run, key).device.publicKey(key)),
  );

/** The certificates of the issuers can have the id of the key too. */
async function ownAmong(
  run: KekRun,
  key: KeyRef,
  all: readonly X509Certificate[],
): Promise<readonly X509Certificate[]> {
  if (all.length === 0) return [];
  const publicKey = await publicKeyOf(run, key);
  return all.filter(({ raw }) => publicKey.equals(certificateFields(raw).publicKey));
}

const storedCertificates = (run: KekRun, key: KeyRef): Promise<readonly X509Certificate[]> =>
  askOnce(run, `certificates ${kekName(key)}`, async () => {
    const { certificates } = await certificatesOfKey(boundDevice(run, key), key);
    return await ownAmong(
      run,
      key,
      certificates.map(({ der }) => new X509Certificate(der)),
    );
  });

export async function recipientNames(run: KekRun, key: KeyRef): Promise<readonly Uint8Array[]> {
  return key.locator.type === 'rsa' ? (await storedCertificates(run, key)).flatMap(namesOf) : [];
}

type Keys = Readonly<Record<'oldKey' | 'newKey', KeyRef>>;

const isValidToday = ({ validFrom, validTo }: X509Certificate): boolean =>
  Date.parse(validFrom) <= Date.now() && Date.now() <= Date.parse(validTo);

/** If the new device stores no certificates, they are in the folder of the migration. The newest comes first. */
const newCertificates = (
  run: KekRun,
  { oldKey, newKey }: { readonly oldKey: Pick<KeyRef, 'locator'>; readonly newKey: KeyRef },
): Promise<readonly X509Certificate[]> =>
  askOnce(run, `new certificates ${kekName(newKey)}`, async () => {
    const stored = (await storedCertificates(run, newKey)).filter(isValidToday);
    if (stored.length > 0) return stored.sort(byAge);
    const folders = (run.certificateFolders?.(oldKey.locator.serial) ?? []).filter(existsSync);
    const paths = folders.flatMap((folder) => readdirSync(folder).map((name) => join(folder, name)));
    const all = paths.flatMap((path) => orNull(() => certificatesIn(path)) ?? []);
    return await ownAmong(run, newKey, all.filter(isValidToday).sort(byAge));
  });

/** Returns the name that takes the place of `old`, or undefined if the new key has no certificate. */
export async function newRecipient(run: KekRun, keys: Keys, old: Uint8Array): Promise<Uint8Array | undefined> {
  // The old certificate is also one of a copy.
  if ((await publicKeyOf(run, keys.oldKey)).equals(await publicKeyOf(run, keys.newKey))) return old;
  const isNamed = (each: X509Certificate): boolean => namesOf(each).some((name) => Buffer.compare(name, old) === 0);
  const named = (await storedCertificates(run, keys.oldKey)).find(isNamed);
  const candidates = await newCertificates(run, keys);
  const ofIssuer = candidates.filter(({ issuer }) => issuer === named?.issuer);
  const chosen = ofIssuer.find(({ subject }) => subject === named?.subject) ?? ofIssuer[0] ?? candidates[0];
  const names = chosen === undefined ? [] : namesOf(chosen);
  return names.find(([tag]) => tag === old[0]) ?? names[0];
}

/** Returns null unless a waiting CMS message names a certificate that others have replaced since its rewrap. */
export async function whyOtherRecipient(run: KekRun, { current }: FileReading): Promise<string | null> {
  if (current.state !== 'ready') return null;
  const { original, result } = current.record;
  const holder = [...run.devices.values()].find(({ description }) => description.serial === result.key.serial);
  if (holder === undefined || result.recipient === original.recipient) return null;
  const keys = { oldKey: { locator: original.key }, newKey: refOn(holder, { ...result.key, fingerprint: null }) };
  const names = (await newCertificates(run, keys)).flatMap(namesOf).map((name) => Buffer.from(name).toString('hex'));
  if (names.length === 0 || names.includes(result.recipient ?? '')) return null;
  return 'its CMS recipient is a certificate that the new key no longer has';
}
