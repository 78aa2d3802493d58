/**
 * Tests devices that unwrap the RSA-AES key wrap in two calls: what arrives, what the ephemeral key may do, and what
 * happens after wrong input.
 */
import { describe, expect, it } from 'vitest';
import { NEUTRAL_PROFILE } from '../../../../src/adapters/pkcs11/adapter.ts';
import { boolAttribute } from '../../../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKF_MECHANISM, CKM, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { encodeTemplate } from '../../../../src/adapters/pkcs11/module/nested-template.ts';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import type { WrappedKey } from '../../../../src/primitives/keys/wrapped-key.ts';
import type { DirectCryptoki } from '../../../../src/simulators/pkcs11/direct-cryptoki.ts';
import { ECDSA_MECHANISMS, mechanismsWithout } from '../../../../src/simulators/pkcs11/mechanism-table.ts';
import type { Personality } from '../../../../src/simulators/pkcs11/personality.ts';
import { makeKey, makeRoute, openStubbed, SALT, unwrapCall, wrapCall } from '../../../support/pkcs11/pkcs11-devices.ts';
import { makeSigningPair } from '../../../support/pkcs11/pkcs11-private-keys.ts';

const HYBRID = 'rsa-aes-kwp-sha256';
/** The copy of an EC key shares the id of its source here, so only its signatures show its public key. */
const MECHANISMS = [...mechanismsWithout(CKM.RSA_AES_KEY_WRAP), ...ECDSA_MECHANISMS];
const profile = { ...NEUTRAL_PROFILE, settle: { reads: 1, intervalMs: 0 } };

interface Options {
  readonly personality?: Partial<Personality>;
  readonly stub?: (real: DirectCryptoki) => Partial<DirectCryptoki>;
  readonly sessions?: number;
}

/** A device that wraps a key for itself, and that cannot unwrap it in one call. */
async function twoCalls({ personality, stub, sessions = 4 }: Options = {}) {
  const { device, module } = await openStubbed({
    personality: { mechanisms: MECHANISMS, ...personality },
    ...(stub === undefined ? {} : { stub }),
    open: { profile, sessions },
  });
  const objects = () => module.findObjects(module.C_OpenSession(0n), []).length;
  const route = await makeRoute(device, device);
  const wrap = async (key: KeyRef) => (await device.perform(wrapCall(key, route, HYBRID))).outputs.data as WrappedKey;
  return { device, objects, route, wrap };
}

const fingerprint = (device: KeyDevice, key: unknown) =>
  device.fingerprint({ key: key as KeyRef, salt: SALT, methods: ['digest', 'encrypt-ecb', 'mac', 'public-key'] });

describe('a device that unwraps the RSA-AES key wrap in two calls', () => {
  it.each([
    ['required', 4],
    ['rejected', 4],
    ['optional', 1],
  ] as const)(
    'creates keys of all kinds if CKA_VALUE_LEN is %s, with %i sessions',
    async (valueLenOnUnwrap, sessions) => {
      const { device, objects, route, wrap } = await twoCalls({ personality: { valueLenOnUnwrap }, sessions });
      expect((await device.describe()).capabilities.unwrap).toContain(HYBRID);
      const keys = [
        await makeKey(device, { label: 'aes' }),
        await makeKey(device, { type: 'des3', bits: 192, label: 'des3' }),
        await makeKey(device, { type: 'generic-secret', bits: 104, label: 'hmac' }),
        (await makeSigningPair(device, 'rsa')).privateKey,
        (await makeSigningPair(device, 'P-384')).privateKey,
      ];
      for (const key of keys) {
        const wrapped = await wrap(key);
        const before = objects();
        const { outputs, violations } = await device.perform(unwrapCall(wrapped, key, route, { label: 'arrived' }));
        expect(violations).toEqual([]);
        expect(objects()).toBe(before + 1);
        const expected = await fingerprint(device, key);
        expect(expected).not.toBeNull();
        expect(await fingerprint(device, outputs.key)).toEqual(expected);
      }
    },
  );

  it.each([
    ['RSA-OAEP', CKM.RSA_PKCS_OAEP],
    ['AES key wrap with padding', CKM.AES_KEY_WRAP_KWP],
  ])('offers this only if %s can unwrap', async (_what, number) => {
    const mechanisms = MECHANISMS.filter(({ type }) => type !== CKM.AES_KEY_WRAP_PAD).map((row) =>
      row.type === number ? { ...row, flags: row.flags & ~CKF_MECHANISM.UNWRAP } : row,
    );
    const { device } = await openStubbed({ personality: { mechanisms }, open: { profile } });
    const { wrap, unwrap } = (await device.describe()).capabilities;
    expect([wrap.includes(HYBRID), unwrap.includes(HYBRID)]).toEqual([true, false]);
  });
});

