/**
 * Tests the names in CSRs. `openssl` reads them, so the test does not repeat the mistakes of the code.
 */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync, sign } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import {
  identityFromText,
  requestToSign,
  signedRequest,
} from '../../../../src/formats/certificates/certificate-request.ts';

const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });

const identity = (subject: string, names = '') =>
  identityFromText({ subject, names, label: 'pay, 1', attributes: { sign: true, unwrap: true }, isRsa: true });

function shown(subject: string, names = ''): string {
  const toSign = requestToSign(identity(subject, names), publicKey.export({ type: 'spki', format: 'der' }));
  const signature = sign('sha256', toSign, { key: privateKey, dsaEncoding: 'ieee-p1363' });
  const request = signedRequest(toSign, { type: 'ec', hash: 'sha256', signature });
  const args = [
    'req',
    '-verify',
    '-noout',
    '-text',
    '-nameopt',
    'RFC2253,utf8,-esc_msb',
    '-reqopt',
    'no_pubkey,no_sigdump',
  ];
  return execFileSync('openssl', args, { input: request, encoding: 'utf8', stdio: 'pipe' });
}

describe('a CSR', () => {
  it.each([
    ['CN=shop.example, O=Example, C=CH', 'CN=shop.example,O=Example,C=CH'],
    ['cn={label} , o="Müller, \\"Söhne\\"" ,dc=example', 'CN=pay\\, 1,O=Müller\\, \\"Söhne\\",DC=example'],
    ['CN=a\\,b\\\\c,emailAddress=a@b.example', 'CN=a\\,b\\\\c,emailAddress=a@b.example'],
    [`CN=${'x'.repeat(300)}`, `CN=${'x'.repeat(300)}`],
  ])('has the subject %s', (text, expected) => {
    expect(shown(text)).toContain(`Subject: ${expected}\n`);
  });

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
