import { describe, expect, it } from 'vitest';
import type { Pkcs11Device } from '../../../../src/adapters/pkcs11/device.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import {
  makeKey,
  makeRoute,
  openStubbed,
  SALT,
  type StubOptions,
  unwrapCall,
  wrapCall,
} from '../../../support/pkcs11/pkcs11-devices.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const stubbed = async (options?: StubOptions): Promise<Pkcs11Device> => (await openStubbed(options)).device;

async function known(device: Pkcs11Device, key: KeyRef): Promise<KeyRef> {
  const fingerprint = await device.fingerprint({ key, salt: SALT, methods: ['encrypt-ecb'] });
  return { ...key, locator: { ...key.locator, fingerprint } };
}

/**
 * Returns the same material with another name. To the target, a source with several copies of a key looks like this.
 */
const renamed = (key: KeyRef, label: string, id: string): KeyRef => ({
  ...key,
  locator: { ...key.locator, label: Buffer.from(label).toString('hex'), id },
});

const levels = async (device: Pkcs11Device, likes: readonly KeyRef[]) =>
  (
    await device.preview(
      'unwrap-key',
      likes.map((like) => ({ like })),
      SALT,
    )
  ).map((found) => found[0]?.level ?? 'move');

describe('material that the target already has', () => {
  it('is a duplicate for as many source keys as it has copies, and the same names come first', async () => {
    const device = await stubbed();
    const original = await known(device, await makeKey(device, { label: 'a', id: '0a' }));
    const route = await makeRoute(device, device);
    const wrapped = await device.perform(wrapCall(original, route));
    await device.perform(unwrapCall(wrapped.outputs.data, original, route, { label: 'b', id: '0b' }));
    const sources = [
      renamed(original, 'x', '01'),
      renamed(original, 'y', '02'),
      renamed(original, 'a', '0a'),
      renamed(original, 'z', '03'),
    ];
    // There are two copies. `a` belongs to the third source key, and the other copy goes to the first source key.
    expect(await levels(device, sources)).toEqual(['duplicate', 'move', 'duplicate', 'move']);
    // The same call returns the same answer again.
    expect(await levels(device, sources)).toEqual(['duplicate', 'move', 'duplicate', 'move']);
  });

  it('is reported with its name', async () => {
    const device = await stubbed();
    const key = await known(device, await makeKey(device, { label: 'there', id: '0a' }));
    const [findings] = await device.preview('unwrap-key', [{ like: renamed(key, 'x', '01') }], SALT);
    expect(findings).toEqual([{ level: 'duplicate', reason: 'already on stubbed as secret key "there" (id 0a)' }]);
  });

  it('is searched for once, not once per key', async () => {
    let uses = 0;
    const device = await stubbed({
      stub: (real) => ({
        encrypt: (...args) => {
          uses += 1;
          return real.encrypt(...args);
        },
      }),
    });
    const keys: KeyRef[] = [];
    for (let index = 0; index < 5; index += 1)
      keys.push(await known(device, await makeKey(device, { label: `k${index}` })));
    uses = 0;
    for (const key of keys) await device.preview('unwrap-key', [{ like: key }], SALT);
    expect(uses).toBe(5);
  });

  it('is searched for again after the target has changed', async () => {
    const device = await stubbed();
    const key = await known(device, await makeKey(device, { label: 'gone', id: '0a' }));
    const like = renamed(key, 'x', '01');
    expect(await levels(device, [like])).toEqual(['duplicate']);
    await device.perform({ action: 'delete-key', args: { key } });
    expect(await levels(device, [like])).toEqual(['move']);
  });
});

describe('an id that another key already has', () => {
  const taken = async (uniqueIds: boolean) => {
    const device = await stubbed({ open: { capabilities: { uniqueIds } } });
    await makeKey(device, { label: 'owner', id: '0a' });
    const other = await known(device, await makeKey(device, { label: 'other', id: '0b' }));
    const like = renamed(other, 'other', '0a');
    const stranger = {
      ...like,
      locator: { ...like.locator, fingerprint: { method: 'encrypt-ecb', value: 'none' } as const },
    };
    return (await device.preview('unwrap-key', [{ like: stranger }], SALT))[0];
  };

  it('blocks if ids must be unique', async () => {
    expect(await taken(true)).toEqual([
      { level: 'block', reason: 'id 0a on stubbed belongs to another key: secret key "owner" (id 0a)' },
    ]);
  });

  it('is a note if ids may repeat', async () => {
    expect((await taken(false))?.[0]?.level).toBe('note');
  });

  it('blocks if no fingerprint can show whether the key is a copy', async () => {
    const device = await stubbed({ open: { capabilities: { uniqueIds: true } } });
    const key = await makeKey(device, { label: 'owner', id: '0a' });
    const [findings] = await device.preview('unwrap-key', [{ like: key }], null);
    expect(findings?.[0]).toMatchObject({ level: 'block', reason: expect.stringContaining('cannot be compared') });
  });

  it('is no problem for the public and private keys of a pair', async () => {
    const device = await stubbed({ open: { capabilities: { uniqueIds: true } } });
    const key = await makeKey(device, { label: 'owner', id: '0a' });
    const asPrivate: KeyRef = { ...key, locator: { ...key.locator, class: 'private', type: 'rsa' } };
    expect((await device.preview('unwrap-key', [{ like: asPrivate }], SALT))[0]).toEqual([]);
  });
});

describe('a process that has written', () => {
  it('knows whether its searches have shown other keys than it expected', async () => {
    const stateDir = temporaryFolder();
    const writer = await stubbed({ stateDir });
    await writer.repeatedKeys(SALT);
    await makeKey(writer, { label: 'own' });
    expect(await writer.isAsExpected?.()).toBe(true);
    await makeKey(await stubbed({ stateDir }), { label: 'foreign' });
    // This search brings the index up to date, and must not hide the difference.
    await writer.marked('00');
    expect(await writer.isAsExpected?.()).toBe(false);
  });
});
