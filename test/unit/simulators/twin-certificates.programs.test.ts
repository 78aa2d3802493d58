import { execFileSync } from 'node:child_process';
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { TwinCertificates } from '../../../src/simulators/twin-certificates.ts';
import { CertificateAuthority } from '../../support/migration/certificate-authority.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const spkiOf = ({ publicKey }: X509Certificate): Uint8Array => publicKey.export({ format: 'der', type: 'spki' });

test('a certificate gets the random key and keeps everything else, and its new issuers have signed it', () => {
  const dir = temporaryFolder();
  try {
    const authority = new CertificateAuthority(join(dir, 'ca'));
    const request = join(dir, 'shop.csr');
    const subject = ['-subj', '/CN=shop.example', '-addext', 'subjectAltName=DNS:shop.example'];
    execFileSync(
      'openssl',
      ['req', '-new', '-newkey', 'rsa:2048', '-nodes', '-keyout', '-', '-out', request, ...subject],
      {
        stdio: 'pipe',
      },
    );
    const pems = authority.issue(request).match(/-----BEGIN.+?-----END CERTIFICATE-----/gs) ?? [];
    const [issuer, leaf, root] = pems.map((pem) => new X509Certificate(pem));
    if (issuer === undefined || leaf === undefined || root === undefined) throw new Error('the chain is incomplete');
    const other = new X509Certificate(new CertificateAuthority(join(dir, 'other')).root);

    const random = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey;
    const pairs = new Map([[hexOf(spkiOf(leaf)), random.export({ format: 'der', type: 'pkcs8' })]]);
    const certificates = new TwinCertificates(
      [issuer, leaf, root, other].map(({ raw }) => raw),
      pairs,
    );
    const twinOf = ({ raw }: X509Certificate) => new X509Certificate(certificates.certificateFor(raw));

    const twin = twinOf(leaf);
    expect(twin.checkPrivateKey(random)).toBe(true);
    const shown = ({ subject, issuer, serialNumber, validFrom, validTo, subjectAltName }: X509Certificate) => {
      return { subject, issuer, serialNumber, validFrom, validTo, subjectAltName };
    };
    expect(shown(twin)).toEqual(shown(leaf));
    expect(twin.verify(twinOf(issuer).publicKey)).toBe(true);
    expect(twinOf(issuer).verify(twinOf(root).publicKey)).toBe(true);
    expect(twinOf(root).verify(twinOf(root).publicKey)).toBe(true);
    // Nothing new depends on this certificate.
    expect(twinOf(other).raw).toEqual(other.raw);
  } finally {
    rmSync(dir, { recursive: true });
  }
});
