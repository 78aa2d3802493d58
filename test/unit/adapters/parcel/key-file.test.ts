import { createPublicKey, generateKeyPairSync } from 'node:crypto';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { keyFileName, type PackedKey, readKeyFile, writeKeyFile } from '../../../../src/adapters/parcel/key-file.ts';
import { ATTRIBUTE_NAMES, type Locator, labelHex } from '../../../../src/primitives/keys/key-record.ts';

const PUBLIC_KEY = createPublicKey(generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey)
  .export({ type: 'spki', format: 'pem' })
  .toString();

const bytes = (length: number, first = 7): Uint8Array => new Uint8Array(length).map((_, index) => index * 5 + first);

const SECRET: PackedKey = {
  class: 'secret',
  key: {
    type: 'aes',
    bits: 256,
    label: labelHex('Payments 2026'),
    id: '01ff',
    attributes: { token: true, private: true, sensitive: true, extractable: true, encrypt: true, decrypt: true },
  },
  mechanism: 'rsa-oaep-sha256',
  wrapped: bytes(256),
  wrappingBytes: 256,
  address: 'ab'.repeat(32),
  publicKey: null,
  certificates: [],
  issuers: [],
  sealed: null,
  fingerprint: { method: 'encrypt-ecb', value: 'cd'.repeat(32) },
  salt: '00ff',
  kcv: 'a1b2c3',
};

const PRIVATE: PackedKey = {
  ...SECRET,
  class: 'private',
  key: {
    type: 'ec',
    bits: 256,
    curve: 'P-256',
    label: labelHex('Signing'),
    id: '02',
    attributes: { private: true, sign: true, verify: false, modifiable: false, wrapWithTrusted: true },
    restrictions: {
      'allowed-mechanisms': '0x1041, 0x1044',
      'unwrap-template': '6201000001000000 01'.replace(' ', ''),
      'wrap-with-trusted': 'true',
      copyable: 'false',
      'start-date': '2026-01-31',
      'end-date': 'not shown',
      modifiable: 'false',
    },
  },
  mechanism: 'rsa-aes-kwp-sha1',
  wrapped: bytes(256 + 144),
  publicKey: { kind: 'public-key', pem: PUBLIC_KEY, name: { label: labelHex('Verifying'), id: '' } },
  certificates: [{ der: bytes(700), label: labelHex('Signing'), id: '03' }],
  issuers: [{ der: bytes(50, 9), label: '', id: '' }],
  fingerprint: { method: 'public-key', value: 'ef'.repeat(32) },
  kcv: null,
};

/** The form of p11wrap. Files like this one are on sticks and in vaults, so every version must read them. */
const SECRET_FILE = `\
Content-Type: application/pkcs11-tools
Grammar-Version: 2.2
Wrapping-Algorithm: oaep/1.0(hash=CKM_SHA256,mgf=CKG_MGF1_SHA256,label="")
CKA_LABEL: "Payments 2026"
CKA_ID: 0x01ff
CKA_CLASS: CKO_SECRET_KEY
CKA_TOKEN: true
CKA_KEY_TYPE: CKK_AES
CKA_PRIVATE: true
CKA_SENSITIVE: true
CKA_ENCRYPT: true
CKA_DECRYPT: true
CKA_EXTRACTABLE: false
#keyferry format: 1
#keyferry type: aes
#keyferry bits: 256
#keyferry attributes: token=true extractable=true
#keyferry wrapped-for: abababababababababababababababababababababababababababababababab
#keyferry salt: 00ff
#keyferry fingerprint: encrypt-ecb cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd
#keyferry kcv: a1b2c3
-----BEGIN WRAPPED KEY-----
BwwRFhsgJSovNDk+Q0hNUldcYWZrcHV6f4SJjpOYnaKnrLG2u8DFys/U2d7j6O3y
9/wBBgsQFRofJCkuMzg9QkdMUVZbYGVqb3R5foOIjZKXnKGmq7C1ur/Eyc7T2N3i
5+zx9vsABQoPFBkeIygtMjc8QUZLUFVaX2RpbnN4fYKHjJGWm6Clqq+0ub7DyM3S
19zh5uvw9fr/BAkOExgdIicsMTY7QEVKT1RZXmNobXJ3fIGGi5CVmp+kqa6zuL3C
x8zR1tvg5erv9Pn+AwgNEhccISYrMDU6P0RJTlNYXWJnbHF2e4CFio+UmZ6jqK2y
t7zBxsvQ1drf5Onu8/j9Ag==
-----END WRAPPED KEY-----
#keyferry end: e1c9c93751808a45880ba4d3b43c05527aeaf414e534cd0c69b7510561faf1ae
`;

