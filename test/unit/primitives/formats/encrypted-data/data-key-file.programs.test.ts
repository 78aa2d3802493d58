/** Files with an encrypted data key: a new key is written in the form of the old one. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { behindIv, readDataKeyFile } from '../../../../../src/primitives/formats/encrypted-data/data-key-file.ts';
import { folderOfTest } from '../../../../support/runner/test-folders.ts';

const key = randomBytes(40);
const other = randomBytes(40);
const inLines = (text: string, length: number, end = '\n'): string =>
  (text.match(new RegExp(`.{1,${length}}`, 'g')) ?? []).join(end);

const separated = (bytes: Buffer, separator: string): string =>
  (bytes.toString('hex').match(/../g) ?? []).join(separator);

const FORMS: Readonly<Record<string, (bytes: Buffer) => Buffer | string>> = {
  bytes: (bytes) => bytes,
  hex: (bytes) => bytes.toString('hex'),
  'hex in capitals, with a line end': (bytes) => `${bytes.toString('hex').toUpperCase()}\n`,
  base64: (bytes) => bytes.toString('base64'),
  'base64 in lines': (bytes) => `${inLines(bytes.toString('base64'), 16, '\r\n')}\r\n`,
  'base64 without padding': (bytes) => bytes.toString('base64').replace(/=+$/, ''),
  'base64 with a byte order mark': (bytes) => `\ufeff${bytes.toString('base64')}\r\n`,
  'hex with spaces': (bytes) => `${separated(bytes, ' ')}\n`,
  'hex with colons, in capitals': (bytes) => separated(bytes, ':').toUpperCase(),
  'hex with a prefix': (bytes) => `0x${bytes.toString('hex')}`,
  'hex with a prefix for each byte': (bytes) => `0x${separated(bytes, ', 0x')}`,
  'hex with colons, in lines': (bytes) => inLines(separated(bytes, ':'), 45),
  'base64 between spaces': (bytes) => `  ${bytes.toString('base64')} \n`,
  // The first bytes give characters that only base64url uses.
  base64url: (bytes) => Buffer.concat([Buffer.from('fbff', 'hex'), bytes]).toString('base64url'),
};

test.each(Object.entries(FORMS))('a new data key is written in the form of the old one: %s', (name, form) => {
  const file = Buffer.from(form(key) as string);
  const read = readDataKeyFile(file, file.length, []);
  if (typeof read === 'string') throw new Error(read);
  const prefix = name === 'base64url' ? Buffer.from('fbff', 'hex') : Buffer.alloc(0);
  expect(Buffer.from(read.bytes).equals(Buffer.concat([prefix, key]))).toBe(true);
  const { head, rest } = read.withKey(Buffer.concat([prefix, other]), 256);
  expect(Buffer.from(head).equals(Buffer.from(form(other) as string))).toBe(true);
  expect(rest).toBe(file.length);
});

test('readDataKeyFile says why a file holds no data key', () => {
  const reason = (content: string | Buffer) => readDataKeyFile(Buffer.from(content as string), content.length, []);
  expect(reason('')).toBe('it is empty');
  expect(reason(Buffer.from(`\ufeff${key.toString('base64')}\r\n`, 'utf16le'))).toMatch(/save it as UTF-8/);
  expect(reason(randomBytes(9000))).toMatch(/^it has 9000 bytes, and no encrypted key is so long/);
  expect(reason(`"${key.toString('base64')}"`)).toBe('it is text, but not an encrypted key in hex or base64');
});

test.each(['PEM', 'SMIME'])('a CMS message as text is refused with a command that converts it: %s', (form) => {
  const dir = folderOfTest();
  const openssl = (line: string, input?: string) => execFileSync('sh', ['-c', `openssl ${line}`], { cwd: dir, input });
  const password = '-pwri_password example';
  openssl(`cms -encrypt -aes256 ${password} -outform ${form} -out message`, 'hello');
  const file = readFileSync(join(dir, 'message'));
  const [, command = 'false'] =
    /convert it with: openssl (.*)$/.exec(String(readDataKeyFile(file, file.length, []))) ?? [];
  openssl(command.replace('NEWFILE', 'message.der').replace('FILE', 'message'));
  expect(openssl(`cms -decrypt ${password} -inform DER -in message.der`).toString().trim()).toBe('hello');
});

test('the IV in front of a data key is taken off, and the new one is written there', () => {
  const [iv, newIv] = [randomBytes(16), randomBytes(16)];
  const file = Buffer.from(Buffer.concat([iv, key]).toString('base64'));
  const read = readDataKeyFile(file, file.length, []);
  if (typeof read === 'string') throw new Error(read);
  expect(behindIv(read, randomBytes(16))).toBe(read);
  const behind = behindIv(read, iv);
  expect(Buffer.from(behind.bytes).equals(key)).toBe(true);
  const { head } = behind.withKey(other, 256, newIv);
  expect(Buffer.from(head).toString()).toBe(Buffer.concat([newIv, other]).toString('base64'));
  expect(() => behind.withKey(other, 256, randomBytes(12))).toThrow(/begins with an IV of 16 bytes.*IVs of 12 bytes/);
});

test.each([
  ['its addresses', ''],
  ['the line of a mailbox', 'From a@example.org Mon Jan  4 10:00:00 2027\n'],
  ['a long way', 'Received: from a.example.org\r\n\tby b.example.org\r\n'.repeat(400)],
])('an S/MIME mail that begins with %s is refused with a command that converts it', (_name, start) => {
  const dir = folderOfTest();
  const openssl = (line: string, input?: Buffer | string) =>
    execFileSync('sh', ['-c', `openssl ${line}`], { cwd: dir, input });
  const encrypted = openssl(
    'cms -encrypt -aes256 -pwri_password example -from a@example.org -to b@example.org',
    'hello',
  );
  const mail = Buffer.concat([Buffer.from(start), encrypted]);
  const [, command = 'false'] =
    /S\/MIME mail.*convert it with: openssl (.*)$/.exec(String(readDataKeyFile(mail, mail.length, []))) ?? [];
  openssl(command.replace('NEWFILE', 'mail.der').replace(' -in FILE', ''), mail);
  expect(openssl('cms -decrypt -pwri_password example -inform DER -in mail.der').toString().trim()).toBe('hello');
});
