/**
 * Tests the names in CSRs. `openssl` reads them, so the test does not repeat the mistakes of the code.
 */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync, sign } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import {
  identityFromText,
  readRequestInfo,
  requestToSign,
  signedRequest,
  verifiedRequestInfo,
} from '../../../../../src/primitives/formats/certificates/certificate-request.ts';
import { distinguishedName } from '../../../../../src/primitives/formats/certificates/names.ts';

const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });

const identity = (subject: string, names = '') =>
  identityFromText({ subject, names, label: 'pay, 1', attributes: { sign: true, unwrap: true }, isRsa: true });

function shown(subject: string, names = '', form = 'RFC2253,utf8,-esc_msb'): string {
  const toSign = requestToSign(identity(subject, names), publicKey.export({ type: 'spki', format: 'der' }));
  const signature = sign('sha256', toSign, { key: privateKey, dsaEncoding: 'ieee-p1363' });
  const request = signedRequest(toSign, { type: 'ec', hash: 'sha256', signature });
  const args = ['req', '-verify', '-noout', '-text', '-nameopt', form, '-reqopt', 'no_pubkey,no_sigdump'];
  return execFileSync('openssl', args, { input: request, encoding: 'utf8', stdio: 'pipe' });
}

describe('a CSR', () => {
  it.each([
    ['CN=shop.example, O=Example, C=CH', 'CN=shop.example,O=Example,C=CH'],
    ['cn={label} , o="Müller, \\"Söhne\\"" ,dc=example', 'CN=pay\\, 1,O=Müller\\, \\"Söhne\\",DC=example'],
    ['CN=a\\,b\\\\c,emailAddress=a@b.example', 'CN=a\\,b\\\\c,emailAddress=a@b.example'],
    ['CN=C++ library, O=Smith + Sons; Ltd', 'CN=C\\+\\+ library,O=Smith \\+ Sons\\; Ltd'],
    ['CN=#1 shop, O="#12", OU="a" or "b"', 'CN=\\#1 shop,O=\\#12,OU=\\"a\\" or \\"b\\"'],
    ['OID.2.5.4.3=a, 2.5.4.10=#1e0400fc0062, O="\\c3\\bc"', 'CN=a,O=üb,O=ü'],
    ['CN=\\7Blabel} + OU=x', 'CN={label}+OU=x'],
    [`CN=${'x'.repeat(300)}`, `CN=${'x'.repeat(300)}`],
  ])('has the subject %s', (text, expected) => {
    expect(shown(text)).toContain(`Subject: ${expected}\n`);
  });

  it.each([
    '/C=CH/O=Müller AG/CN=東京 🔑',
    '/CN=\uFEFFa\tb\nc',
    '/O=a,b\\+c"d\\\\e<f>g;h=i/CN=\\\\41',
    '/O= a /OU=#b#/CN=  ',
    '/O=ends with \\\\/CN=x\\+O=y',
    '/DC=example/OU=Sales+CN=J. Smith+UID=7',
    '/street=Weg 1/postalCode=8000/SN=Meier/GN=Eva/title=Dr./initials=E/generationQualifier=II/pseudonym=e/dnQualifier=q',
    '/jurisdictionC=CH/jurisdictionST=ZH/jurisdictionL=Zürich/businessCategory=Bank/organizationIdentifier=NTRCH-1/description=d',
  ])('has the subject %j as OpenSSL prints it, byte for byte', (subject) => {
    const key = ['-newkey', 'ed25519', '-nodes', '-keyout', '/dev/null'];
    const request = execFileSync('openssl', ['req', '-new', ...key, '-utf8', '-subj', subject], { stdio: 'pipe' });
    const printing = ['req', '-noout', '-subject', '-nameopt', 'RFC2253'];
    const printed = execFileSync('openssl', printing, { input: request, encoding: 'utf8' }).slice(
      'subject='.length,
      -1,
    );
    const original = readRequestInfo(verifiedRequestInfo(request.toString()) ?? new Uint8Array()).subject;

    expect(Buffer.from(identity(printed).subject)).toEqual(Buffer.from(original));
    expect(shown(printed, '', 'RFC2253')).toContain(`Subject: ${printed}\n`);
    expect(Buffer.from(identity(distinguishedName(original).words).subject)).toEqual(Buffer.from(original));
  });

  it.each(['1.3.6.1.4.1.99999.1=#0C03616263,CN=a', '2.999.340282366920938463463374607431768211455=#13024348'])(
    'has the subject %s with a type that OpenSSL does not know',
    (subject) => expect(shown(subject, '', 'RFC2253')).toContain(`Subject: ${subject}\n`),
  );

  it('has host names, addresses and URIs, and the uses of the key', () => {
    const text = shown(
      'CN=a',
      '*.shop.example, DNS:b, 192.0.2.1, 2001:db8::ff00:1, ::ffff:192.0.2.1, a@b.ch, https://a/b',
    );
    expect(text).toContain(
      'DNS:*.shop.example, DNS:b, IP Address:192.0.2.1, IP Address:2001:DB8:0:0:0:0:FF00:1, IP Address:0:0:0:0:0:FFFF:C000:201, email:a@b.ch, URI:https://a/b',
    );
    expect(text).toMatch(/Key Usage: critical\s+Digital Signature, Key Encipherment\n/);
  });

  it.each([
    ['Example', '', /"Example" is not of the form TYPE=VALUE/],
    ['CN=a,,O=b', '', /empty part/],
    ['CN="a', '', /open quotation mark/],
    ['CN=', '', /TYPE=VALUE/],
    ['/C=CH/CN=a', '', /TYPE=VALUE/],
    ['XX=a', '', /it has the type XX, but keyferry supports only CN, O/],
    ['CN=a, C=Switzerland', '', /country code of two letters, not "Switzerland"/],
    ['CN=a, DC=exämple', '', /DC may not contain all characters/],
    ['CN=M\\FCller', '', /\\FC in "M\\FCller" is not UTF-8/],
    ['CN=M\\C3ller', '', /is not UTF-8/],
    ['CN=CORP\\user', '', /\\u in .* is no escape; write a backslash as/],
    ['CN=a\\', '', /a backslash at its end/],
    ['CN=a;O=b', '', /semicolon in front of O/],
    ['CN=a+XX=b', '', /it has the type XX/],
    ['CN=+O=b', '', /TYPE=VALUE/],
    ['+O=b', '', /TYPE=VALUE/],
    ['CN=#1234', '', /#1234 of CN is not the DER of a character string/],
    ['CN=#0C016', '', /not the DER/],
    ['CN=#0C016162', '', /not the DER/],
    ['CN=#1E0100', '', /not the DER/],
    ['CN=#020101', '', /not the DER/],
    ['3.1=a', '', /3.1 is not an object identifier/],
    ['1.40=a', '', /not an object identifier/],
    ['CN=a', 'two words', /"two words" is not a host name/],
    ['CN=a', 'exämple.ch', /is not a host name/],
  ])('refuses the subject "%s" with the names "%s"', (subject, names, message) => {
    expect(() => identity(subject, names)).toThrow(
      expect.objectContaining({ code: 'argument-invalid', message: expect.stringMatching(message) }),
    );
  });
});

it('takes dollar signs in a label as they are', () => {
  const { subject } = identityFromText({
    subject: 'CN={label}',
    names: '',
    label: "a$&$'",
    attributes: {},
    isRsa: true,
  });
  expect(Buffer.from(subject).toString()).toContain("a$&$'");
});
