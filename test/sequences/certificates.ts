/** A certificate authority that certifies the EC keys of a device. It needs no other process. */
import { generateKeyPairSync, type KeyObject, X509Certificate } from 'node:crypto';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { pemBlock } from '../../src/encoding/pem.ts';
import { issueCertificate, nameOf, validityOf } from '../../src/simulators/issue-certificate.ts';
import type { Device, Fixture } from './fixture.ts';
import { originOf } from './themes.ts';

export const CERTIFICATES = 'certificates/*.pem';

const AUTHORITY = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;

/** Returns the certificate in PEM. */
export function certificateFor(label: string, publicKey: KeyObject): string {
  const certificate = issueCertificate({
    subject: nameOf(label),
    issuer: nameOf('Authority'),
    validity: validityOf(new Date('2020-01-01'), new Date('2040-01-01')),
    publicKey,
    // Basic constraints without any right (RFC 5280 §4.2.1.9).
    extensions: [{ oid: '551d13', value: Uint8Array.of(0x30, 0) }],
    signingKey: AUTHORITY,
  });
  return pemBlock('CERTIFICATE', certificate);
}

export function removeCertificates(fixture: Fixture): void {
  for (const name of readdirSync(fixture.path('certificates'))) rmSync(fixture.path('certificates', name));
}

/** True if a file in the folder certifies this key. That counts for a store that holds no certificates. */
export const isCertifiedByFile = (fixture: Fixture, publicKey: KeyObject | null): boolean =>
  publicKey !== null &&
  readdirSync(fixture.path('certificates')).some((name) =>
    new X509Certificate(readFileSync(fixture.path('certificates', name))).publicKey.equals(publicKey),
  );

/** Fills the folder with a certificate for each key of the device that stands for the non-exportable EC key. */
export function certify(fixture: Fixture, device: Device): void {
  removeCertificates(fixture);
  // The versions of a key in Vault have one label.
  for (const [index, { label, publicKey }] of fixture.read(device).keys.entries())
    if (publicKey !== null && originOf(label) === 'fixed-ec')
      fixture.write(`certificates/${label}-${index}.pem`, certificateFor(label, publicKey));
}
