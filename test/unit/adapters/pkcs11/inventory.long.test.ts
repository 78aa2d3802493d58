import { createCipheriv } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { boolAttribute, ulongAttribute } from '../../../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKK, CKO, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { GENERIC_PERSONALITY } from '../../../../src/simulators/pkcs11/personality.ts';
import {
  listKeys,
  makeKey,
  openStubbed,
  refOf,
  SALT,
  type StubOptions,
} from '../../../support/pkcs11/pkcs11-devices.ts';

async function stubbed(options: StubOptions = {}) {
  const made = await openStubbed(options);
  const session = made.module.C_OpenSession(0n);
  /** A secret key whose value the test knows. */
  const create = (label: Uint8Array, value: Uint8Array, usage: Readonly<Record<number, boolean>> = {}): void => {
    made.module.C_CreateObject(session, [
      ulongAttribute(CKA.CLASS, CKO.SECRET_KEY),
      ulongAttribute(CKA.KEY_TYPE, CKK.AES),
      boolAttribute(CKA.TOKEN, true),
      { type: CKA.LABEL, value: label },
      { type: CKA.VALUE, value },
      ...Object.entries(usage).map(([type, on]) => boolAttribute(Number(type), on)),
    ]);
  };
  return { ...made, create };
}

const text = (value: string) => new TextEncoder().encode(value);
const VALUE = new Uint8Array(16).fill(0x42);

