import { createCipheriv, createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { cloudhsm } from '../../../../src/adapters/cloudhsm/adapter.ts';
import { lunaClassic } from '../../../../src/adapters/luna-classic/adapter.ts';
import { CKA, CKM, CKO, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { wrapBlocks } from '../../../../src/adapters/pkcs11/probes/key-wrap-format.ts';
import { FINGERPRINT_METHODS } from '../../../../src/primitives/keys/fingerprint.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import {
  listKeys,
  makeKey,
  makeRoute,
  openSimulated,
  openStubbed,
  SALT,
  unwrapCall,
  wrapCall,
} from '../../../support/pkcs11/pkcs11-devices.ts';

const WRAP_ONLY = { attributes: { encrypt: false, decrypt: false, wrap: true, unwrap: true } };

describe('session keys with a known value', () => {
  it('wrap like the example in RFC 3394 section 4.1', async () => {
    const kek = Buffer.from('000102030405060708090a0b0c0d0e0f', 'hex');
    const key = Buffer.from('00112233445566778899aabbccddeeff', 'hex');
    const encrypt = async (block: Uint8Array) =>
      createCipheriv('aes-128-ecb', kek, null).setAutoPadding(false).update(block);
    const wrapped = await wrapBlocks(key, encrypt);
    expect(Buffer.from(wrapped).toString('hex')).toBe('1fa68b0a8112b447aef34bd8fb5a7b829d3e862371d2cfe5');
  });

  it('give a wrapping key the same fingerprint whether or not the device accepts keys in plaintext', async () => {
    const [source, target] = [await openSimulated(lunaClassic), await openSimulated(cloudhsm)];
    const pair = await makeRoute(target, target);
    const exported = await target.perform({ action: 'export-public-key', args: { key: pair.publicKey } });
    const args = { 'public-key': exported.outputs.pem, label: 'route', purpose: 'wrapping' };
    const imported = await source.perform({ action: 'import-public-key', args });
    const route = { ...pair, wrapper: imported.outputs.key as KeyRef };
    const like = await makeKey(source, WRAP_ONLY);
    const wrapped = await source.perform(wrapCall(like, route));
    const arrived = await target.perform(unwrapCall(wrapped.outputs.data, like, route));
    const request = { salt: SALT, methods: ['encrypt-ecb', 'wrap-kw'] as const };
    const before = await source.fingerprint({ key: like, ...request });
    expect(before?.method).toBe('wrap-kw');
    expect(await target.fingerprint({ key: arrived.outputs.key as KeyRef, ...request })).toEqual(before);
    const challenge = await source.challenge({ key: like, kind: 'wrap', data: SALT });
    if (!(challenge instanceof Uint8Array)) throw new Error('no challenge');
    const answer = { key: arrived.outputs.key as KeyRef, kind: 'wrap', challenge, data: SALT } as const;
    expect(await target.answer(answer)).toBe(true);
    expect(await target.answer({ ...answer, data: new Uint8Array(16) })).toBe(false);
    const other = await makeKey(target, { ...WRAP_ONLY, label: 'other' });
    expect(await target.answer({ ...answer, key: other })).toBe(false);
    await Promise.all([source.close(), target.close()]);
  });

  it.each([
    ['needs the length of an unwrapped key', { createClasses: [CKO.PUBLIC_KEY], valueLenOnUnwrap: 'required' }],
    ['refuses that length', { createClasses: [CKO.PUBLIC_KEY], valueLenOnUnwrap: 'rejected' }],
    ['takes only sensitive and private keys', { needsProtectedSecrets: true }],
    ['unwraps only sensitive and private keys', { createClasses: [CKO.PUBLIC_KEY], needsProtectedSecrets: true }],
  ] as const)('compare a wrapping key in one session on a device that %s', async (_, personality) => {
    const { device } = await openStubbed({ personality, open: { sessions: 1 } });
    const [key, other] = [await makeKey(device, WRAP_ONLY), await makeKey(device, { ...WRAP_ONLY, label: 'other' })];
    expect((await device.fingerprint({ key, salt: SALT, methods: ['wrap-kw'] }))?.method).toBe('wrap-kw');
    const challenge = await device.challenge({ key, kind: 'wrap', data: SALT });
    if (challenge === null) throw new Error('no challenge');
    expect(await device.answer({ key, kind: 'wrap', challenge, data: SALT })).toBe(true);
    expect(await device.answer({ key: other, kind: 'wrap', challenge, data: SALT })).toBe(false);
  });

  it('test how data keys can be unwrapped on a device that takes only sensitive and private keys', async () => {
    const { device } = await openStubbed({
      personality: { needsProtectedSecrets: true },
      // Without the trial, the flags would decide.
      stub: (real) => ({
        C_GetMechanismInfo: (slot, type) => ({
          ...real.C_GetMechanismInfo(slot, type),
          ...(type === CKM.AES_CBC_PAD && { flags: 0 }),
        }),
      }),
    });
    const args = { key: await makeKey(device, WRAP_ONLY), mechanism: 'aes-cbc', direction: 'unwrap' };
    expect((await device.perform({ action: 'check-rewrap', args })).outputs).toEqual({ possible: true, reason: '' });
  });

  it('are not needed if the device can compute the digest of a key', async () => {
    const { device } = await openStubbed({
      stub: () => ({
        digestKey: (_session, _mechanism, key) => {
          if (key === 0n) throw new CryptokiError('C_DigestKey', CKR.KEY_HANDLE_INVALID);
          return createHash('sha256').update('the value of the key').digest();
        },
      }),
    });
    const methods = FINGERPRINT_METHODS;
    expect((await device.fingerprint({ key: await makeKey(device, WRAP_ONLY), salt: SALT, methods }))?.method).toBe(
      'digest',
    );
    await device.close();
  });

  it('are optional: if the device refuses them, a wrapping key has no fingerprint', async () => {
    const { device } = await openStubbed({
      stub: (real) => ({
        C_CreateObject: (session, template) => {
          if (template.some(({ type }) => type === CKA.VALUE))
            throw new CryptokiError('C_CreateObject', CKR.TEMPLATE_INCONSISTENT);
          return real.C_CreateObject(session, template);
        },
        C_UnwrapKey: async () => {
          throw new CryptokiError('C_UnwrapKey', CKR.FUNCTION_NOT_SUPPORTED);
        },
      }),
    });
    const key = await makeKey(device, WRAP_ONLY);
    expect((await device.describe()).capabilities.fingerprints).not.toContain('wrap-kw');
    expect(await device.fingerprint({ key, salt: SALT, methods: ['wrap-kw', 'encrypt-ecb'] })).toBeNull();
    expect(await device.challenge({ key, kind: 'wrap', data: SALT })).toBeNull();
    expect(await device.challenge({ key, kind: 'encrypt', data: new Uint8Array(32) })).toBeNull();
    expect(await listKeys(device)).toHaveLength(1);
    await device.close();
  });
});
