/** A search can take a token as long as a list of all its keys. */
import { expect, it } from 'vitest';
import { CKA, CKM } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { labelHex } from '../../../../src/primitives/keys/key-record.ts';
import { template } from '../../../support/pkcs11/cryptoki-templates.ts';
import { makeKey, openStubbed } from '../../../support/pkcs11/pkcs11-devices.ts';

const P256 = Buffer.from('06082a8648ce3d030107', 'hex');

/** Counts the searches whose template has this attribute. */
async function countingSearchesBy(attribute: number) {
  const searches = { count: 0 };
  const opened = await openStubbed({
    stub: (real) => ({
      findObjects(...args) {
        if (args[1].some(({ type }) => type === attribute)) searches.count += 1;
        return real.findObjects(...args);
      },
    }),
  });
  return { ...opened, searches };
}

it('the plans of a command share the owners of public keys, and a check looks again', async () => {
  const { device, module, searches } = await countingSearchesBy(CKA.EC_POINT);
  // This key still proves the login when the private key is gone.
  await makeKey(device);
  const session = module.C_OpenSession(module.C_GetSlotList(true)[0] ?? 0n);
  const { privateKey } = await module.C_GenerateKeyPair(
    session,
    { type: CKM.EC_KEY_PAIR_GEN },
    template({ TOKEN: true, LABEL: 'web', ID: Buffer.from('public'), EC_PARAMS: P256 }),
    template({ TOKEN: true, PRIVATE: true, SIGN: true, LABEL: 'web', ID: Buffer.from('private') }),
  );
  await device.dropCaches();
  await device.shareReading(true);
  // The first list proves the pair, and a new proof always leads to a new list.
  await device.otherObjects(null);
  expect(await device.otherObjects(null)).toEqual([]);
  const earlier = searches.count;
  expect(earlier).toBeGreaterThan(0);
  expect(await device.otherObjects(new Uint8Array(16))).toEqual([]);
  expect(searches.count).toBe(earlier);

  module.C_DestroyObject(session, privateKey);
  await device.forgetLists();
  for await (const batch of device.inventory({ kcv: false, classes: ['public'] })) expect(batch).toHaveLength(1);
  expect(await device.otherObjects(null)).toMatchObject([{ kind: 'public-key', label: labelHex('web') }]);
});

it('one search shows that a name is free', async () => {
  const { device, searches } = await countingSearchesBy(CKA.LABEL);
  const key = await makeKey(device);
  searches.count = 0;
  const absent = { ...key, locator: { ...key.locator, label: labelHex('absent') } };
  await expect(device.read(absent)).rejects.toMatchObject({ code: 'key-not-found' });
  expect(searches.count).toBe(1);
});

it('a plan stops searching for free names, but a check and a run search again', async () => {
  const { device, searches } = await countingSearchesBy(CKA.LABEL);
  const key = await makeKey(device);
  const searchesFor = async (names: number): Promise<number> => {
    searches.count = 0;
    for (let number = 0; number < names; number += 1) {
      const absent = { ...key, locator: { ...key.locator, label: labelHex(`absent-${number}`) } };
      await expect(device.read(absent)).rejects.toMatchObject({ code: 'key-not-found' });
    }
    return searches.count;
  };
  await device.shareReading(true);
  expect(await searchesFor(40)).toBe(16);
  await device.forgetLists();
  expect(await searchesFor(40)).toBe(16);
  await device.shareReading(false);
  expect(await searchesFor(40)).toBe(40);
});