describe('the inventory', () => {
  it('says that a key with wrap-with-trusted is exportable only if the device has a trusted wrapping key', async () => {
    const trusted = { keyType: CKK.AES, way: 'create', attributes: { [CKA.TRUSTED]: true } } as const;
    const defaults = [...GENERIC_PERSONALITY.defaults, trusted];
    const { device, create } = await stubbed({ personality: { defaults } });
    await makeKey(device, { label: 'tied', attributes: { 'wrap-with-trusted': true } });
    const reason = 'only a trusted wrapping key may wrap it';
    expect(await listKeys(device)).toMatchObject([{ label: 'tied', exportable: false, reason }]);
    create(text('wrapper'), VALUE);
    const tied = (await listKeys(device)).find(({ label }) => label === 'tied');
    expect(tied).toMatchObject({ exportable: true, reason: null, restrictions: { 'wrap-with-trusted': 'true' } });
  });

  it('shows the check value that OpenSSL computes', async () => {
    const { device, create } = await stubbed();
    create(text('known'), VALUE);
    const kcv = createCipheriv('aes-128-ecb', VALUE, null).update(new Uint8Array(16)).subarray(0, 3).toString('hex');
    expect((await listKeys(device))[0]).toMatchObject({ label: 'known', kcv, bits: 128 });
  });

  it('shows the check value from the device if the key may not encrypt, or none if the device has none', async () => {
    const { device, create } = await stubbed();
    create(text('silent'), VALUE, { [CKA.ENCRYPT]: false });
    const [shown] = await listKeys(device);
    expect(shown?.kcv).toMatch(/^[0-9a-f]{6}$/);
    const mute = await stubbed({
      stub: (real) => ({
        C_GetAttributeValue: (session, object, types) =>
          real
            .C_GetAttributeValue(session, object, types)
            .map((reading) => (reading.type === CKA.CHECK_VALUE ? { ...reading, value: new Uint8Array(0) } : reading)),
      }),
    });
    mute.create(text('mute'), VALUE, { [CKA.ENCRYPT]: false });
    expect((await listKeys(mute.device))[0]?.kcv).toBeNull();
  });

  it('shows a label as hex if it is not text or has control characters', async () => {
    const { device, create } = await stubbed();
    create(new Uint8Array([0xff, 0xfe]), VALUE);
    create(text('\u001b[31mred'), VALUE);
    create(text('grün'), VALUE);
    const labels = (await listKeys(device)).map(({ label, labelIsHex }) => [label, labelIsHex]);
    expect(labels).toContainEqual(['fffe', true]);
    expect(labels).toContainEqual(['1b5b33316d726564', true]);
    expect(labels).toContainEqual(['grün', false]);
  });

  it('names an object that the module cannot describe, and still lists and finds all others', async () => {
    let isAnswering = true;
    let odd = 0n;
    let broken = 0n;
    const { device, module } = await stubbed({
      stub: (real) => ({
        C_GetAttributeValue: (session, object, types) => {
          if (object === odd || !isAnswering) throw new CryptokiError('C_GetAttributeValue', CKR.FUNCTION_FAILED);
          return real.C_GetAttributeValue(session, object, types);
        },
        encrypt: (session, mechanism, key, data) => {
          if (key === broken) throw new CryptokiError('C_EncryptInit', CKR.FUNCTION_FAILED);
          return real.encrypt(session, mechanism, key, data);
        },
      }),
    });
    const keys = [await makeKey(device, { label: 'one' }), await makeKey(device, { label: 'two' })];
    odd = module.findObjects(module.C_OpenSession(0n), [{ type: CKA.LABEL, value: text('one') }])[0] ?? 0n;
    const records = await listKeys(device, { fingerprint: { salt: SALT, methods: ['encrypt-ecb'] } });
    records.sort((a, b) => a.label.localeCompare(b.label));
    expect(records.map(({ label, type, exportable, reason }) => [label, type, exportable, reason])).toEqual([
      ['', 'other', false, 'has a type that the module cannot report (C_GetAttributeValue: CKR_FUNCTION_FAILED)'],
      ['two', 'aes', true, null],
    ]);
    for (const key of keys.slice(1)) expect((await device.read(key)).label).toBe('two');
    // A key that the module cannot use for no stated reason is listed without a check value.
    broken = module.findObjects(module.C_OpenSession(0n), [{ type: CKA.LABEL, value: text('two') }])[0] ?? 0n;
    expect((await listKeys(device)).find(({ label }) => label === 'two')).toMatchObject({ kcv: null });
    // If every object gives the same error, the device is busy. This is not a list of unusual objects.
    isAnswering = false;
    await expect(listKeys(device)).rejects.toMatchObject({ code: 'device-busy' });
  });

  it('returns every key once, in batches, even if an earlier reader stopped half way', async () => {
    const { device } = await stubbed();
    await device.fill?.({ count: 600, type: 'aes-128', prefix: 'k', nonextractableShare: 0.25 });
    for await (const batch of device.inventory({})) {
      expect(batch.length).toBe(256);
      break;
    }
    const all = await listKeys(device, { kcv: false });
    expect(new Set(all.map(({ label }) => label)).size).toBe(600);
    expect(all.filter(({ exportable }) => !exportable)).toHaveLength(150);
    expect(all.find(({ exportable }) => !exportable)?.reason).toBe('not extractable');
    const [last] = all.slice(-1);
    if (last !== undefined) expect((await device.read(refOf(last))).label).toBe(last.label);
  });

  it.each(['aes', 'des3'])(
    'reads check value and fingerprint of a key of type %s with one encryption',
    async (type) => {
      let encryptions = 0;
      const { device } = await stubbed({
        stub: (real) => ({
          encrypt: (...args) => {
            encryptions += 1;
            return real.encrypt(...args);
          },
        }),
      });
      const key = await makeKey(device, { type, bits: type === 'aes' ? 256 : 192 });
      encryptions = 0;
      const [record] = await listKeys(device, { fingerprint: { salt: SALT, methods: ['encrypt-ecb'] } });
      expect(encryptions).toBe(1);
      expect(record?.kcv).toBe((await device.read(key)).kcv);
      expect(record?.locator.fingerprint).toEqual(
        await device.fingerprint({ key, salt: SALT, methods: ['encrypt-ecb'] }),
      );
    },
  );

  it('does not use keys unless it is asked to', async () => {
    let uses = 0;
    const { device, create } = await stubbed({
      stub: (real) => ({
        encrypt: (...args) => {
          uses += 1;
          return real.encrypt(...args);
        },
      }),
    });
    create(text('unused'), VALUE);
    uses = 0;
    await listKeys(device, { kcv: false });
    expect(uses).toBe(0);
  });

  it('uses the next method that the key supports', async () => {
    const { device, create } = await stubbed();
    const off = { [CKA.ENCRYPT]: false };
    create(text('1-encrypts'), VALUE);
    create(text('2-decrypts'), VALUE, off);
    create(text('3-signs'), VALUE, { ...off, [CKA.DECRYPT]: false });
    create(text('4-wraps'), VALUE, { ...off, [CKA.DECRYPT]: false, [CKA.SIGN]: false });
    create(text('5-nothing'), VALUE, { ...off, [CKA.DECRYPT]: false, [CKA.SIGN]: false, [CKA.WRAP]: false });
    const methods = ['encrypt-ecb', 'decrypt-ecb', 'mac', 'wrap-kw'] as const;
    const all = await listKeys(device, { fingerprint: { salt: SALT, methods } });
    const made = all.sort((a, b) => a.label.localeCompare(b.label)).map(({ locator }) => locator.fingerprint?.method);
    expect(made).toEqual(['encrypt-ecb', 'decrypt-ecb', 'mac', 'wrap-kw', undefined]);
    // The temporary session key of wrap-kw is deleted.
    expect(await listKeys(device)).toHaveLength(5);
  });
});

