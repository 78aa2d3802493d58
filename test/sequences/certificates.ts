/** A certificate authority that certifies the EC keys of a device. It needs no other process. */
import { generateKeyPairSync, type KeyObject, X509Certificate } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { requestIn } from '../../src/device/certificate-files.ts';
import { pemBlock } from '../../src/primitives/encoding/pem.ts';
import type { RequestInfo } from '../../src/primitives/formats/certificates/certificate-request.ts';
import { readExtension } from '../../src/primitives/formats/certificates/extensions.ts';
import { issueCertificate, nameOf, validityOf } from '../../src/simulators/issue-certificate.ts';
import type { Device, Fixture } from './fixture.ts';
import { originOf } from './themes.ts';

export const CERTIFICATES = 'certificates/*.pem';

const AUTHORITY = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;

/** Basic constraints without any right (RFC 5280 §4.2.1.9). */
const NO_AUTHORITY = { type: '551d13', isCritical: false, value: Uint8Array.of(0x30, 0) };

/** Returns the certificate in PEM. It has the subject and the extensions of the request, if there is one. */
export function certificateFor(label: string, publicKey: KeyObject, request?: RequestInfo): string {
  const copied = request?.extensions.map(readExtension) ?? [];
  const extensions = copied.some(({ type }) => type === NO_AUTHORITY.type) ? copied : [...copied, NO_AUTHORITY];
  const certificate = issueCertificate({
    subject: request?.subject ?? nameOf(label),
    issuer: nameOf('Authority'),
    validity: validityOf(new Date('2020-01-01'), new Date('2040-01-01')),
    publicKey,
    extensions: extensions.map(({ type, isCritical, value }) => ({ oid: type, isCritical, value })),
    signingKey: AUTHORITY,
  });
  return pemBlock('CERTIFICATE', certificate);
}

/** Leaves the files that keyferry has written for moved keys, whose names end in a digest. */
export function removeCertificates(fixture: Fixture): void {
  for (const name of readdirSync(fixture.path('certificates')))
    if (!/-[0-9a-f]{12}\.pem$/.test(name)) rmSync(fixture.path('certificates', name));
}

/** True if a file in the folder certifies this key. That counts for a store that holds no certificates. */
export const isCertifiedByFile = (fixture: Fixture, publicKey: KeyObject | null): boolean =>
  publicKey !== null &&
  readdirSync(fixture.path('certificates')).some((name) =>
    new X509Certificate(readFileSync(fixture.path('certificates', name))).publicKey.equals(publicKey),
  );

/** Fills the folder with a certificate for each key of the device that stands for one of these old keys. */
export function certify(fixture: Fixture, device: Device, pairs: readonly string[] = ['fixed-ec']): void {
  removeCertificates(fixture);
  // The versions of a key in Vault have one label.
  for (const [index, { label, publicKey }] of fixture.read(device).keys.entries()) {
    if (publicKey === null) continue;
    const request = requestOf(fixture, publicKey);
    // A second migration replaces `ec` too, unless the first one has left it exportable.
    const isReplaced = originOf(label) === 'ec' && request !== undefined;
    if (isReplaced || pairs.includes(originOf(label)))
      fixture.write(`certificates/${label}-${index}.pem`, certificateFor(label, publicKey, request));
  }
}

function requestOf(fixture: Fixture, publicKey: KeyObject): RequestInfo | undefined {
  const spki = publicKey.export({ type: 'spki', format: 'der' });
  const names = existsSync(fixture.path('requests')) ? readdirSync(fixture.path('requests')) : [];
  return names
    .flatMap((name) => requestIn(fixture.path('requests', name)) ?? [])
    .find((request) => spki.equals(request.spki));
}
