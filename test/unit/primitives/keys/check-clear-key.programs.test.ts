/** Tests which bytes are accepted as a key, and what the refusals say. */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { checkClearKey, materialProblem } from '../../../../src/primitives/keys/check-clear-key.ts';
import { ClearKey } from '../../../../src/primitives/keys/clear-key.ts';

const bytesOf = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, 'hex'));
/** Three DES keys with odd parity, none of them weak. */
const [ONE, TWO, THREE] = ['0123456789abcdef', '23456789abcdef01', '456789abcdef0123'] as const;

describe('checkClearKey', () => {
  it.each([
    ['aes', 16],
    ['aes', 24],
    ['aes', 32],
  ] as const)('accepts an %s key of %i random bytes', (type, length) => {
    expect(checkClearKey(type, randomBytes(length))).toEqual({ problem: null, notes: [] });
  });

  it('accepts triple DES, and notes two-key variants and wrong parity', () => {
    expect(checkClearKey('des3', bytesOf(ONE + TWO + THREE))).toEqual({ problem: null, notes: [] });
    expect(checkClearKey('des3', bytesOf(ONE + TWO + ONE)).notes).toEqual([expect.stringContaining('two-key')]);
    const unset = bytesOf(ONE + TWO + THREE).map((byte) => byte ^ 1);
    expect(checkClearKey('des3', unset)).toMatchObject({ problem: null, notes: [expect.stringContaining('parity')] });
  });

  it.each([
    ['equal parts', ONE + ONE + TWO, 'single DES'],
    ['equal last parts', ONE + TWO + TWO, 'single DES'],
    ['parts that differ in parity bits only', `${ONE}0022446688aaccee${TWO}`, 'single DES'],
    ['a weak part', `${ONE}${TWO}fefefefefefefefe`, 'weak DES key'],
    ['a weak part without its parity', `${ONE}0000000000000000${TWO}`, 'weak DES key'],
    ['a semi-weak part', `${ONE}01fe01fe01fe01fe${TWO}`, 'weak DES key'],
  ])('refuses triple DES with %s', (_what, hex, why) => {
    expect(checkClearKey('des3', bytesOf(hex)).problem).toContain(why);
  });

  it.each([
    ['aes', randomBytes(15), '15 bytes'],
    ['aes', randomBytes(8), '16, 24 or 32'],
    ['des3', randomBytes(16), 'triple-DES key has 24'],
    ['aes', Buffer.from(randomBytes(32).toString('hex')), '64 hex digits: the text of 32 bytes'],
    ['aes', Buffer.from(`${randomBytes(32).toString('hex')}\n`), 'with a newline at the end'],
    // These 32 bytes are not a key, but the hex text of a key of 16 bytes.
    ['aes', Buffer.from(randomBytes(16).toString('hex')), '32 hex digits: the text of 16 bytes'],
    ['aes', Buffer.from(randomBytes(24).toString('base64')), 'base64: the text of 24 bytes'],
    ['aes', Buffer.from(randomBytes(16).toString('base64')), 'base64: the text of 16 bytes'],
    ['aes', Buffer.from(`0x${randomBytes(16).toString('hex')}`), 'hex digits'],
    ['aes', Buffer.concat([Buffer.alloc(31, 0x80), Buffer.from([1, 0x0a])]), '32 bytes with a newline'],
    ['aes', Buffer.from(`\ufeff${randomBytes(16).toString('hex')}\r\n`), '32 hex digits with a newline'],
    ['aes', Buffer.from(`\ufeff${randomBytes(16).toString('hex')}`, 'utf16le'), '32 hex digits'],
    ['aes', Buffer.from('0x00, 0x1f, 0x2e'), '6 hex digits: the text of 3 bytes'],
    ['aes', Buffer.from('00:11:22:33:44:55:66:77\n'), '16 hex digits with a newline'],
    ['aes', Buffer.from(`-_${'Ab3d'.repeat(7)}xy`), 'base64url: the text of 24 bytes'],
    ['aes', Buffer.from('-----BEGIN PRIVATE KEY-----\nMC4CAQ'), 'a private key'],
    ['aes', Buffer.from('-----BEGIN CERTIFICATE-----\nMC4CAQ'), 'PEM text'],
    ['aes', Buffer.from('correct horse battery staple'), 'text'],
    ['aes', Buffer.alloc(16), 'the same'],
    ['aes', new Uint8Array(32).fill(0x8a), 'the same'],
  ] as const)('refuses %s of %o', (type, bytes, why) => {
    const { problem } = checkClearKey(type, new Uint8Array(bytes));
    expect(problem).toMatch(new RegExp(why));
  });

  it.each([
    ['hex', (key: Buffer) => `${key.toString('hex')}\n`],
    ['hex with a byte order mark', (key: Buffer) => `\ufeff${key.toString('hex')}\r\n`],
    ['hex with colons', (key: Buffer) => key.toString('hex').replaceAll(/..(?=.)/g, '$&:')],
    ['hex with prefixes', (key: Buffer) => key.toString('hex').replaceAll(/../g, '0x$&, ').slice(0, -2)],
    ['hex in UTF-16', (key: Buffer) => Buffer.from(`\ufeff${key.toString('hex')}\r\n`, 'utf16le')],
    ['base64', (key: Buffer) => key.toString('base64')],
    ['base64 with a byte order mark', (key: Buffer) => `\ufeff${key.toString('base64')}\r\n`],
    ['base64 in UTF-16', (key: Buffer) => Buffer.from(`\ufeff${key.toString('base64')}\r\n`, 'utf16le')],
    ['base64url', (key: Buffer) => key.toString('base64url')],
    ['base64url with padding', (key: Buffer) => `${key.toString('base64url')}=\n`],
  ])('names a command that decodes a key in %s', (_what, write) => {
    // These bytes give characters in which base64 and base64url differ.
    const key = Buffer.from(Array.from({ length: 32 }, (_, index) => 0xe0 + index));
    const file = Buffer.from(write(key) as string);
    const { problem } = checkClearKey('aes', new Uint8Array(file));
    const [, command = 'false'] = /decode it first \((.*)\)$/.exec(problem ?? '') ?? [];
    expect(execFileSync('sh', ['-c', command], { input: file }).equals(key)).toBe(true);
  });

  it.each([
    ['RSA', () => generateKeyPairSync('rsa', { modulusLength: 1024 }).privateKey, 'pkcs1'],
    ['RSA', () => generateKeyPairSync('rsa', { modulusLength: 1024 }).privateKey, 'pkcs8'],
    ['EC', () => generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey, 'sec1'],
    ['EC', () => generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey, 'pkcs8'],
  ] as const)('recognises a private key: %s, %s', (_name, make, type) => {
    const der = make().export({ format: 'der', type });
    expect(checkClearKey('aes', new Uint8Array(der)).problem).toContain('it looks like a private key');
  });

  it('accepts a key that looks like a password, but adds a note', () => {
    const verdict = checkClearKey('aes', new Uint8Array(Buffer.from('my-secret-pass!!')));
    expect(verdict).toMatchObject({ problem: null, notes: [expect.stringContaining('password')] });
  });

  it('does not reveal the bytes that it refuses', () => {
    const hex = randomBytes(20).toString('hex');
    const { problem } = checkClearKey('aes', new Uint8Array(Buffer.from(hex)));
    for (let at = 0; at + 4 <= hex.length; at += 1) expect(problem).not.toContain(hex.slice(at, at + 4));
  });
});