describe('reading actions', () => {
  it('find keys that match the arguments, or all keys without arguments', async () => {
    const { device } = await stubbed();
    await makeKey(device, { label: 'pay-1', id: '01' });
    await makeKey(device, { label: 'pay-2', id: '02', type: 'des3', bits: 192 });
    await makeKey(device, { label: 'other', id: '03' });
    const found = async (args: Readonly<Record<string, unknown>>) => {
      const { outputs } = await device.perform({ action: 'find-keys', args });
      return (outputs.keys as KeyRef[]).map(({ locator }) => locator.id).sort();
    };
    expect(await found({})).toEqual(['01', '02', '03']);
    expect(await found({ 'label-prefix': 'pay-' })).toEqual(['01', '02']);
    expect(await found({ 'label-prefix': 'pay-', type: 'aes' })).toEqual(['01']);
    expect(await found({ id: '03' })).toEqual(['03']);
    expect(await found({ class: 'private' })).toEqual([]);
    expect(await found({ label: 'pay' })).toEqual([]);
    await expect(found({ id: 'xyz' })).rejects.toMatchObject({ code: 'argument-invalid' });
  });

  it('return the attributes under the names that expressions use', async () => {
    const { device } = await stubbed();
    const key = await makeKey(device, { label: 'read', id: '0f' });
    const { outputs } = await device.perform({ action: 'get-attributes', args: { key } });
    expect(outputs).toMatchObject({
      label: 'read',
      id: '0f',
      class: 'secret',
      type: 'aes',
      bits: 256,
      extractable: true,
      wrap_with_trusted: false,
      never_extractable: false,
    });
    expect(outputs.kcv).toMatch(/^[0-9a-f]{6}$/);
  });

  it('require an attribute, and report what is wrong', async () => {
    const { device } = await stubbed();
    const key = await makeKey(device, { extractable: false });
    const require = (name: string, value: boolean) =>
      device.perform({ action: 'require-attribute', args: { key, name, value } });
    expect(await require('encrypt', true)).toEqual({ outputs: {}, violations: [] });
    await expect(require('extractable', true)).rejects.toMatchObject({
      code: 'key-not-extractable',
      message: expect.stringContaining('not extractable'),
    });
    await expect(require('encrypt', false)).rejects.toMatchObject({ code: 'key-not-permitted' });
    await expect(require('nonsense', true)).rejects.toMatchObject({ code: 'argument-invalid' });
  });
});

