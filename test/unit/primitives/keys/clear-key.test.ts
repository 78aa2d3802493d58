/** Tests keys in plaintext: what they print, and that their fingerprints are the same as those of a device. */
import { createCipheriv, randomBytes } from 'node:crypto';
import { format, inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import {
  ClearKey,
  checkValueOfClearKey,
  fingerprintClearKey,
  wipeClearKeys,
} from '../../../../src/primitives/keys/clear-key.ts';

const bytesOf = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, 'hex'));
/** Three DES keys with odd parity, none of them weak. */
const [ONE, TWO, THREE] = ['0123456789abcdef', '23456789abcdef01', '456789abcdef0123'] as const;

describe('a key in plaintext', () => {
  it('never prints its bytes', () => {
    const bytes = new Uint8Array(16).fill(0xa7);
    const key = new ClearKey('aes', bytes);
    const printed = [String(key), JSON.stringify({ key }), inspect({ key }), format('%o %s', key, key)].join(' ');
    expect(printed).toContain('[redacted]');
    for (const form of ['a7a7', '167', 'p6en']) expect(printed).not.toContain(form);
    expect(Object.keys(key)).not.toContain('bytes');
  });

  it('cannot be used after it is wiped, and its bytes are zero', () => {
    const bytes = new Uint8Array(randomBytes(32));
    wipeClearKeys({ key: new ClearKey('aes', bytes), other: 'text' });
    expect(bytes.every((byte) => byte === 0)).toBe(true);
    const key = new ClearKey('aes', new Uint8Array(16).fill(1));
    key.wipe();
    expect(() => key.reveal()).toThrow('wiped');
  });
});

describe('fingerprints and check values of plaintext keys', () => {
  it('differ by key, salt and method', () => {
    const key = new ClearKey('aes', new Uint8Array(randomBytes(32)));
    const other = new ClearKey('aes', new Uint8Array(randomBytes(32)));
    const salt = new Uint8Array(randomBytes(16));
    const values = [
      fingerprintClearKey(key, salt, 'encrypt-ecb'),
      fingerprintClearKey(key, salt, 'decrypt-ecb'),
      fingerprintClearKey(key, salt, 'wrap-kw'),
      fingerprintClearKey(key, new Uint8Array(16), 'encrypt-ecb'),
      fingerprintClearKey(other, salt, 'encrypt-ecb'),
    ].map((made) => made?.value);
    expect(new Set(values).size).toBe(5);
  });

  it('do not exist for wrapping with triple DES', () => {
    expect(
      fingerprintClearKey(new ClearKey('des3', bytesOf(ONE + TWO + THREE)), new Uint8Array(16), 'wrap-kw'),
    ).toBeNull();
  });

  it('include the standard check value: the start of the encrypted zero block', () => {
    const bytes = new Uint8Array(randomBytes(16));
    const block = createCipheriv('aes-128-ecb', bytes, null).setAutoPadding(false).update(Buffer.alloc(16));
    expect(checkValueOfClearKey(new ClearKey('aes', bytes))).toBe(block.toString('hex').slice(0, 6));
    // FIPS 81 / SP 800-67 example keys: E(0) under 0123456789abcdef thrice is single DES of it.
    expect(checkValueOfClearKey(new ClearKey('des3', bytesOf(ONE + ONE + ONE)))).toBe('d5d44f');
  });
});
