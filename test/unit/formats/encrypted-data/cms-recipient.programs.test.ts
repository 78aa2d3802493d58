/** Replaces the wrapped data key in messages of `openssl cms`. Then `openssl` opens them with the new key. */
import { execFileSync } from 'node:child_process';
import { constants, createPrivateKey, privateDecrypt, publicEncrypt, randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import {
  cmsRecipients,
  isEnvelopedData,
  replaceEncryptedKey,
} from '../../../../src/formats/encrypted-data/cms-recipient.ts';
import { unwrapKw, wrapKw } from '../../../../src/keys/aes-key-wrap.ts';
import { folderOfFile } from '../../../support/runner/test-folders.ts';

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