describe('a plan that unwraps the RSA-AES key wrap in two calls', () => {
  const preview = async (options: Options) => {
    const { device, objects, route } = await twoCalls(options);
    const like = await makeKey(device);
    const before = objects();
    const { args } = unwrapCall(undefined, like, route, { mechanism: HYBRID, 'new-id': true });
    const findings = await device.preview('unwrap-key', [args, args], null);
    // The temporary key pair serves later tests and imports too.
    return { findings, left: objects() - before };
  };

  it('is accepted after a test with a temporary key', async () => {
    expect(await preview({})).toEqual({ findings: [[], []], left: 2 });
  });

  it('is blocked if the device does not let an unwrapped key unwrap another one', async () => {
    const { findings, left } = await preview({
      stub: (real) => ({
        C_UnwrapKey: (session, mechanism, key, bytes, template) => {
          if (template.some(({ type, value }) => type === CKA.UNWRAP && value[0] === 1))
            throw new CryptokiError('C_UnwrapKey', CKR.TEMPLATE_INCONSISTENT);
          return real.C_UnwrapKey(session, mechanism, key, bytes, template);
        },
      }),
    });
    const finding = {
      level: 'block',
      reason: expect.stringMatching(/^stubbed cannot unwrap keys with rsa-aes-kwp-sha256: .*CKR_TEMPLATE_INCONSISTENT/),
    };
    expect({ findings, left }).toMatchObject({ findings: [[finding], [finding]], left: 2 });
  });
});

describe('the ephemeral key of an unwrapping', () => {
  it('may only unwrap, and is non-exportable', async () => {
    const types = [CKA.TOKEN, CKA.PRIVATE, CKA.SENSITIVE, CKA.EXTRACTABLE, CKA.UNWRAP, CKA.WRAP];
    const others = [CKA.ENCRYPT, CKA.DECRYPT, CKA.SIGN, CKA.VERIFY, CKA.DERIVE];
    const seen: (readonly (number | undefined)[])[] = [];
    const { device, route, wrap } = await twoCalls({
      stub: (real) => ({
        C_UnwrapKey: (session, mechanism, key, bytes, template) => {
          if (mechanism.type === CKM.AES_KEY_WRAP_KWP)
            seen.push(real.C_GetAttributeValue(session, key, [...types, ...others]).map(({ value }) => value?.[0]));
          return real.C_UnwrapKey(session, mechanism, key, bytes, template);
        },
      }),
    });
    const key = await makeKey(device);
    await device.perform(unwrapCall(await wrap(key), key, route, { label: 'arrived' }));
    expect(seen).toEqual([[0, 1, 1, 0, 1, 0, 0, 0, 0, 0, 0]]);
  });

  it('gets its protection before it is used if the device ignores the template, as openCryptoki does', async () => {
    const seen: (number | undefined)[] = [];
    const { device, route, wrap } = await twoCalls({
      personality: { defects: { unwrappedExtractable: true } },
      sessions: 1,
      stub: (real) => ({
        C_UnwrapKey: (session, mechanism, key, bytes, template) => {
          if (mechanism.type === CKM.AES_KEY_WRAP_KWP)
            seen.push(real.C_GetAttributeValue(session, key, [CKA.EXTRACTABLE])[0]?.value?.[0]);
          return real.C_UnwrapKey(session, mechanism, key, bytes, template);
        },
      }),
    });
    const key = await makeKey(device);
    const { violations } = await device.perform(unwrapCall(await wrap(key), key, route, { label: 'arrived' }));
    expect({ seen, violations }).toEqual({ seen: [0], violations: [] });
  });

  it('stops the run if the device gives it more rights than requested', async () => {
    const { device, objects, route, wrap } = await twoCalls({
      personality: { defects: { unwrappedExtractable: true } },
      stub: () => ({
        C_SetAttributeValue: () => {
          throw new CryptokiError('C_SetAttributeValue', CKR.ATTRIBUTE_READ_ONLY);
        },
      }),
    });
    const key = await makeKey(device);
    const wrapped = await wrap(key);
    const before = objects();
    await expect(device.perform(unwrapCall(wrapped, key, route, { label: 'arrived' }))).rejects.toMatchObject({
      code: 'wrapping-key-widened',
      outcome: 'not-applied',
      message: expect.stringContaining('nothing was created'),
    });
    expect(objects()).toBe(before);
  });

  it.each([
    ['arrives', false],
    ['is refused', true],
  ])('disappears with its session if the device does not destroy it, when the payload %s', async (_what, isDamaged) => {
    let isStubborn = false;
    const { device, objects, route, wrap } = await twoCalls({
      stub: (real) => ({
        C_DestroyObject: (session, object) => {
          if (isStubborn) throw new CryptokiError('C_DestroyObject', CKR.FUNCTION_FAILED);
          real.C_DestroyObject(session, object);
        },
      }),
    });
    const key = await makeKey(device);
    const wrapped = await wrap(key);
    const before = objects();
    isStubborn = true;
    const bytes = isDamaged ? changedAt(wrapped.bytes, -1) : wrapped.bytes;
    const call = device.perform(unwrapCall({ ...wrapped, bytes }, key, route, { label: 'arrived' }));
    if (isDamaged) await expect(call).rejects.toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
    else expect((await call).violations).toEqual([]);
    expect(objects()).toBe(isDamaged ? before : before + 1);
  });
});

