/**
 * A search takes as long as the device has keys. So the steps that retire keys must not search for each of them, and
 * must still notice what other programs have done.
 */
import { expect, test } from 'vitest';
import { CKA } from '../../../../src/adapters/pkcs11/module/constants.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { makeKey, openStubbed, SALT } from '../../../support/pkcs11/pkcs11-devices.ts';

const LABELS = ['one', 'two', 'three'];

async function aToken() {
  const calls = { searches: 0 };
  const { device, module } = await openStubbed({
    stub: (real) => ({
      findObjects: (...args) => {
        calls.searches += 1;
        return real.findObjects(...args);
      },
    }),
  });
  const keys: KeyRef[] = [];
  for (const label of LABELS) keys.push(await makeKey(device, { label, id: `0${keys.length}` }));
  const session = module.C_OpenSession(module.C_GetSlotList(true)[0] ?? 0n);
  const handleOf = (label: string) =>
    module.findObjects(session, [{ type: CKA.LABEL, value: Buffer.from(label) }])[0] ?? 0n;
  /** Like another program, these change the token without telling the device. */
  const others = {
    destroy: (label: string) => module.C_DestroyObject(session, handleOf(label)),
    rename: (label: string, name: string) =>
      module.C_SetAttributeValue(session, handleOf(label), [{ type: CKA.LABEL, value: Buffer.from(name) }]),
  };
  const requireSuccessor = (key: KeyRef, label = key.locator.label) =>
    device.perform({
      action: 'require-successor',
      args: { like: { ...key, locator: { ...key.locator, serial: 'old device', label } } },
      salt: SALT,
    });
  return { device, keys: keys as [KeyRef, ...KeyRef[]], calls, others, requireSuccessor };
}

test('successors are found without a search for each key', async () => {
  const { keys, calls, requireSuccessor } = await aToken();
  await requireSuccessor(keys[0]);
  calls.searches = 0;
  for (const key of keys) expect((await requireSuccessor(key)).outputs.key).toEqual(key);
  expect(calls.searches).toBe(0);
});

test.each(['destroy', 'rename'] as const)(
  'a successor no longer counts if another program did a %s',
  async (change) => {
    const { keys, others, requireSuccessor } = await aToken();
    await requireSuccessor(keys[0]);
    others[change]('one', 'elsewhere');
    await expect(requireSuccessor(keys[0])).rejects.toMatchObject({ code: 'key-not-found' });
  },
);

test('a successor counts although another program has only just given it the name', async () => {
  const { keys, others, requireSuccessor } = await aToken();
  const label = Buffer.from('late').toString('hex');
  await expect(requireSuccessor(keys[0], label)).rejects.toMatchObject({ code: 'key-not-found' });
  others.rename('one', 'late');
  expect((await requireSuccessor(keys[0], label)).outputs.key).toMatchObject({ locator: { label } });
});

test('a rollback checks the retired keys without a search for each of them', async () => {
  const { device, keys, calls, others } = await aToken();
  const retired = [];
  for (const key of keys) {
    const call = { action: 'stop-encrypting', args: { key: { ...key, record: await device.read(key) } } };
    await device.perform(call);
    retired.push(() => device.reconcile({ ...call, wasAnswered: true }, null));
  }
  await retired[0]?.();
  calls.searches = 0;
  for (const check of retired) expect(await check()).toMatchObject({ state: 'done' });
  expect(calls.searches).toBe(0);
  others.destroy('one');
  expect(await retired[0]?.()).toMatchObject({ state: 'ambiguous' });
});

test('the end of a run lists the keys once for all marks', async () => {
  const { device, calls } = await aToken();
  const searchesFor = async (...marks: string[]) => {
    calls.searches = 0;
    return { found: (await device.marked(...marks)).length, searches: calls.searches };
  };
  await searchesFor('one');
  const single = await searchesFor('one');
  expect(await searchesFor(...LABELS)).toEqual({ found: 3, searches: single.searches });
});

test('searches for marks share a listing only if it begins after both', async () => {
  const { device, calls, others } = await aToken();
  await device.marked('one');
  calls.searches = 0;
  await device.marked('one');
  const single = calls.searches;
  await Promise.all([device.marked('one'), device.marked('two')]);
  expect(calls.searches).toBe(2 * single);

  const earlier = device.marked('one');
  while (calls.searches === 2 * single) await new Promise(setImmediate);
  others.destroy('one');
  expect(await device.marked('one')).toEqual([]);
  await earlier;
});