describe('a key file', () => {
  it('has the same form in every version', () => {
    expect(writeKeyFile(SECRET).replaceAll(/^# .*\n/gm, '')).toBe(SECRET_FILE);
    expect(readKeyFile(SECRET_FILE)).toEqual(SECRET);
  });

  it('gives back everything that was written', () => {
    expect(readKeyFile(writeKeyFile(SECRET))).toEqual(SECRET);
    expect(readKeyFile(writeKeyFile(PRIVATE))).toEqual(PRIVATE);
  });

  it('gives back any label, id, attributes and certificates', () => {
    const hex = fc.uint8Array({ maxLength: 60 }).map((each) => Buffer.from(each).toString('hex'));
    const label = fc.oneof(hex, fc.string().map(labelHex), fc.constant(labelHex('"\nCKA_SIGN: true\n#')));
    const attributes = fc.record(Object.fromEntries(ATTRIBUTE_NAMES.map((name) => [name, fc.boolean()])), {
      requiredKeys: [],
    });
    const certificate = fc.record(
      { der: fc.uint8Array({ minLength: 1, maxLength: 200 }), label, id: hex },
      { requiredKeys: ['der', 'label'] },
    );
    const certificates = fc.array(certificate, { maxLength: 3 });
    fc.assert(
      fc.property(label, hex, attributes, certificates, (anyLabel, id, anyAttributes, anyCertificates) => {
        for (const each of [SECRET, PRIVATE]) {
          const key = { ...each.key, label: anyLabel, id, attributes: anyAttributes };
          const packed = { ...each, key, certificates: anyCertificates, issuers: anyCertificates };
          expect(readKeyFile(writeKeyFile(packed))).toEqual(packed);
        }
      }),
      { seed: 20261222, numRuns: 100 },
    );
  });
});

/** Reads what the function makes of the file, and returns the message. The file must be refused. */
function problemOf(change: (text: string) => string | Uint8Array, packed = PRIVATE): string {
  const text = writeKeyFile(packed);
  const changed = change(text);
  expect(changed, 'the test must change the file').not.toBe(text);
  try {
    readKeyFile(changed, 'signing.wrap');
  } catch (error) {
    expect(error).toMatchObject({ code: 'data-invalid', outcome: 'not-applied', scope: 'item' });
    return (error as Error).message;
  }
  return 'the file was read';
}

const lineOf = (start: string): number =>
  writeKeyFile(PRIVATE)
    .split('\n')
    .findIndex((each) => each.startsWith(start)) + 1;

describe('a key file that somebody has saved again', () => {
  const utf16 = (text: string): Uint8Array => new Uint8Array(Buffer.from(`\ufeff${text}`, 'utf16le'));
  const saved: Readonly<Record<string, (text: string) => string | Uint8Array>> = {
    'with the line ends of Windows': (text) => text.replaceAll('\n', '\r\n'),
    'with a byte order mark': (text) => `\ufeff${text}`,
    'as bytes with a byte order mark': (text) => new Uint8Array(Buffer.from(`\ufeff${text}`)),
    'with blank lines and blanks': (text) => `\n${text.replaceAll('\n', ' \n')}\n\n`,
    'without the last line end': (text) => text.trimEnd(),
    'as UTF-16': utf16,
    'as big-endian UTF-16': (text) => new Uint8Array(Buffer.from(utf16(text)).swap16()),
    'with a comment': (text) => text.replace('CKA_ID', '# Checked on 3 May: äöü\nCKA_ID'),
  };
  for (const [how, save] of Object.entries(saved))
    it(`is read ${how}`, () => expect(readKeyFile(save(writeKeyFile(PRIVATE)))).toEqual(PRIVATE));

  it('is refused if it is UTF-16 that does not say so', () => {
    const problem = problemOf((text) => new Uint8Array(Buffer.from(text, 'utf16le')));
    expect(problem).toBe('signing.wrap: it contains zero bytes, as UTF-16 does. Nothing was changed.');
  });
});

describe('a damaged key file', () => {
  it('is refused wherever it is cut off', () => {
    for (const packed of [SECRET, PRIVATE]) {
      const { length } = writeKeyFile(packed).trimEnd();
      for (let at = 0; at < length; at += 29)
        expect(
          problemOf((text) => text.slice(0, at), packed),
          `cut off at ${at}`,
        ).toMatch(/Nothing was changed\.$/);
    }
    const inside = writeKeyFile(PRIVATE).indexOf('-----END INNER');
    expect(problemOf((text) => text.slice(0, inside))).toContain(
      `line ${lineOf('-----END INNER') - 1}: the file is cut off after this line`,
    );
    const end = lineOf('#keyferry end');
    expect(problemOf((text) => text.slice(0, text.indexOf('#keyferry end')))).toContain(
      `line ${end - 1}: the file is cut off after this line`,
    );
  });

  it('is refused if any character has changed', () => {
    const text = writeKeyFile(PRIVATE);
    const start = text.indexOf('Content-Type');
    for (let at = start; at < text.length - 1; at += 31) {
      const other = text[at] === 'A' ? 'B' : 'A';
      if (/\s/.test(text[at] ?? '')) continue;
      expect(
        problemOf((each) => each.slice(0, at) + other + each.slice(at + 1)),
        `changed at ${at}`,
      ).toMatch(/^signing\.wrap/);
    }
  });

  const causes: readonly [string, (text: string) => string, string][] = [
    [
      'an unknown mechanism',
      (text) => text.replace('rfc5649', 'rfc9999'),
      `line ${lineOf('Wrapping')}: keyferry does not know this way of wrapping a key`,
    ],
    [
      'a missing block',
      (text) => text.replace(/-----BEGIN OUTER[\s\S]*END OUTER WRAPPED KEY-----\n/, ''),
      ': the block OUTER WRAPPED KEY is missing',
    ],
    [
      'a changed block',
      (text) => text.replace(/(?<=BEGIN INNER WRAPPED KEY-----\n)../, 'zz'),
      ': its checksum does not fit',
    ],
    [
      'a second value',
      (text) => text.replace('CKA_SIGN: true', 'CKA_SIGN: true\nCKA_SIGN: false'),
      `line ${lineOf('CKA_SIGN') + 1}: CKA_SIGN is already in line ${lineOf('CKA_SIGN')}`,
    ],
    ['a missing value', (text) => text.replace(/CKA_CLASS.*\n/, ''), ': the line CKA_CLASS is missing'],
    [
      'an unknown attribute',
      (text) => text.replace('CKA_SIGN:', 'CKA_SING:'),
      `line ${lineOf('CKA_SIGN')}: keyferry does not know CKA_SING`,
    ],
    [
      'another type',
      (text) => text.replace('CKK_EC', 'CKK_RSA'),
      `line ${lineOf('CKA_KEY_TYPE')}: this type is not the one in the notes`,
    ],
    ['a later format', (text) => text.replace('format: 1', 'format: 2'), ': a newer version of keyferry wrote it'],
    ['a second key', (text) => text + text, 'this line comes after the end of the key'],
    ['no notes', (text) => text.replaceAll(/^#keyferry .*\n/gm, ''), 'keyferry did not write this file'],
    ['other content', () => '{"kty":"oct"}', 'line 1: keyferry did not write this file'],
    ['a huge size', (text) => text + '\n'.repeat(2 ** 20), ': it is larger than 1048576 bytes'],
  ];
  for (const [cause, change, problem] of causes)
    it(`names ${cause}`, () => expect(problemOf(change)).toContain(`${problem}`));
});

describe('writing a key file', () => {
  it('leaves out fingerprint and check value of secrets that people can guess', () => {
    for (const [type, algorithm] of [
      ['generic-secret'],
      ['other', 'hmac-sha256'],
      ['other', 'ckk-0x80000001'],
    ] as const) {
      const packed = { ...SECRET, key: { ...SECRET.key, type, algorithm } };
      const text = writeKeyFile(packed);
      expect(text).not.toContain(packed.fingerprint?.value);
      expect(text).not.toContain(packed.kcv);
      expect(readKeyFile(text)).toEqual({ ...packed, fingerprint: null, kcv: null });
    }
  });

  it('refuses values that would add a line, and wrapped bytes of another length', () => {
    const refused: readonly Partial<PackedKey>[] = [
      { address: 'ab\nCKA_SIGN: true' },
      { key: { ...SECRET.key, algorithm: 'a\rb' } },
      { wrapped: bytes(255) },
      { mechanism: 'rsa-aes-kwp-sha1' },
      { mechanism: 'rsa-aes-kwp-sha1', wrapped: bytes(256 + 23) },
      { certificates: [{ der: new Uint8Array(2 ** 20), label: '' }] },
    ];
    for (const change of refused)
      expect(() => writeKeyFile({ ...SECRET, ...change })).toThrow(
        expect.objectContaining({ code: 'argument-invalid' }),
      );
  });
});

describe('the name of a key file', () => {
  const locator: Locator = {
    serial: '1',
    class: 'secret',
    type: 'aes',
    id: '01',
    label: labelHex('Müller & Söhne: 2026/27'),
    fingerprint: { method: 'digest', value: '00' },
  };

  it('can be stored on FAT', () => {
    expect(keyFileName(locator)).toMatch(/^muller-sohne-2026-27-[0-9a-f]{12}\.wrap$/);
    expect(keyFileName({ ...locator, label: labelHex(`${'x'.repeat(39)}-y`) })).toMatch(/^x{39}-[0-9a-f]{12}\.wrap$/);
    for (const label of ['', labelHex('密钥'), 'ff'])
      expect(keyFileName({ ...locator, label })).toMatch(/^key-[0-9a-f]{12}\.wrap$/);
    expect(keyFileName({ ...locator, label: labelHex('CON') })).toMatch(/^con-[0-9a-f]{12}\.wrap$/);
  });

  it('is different for different keys', () => {
    const others: readonly Partial<Locator>[] = [
      {},
      { serial: '2' },
      { id: '02' },
      { label: labelHex('muller sohne 2026 27') },
      { fingerprint: { method: 'digest', value: '01' } },
    ];
    expect(new Set(others.map((other) => keyFileName({ ...locator, ...other }))).size).toBe(others.length);
  });

  it('says nothing about the value of a secret that people can guess', () => {
    const secret = { ...locator, type: 'generic-secret' } as const;
    expect(keyFileName({ ...secret, fingerprint: { method: 'digest', value: '01' } })).toBe(keyFileName(secret));
    expect(keyFileName(secret, 2)).not.toBe(keyFileName(secret));
  });
});