function changedAt(bytes: Uint8Array, place: number): Uint8Array {
  const copy = Uint8Array.from(bytes);
  copy.set([(copy.at(place) ?? 0) ^ 1], place < 0 ? copy.length + place : place);
  return copy;
}

describe('wrong input for the two calls', () => {
  it.each([
    ['shorter than the modulus', (bytes: Uint8Array) => bytes.subarray(0, 100), 'it has 100 bytes'],
    ['without a whole second part', (bytes: Uint8Array) => bytes.subarray(0, 271), 'needs at least 272'],
    ['with a changed first part', (bytes: Uint8Array) => changedAt(bytes, 9), 'it is damaged'],
    ['with a changed second part', (bytes: Uint8Array) => changedAt(bytes, 260), 'it is damaged'],
  ])('is refused, and nothing is created: bytes %s', async (_what, spoil, words) => {
    const { device, objects, route, wrap } = await twoCalls();
    const key = await makeKey(device);
    const wrapped = await wrap(key);
    const before = objects();
    const call = unwrapCall({ ...wrapped, bytes: spoil(wrapped.bytes) }, key, route, { label: 'arrived' });
    await expect(device.perform(call)).rejects.toMatchObject({
      code: 'device-refused',
      outcome: 'not-applied',
      message: expect.stringMatching(new RegExp(`${words}.*Nothing was created`)),
    });
    expect(objects()).toBe(before);
  });

  it('is refused with another RSA key, and with a key that is not RSA', async () => {
    const { device, objects, route, wrap } = await twoCalls();
    const key = await makeKey(device);
    const wrapped = await wrap(key);
    const other = await makeRoute(device, device);
    const { privateKey } = await makeSigningPair(device, 'P-256');
    const before = objects();
    const unwrapWith = (unwrapping: KeyRef) =>
      device.perform(unwrapCall(wrapped, key, { ...route, privateKey: unwrapping }, { label: 'arrived' }));
    await expect(unwrapWith(other.privateKey)).rejects.toThrow(/another RSA key.*Nothing was created/);
    await expect(unwrapWith(privateKey)).rejects.toThrow(/not an RSA private key.*Nothing was created/);
    expect(objects()).toBe(before);
  });

  it('is refused with an RSA key whose unwrap template would not apply to the new key', async () => {
    const value = encodeTemplate([boolAttribute(CKA.EXTRACTABLE, false)]);
    const { device, objects, route, wrap } = await twoCalls({
      stub: (real) => ({
        C_GenerateKeyPair: (session, mechanism, publicTemplate, privateTemplate) =>
          real.C_GenerateKeyPair(session, mechanism, publicTemplate, [
            ...privateTemplate,
            { type: CKA.UNWRAP_TEMPLATE, value },
          ]),
      }),
    });
    const key = await makeKey(device);
    const wrapped = await wrap(key);
    const before = objects();
    await expect(device.perform(unwrapCall(wrapped, key, route, { label: 'arrived' }))).rejects.toMatchObject({
      code: 'key-not-permitted',
      message: expect.stringMatching(/unwrap template.*Nothing was created/),
    });
    expect(objects()).toBe(before);
  });

  it('accepts an RSA key whose template cannot be read only if the run itself has generated it', async () => {
    const { device, route, wrap } = await twoCalls({ personality: { defects: { unreadableTemplates: true } } });
    const key = await makeKey(device);
    const call = unwrapCall(await wrap(key), key, route, {
      label: 'arrived',
      'allow-lost': 'wrap-template,unwrap-template,derive-template',
    });
    const inRun = (text: string) => device.perform({ ...call, mark: { text, isTemporary: false } });
    await expect(inRun('abcdef012345')).rejects.toMatchObject({
      code: 'key-not-permitted',
      message: expect.stringContaining('a template that cannot be read'),
    });
    expect((await inRun((call.args['unwrapping-key'] as KeyRef).locator.id.slice(0, 12))).violations).toEqual([]);
  });
});
