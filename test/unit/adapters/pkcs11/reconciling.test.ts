/**
 * Tests what happens after a crash or a lost reply. The device is asked what it has done. If several keys have the same
 * name, they are distinguished, or left unchanged.
 */
import { describe, expect, it } from 'vitest';
import { CKA, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import type { Expectation, KeyDevice } from '../../../../src/device/adapter.ts';
import type { Fingerprint } from '../../../../src/primitives/keys/fingerprint.ts';
import type { KeyRecord, KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { secretKey } from '../../../support/pkcs11/cryptoki-templates.ts';
import {
  listKeys,
  makeKey,
  makeRoute,
  openStubbed,
  refOf,
  SALT,
  type StubOptions,
  unwrapCall,
  wrapCall,
} from '../../../support/pkcs11/pkcs11-devices.ts';

const stubbed = async (options?: StubOptions): Promise<KeyDevice> => (await openStubbed(options)).device;

async function fingerprinted(device: KeyDevice, key: KeyRef): Promise<{ key: KeyRef; fingerprint: Fingerprint }> {
  const fingerprint = await device.fingerprint({ key, salt: SALT, methods: ['encrypt-ecb'] });
  if (fingerprint === null) throw new Error('no fingerprint');
  return { key: { ...key, locator: { ...key.locator, fingerprint } }, fingerprint };
}

/** Creates a key, wraps it, and returns the call that unwraps the copy. */
async function ready(device: KeyDevice, args: Readonly<Record<string, unknown>> = {}) {
  const route = await makeRoute(device, device);
  const { key: like, fingerprint } = await fingerprinted(
    device,
    await makeKey(device, { label: 'like', id: '01', ...args }),
  );
  const { outputs } = await device.perform(wrapCall(like, route));
  return {
    call: unwrapCall(outputs.data, like, route, { id: '02' }),
    source: { fingerprint, salt: SALT },
    like,
    route,
  };
}

describe('after a lost reply,', () => {
  it('an unwrap counts as done and is not repeated', async () => {
    const device = await stubbed({ faults: { faults: [{ call: 'C_UnwrapKey', nth: 1, kind: 'lost-reply' }] } });
    const { call, source } = await ready(device);
    const { expectation } = await device.expect(call, source);
    const intent = { ...call, expectation };
    await expect(device.perform(intent)).rejects.toMatchObject({ outcome: 'unknown' });
    const reconciled = await device.reconcile(intent, source);
    expect(reconciled).toMatchObject({ state: 'done', violations: [] });
    const arrived = (await listKeys(device)).filter(({ id }) => id === '02');
    expect(arrived).toHaveLength(1);
    if (reconciled.state === 'done') expect((await device.read(reconciled.outputs.key as KeyRef)).id).toBe('02');
  });

  it('both halves of a new key pair are found by their marker', async () => {
    const device = await stubbed({ faults: { faults: [{ call: 'C_GenerateKeyPair', nth: 1, kind: 'lost-reply' }] } });
    const call = {
      action: 'generate-rsa-key-pair',
      args: { purpose: 'wrapping', label: 'pair', 'modulus-bits': 2048 },
    };
    const { expectation } = await device.expect(call, null);
    const intent = { ...call, expectation };
    await expect(device.perform(intent)).rejects.toMatchObject({ outcome: 'unknown' });
    const reconciled = await device.reconcile(intent, null);
    expect(reconciled).toMatchObject({ state: 'done', violations: [] });
    if (reconciled.state !== 'done') return;
    const { private_key: privateKey, public_key: publicKey, spki_sha256: hash } = reconciled.outputs;
    expect([(privateKey as KeyRef).locator.class, (publicKey as KeyRef).locator.class]).toEqual(['private', 'public']);
    const exported = await device.perform({ action: 'export-public-key', args: { key: publicKey } });
    expect(exported.outputs.spki_sha256).toBe(hash);
  });

  it('a deletion counts as done', async () => {
    const device = await stubbed({
      faults: { faults: [{ call: 'C_DestroyObject', probability: 1, kind: 'lost-reply' }] },
    });
    const key = await makeKey(device);
    const call = { action: 'delete-key', args: { key } };
    await expect(device.perform(call)).rejects.toMatchObject({ outcome: 'unknown' });
    expect((await device.reconcile(call, null)).state).toBe('done');
  });

  it('a changed attribute counts as done', async () => {
    const device = await stubbed({ faults: { faults: [{ call: 'C_SetAttributeValue', nth: 1, kind: 'lost-reply' }] } });
    const key = await makeKey(device, { label: 'before' });
    const call = { action: 'set-attribute', args: { key, name: 'label', value: 'after' } };
    expect((await device.reconcile(call, null)).state).toBe('absent');
    await expect(device.perform(call)).rejects.toMatchObject({ outcome: 'unknown' });
    const reconciled = await device.reconcile(call, null);
    expect(reconciled.state).toBe('done');
    if (reconciled.state === 'done') expect((await device.read(reconciled.outputs.key as KeyRef)).label).toBe('after');
  });
});

describe('the outcome of a call is ambiguous if', () => {
  const call = { action: 'generate-rsa-key-pair', args: { purpose: 'wrapping', label: 'pair', 'modulus-bits': 2048 } };

  it('only one half of a key pair exists', async () => {
    const device = await stubbed();
    const { expectation } = await device.expect(call, null);
    const { outputs } = await device.perform({ ...call, expectation });
    await device.perform({ action: 'delete-key', args: { key: outputs.public_key } });
    const reconciled = await device.reconcile({ ...call, expectation }, null);
    expect(reconciled).toMatchObject({ state: 'ambiguous', reason: expect.stringContaining('only the private key') });
  });

  it('two new keys exist, or fewer keys than before', async () => {
    const device = await stubbed();
    const { call: unwrap, source } = await ready(device);
    const { expectation } = await device.expect(unwrap, source);
    const intent = { ...unwrap, expectation };
    await device.perform(intent);
    await device.perform(intent);
    expect((await device.reconcile(intent, source)).state).toBe('ambiguous');
    const more: Expectation = { ...(expectation as Extract<Expectation, { kind: 'count' }>), named: 3 };
    expect((await device.reconcile({ ...unwrap, expectation: more }, source)).state).toBe('ambiguous');
  });

  it('a different key has taken the name', async () => {
    const device = await stubbed();
    const { call: unwrap, source } = await ready(device);
    const { expectation } = await device.expect(unwrap, source);
    await makeKey(device, { label: 'like', id: '02' });
    const reconciled = await device.reconcile({ ...unwrap, expectation }, source);
    expect(reconciled).toMatchObject({
      state: 'ambiguous',
      reason: expect.stringContaining('not the expected key'),
    });
  });

  it('the intent has no expectation', async () => {
    const device = await stubbed();
    expect((await device.reconcile(call, null)).state).toBe('ambiguous');
  });
});

describe('a key that the device did not finish', () => {
  /**
   * Returns a device whose next unwrapped keys cannot be used. SoftHSM leaves such keys if it is killed before it
   * writes their value.
   */
  async function cutOff(isUsable: (key: bigint) => boolean = () => true) {
    const unfinished = new Set<bigint>();
    let isBegun = false;
    const device = await stubbed({
      stub: (real) => ({
        C_UnwrapKey: async (...args) => {
          const handle = await real.C_UnwrapKey(...args);
          if (isBegun) unfinished.add(handle);
          return handle;
        },
        encrypt: async (session, mechanism, key, data) => {
          if (unfinished.has(key) || !isUsable(key)) throw new CryptokiError('C_EncryptInit', CKR.MECHANISM_INVALID);
          return await real.encrypt(session, mechanism, key, data);
        },
        decrypt: async (session, mechanism, key, data) => {
          if (unfinished.has(key) || !isUsable(key)) throw new CryptokiError('C_DecryptInit', CKR.MECHANISM_INVALID);
          return await real.decrypt(session, mechanism, key, data);
        },
      }),
    });
    const route = await ready(device);
    isBegun = true;
    return { device, ...route };
  }

  it('is recognised if no other key had its name, and can be deleted', async () => {
    const { device, call, source } = await cutOff();
    const { expectation } = await device.expect(call, source);
    await device.perform({ ...call, expectation });
    const reconciled = await device.reconcile({ ...call, expectation }, source);
    expect(reconciled).toMatchObject({ state: 'unfinished', outputs: { key: { locator: { id: '02' } } } });
    if (reconciled.state !== 'unfinished') return;
    await device.perform({ action: 'delete-key', args: { key: reconciled.outputs.key } });
    expect((await device.reconcile({ ...call, expectation }, source)).state).toBe('absent');
  });

  it('makes the outcome ambiguous if another key already had its name', async () => {
    const { device, call, source } = await cutOff();
    await makeKey(device, { label: 'like', id: '02' });
    const { expectation } = await device.expect(call, source);
    await device.perform({ ...call, expectation });
    expect(await device.reconcile({ ...call, expectation }, source)).toMatchObject({
      state: 'ambiguous',
      reason: expect.stringContaining('one of them contains no key'),
    });
  });

  it('is reported when keyferry takes its fingerprint', async () => {
    const { device, call } = await cutOff();
    const key = (await device.perform(call)).outputs.key as KeyRef;
    const request = { key, salt: SALT, methods: ['encrypt-ecb'] } as const;
    await expect(device.fingerprint(request)).rejects.toMatchObject({ code: 'key-unfinished' });
  });

  it('is not reported if the device refuses to decrypt with any key', async () => {
    let mayUse = true;
    const { device, call } = await cutOff(() => mayUse);
    const key = (await device.perform({ ...call, args: { ...call.args, id: '03' } })).outputs.key as KeyRef;
    mayUse = false;
    expect(await device.fingerprint({ key, salt: SALT, methods: ['decrypt-ecb'] })).toBeNull();
  });

  it('is reported with both halves if it is a wrapping pair', async () => {
    const device = await stubbed({
      stub: (real) => ({
        C_GetAttributeValue: (session, object, types) =>
          real
            .C_GetAttributeValue(session, object, types)
            .map((reading) => (reading.type === CKA.MODULUS ? { ...reading, value: new Uint8Array(0) } : reading)),
      }),
    });
    const call = {
      action: 'generate-rsa-key-pair',
      args: { purpose: 'wrapping', label: 'pair', 'modulus-bits': 2048 },
    };
    const { expectation } = await device.expect(call, null);
    await expect(device.perform({ ...call, expectation })).rejects.toThrow();
    const reconciled = await device.reconcile({ ...call, expectation }, null);
    expect(reconciled).toMatchObject({
      state: 'unfinished',
      outputs: { public_key: { locator: { class: 'public' } }, private_key: { locator: { class: 'private' } } },
    });
  });

  it('is reported even if it has no name yet', async () => {
    const nameless = 9_999n;
    let isThere = false;
    const device = await stubbed({
      stub: (real) => ({
        findObjects: (session, template) => [
          ...real.findObjects(session, template),
          ...(isThere && template.length === 0 ? [nameless] : []),
        ],
        C_GetAttributeValue: (session, object, types) => {
          if (object === nameless) throw new CryptokiError('C_GetAttributeValue', CKR.ATTRIBUTE_VALUE_INVALID);
          return real.C_GetAttributeValue(session, object, types);
        },
      }),
    });
    await makeKey(device);
    const call = { action: 'generate-key', args: { type: 'aes', bits: 128, label: 'never made' } };
    const { expectation } = await device.expect(call, null);
    expect(await device.reconcile({ ...call, expectation }, null)).toEqual({ state: 'absent' });
    // The search above found no object without a name. A later call of the same process leaves one.
    isThere = true;
    expect(await device.reconcile({ ...call, expectation }, null)).toEqual({ state: 'absent', hasUnnamed: true });
  });
});

describe('an object that a search does not find', () => {
  it('counts as absent only after as many searches as the device needs', async () => {
    let looks = 0;
    const device = await stubbed({
      open: { capabilities: { settle: { reads: 3, intervalMs: 1 } } },
      stub: (real) => ({
        findObjects: (session, template, limit) => {
          // The other searches check that the login still exists.
          if (template.some(({ type }) => type === CKA.LABEL)) looks += 1;
          return real.findObjects(session, template, limit);
        },
      }),
    });
    const call = { action: 'delete-key', args: { key: await makeKey(device) } };
    await device.perform(call);
    looks = 0;
    expect((await device.reconcile(call, null)).state).toBe('done');
    expect(looks).toBe(3);
  });

  it('counts as present if a later search finds it', async () => {
    let hidden = 0;
    const device = await stubbed({
      open: { capabilities: { settle: { reads: 4, intervalMs: 1 } } },
      stub: (real) => ({
        findObjects: (session, template) => {
          hidden -= 1;
          return hidden >= 0 ? [] : real.findObjects(session, template);
        },
      }),
    });
    const call = { action: 'generate-key', args: { type: 'aes', bits: 128, label: 'late' } };
    const { expectation } = await device.expect(call, null);
    const intent = { ...call, expectation };
    await device.perform(intent);
    hidden = 3;
    expect((await device.reconcile(intent, null)).state).toBe('done');
  });
});

describe('keys that share a name', () => {
  it('are distinguished by fingerprint, for use and for deletion', async () => {
    const device = await stubbed();
    const same = { label: 'same', id: '0a' };
    const first = await fingerprinted(device, await makeKey(device, same));
    await makeKey(device, same);
    const nameless = { ...first.key, locator: { ...first.key.locator, fingerprint: null } };
    await expect(device.read(nameless)).rejects.toMatchObject({ code: 'key-ambiguous' });
    await expect(device.perform({ action: 'delete-key', args: { key: nameless } })).rejects.toMatchObject({
      code: 'key-ambiguous',
      outcome: 'not-applied',
    });
    expect(await device.fingerprint({ key: first.key, salt: SALT, methods: ['encrypt-ecb'] })).toEqual(
      first.fingerprint,
    );
    await device.perform({ action: 'delete-key', args: { key: first.key } });
    const left = await listKeys(device, { fingerprint: { salt: SALT, methods: ['encrypt-ecb'] } });
    expect(left).toHaveLength(1);
    expect(left[0]?.locator.fingerprint?.value).not.toBe(first.fingerprint.value);
  });

  it('are not deleted if they also have the same value', async () => {
    const device = await stubbed();
    const { call, source, like } = await ready(device);
    await device.perform(call);
    await device.perform(call);
    const copy = { ...like, locator: { ...like.locator, id: '02', fingerprint: source.fingerprint } };
    await expect(device.perform({ action: 'delete-key', args: { key: copy } })).rejects.toMatchObject({
      code: 'key-ambiguous',
    });
    expect((await device.read(copy)).id).toBe('02');
    expect((await listKeys(device)).filter(({ id }) => id === '02')).toHaveLength(2);
  });

  it('can be deleted by fingerprint if the call contains the salt', async () => {
    const device = await stubbed();
    const { key } = await fingerprinted(device, await makeKey(device, { label: 'same', id: '0a' }));
    await makeKey(device, { label: 'same', id: '0a' });
    await device.perform({ action: 'delete-key', args: { key }, salt: SALT });
    expect(await listKeys(device)).toHaveLength(1);
  });
});

describe('deleting a key by its old name', () => {
  it('changes nothing after keyferry has renamed the key', async () => {
    const destroyed: bigint[] = [];
    const device = await stubbed({
      stub: (real) => ({
        C_DestroyObject: (session, object) => {
          destroyed.push(object);
          real.C_DestroyObject(session, object);
        },
      }),
    });
    const key = await makeKey(device, { label: 'mine' });
    const renamed = await device.perform({ action: 'set-attribute', args: { key, name: 'label', value: 'theirs' } });
    destroyed.length = 0;
    await expect(device.perform({ action: 'delete-key', args: { key } })).rejects.toMatchObject({
      code: 'key-not-found',
    });
    expect(destroyed).toEqual([]);
    expect((await device.read(renamed.outputs.key as KeyRef)).label).toBe('theirs');
  });

  it('changes nothing after another program has renamed the key', async () => {
    const { device, module } = await openStubbed();
    const key = await makeKey(device, { label: 'mine' });
    const session = module.C_OpenSession(0n);
    const [handle] = module.findObjects(session, [{ type: 3, value: new TextEncoder().encode('mine') }]);
    if (handle === undefined) throw new Error('not found');
    module.C_SetAttributeValue(session, handle, [{ type: 3, value: new TextEncoder().encode('renamed') }]);
    await expect(device.perform({ action: 'delete-key', args: { key } })).rejects.toMatchObject({
      code: 'key-not-found',
    });
    expect((await listKeys(device)).map(({ label }) => label)).toEqual(['renamed']);
  });
});

describe('a disconnected device', () => {
  it('leaves the outcome of a change unknown, but not that of a read', async () => {
    let isGone = false;
    const device = await stubbed({
      stub: (real) => ({
        C_GenerateKey: async (...args) => {
          if (isGone) throw new CryptokiError('C_GenerateKey', CKR.DEVICE_REMOVED);
          return await real.C_GenerateKey(...args);
        },
        findObjects: (...args) => {
          if (isGone) throw new CryptokiError('C_FindObjectsInit', CKR.DEVICE_REMOVED);
          return real.findObjects(...args);
        },
      }),
    });
    await makeKey(device);
    isGone = true;
    await expect(makeKey(device)).rejects.toMatchObject({ code: 'device-lost', outcome: 'unknown', scope: 'run' });
    await expect(listKeys(device)).rejects.toMatchObject({ code: 'device-lost', outcome: 'not-applied' });
  });

  it.each([
    ['the module cannot read the token', () => new CryptokiError('C_GetTokenInfo', CKR.GENERAL_ERROR), 'device-busy'],
    ['another token is in the slot', () => ({ serial: 'another' }), 'device-lost'],
  ])('does not answer a ping if %s', async (_name, seen, code) => {
    let isGone = false;
    const device = await stubbed({
      stub: (real) => ({
        C_GetTokenInfo: (slot) => {
          const info = isGone ? seen() : {};
          if (info instanceof Error) throw info;
          return { ...real.C_GetTokenInfo(slot), ...info };
        },
      }),
    });
    await device.ping();
    isGone = true;
    await expect(device.ping()).rejects.toMatchObject({ code });
  });
});

describe('two keys with the same name', () => {
  /** The calls that delete them. The plan knows their fingerprints, and on some devices their unique ids. */
  async function deletions(device: KeyDevice) {
    const keys: KeyRecord[] = [];
    const fingerprint = { salt: SALT, methods: ['encrypt-ecb'] } as const;
    for await (const batch of device.inventory({ fingerprint })) keys.push(...batch);
    return keys.map((key) => ({ action: 'delete-key', args: { key: refOf(key) }, salt: SALT }));
  }

  it('are not both deleted if the first reply was lost', async () => {
    const device = await stubbed({
      faults: { faults: [{ call: 'C_DestroyObject', probability: 1, kind: 'lost-reply' }] },
    });
    for (let copy = 0; copy < 2; copy += 1) await makeKey(device, { label: 'same', id: '01' });
    const [first] = await deletions(device);
    if (first === undefined) throw new Error('no key');
    await expect(device.perform(first)).rejects.toMatchObject({ outcome: 'unknown' });
    expect(await device.reconcile(first, null)).toMatchObject({
      state: 'ambiguous',
      reason: expect.stringContaining('may be deleted already'),
    });
    expect(await listKeys(device)).toHaveLength(1);
  });

  it.each([
    ['has unique ids', true],
    ['has none', false],
  ])('and the same material are told apart if the device %s', async (_, hasUniqueIds) => {
    const { device, module } = await openStubbed({
      stub: (real) => ({
        C_GetAttributeValue: (session, object, types) =>
          real
            .C_GetAttributeValue(session, object, types)
            .map((reading) =>
              reading.type === CKA.UNIQUE_ID && hasUniqueIds
                ? { ...reading, value: Buffer.from(`object ${object}`) }
                : reading,
            ),
      }),
    });
    const session = module.C_OpenSession(0n);
    const copy = secretKey({ LABEL: 'copy', ID: '1', ENCRYPT: true, VALUE: new Uint8Array(32).fill(5) });
    const handles = [module.C_CreateObject(session, copy), module.C_CreateObject(session, copy)];
    const [, second] = await deletions(device);
    if (second === undefined) throw new Error('no second key');
    const deletion = device.perform(second);
    if (hasUniqueIds) {
      await deletion;
      const name = second.args.key.locator.uniqueId;
      expect(handles.map((handle) => Buffer.from(`object ${handle}`).toString('hex'))).toContain(name);
      const left = await deletions(device);
      expect(left).toHaveLength(1);
      expect(left[0]?.args.key.locator.uniqueId).not.toBe(name);
    } else await expect(deletion).rejects.toMatchObject({ code: 'key-ambiguous' });
  });
});
