/** Tests what a CSR copies from a certificate of `openssl`, and which answers of a CA count as different. */
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { beforeAll, expect, it } from 'vitest';
import { derElement, TAG } from '../../../../../src/primitives/encoding/der.ts';
import { certificateFields } from '../../../../../src/primitives/formats/certificates/certificate-fields.ts';
import { identityOf } from '../../../../../src/primitives/formats/certificates/certificate-request.ts';
import { changesIn } from '../../../../../src/primitives/formats/certificates/compare-certificate.ts';
import { leftOutExtensions } from '../../../../../src/primitives/formats/certificates/extensions.ts';
import { distinguishedName } from '../../../../../src/primitives/formats/certificates/names.ts';
import { namePart } from '../../../../../src/primitives/formats/certificates/x509-parts.ts';
import { folderOfFile } from '../../../../support/runner/test-folders.ts';

const dir = folderOfFile();
const openssl = (...args: readonly string[]): Buffer => execFileSync('openssl', args, { cwd: dir, stdio: 'pipe' });
beforeAll(() => {
  for (const name of ['one', 'two', 'own'])
    openssl(...`req -x509 -newkey ed25519 -nodes -subj /CN=${name} -keyout ${name}.key -out ${name}.pem`.split(' '));
});

type Fields = Readonly<Record<string, string | null>>;

const OLD: Fields = {
  subject: '/O=Example/CN=Shop',
  issuer: 'one',
  subjectAltName: 'DNS:shop.example,IP:192.0.2.1',
  keyUsage: 'critical,digitalSignature,keyCertSign',
  extendedKeyUsage: 'serverAuth',
  basicConstraints: 'critical,CA:TRUE,pathlen:1',
  nameConstraints: 'critical,permitted;DNS:a.example,permitted;DNS:b.example,excluded;DNS:x.a.example',
  certificatePolicies: '1.2.3.4',
  policyMappings: '1.2.3.4:1.2.3.5',
  policyConstraints: 'critical,requireExplicitPolicy:1',
  inhibitAnyPolicy: 'critical,1',
  tlsfeature: 'status_request',
};

/** Returns the old certificate with these changes. Null removes an extension, or makes it self-signed. */
function certificate(changes: Fields = {}): Uint8Array {
  const { subject, issuer, ...extensions } = { ...OLD, ...changes };
  const signer = issuer ? ['-CA', `${issuer}.pem`, '-CAkey', `${issuer}.key`] : [];
  const added = Object.entries(extensions).flatMap(([name, value]) => (value ? ['-addext', `${name}=${value}`] : []));
  const pem = openssl(
    'req',
    '-x509',
    '-config',
    '/dev/null',
    '-key',
    'own.key',
    '-subj',
    `${subject}`,
    ...signer,
    ...added,
  );
  return new X509Certificate(pem).raw;
}

function differences(answer: Fields, before: Fields = {}): readonly string[] {
  const old = certificate(before);
  const changes = changesIn(certificate(answer), certificateFields(old));
  return changes.map(({ name, text }) => `${name}: ${text}`);
}

it('a CSR copies each restriction exactly, and names only what neither the issuer nor the key owns', () => {
  const old = certificate({
    crlDistributionPoints: 'URI:http://ca.example/crl',
    authorityInfoAccess: 'OCSP;URI:http://ca.example',
    subjectKeyIdentifier: 'hash',
    nsComment: 'text',
    '1.2.840.99999.1': 'critical,DER:0500',
  });
  const { extensions } = certificateFields(old);
  expect(identityOf(old).extensions).toEqual(extensions.slice(0, Object.keys(OLD).length - 2));
  expect(leftOutExtensions(extensions)).toEqual(['Netscape comment', '1.2.840.99999.1 (critical)']);
});

it.each<readonly [Fields, RegExp]>([
  [{ subject: '/CN=Shop' }, /^subject: .*"CN=Shop" instead of "CN=Shop, O=Example"/],
  [{ issuer: 'two' }, /^issuer:two: .*"CN=two" instead of "CN=one"/],
  [{ subject: '/CN=Shop/O=Example' }, /^subject: .*"O=Example, CN=Shop" instead of "CN=Shop, O=Example"/],
  [{ keyUsage: 'digitalSignature,keyCertSign' }, /^restrictions: .* critical flag of the key usage$/],
  [{ basicConstraints: 'CA:TRUE,pathlen:1' }, /^restrictions: .* critical flag of the basic constraints$/],
  [{ '1.2.3.7': 'critical,DER:0500' }, /^restrictions: has the critical extension 1.2.3.7/],
  [{ subjectAltName: null }, /^names: lacks the names shop.example, 192.0.2.1$/],
  [{ keyUsage: 'critical,keyCertSign' }, /^uses: .* digitalSignature$/],
  [{ extendedKeyUsage: 'clientAuth' }, /^uses: .* serverAuth$/],
  [{ basicConstraints: 'critical,CA:FALSE' }, /^uses: .* CA$/],
  [{ basicConstraints: 'critical,CA:TRUE' }, /^restrictions: .* path length$/],
  [{ nameConstraints: 'critical,permitted;DNS:a.example,permitted;DNS:b.example' }, /requested name constraints$/],
  [{ nameConstraints: `${OLD.nameConstraints},permitted;DNS:c.example` }, /requested name constraints$/],
  [{ certificatePolicies: '1.2.3.9' }, /^restrictions: .* certificate policies$/],
  [{ policyMappings: null }, /^restrictions: .* policy mappings$/],
  [{ policyConstraints: 'critical,requireExplicitPolicy:2' }, /^restrictions: .* policy constraints$/],
  [{ inhibitAnyPolicy: '1' }, /^restrictions: .* critical flag of the inhibit anyPolicy$/],
  [{ tlsfeature: null }, /^restrictions: .* TLS features$/],
])('%j is a difference', (answer, difference) => {
  expect(differences(answer)).toEqual([expect.stringMatching(difference)]);
});

