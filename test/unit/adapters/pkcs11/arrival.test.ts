/** Tests devices that do not create a key as requested, and modules that need a different request. */
import { describe, expect, it } from 'vitest';
import { CKA, CKM, CKO, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { type Attribute, CryptokiError, type Handle } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import type { DirectCryptoki } from '../../../../src/simulators/pkcs11/direct-cryptoki.ts';
import {
  listKeys,
  makeKey,
  makeRoute,
  openStubbed,
  type StubOptions,
  unwrapCall,
  wrapCall,
} from '../../../support/pkcs11/pkcs11-devices.ts';

const stubbed = async (options?: StubOptions): Promise<KeyDevice> => (await openStubbed(options)).device;

const has = (template: readonly Attribute[], type: number): boolean =>
  template.some((attribute) => attribute.type === type);

async function moved(device: KeyDevice, more: Readonly<Record<string, unknown>> = {}) {
  const route = await makeRoute(device, device);
  const like = await makeKey(device, { label: 'like', id: '01' });
  const wrapped = await device.perform(wrapCall(like, route));
  return await device.perform(unwrapCall(wrapped.outputs.data, like, route, { id: '02', ...more }));
}

describe('a key that arrives', () => {
  it('has the requested attributes', async () => {
    const device = await stubbed();
    const { outputs, violations } = await moved(device, { attributes: { decrypt: false, 'wrap-with-trusted': true } });
    expect(violations).toEqual([]);
    const { attributes } = await device.read(outputs.key as KeyRef);
    expect(attributes).toMatchObject({
      encrypt: true,
      decrypt: false,
      extractable: false,
      sensitive: true,
      wrapWithTrusted: true,
    });
  });

  it('is made non-extractable afterwards if the device ignores this at first', async () => {
    const device = await stubbed({ personality: { defects: { unwrappedExtractable: true } } });
    const { outputs, violations } = await moved(device);
    expect(violations).toEqual([]);
    expect((await device.read(outputs.key as KeyRef)).attributes.extractable).toBe(false);
  });

  it('is reported if the device leaves it extractable', async () => {
    const device = await stubbed({
      personality: { defects: { unwrappedExtractable: true } },
      stub: () => ({ C_SetAttributeValue: () => undefined }),
    });
    const { outputs, violations } = await moved(device);
    expect(violations).toHaveLength(1);
    expect(violations[0]).toMatchObject({ code: 'attribute-mismatch' });
    expect(violations[0]?.message).toContain('extractable should be false, but the device says true');
    expect((await device.read(outputs.key as KeyRef)).attributes.extractable).toBe(true);
  });

  it('is refused if the playbook asks for an attribute that cannot be set', async () => {
    await expect(moved(await stubbed(), { attributes: { local: true } })).rejects.toMatchObject({
      code: 'argument-invalid',
      outcome: 'not-applied',
    });
    await expect(moved(await stubbed(), { attributes: { extractable: 'yes' } })).rejects.toMatchObject({
      code: 'argument-invalid',
    });
  });

  it.each([
    ['wants', 'required'],
    ['refuses', 'rejected'],
  ] as const)('arrives although the module %s CKA_VALUE_LEN', async (_what, valueLenOnUnwrap) => {
    for (const told of [true, false]) {
      const device = await stubbed({
        personality: { valueLenOnUnwrap },
        open: { capabilities: { valueLenOnUnwrap: told } },
      });
      expect((await moved(device)).violations).toEqual([]);
    }
  });

  it('needs one call if an earlier key has shown which template the module accepts', async () => {
    let calls = 0;
    const device = await stubbed({
      personality: { valueLenOnUnwrap: 'required' },
      open: { capabilities: { valueLenOnUnwrap: false } },
      stub: (real) => ({
        C_UnwrapKey: (session, mechanism, key, wrapped, template) => {
          calls += 1;
          return real.C_UnwrapKey(session, mechanism, key, wrapped, template);
        },
      }),
    });
    const route = await makeRoute(device, device);
    const like = await makeKey(device, { label: 'like', id: '01' });
    const wrapped = await device.perform(wrapCall(like, route));
    await device.perform(unwrapCall(wrapped.outputs.data, like, route, { id: '02' }));
    expect(calls).toBeGreaterThan(1);
    calls = 0;
    await device.perform(unwrapCall(wrapped.outputs.data, like, route, { id: '03' }));
    expect(calls).toBe(1);
  });

  it('arrives although the module does not know an attribute that should be off', async () => {
    const seen: boolean[] = [];
    const device = await stubbed({
      personality: { unknownAttributes: [CKA.DERIVE, CKA.SIGN_RECOVER, CKA.VERIFY_RECOVER] },
      stub: (real) => ({
        C_UnwrapKey: (session, mechanism, key, wrapped, template) => {
          seen.push(has(template, CKA.DERIVE));
          return real.C_UnwrapKey(session, mechanism, key, wrapped, template);
        },
      }),
    });
    expect((await moved(device)).violations).toEqual([]);
    // The device has refused this attribute when it created the wrapping key. The adapter does not send it again.
    expect(seen).toEqual([false]);
  });

  it('has an unknown outcome if the device fails when the key is checked', async () => {
    let isBroken = false;
    const device = await stubbed({
      stub: (real) => ({
        C_UnwrapKey: async (...args) => {
          const handle = await real.C_UnwrapKey(...args);
          isBroken = true;
          return handle;
        },
        C_GetAttributeValue: (...args) => {
          if (isBroken) throw new CryptokiError('C_GetAttributeValue', CKR.DEVICE_ERROR);
          return real.C_GetAttributeValue(...args);
        },
      }),
    });
    await expect(moved(device)).rejects.toMatchObject({ outcome: 'unknown' });
  });

  it('is refused if it was wrapped with another mechanism or has another type', async () => {
    const device = await stubbed();
    const route = await makeRoute(device, device);
    const like = await makeKey(device, { label: 'like', id: '01' });
    const { outputs } = await device.perform(wrapCall(like, route));
    const other = unwrapCall(outputs.data, like, route, { mechanism: 'aes-kwp', id: '02' });
    await expect(device.perform(other)).rejects.toMatchObject({ code: 'argument-invalid' });
    const des = await makeKey(device, { type: 'des3', bits: 192, label: 'des' });
    await expect(device.perform(unwrapCall(outputs.data, des, route))).rejects.toMatchObject({
      code: 'argument-invalid',
    });
    await expect(device.perform(unwrapCall('text', like, route))).rejects.toMatchObject({ code: 'argument-invalid' });
    expect(await listKeys(device, { classes: ['secret'] })).toHaveLength(2);
  });
});

const WRAPPING_PAIR = { purpose: 'wrapping', label: 'pair', 'modulus-bits': 2048 };

const isTokenObject =
  (real: DirectCryptoki) =>
  (session: Handle, object: Handle): boolean =>
    real.C_GetAttributeValue(session, object, [CKA.TOKEN])[0]?.value?.[0] === 1;

/** CKA_LOCAL has this value on the objects for which `isStubbed` is true. */
const localIs =
  (value: Uint8Array | null, isStubbed: (session: Handle, object: Handle) => boolean) =>
  (real: DirectCryptoki): Partial<DirectCryptoki> => ({
    C_GetAttributeValue: (session, object, types) =>
      real
        .C_GetAttributeValue(session, object, types)
        .map((reading) => (reading.type === CKA.LOCAL && isStubbed(session, object) ? { ...reading, value } : reading)),
  });

describe('a wrapping key', () => {
  it('is reported if the device gives it more rights', async () => {
    const device = await stubbed({ personality: { defects: { widensWrappingKeys: true } } });
    const args = { purpose: 'wrapping', label: 'wide', 'modulus-bits': 2048 };
    const { violations } = await device.perform({ action: 'generate-rsa-key-pair', args });
    expect(violations.map(({ code }) => code)).toContain('wrapping-key-widened');
    expect(violations.map(({ message }) => message).join()).toContain('decrypt should be false');
    const kek = { type: 'aes', bits: 256, label: 'kek', purpose: 'wrapping' };
    const transit = await device.perform({ action: 'generate-key', args: kek });
    expect(transit.violations.map(({ code }) => code)).toContain('wrapping-key-widened');
  });

  it.each([
    ['says that it is not local', new Uint8Array([0])],
    ['does not report whether it is local', null],
  ])('is reported if the device %s', async (_what, answer) => {
    const device = await stubbed({ stub: (real) => localIs(answer, isTokenObject(real))(real) });
    const { violations } = await device.perform({ action: 'generate-rsa-key-pair', args: WRAPPING_PAIR });
    expect(violations.map(({ code }) => code)).toEqual(['wrapping-key-not-local']);
  });

  it('is accepted with a note in the plan if the device marks no pair as local', async () => {
    const device = await stubbed({ stub: localIs(new Uint8Array([0]), () => true) });
    const [findings] = await device.preview('generate-rsa-key-pair', [WRAPPING_PAIR], null);
    expect(findings).toEqual([{ level: 'note', reason: expect.stringContaining('does not mark the keys') }]);
    const { outputs, violations } = await device.perform({ action: 'generate-rsa-key-pair', args: WRAPPING_PAIR });
    expect([violations, outputs.is_marked]).toEqual([[], false]);
  });

  it('is reported if the device has another public key than the given one', async () => {
    const device = await stubbed();
    const route = await makeRoute(device, device);
    const { outputs } = await device.perform({ action: 'export-public-key', args: { key: route.publicKey } });
    const swapping = await stubbed({
      stub: (real) => ({
        C_CreateObject: (session, template) => {
          const modulus = (attribute: Attribute): Attribute => {
            if (attribute.type !== CKA.MODULUS || !has(template, CKA.LABEL)) return attribute;
            const value = Uint8Array.from(attribute.value);
            value[100] = (value[100] ?? 0) ^ 1;
            return { ...attribute, value };
          };
          return real.C_CreateObject(session, template.map(modulus));
        },
      }),
    });
    const args = { 'public-key': outputs.pem, label: 'route', purpose: 'wrapping' };
    const { violations } = await swapping.perform({ action: 'import-public-key', args });
    expect(violations.map(({ code }) => code)).toEqual(['wrapping-key-swapped']);
  });

  it('shows its public key although the device hides the exponent, as long as the public key object exists', async () => {
    const hiding = (real: DirectCryptoki): Partial<DirectCryptoki> => ({
      C_GetAttributeValue: (session, object, types) => {
        const isPrivate = real.C_GetAttributeValue(session, object, [CKA.CLASS])[0]?.value?.[0] === CKO.PRIVATE_KEY;
        return real
          .C_GetAttributeValue(session, object, types)
          .map((reading) =>
            isPrivate && reading.type === CKA.PUBLIC_EXPONENT ? { ...reading, value: null } : reading,
          );
      },
    });
    const device = await stubbed({ stub: hiding });
    const route = await makeRoute(device, device);
    expect(Buffer.from(await device.publicKey(route.privateKey))).toEqual(
      Buffer.from(await device.publicKey(route.publicKey)),
    );
    for (const key of [route.publicKey, route.wrapper]) await device.perform({ action: 'delete-key', args: { key } });
    await expect(device.publicKey(route.privateKey)).rejects.toMatchObject({ code: 'capability-missing' });
  });

  it('is refused if it is not a public key', async () => {
    const device = await stubbed();
    const args = { 'public-key': { kind: 'public-key', pem: 'nothing' }, label: 'x', purpose: 'wrapping' };
    const call = { action: 'import-public-key', args };
    await expect(device.perform(call)).rejects.toMatchObject({ code: 'argument-invalid', outcome: 'not-applied' });
    const [findings] = await device.preview('import-public-key', [args], null);
    expect(findings?.[0]?.level).toBe('block');
  });
});

describe('wrapping', () => {
  it('refuses a key that is not extractable, even if the module would wrap it', async () => {
    const device = await stubbed({ personality: { defects: { wrapsUnextractable: true } } });
    const route = await makeRoute(device, device);
    const key = await makeKey(device, { extractable: false });
    await expect(device.perform(wrapCall(key, route))).rejects.toMatchObject({ code: 'key-not-extractable' });
  });

  it('refuses a key that requires a trusted wrapping key', async () => {
    const device = await stubbed();
    const route = await makeRoute(device, device);
    const key = await makeKey(device, { attributes: { 'wrap-with-trusted': true } });
    await expect(device.perform(wrapCall(key, route))).rejects.toMatchObject({ code: 'key-not-permitted' });
    const [findings] = await device.preview('wrap-key', [{ key, mechanism: 'rsa-oaep-sha1' }], null);
    expect(findings?.[0]).toMatchObject({ level: 'block' });
  });

  it('refuses a key that is too long for RSA-OAEP', async () => {
    const device = await stubbed();
    const route = await makeRoute(device, device);
    const key = await makeKey(device, { type: 'generic-secret', bits: 1720, label: 'long' });
    await expect(device.perform(wrapCall(key, route))).rejects.toMatchObject({
      code: 'device-refused',
      outcome: 'not-applied',
    });
    const [known] = await device.preview('wrap-key', [wrapCall(key, route).args], null);
    expect(known).toMatchObject([
      { level: 'block', reason: 'its 215 bytes do not fit: rsa-oaep-sha1 takes at most 214' },
    ]);
    // The planner checks the length for a wrapping key that does not exist yet.
    expect(await device.preview('wrap-key', [{ key, mechanism: 'rsa-oaep-sha1' }], null)).toEqual([[]]);
  });

  it('refuses a private key if the policy forbids it, in the plan and in the run', async () => {
    const device = await stubbed();
    const route = await makeRoute(device, device);
    const args = { key: route.privateKey, 'wrapping-key': route.wrapper, mechanism: 'rsa-oaep-sha1' };
    await expect(device.perform({ action: 'wrap-key', args })).rejects.toMatchObject({ code: 'key-not-extractable' });
    const extractable = { ...args, key: route.privateKey };
    expect((await device.preview('wrap-key', [extractable], null))[0]?.[0]?.level).toBe('block');
  });

  it('refuses an answer of the wrong length', async () => {
    let isShort = false;
    const device = await stubbed({
      stub: (real) => ({
        C_WrapKey: async (...args) => {
          const wrapped = await real.C_WrapKey(...args);
          return isShort ? wrapped.subarray(0, 32) : wrapped;
        },
      }),
    });
    const route = await makeRoute(device, device);
    const key = await makeKey(device);
    isShort = true;
    await expect(device.perform(wrapCall(key, route))).rejects.toMatchObject({ code: 'mechanism-invalid' });
  });
});

describe('the mechanisms of a device', () => {
  const without =
    (number: number) =>
    (real: DirectCryptoki): Partial<DirectCryptoki> => ({
      C_GetMechanismList: (slot) => real.C_GetMechanismList(slot).filter((listed) => listed !== number),
    });
  const wrap = async (device: KeyDevice) => (await device.describe()).capabilities.wrap;

  it('do not include a mechanism that the module does not list', async () => {
    expect(await wrap(await stubbed())).toContain('aes-kw');
    expect(await wrap(await stubbed({ stub: without(CKM.AES_KEY_WRAP) }))).not.toContain('aes-kw');
    expect(await wrap(await stubbed({ stub: without(CKM.RSA_PKCS_OAEP) }))).not.toContain('rsa-oaep-sha1');
  });

  it('do not include a mechanism whose number has another meaning on this device', async () => {
    const swapped = (real: DirectCryptoki): Partial<DirectCryptoki> => ({
      C_WrapKey: (session, mechanism, wrapping, key) => {
        const type = mechanism.type === CKM.AES_KEY_WRAP ? CKM.AES_KEY_WRAP_KWP : mechanism.type;
        return real.C_WrapKey(session, { ...mechanism, type }, wrapping, key);
      },
    });
    const offered = await wrap(await stubbed({ stub: swapped }));
    expect(offered).not.toContain('aes-kw');
    expect(offered).toContain('aes-kwp');
  });

  it('do not include RSA-OAEP if the module uses another hash than requested', async () => {
    const deaf = (real: DirectCryptoki): Partial<DirectCryptoki> => ({
      C_WrapKey: (session, mechanism, wrapping, key) => {
        const parameter = { kind: 'oaep', hash: CKM.SHA256, mgf: 2 } as const;
        const isOaep = mechanism.type === CKM.RSA_PKCS_OAEP;
        return real.C_WrapKey(session, isOaep ? { ...mechanism, parameter } : mechanism, wrapping, key);
      },
    });
    expect(await wrap(await stubbed({ stub: deaf }))).not.toContain('rsa-oaep-sha1');
  });

  it('follow the list of the module if it refuses session keys, except for ambiguous numbers', async () => {
    const strict = (real: DirectCryptoki): Partial<DirectCryptoki> => ({
      C_GenerateKey: async (session, mechanism, template) => {
        const isSession = template.some(({ type, value }) => type === CKA.TOKEN && value[0] === 0);
        if (isSession) throw new CryptokiError('C_GenerateKey', CKR.TEMPLATE_INCONSISTENT);
        return await real.C_GenerateKey(session, mechanism, template);
      },
      C_GetMechanismList: (slot) => real.C_GetMechanismList(slot).filter((number) => number !== CKM.AES_KEY_WRAP_KWP),
    });
    const offered = await wrap(await stubbed({ stub: strict }));
    expect(offered).toEqual(['rsa-oaep-sha1', 'aes-kw']);
  });

  it('can be reduced by the devices file, but not extended', async () => {
    const device = await stubbed({ open: { capabilities: { wrap: ['aes-kw', 'aes-kw-pkcs5'], unwrap: [] } } });
    const { capabilities } = await device.describe();
    expect([capabilities.wrap, capabilities.unwrap]).toEqual([['aes-kw'], []]);
  });
});
