/** Replaces the wrapped data key in messages of `openssl cms`. Then `openssl` opens them with the new key. */

import { execFileSync } from 'node:child_process';
import { constants, createPrivateKey, privateDecrypt, publicEncrypt, randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { derElement, elementsOf } from '../../../../../src/primitives/encoding/der.ts';
import {
  cmsRecipients,
  isEnvelopedData,
  replaceEncryptedKey,
} from '../../../../../src/primitives/formats/encrypted-data/cms-recipient.ts';
import { readDataKeyFile } from '../../../../../src/primitives/formats/encrypted-data/data-key-file.ts';
import { unwrapKw, wrapKw } from '../../../../../src/primitives/keys/aes-key-wrap.ts';
import { folderOfFile } from '../../../../support/runner/test-folders.ts';

const dir = folderOfFile();
const at = (name: string): string => join(dir, name);
const openssl = (...args: readonly string[]): Buffer =>
  execFileSync('openssl', args, { cwd: dir, stdio: ['ignore', 'pipe', 'pipe'], maxBuffer: 1 << 24 });
const content = randomBytes(300_000);

const encrypt = (name: string, ...args: readonly string[]): Buffer => {
  openssl('cms', '-encrypt', '-binary', '-in', 'content', '-outform', 'DER', '-out', name, ...args);
  return readFileSync(at(name));
};

const spliced = (message: Buffer, { head, rest }: ReturnType<typeof replaceEncryptedKey>): void =>
  writeFileSync(at('new'), Buffer.concat([head, message.subarray(rest)]));

beforeAll(() => {
  writeFileSync(at('content'), content);
  for (const [name, bits] of [
    ['old', 2048],
    ['new', 3072],
  ] as const)
    openssl(
      'req',
      '-x509',
      '-newkey',
      `rsa:${bits}`,
      '-nodes',
      '-keyout',
      `${name}.key`,
      '-out',
      `${name}.crt`,
      '-subj',
      `/CN=${name}`,
    );
});

describe('a data key under a secret key', () => {
  const oldKey = randomBytes(16);
  const newKey = randomBytes(32);

  test.each([['-aes-256-cbc'], ['-aes-128-cbc', '-stream'], ['-aes-256-gcm']])(
    'is wrapped again (%s)',
    (...options) => {
      const id = ['-secretkey', oldKey.toString('hex'), '-secretkeyid', '0a0b'];
      const message = encrypt('kek', ...options, ...id);
      const head = message.subarray(0, 1000);
      expect(isEnvelopedData(head)).toBe(true);
      const recipients = cmsRecipients(head);
      if (typeof recipients === 'string') throw new Error(recipients);
      expect(recipients).toMatchObject([{ algorithm: 'aes-kw', keyId: Buffer.from('0a0b', 'hex') }]);
      const [recipient] = recipients;
      const dataKey = unwrapKw(oldKey, recipient?.bytes ?? Buffer.alloc(0));
      if (recipient === undefined || dataKey === null) throw new Error('the data key was not found');
      const result = replaceEncryptedKey(head, recipient, wrapKw(newKey, dataKey) ?? Buffer.alloc(0), 256);
      spliced(message, result);
      expect(result.head.length).toBe(result.rest);
      const opened = openssl(
        'cms',
        '-decrypt',
        '-binary',
        '-inform',
        'DER',
        '-in',
        'new',
        '-secretkey',
        newKey.toString('hex'),
        '-secretkeyid',
        '0a0b',
      );
      expect(opened.equals(content)).toBe(true);
    },
  );
});

describe('a data key under an RSA key', () => {
  const OAEP = ['-keyopt', 'rsa_padding_mode:oaep'];
  test.each([
    ['rsa-pkcs1', []],
    ['rsa-pkcs1', ['-stream']],
    ['rsa-oaep-sha1', OAEP],
    ['rsa-oaep-sha256', [...OAEP, '-keyopt', 'rsa_oaep_md:sha256', '-keyopt', 'rsa_mgf1_md:sha256']],
  ] as const)('can be wrapped with a longer key, and all elements around it grow (%s %j)', (algorithm, options) => {
    const message = encrypt('rsa', '-aes-256-cbc', '-recip', 'old.crt', ...options);
    const recipients = cmsRecipients(message.subarray(0, 2000));
    const recipient = typeof recipients === 'string' ? undefined : recipients[0];
    if (recipient === undefined) throw new Error(String(recipients));
    expect(recipient).toMatchObject({ algorithm, keyId: null });
    const how =
      algorithm === 'rsa-pkcs1'
        ? { padding: constants.RSA_PKCS1_PADDING }
        : { padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: algorithm.slice('rsa-oaep-'.length) };
    // Node.js refuses PKCS#1 v1.5 in some versions, so openssl decrypts it.
    writeFileSync(at('wrapped'), recipient.bytes);
    const dataKey =
      algorithm === 'rsa-pkcs1'
        ? openssl('pkeyutl', '-decrypt', '-inkey', 'old.key', '-in', 'wrapped')
        : privateDecrypt({ key: createPrivateKey(readFileSync(at('old.key'))), ...how }, recipient.bytes);
    const encrypted = publicEncrypt({ key: readFileSync(at('new.crt')), ...how }, dataKey);
    spliced(message, replaceEncryptedKey(message.subarray(0, 2000), recipient, encrypted, 3072));
    const opened = openssl('cms', '-decrypt', '-binary', '-inform', 'DER', '-in', 'new', '-inkey', 'new.key');
    expect(opened.equals(content)).toBe(true);
    expect(readFileSync(at('new')).subarray(-290_000).equals(message.subarray(-290_000))).toBe(true);
  });

  const read = (message: Buffer) => readDataKeyFile(message.subarray(0, 2000), message.length, []);
  const isOpened = (message: Buffer): boolean => {
    writeFileSync(at('new'), message);
    return openssl('cms', '-decrypt', '-binary', '-inform', 'DER', '-in', 'new', '-inkey', 'old.key').equals(content);
  };

  /** In a streamed message, no length around the set of recipients has to change. */
  function withRecipients(change: (recipient: Uint8Array) => Uint8Array): Buffer {
    const message = encrypt('streamed', '-stream', '-aes-256-cbc', '-recip', 'old.crt', ...OAEP);
    const start = message.indexOf(Buffer.of(0x31, 0x82));
    const end = start + 4 + message.readUInt16BE(start + 2);
    return Buffer.concat([message.subarray(0, start), change(message.subarray(start + 4, end)), message.subarray(end)]);
  }

  test('in BER is refused with a command that makes it readable', () => {
    const message = withRecipients((recipient) => Buffer.concat([Buffer.of(0x31, 0x80), recipient, Buffer.alloc(2)]));
    expect(isOpened(message)).toBe(true);
    const [, command = ''] = /\(BER\); convert it with: openssl (.*)/.exec(String(read(message))) ?? [];
    openssl(...command.replace('NEWFILE', 'der').replace('FILE', 'new').split(' '));
    expect(read(readFileSync(at('der')))).toMatchObject({ algorithm: 'rsa-oaep-sha1' });
  });

  test('may spell out the empty label of OAEP', () => {
    const oid = (last: string) => derElement(0x06, Buffer.from(`2a864886f70d0101${last}`, 'hex'));
    const label = derElement(0xa2, derElement(0x30, oid('09'), derElement(0x04)));
    const oaep = derElement(0x30, oid('07'), derElement(0x30, label));
    const message = withRecipients((recipient) =>
      derElement(0x31, derElement(0x30, ...elementsOf(recipient).with(2, oaep))),
    );
    expect(isOpened(message)).toBe(true);
    expect(read(message)).toMatchObject({ algorithm: 'rsa-oaep-sha1' });
  });

  test.each([
    [
      'another hash for MGF1',
      ['-recip', 'old.crt', ...OAEP, '-keyopt', 'rsa_oaep_md:sha256', '-keyopt', 'rsa_mgf1_md:sha1'],
    ],
    ['with a label', ['-recip', 'old.crt', ...OAEP, '-keyopt', 'rsa_oaep_label:01']],
    ['a password', ['-pwri_password', 'x']],
  ])('is refused with its true cause: %s', (cause, options) => {
    expect(read(encrypt('other', '-aes-256-cbc', ...options))).toMatch(new RegExp(`${cause}.*take it off the list`));
  });

  test('is found for each recipient, except for one with a password', () => {
    const message = encrypt('many', '-aes-256-cbc', '-pwri_password', 'x', '-recip', 'old.crt', '-recip', 'new.crt');
    expect(cmsRecipients(message)).toHaveLength(2);
  });
});

test('a damaged message gives a reason, and other content is not taken for a message', () => {
  const message = encrypt('cut', '-aes-256-cbc', '-recip', 'old.crt');
  expect(cmsRecipients(message.subarray(0, 200))).toBe('it ends before its encrypted data key');
  for (let length = 0; length < 700; length += 1)
    expect(() => cmsRecipients(message.subarray(0, length))).not.toThrow();
  for (let index = 0; index < 300; index += 1) {
    const stubbed = Buffer.from(message.subarray(0, 700));
    stubbed[index] = (stubbed[index] ?? 0) ^ 0x55;
    expect(() => cmsRecipients(stubbed)).not.toThrow();
  }
  expect(isEnvelopedData(randomBytes(40))).toBe(false);
  expect(isEnvelopedData(Buffer.from('308006', 'hex'))).toBe(false);
  expect(isEnvelopedData(Buffer.alloc(0))).toBe(false);
});