describe('changing an attribute', () => {
  it('sets it and reads it back', async () => {
    const { device } = await stubbed();
    const key = await makeKey(device);
    const call = { action: 'set-attribute', args: { key, name: 'wrap', value: true } };
    expect((await device.perform(call)).violations).toEqual([]);
    expect((await device.read(key)).attributes.wrap).toBe(true);
  });

  it('reports a device that confirms the change but does not make it', async () => {
    const { device } = await stubbed({ stub: () => ({ C_SetAttributeValue: () => {} }) });
    const call = { action: 'set-attribute', args: { key: await makeKey(device), name: 'wrap', value: true } };
    expect((await device.perform(call)).violations).toMatchObject([{ code: 'attribute-mismatch' }]);
  });

  it('passes on the refusal of the device', async () => {
    const { device } = await stubbed();
    const key = await makeKey(device, { extractable: false });
    const call = { action: 'set-attribute', args: { key, name: 'extractable', value: true } };
    await expect(device.perform(call)).rejects.toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
  });
});

describe('generating', () => {
  it.each([
    [{ type: 'aes', bits: 100 }, 'aes keys cannot have 100 bits'],
    [{ type: 'des3', bits: 128 }, 'des3 keys cannot have 128 bits'],
    [{ type: 'des3', bits: 192, purpose: 'wrapping' }, 'a wrapping key must be AES'],
  ])('refuses %o in the plan and in the run', async (args, reason) => {
    const { device } = await stubbed();
    const whole = { label: 'x', ...args };
    expect((await device.preview('generate-key', [whole], null))[0]).toEqual([{ level: 'block', reason }]);
    await expect(device.perform({ action: 'generate-key', args: whole })).rejects.toMatchObject({
      code: 'capability-missing',
    });
    expect(await listKeys(device)).toEqual([]);
  });

  it('refuses a type that only key pairs have', async () => {
    const { device } = await stubbed();
    const args = { type: 'rsa', bits: 2048, label: 'x' };
    const reason = 'stubbed: the argument "type" must be one of aes, des3, generic-secret.';
    expect(await device.preview('generate-key', [args], null)).toEqual([[{ level: 'block', reason }]]);
    await expect(device.perform({ action: 'generate-key', args })).rejects.toMatchObject({ code: 'argument-invalid' });
  });

  it('creates a transit key that can only wrap and unwrap', async () => {
    const { device } = await stubbed();
    const key = await makeKey(device, { purpose: 'wrapping', extractable: undefined });
    expect((await device.read(key)).attributes).toMatchObject({
      wrap: true,
      unwrap: true,
      encrypt: false,
      decrypt: false,
      sign: false,
      extractable: false,
    });
  });
});

describe('find-key', () => {
  it('finds a key by its label or id, and refuses a name that matches no key or several keys', async () => {
    const { device } = await stubbed();
    for (const [label, id] of [
      ['one', '0a01'],
      ['two', '0a02'],
      ['two', '0a03'],
      ['0a01', '0a04'],
    ] as const)
      await makeKey(device, { label, id });
    const named = async (name: string) => {
      const [findings] = await device.preview('find-key', [{ name }], null);
      const call = { action: 'find-key', args: { name } };
      const key = await device.perform(call).then(
        ({ outputs }) => outputs.key as KeyRef,
        (error) => error.code,
      );
      if (typeof key !== 'string') expect(findings?.[0]?.outputs).toEqual({ key });
      return typeof key === 'string' ? [key, findings?.[0]?.level, findings?.[0]?.reason] : key.locator.id;
    };
    expect(await named('one')).toBe('0a01');
    expect(await named('0A02')).toBe('0a02');
    expect(await named('three')).toEqual(['key-not-found', 'block', expect.stringContaining('label or id "three"')]);
    expect(await named('two')).toEqual(['key-ambiguous', 'block', expect.stringContaining('"two" (id 0a02)')]);
    expect(await named('0a01')).toEqual(['key-ambiguous', 'block', expect.stringContaining('2 keys')]);
    await makeKey(device, { label: 'three', id: '0a05' });
    expect(await named('three')).toBe('0a05');
  });
});