it('the right to be a CA is a difference if nobody has asked for it', () => {
  expect(differences({}, { basicConstraints: 'CA:FALSE' })).toEqual([expect.stringMatching(/^restrictions: is a CA/)]);
});

it.each([
  ['timeStamping', /^restrictions: .* critical flag of the extended key usage$/],
  ['critical,timeStamping,codeSigning', /^uses: adds codeSigning/],
])('%s does not replace a critical list of purposes', (extendedKeyUsage, difference) => {
  expect(differences({ extendedKeyUsage }, { extendedKeyUsage: 'critical,timeStamping' })).toEqual([
    expect.stringMatching(difference),
  ]);
});

it("a CSR names Microsoft's template, and the answer may have a newer one", () => {
  const template = { '1.3.6.1.4.1.311.20.2': 'DER:1e020041', '1.3.6.1.4.1.311.21.7': 'DER:300706022a03020164' };
  expect(identityOf(certificate(template)).extensions).toHaveLength(identityOf(certificate()).extensions.length + 2);
  expect(differences({ '1.3.6.1.4.1.311.21.7': 'DER:300706022a03020165' }, template)).toEqual([]);
});

it.each<readonly [Fields, RegExp]>([
  [{ extendedKeyUsage: null }, /^uses: allows only serverAuth,/],
  [{ keyUsage: null }, /^uses: allows only digitalSignature, keyCertSign,/],
  [{ basicConstraints: 'critical,CA:TRUE,pathlen:2' }, /^restrictions: has the path length 1 instead of 2$/],
  [{ basicConstraints: 'critical,CA:TRUE' }, /^restrictions: has the path length 1 instead of an unlimited one$/],
  [{ nameConstraints: null }, /^restrictions: adds name constraints$/],
  [{ nameConstraints: 'permitted;DNS:a.example,permitted;DNS:b.example' }, /^restrictions: has stricter name/],
  [{ policyConstraints: 'requireExplicitPolicy:2' }, /^restrictions: has stricter policy constraints$/],
  [{ inhibitAnyPolicy: null }, /^restrictions: adds inhibit anyPolicy$/],
  [{ tlsfeature: null }, /^restrictions: adds TLS features$/],
])('an old certificate with %j allows more, while a CSR leaves that to the CA', (before, difference) => {
  expect(differences({}, before)).toEqual([expect.stringMatching(difference)]);
  expect(changesIn(certificate(), identityOf(certificate(before)))).toEqual([]);
});

it('the first host names must include the common name', () => {
  const lost = (subject: string) => differences({ subject }, { subject, subjectAltName: null });
  expect(lost('/CN=shop.example')).toEqual([]);
  expect(lost('/CN=mail.example')).toEqual([expect.stringMatching(/^names: .*mail.example/)]);
});

it('the order of lists, case and additional names are no differences', () => {
  const answer = {
    subject: '/O=Example/CN=SHOP',
    subjectAltName: 'IP:192.0.2.1,DNS:www.shop.example,DNS:Shop.Example',
    nameConstraints: 'critical,permitted;DNS:b.example,permitted;DNS:a.example,excluded;DNS:x.a.example',
  };
  expect(differences(answer)).toEqual([]);
});

it('the issuer does not count if the old or the new certificate is self-signed', () => {
  expect([differences({}, { issuer: null }), differences({ issuer: null })]).toEqual([[], []]);
});

it('a name is the same in every string type', () => {
  const formOf = (text: string, tag: number): string =>
    distinguishedName(derElement(TAG.SEQUENCE, namePart('550403', text, tag))).form;
  expect(
    new Set([formOf('ab', TAG.UTF8_STRING), formOf('ab', TAG.PRINTABLE_STRING), formOf('\0a\0b', 0x1e)]).size,
  ).toBe(1);
});
