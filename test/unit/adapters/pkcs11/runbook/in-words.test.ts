/**
 * Tests the instructions for people that concern key pairs and wrapping with RSA and AES. They must use the same
 * mechanisms and rights as the actions.
 */
import { describe, expect, it } from 'vitest';
import { inWords } from '../../../../../src/adapters/pkcs11/runbook/in-words.ts';
import type { RunbookCall, RunbookKey } from '../../../../../src/device/runbook.ts';

const call = (action: string, args: RunbookCall['args']): RunbookCall => ({
  action,
  args,
  device: 'classic',
  title: 'a step',
  stem: 'step1',
  readBy: [],
});

const told = (action: string, args: RunbookCall['args']) => {
  const { lines, outputs } = inWords.write(call(action, args));
  return { text: lines.map((line) => line.text).join('\n'), outputs };
};

describe('the instructions for a key pair', () => {
  it('let a wrapping key unwrap, but not leave the device', () => {
    const { text } = told('generate-rsa-key-pair', { purpose: 'wrapping', label: 'w', 'modulus-bits': 3072 });
    expect(text).toContain('RSA, 3072 bits');
    expect(text).toMatch(/Private key: .*CKA_EXTRACTABLE = false.*CKA_SIGN = false.*CKA_UNWRAP = true/);
  });

  it.each([true, false])('let a signing key sign, and set extractable to %s', (extractable) => {
    for (const [action, more] of [
      ['generate-rsa-key-pair', { 'modulus-bits': 2048 }],
      ['generate-ec-key-pair', { curve: 'P-521' }],
    ] as const) {
      const { text, outputs } = told(action, { purpose: 'signing', label: 's', extractable, ...more });
      const half = new RegExp(`Private key: .*CKA_EXTRACTABLE = ${extractable}.*CKA_SIGN = true.*CKA_UNWRAP = false`);
      expect(text).toMatch(half);
      expect((outputs.private_key as RunbookKey).bits).toBe(action === 'generate-ec-key-pair' ? 521 : 2048);
    }
  });

  it('name the curve', () => {
    const { text } = told('generate-ec-key-pair', { label: 's', curve: 'secp256k1' });
    expect(text).toContain('CKA_EC_PARAMS the object identifier of secp256k1');
  });
});

it('the instructions for new material of a key service create an exportable key, which stays', () => {
  const { text, outputs } = told('generate-material', { label: '2027-payments-1' });
  expect(text).toMatch(/^C_GenerateKey, .* 256 bits: CKA_LABEL = "2027-payments-1".*CKA_EXTRACTABLE = true/);
  expect(text).toContain('Never delete this key');
  expect(outputs.key).toMatchObject({ label: '2027-payments-1', type: 'aes', bits: 256 });
});

describe('the instructions for wrapping', () => {
  it('name CKM_RSA_AES_KEY_WRAP for rsa-aes-kwp, and CKM_RSA_PKCS_OAEP for rsa-oaep', () => {
    const { text } = told('wrap-key', { mechanism: 'rsa-aes-kwp-sha256' });
    expect(text).toContain('CKM_RSA_AES_KEY_WRAP, ulAESKeyBits 256, hashAlg CKM_SHA256, mgf CKG_MGF1_SHA256');
    expect(text).not.toContain('CKM_RSA_PKCS_OAEP');
    expect(told('wrap-key', { mechanism: 'rsa-oaep-sha1' }).text).toContain('CKM_RSA_PKCS_OAEP, hashAlg CKM_SHA_1');
    expect(told('wrap-copies', { mechanism: 'rsa-oaep-sha1' }).text).toContain('CKM_RSA_PKCS_OAEP, hashAlg CKM_SHA_1');
  });
});
