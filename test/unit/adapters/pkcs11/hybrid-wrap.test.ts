/**
 * Tests wrapping with RSA and AES together: in one call, in several calls, and refused by the device. OpenSSL opens the
 * results.
 */
import { type KeyObject, randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { CLOUDHSM_PROFILE } from '../../../../src/adapters/cloudhsm/profile.ts';
import { CKA, CKM, CKO, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError, type Handle } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { CURVES } from '../../../../src/primitives/keys/key-record.ts';
import type { DirectCryptoki } from '../../../../src/simulators/pkcs11/direct-cryptoki.ts';
import { GENERIC_MECHANISMS } from '../../../../src/simulators/pkcs11/mechanism-table.ts';
import { makeKey, openStubbed, type StubOptions } from '../../../support/pkcs11/pkcs11-devices.ts';
import {
  importWrapper,
  makeSigningPair,
  OUTSIDE,
  openHybrid,
  publicHalfOf,
  wrapWith,
} from '../../../support/pkcs11/pkcs11-private-keys.ts';
import { clearOf, hybrid, oaep, rsaKeyAt } from '../../../support/pkcs11/pkcs11-stubbed-wraps.ts';

const PROFILE = { ...CLOUDHSM_PROFILE, uniqueIds: false, settle: { reads: 1, intervalMs: 0 } };
const without = (...numbers: readonly number[]) => GENERIC_MECHANISMS.filter(({ type }) => !numbers.includes(type));
/** A module that lacks the one call. */
const PARTS = { mechanisms: without(CKM.RSA_AES_KEY_WRAP) };

async function stubbed(options: StubOptions = {}) {
  const made = await openStubbed({ ...options, open: { profile: PROFILE, ...options.open } });
  /** Counts all objects on the device, in any session. */
  const objects = () => made.module.findObjects(made.module.C_OpenSession(0n), []).length;
  return { ...made, objects, wrapper: await importWrapper(made.device, OUTSIDE) };
}

interface Calls {
  readonly wraps: number[];
  readonly generated: Handle[];
}

/** Counts the calls to the module. */
function counting(): { readonly calls: Calls; readonly stub: (real: DirectCryptoki) => Partial<DirectCryptoki> } {
  const calls: Calls = { wraps: [], generated: [] };
  return {
    calls,
    stub: (real) => ({
      C_WrapKey: (session, mechanism, wrapping, key) => {
        calls.wraps.push(mechanism.type);
        return real.C_WrapKey(session, mechanism, wrapping, key);
      },
      C_GenerateKey: async (session, mechanism, template) => {
        const handle = await real.C_GenerateKey(session, mechanism, template);
        calls.generated.push(handle);
        return handle;
      },
    }),
  };
}

const WAYS = [
  ['in one call', {}, [CKM.RSA_AES_KEY_WRAP]],
  ['composed', PARTS, [CKM.RSA_PKCS_OAEP, CKM.AES_KEY_WRAP_KWP]],
] as const;

describe.each(WAYS)('the RSA-AES key wrap %s', (_way, personality, wanted) => {
  it.each(['rsa', ...CURVES])('wraps a %s private key as PKCS#8, and leaves nothing behind', async (kind) => {
    const { calls, stub } = counting();
    const { device, objects, wrapper } = await stubbed({ personality, stub });
    const { privateKey } = await makeSigningPair(device, kind);
    const spki = await device.publicKey(privateKey);
    const before = objects();
    for (const [mechanism, hash] of [
      ['rsa-aes-kwp-sha1', 'sha1'],
      ['rsa-aes-kwp-sha256', 'sha256'],
    ] as const) {
      const wrapped = await wrapWith(device, privateKey, wrapper, mechanism);
      expect(calls.wraps.slice(-wanted.length)).toEqual(wanted);
      expect(publicHalfOf(openHybrid(wrapped.bytes, OUTSIDE.privateKey, hash)).equals(spki)).toBe(true);
      expect(wrapped.payload).toMatchObject({ class: 'private', usage: { sign: true } });
      expect(() => openHybrid(wrapped.bytes, OUTSIDE.privateKey, hash === 'sha1' ? 'sha256' : 'sha1')).toThrow();
    }
    expect(objects()).toBe(before);
  });

  it('wraps triple DES and HMAC keys of odd lengths', async () => {
    const { device, wrapper } = await stubbed({ personality });
    for (const [type, bits] of [
      ['des3', 192],
      ['generic-secret', 8],
      ['generic-secret', 104],
      ['generic-secret', 1024],
    ] as const) {
      const key = await makeKey(device, { type, bits, label: `${type}-${bits}` });
      const wrapped = await wrapWith(device, key, wrapper, 'rsa-aes-kwp-sha256');
      expect(openHybrid(wrapped.bytes, OUTSIDE.privateKey, 'sha256')).toHaveLength(bits / 8);
    }
  });

  it('refuses a key that is not extractable before it calls the device', async () => {
    const { calls, stub } = counting();
    const { device, wrapper } = await stubbed({
      personality: { ...personality, defects: { wrapsUnextractable: true } },
      stub,
    });
    const stuck = [
      (await makeSigningPair(device, 'P-256', { extractable: false })).privateKey,
      await makeKey(device, { extractable: false }),
    ];
    const before = { wraps: calls.wraps.length, generated: calls.generated.length };
    for (const key of stuck) {
      const args = { key, 'wrapping-key': wrapper, mechanism: 'rsa-aes-kwp-sha256' };
      expect(await device.preview('wrap-key', [args], null)).toEqual([[{ level: 'block', reason: 'not extractable' }]]);
      await expect(device.perform({ action: 'wrap-key', args })).rejects.toMatchObject({ code: 'key-not-extractable' });
    }
    expect({ wraps: calls.wraps.length, generated: calls.generated.length }).toEqual(before);
  });

  it('refuses a wrapping key that is not an RSA public key, or that may not wrap', async () => {
    const { device, wrapper } = await stubbed({ personality });
    const key = await makeKey(device, { label: 'payload' });
    const { publicKey } = await makeSigningPair(device, 'rsa');
    const ec = (await makeSigningPair(device, 'P-256')).publicKey;
    await expect(wrapWith(device, key, key, 'rsa-aes-kwp-sha1')).rejects.toMatchObject({ code: 'argument-invalid' });
    await expect(wrapWith(device, key, ec, 'rsa-aes-kwp-sha1')).rejects.toMatchObject({ code: 'argument-invalid' });
    await expect(wrapWith(device, key, publicKey, 'rsa-aes-kwp-sha1')).rejects.toMatchObject({
      code: 'key-not-permitted',
    });
    await expect(wrapWith(device, key, wrapper, 'rsa-aes-kwp-sha384')).rejects.toMatchObject({
      code: 'argument-invalid',
    });
  });
});

describe('CKM_RSA_AES_KEY_WRAP in one call', () => {
  /**
   * Outputs that a module might return for this mechanism number, from the payload in plaintext and the wrapping key.
   */
  const forms: readonly (readonly [string, boolean, (payload: Uint8Array, publicKey: KeyObject) => Uint8Array])[] = [
    ['as specified', true, (payload, publicKey) => hybrid(payload, publicKey, 'sha256', 32)],
    ['wrapped with SHA-512', false, (payload, publicKey) => hybrid(payload, publicKey, 'sha512', 32)],
    ['wrapped with an inner key of 128 bits', false, (payload, publicKey) => hybrid(payload, publicKey, 'sha256', 16)],
    ['only the key with OAEP', false, (payload, publicKey) => oaep(payload, publicKey, 'sha256')],
    ['of another key', false, (payload, publicKey) => hybrid(randomBytes(payload.length), publicKey, 'sha256', 32)],
  ];

  it.each(forms)('is used only if its test succeeds; its output is %s: %s', async (_what, isBelieved, form) => {
    const { calls, stub } = counting();
    const { device, wrapper } = await stubbed({
      stub: (real) => {
        const counted = stub(real);
        return {
          ...counted,
          C_WrapKey: async (session, mechanism, wrapping, payload) => {
            const bytes = await counted.C_WrapKey?.(session, mechanism, wrapping, payload);
            if (mechanism.type !== CKM.RSA_AES_KEY_WRAP) return bytes ?? new Uint8Array(0);
            return form(await clearOf(real, session, payload), rsaKeyAt(real, session, wrapping));
          },
        };
      },
    });
    const before = calls.wraps.length;
    const wrapped = await wrapWith(device, await makeKey(device), wrapper, 'rsa-aes-kwp-sha256');
    expect(calls.wraps.slice(before)).toEqual(
      isBelieved ? [CKM.RSA_AES_KEY_WRAP] : [CKM.RSA_PKCS_OAEP, CKM.AES_KEY_WRAP_KWP],
    );
    expect(openHybrid(wrapped.bytes, OUTSIDE.privateKey, 'sha256')).toHaveLength(32);
    expect((await device.describe()).capabilities.unwrap).toContain('rsa-aes-kwp-sha256');
  });

  it('is not used without a test', async () => {
    const { calls, stub } = counting();
    const { device, wrapper } = await stubbed({ stub, open: { profile: PROFILE, capabilities: { probe: false } } });
    const wrapped = await wrapWith(device, await makeKey(device), wrapper, 'rsa-aes-kwp-sha256');
    expect(calls.wraps).toEqual([CKM.RSA_PKCS_OAEP, CKM.AES_KEY_WRAP_KWP]);
    expect(openHybrid(wrapped.bytes, OUTSIDE.privateKey, 'sha256')).toHaveLength(32);
  });
});

describe('the separate steps of the RSA-AES key wrap', () => {
  it.each([
    ['OAEP', CKM.RSA_PKCS_OAEP, 'lacks rsa-oaep-sha256)'],
    ['AES key wrap with padding', CKM.AES_KEY_WRAP_KWP, 'lacks aes-kwp)'],
  ] as const)('must be there: without %s it is not offered, and the reason names it', async (_what, number, words) => {
    const { device, wrapper } = await stubbed({
      personality: { mechanisms: without(CKM.RSA_AES_KEY_WRAP, CKM.AES_KEY_WRAP_PAD, number) },
    });
    const { capabilities } = await device.describe();
    expect(capabilities.wrap.filter((name) => name.startsWith('rsa-aes'))).toEqual([]);
    const args = { key: await makeKey(device), 'wrapping-key': wrapper, mechanism: 'rsa-aes-kwp-sha256' };
    const [findings] = await device.preview('wrap-key', [args], null);
    expect(findings?.[0]).toMatchObject({ level: 'block', reason: expect.stringContaining(words) });
    await expect(device.perform({ action: 'wrap-key', args })).rejects.toMatchObject({ code: 'capability-missing' });
  });

  it('are not offered if the devices file excludes them', async () => {
    const capabilities = { wrap: ['rsa-oaep-sha1', 'aes-kwp'] };
    const { device } = await stubbed({ personality: PARTS, open: { profile: PROFILE, capabilities } });
    expect((await device.describe()).capabilities.wrap).toEqual(['rsa-oaep-sha1', 'aes-kwp']);
  });
});

describe('the ephemeral key', () => {
  const composedWith = async (change: (real: DirectCryptoki) => Partial<DirectCryptoki>) => {
    const made = await stubbed({ personality: PARTS, stub: change });
    return { ...made, key: await makeKey(made.device, { label: 'payload' }), before: made.objects() };
  };

  it('may only wrap and be wrapped, and exists only during the call', async () => {
    const seen: (readonly (number | undefined)[])[] = [];
    const types = [
      CKA.CLASS,
      CKA.TOKEN,
      CKA.SENSITIVE,
      CKA.EXTRACTABLE,
      CKA.WRAP,
      CKA.UNWRAP,
      CKA.ENCRYPT,
      CKA.DECRYPT,
    ];
    const more = [CKA.SIGN, CKA.VERIFY, CKA.DERIVE, CKA.VALUE_LEN];
    const { device, key, wrapper, objects, before } = await composedWith((real) => ({
      C_WrapKey: (session, mechanism, wrapping, payload) => {
        if (mechanism.type === CKM.AES_KEY_WRAP_KWP) {
          seen.push(real.C_GetAttributeValue(session, wrapping, [...types, ...more]).map(({ value }) => value?.[0]));
        }
        return real.C_WrapKey(session, mechanism, wrapping, payload);
      },
    }));
    await wrapWith(device, key, wrapper, 'rsa-aes-kwp-sha256');
    expect(seen.at(-1)).toEqual([CKO.SECRET_KEY, 0, 1, 1, 1, 0, 0, 0, 0, 0, 0, 32]);
    expect(objects()).toBe(before);
  });

  it.each([
    ['the wrap of the ephemeral key', CKM.RSA_PKCS_OAEP],
    ['the wrap under it', CKM.AES_KEY_WRAP_KWP],
  ])('is destroyed when %s fails', async (_what, number) => {
    let isFailing = false;
    const { device, key, wrapper, objects, before } = await composedWith((real) => ({
      C_WrapKey: async (session, mechanism, wrapping, payload) => {
        if (isFailing && mechanism.type === number) throw new CryptokiError('C_WrapKey', CKR.DEVICE_ERROR);
        return await real.C_WrapKey(session, mechanism, wrapping, payload);
      },
    }));
    isFailing = true;
    await expect(wrapWith(device, key, wrapper, 'rsa-aes-kwp-sha256')).rejects.toMatchObject({
      native: { name: 'CKR_DEVICE_ERROR' },
      outcome: 'not-applied',
    });
    expect(objects()).toBe(before);
    isFailing = false;
    await wrapWith(device, key, wrapper, 'rsa-aes-kwp-sha256');
  });

  it('disappears with its session if it cannot be destroyed', async () => {
    let isFailing = false;
    const closed: Handle[] = [];
    const { device, key, wrapper, objects, before } = await composedWith((real) => ({
      C_DestroyObject: (session, object) => {
        if (isFailing) throw new CryptokiError('C_DestroyObject', CKR.FUNCTION_FAILED);
        real.C_DestroyObject(session, object);
      },
      C_CloseSession: (session) => {
        closed.push(session);
        real.C_CloseSession(session);
      },
    }));
    isFailing = true;
    const wrapped = await wrapWith(device, key, wrapper, 'rsa-aes-kwp-sha256');
    expect(openHybrid(wrapped.bytes, OUTSIDE.privateKey, 'sha256')).toHaveLength(32);
    expect(closed).toHaveLength(1);
    expect(objects()).toBe(before);
    await Promise.all(Array.from({ length: 8 }, () => wrapWith(device, key, wrapper, 'rsa-aes-kwp-sha1')));
    expect(objects()).toBe(before);
  });

  it('disappears with its session if the device created it but reported an error', async () => {
    let isFailing = false;
    const { device, key, wrapper, objects, before } = await composedWith((real) => ({
      C_GenerateKey: async (session, mechanism, template) => {
        const handle = await real.C_GenerateKey(session, mechanism, template);
        if (isFailing) throw new CryptokiError('C_GenerateKey', CKR.DEVICE_ERROR);
        return handle;
      },
    }));
    isFailing = true;
    await expect(wrapWith(device, key, wrapper, 'rsa-aes-kwp-sha256')).rejects.toMatchObject({
      outcome: 'not-applied',
    });
    expect(objects()).toBe(before);
    isFailing = false;
    await wrapWith(device, key, wrapper, 'rsa-aes-kwp-sha256');
  });

  it('stops the run before anything is wrapped if the device lets it decrypt', async () => {
    const { calls, stub } = counting();
    const { device, wrapper, objects } = await stubbed({
      personality: { ...PARTS, defects: { widensWrappingKeys: true } },
      stub,
    });
    const key = await makeKey(device, { label: 'payload' });
    const before = { wraps: calls.wraps.length, objects: objects() };
    await expect(wrapWith(device, key, wrapper, 'rsa-aes-kwp-sha256')).rejects.toMatchObject({
      code: 'wrapping-key-widened',
      scope: 'run',
      outcome: 'not-applied',
    });
    expect({ wraps: calls.wraps.length, objects: objects() }).toEqual(before);
  });

  it('is created without attributes that the module does not know', async () => {
    const { device, wrapper } = await stubbed({ personality: { ...PARTS, unknownAttributes: [CKA.DERIVE] } });
    const wrapped = await wrapWith(device, await makeKey(device), wrapper, 'rsa-aes-kwp-sha256');
    expect(openHybrid(wrapped.bytes, OUTSIDE.privateKey, 'sha256')).toHaveLength(32);
  });

  it('is different for each of many parallel calls', async () => {
    const { device, wrapper, key, objects, before } = await composedWith(() => ({}));
    const blobs = await Promise.all(
      Array.from({ length: 12 }, () => wrapWith(device, key, wrapper, 'rsa-aes-kwp-sha256')),
    );
    const tails = new Set(blobs.map(({ bytes }) => Buffer.from(bytes.subarray(256)).toString('hex')));
    const opened = new Set(blobs.map(({ bytes }) => openHybrid(bytes, OUTSIDE.privateKey, 'sha256').toString('hex')));
    expect([tails.size, opened.size]).toEqual([12, 1]);
    expect(objects()).toBe(before);
  });
});

describe('a wrapped key of an impossible length', () => {
  it.each([
    ['cut short', (blob: Uint8Array) => blob.subarray(0, 256)],
    ['not in steps of 8', (blob: Uint8Array) => blob.subarray(0, -1)],
    ['too long', (blob: Uint8Array) => Buffer.concat([blob, new Uint8Array(512)])],
  ])('is refused: %s', async (_what, spoil) => {
    let isSpoilt = false;
    const { device, wrapper } = await stubbed({
      stub: (real) => ({
        C_WrapKey: async (session, mechanism, wrapping, payload) => {
          const blob = await real.C_WrapKey(session, mechanism, wrapping, payload);
          return isSpoilt ? spoil(blob) : blob;
        },
      }),
    });
    const keys = [(await makeSigningPair(device, 'P-256')).privateKey, await makeKey(device)];
    for (const key of keys) {
      await wrapWith(device, key, wrapper, 'rsa-aes-kwp-sha256');
      isSpoilt = true;
      await expect(wrapWith(device, key, wrapper, 'rsa-aes-kwp-sha256')).rejects.toMatchObject({
        code: 'mechanism-invalid',
      });
      isSpoilt = false;
    }
  });
});
