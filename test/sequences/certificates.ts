/** A certificate authority that certifies the EC keys of a device. It needs no other process. */
import { generateKeyPairSync } from 'node:crypto';
import { pemBlock } from '../../src/encoding/pem.ts';
import { issueCertificate, nameOf, validityOf } from '../../src/simulators/issue-certificate.ts';
import { readDevice } from './device-keys.ts';
import type { Device, Fixture } from './fixture.ts';
import { labelOf } from './themes.ts';

export const CERTIFICATES = 'certificates/*.pem';

const AUTHORITY = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;

/** Writes a certificate for the EC key that cannot be exported, if the device has a key with its label. */
export function certify(fixture: Fixture, device: Device): void {
  const label = labelOf('fixed-ec');
  const publicKey = readDevice(fixture.path(device)).keys.find((key) => key.label === label)?.publicKey;
  if (!publicKey) return;
  const certificate = issueCertificate({
    subject: nameOf(label),
    issuer: nameOf('Authority'),
    validity: validityOf(new Date('2020-01-01'), new Date('2040-01-01')),
    publicKey,
    // Basic constraints without any right (RFC 5280 §4.2.1.9).
    extensions: [{ oid: '551d13', value: Uint8Array.of(0x30, 0) }],
    signingKey: AUTHORITY,
  });
  fixture.write(`certificates/${label}.pem`, pemBlock('CERTIFICATE', certificate));
}