describe('materialProblem', () => {
  const key = (bytes: Uint8Array): ClearKey => new ClearKey('aes', bytes, { encrypt: true });
  const hmac = (material: ClearKey) => materialProblem('an HMAC_384 key', { least: 48, most: 128 }, material);

  it.each([
    ['the fewest bytes', randomBytes(48)],
    ['the most bytes', randomBytes(128)],
    ['hex digits', Buffer.from(randomBytes(32).toString('hex'))],
    ['base64', Buffer.from(randomBytes(48).toString('base64'))],
    ['a constant', new Uint8Array(64)],
  ])('accepts a key that consists of %s', (_what, bytes) => {
    expect(hmac(key(bytes))).toBeNull();
  });

  it.each([0, 47, 129])('refuses %i bytes', (length) => {
    expect(hmac(key(randomBytes(length)))).toBe(`it holds ${length} bytes, and an HMAC_384 key has 48 to 128`);
  });

  it('refuses a constant that has never been a key', () => {
    expect(hmac(new ClearKey('aes', new Uint8Array(64)))).toContain('all its bytes are the same');
  });
});

describe('a file with a private key', () => {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const pem = privateKey.export({ type: 'sec1', format: 'pem' });
  const bag = ['pkcs12', '-export', '-nocerts', '-passout', 'pass:x'];
  it.each([
    [
      'after its parameters',
      () => `-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n${pem}`,
    ],
    ['in base64', () => privateKey.export({ type: 'pkcs8', format: 'der' }).toString('base64')],
    ['encrypted', () => privateKey.export({ type: 'pkcs8', format: 'der', cipher: 'aes-256-cbc', passphrase: 'x' })],
    ['as a JSON Web Key', () => JSON.stringify(privateKey.export({ format: 'jwk' }))],
    ['in PKCS#12', () => execFileSync('openssl', bag, { input: pem, stdio: 'pipe' })],
  ])('is named as such: %s', (_, content) => {
    expect(checkClearKey('aes', Buffer.from(content())).problem).toMatch(
      /(private key|JSON Web Key|PKCS#12 file); import it with the adapter keystore/,
    );
  });
});
