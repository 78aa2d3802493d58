/** An EC private key shows no point, and must not pass for the key whose public object has its id. */

import { expect, test } from 'vitest';
import { CKO } from '../../src/adapters/pkcs11/module/constants.ts';
import { inHsm } from '../sequences/device-keys.ts';
import { screenOf } from '../support/files/listed-data.ts';
import { newPair, putPair } from '../support/migration/certified-keys.ts';
import { MigrationFixture, preparedOnce } from '../support/migration/migration-fixture.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { stateOf } from './two-sites.ts';

const moved = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await fixture.labels('source');
  await putPair(fixture, 'one', newPair(), true, 'id');
  fixture.describe('inputs: { wrapping_bits: 2048 }');
  await fixture.migrate(0);
  return fixture;
});

async function addWithoutPublicKey(fixture: MigrationFixture, label: string, replacesFirst = false): Promise<void> {
  await putPair(fixture, 'added', newPair(), true, 'id');
  await inHsm(stateOf(fixture, 'source'), async ({ module, session }) => {
    const find = async (keyClass: number, name: string) =>
      (await module.findObjects(session, template({ CLASS: keyClass, LABEL: name })))[0] ?? 0n;
    await module.C_DestroyObject(session, await find(CKO.PUBLIC_KEY, 'added'));
    if (replacesFirst) await module.C_DestroyObject(session, await find(CKO.PRIVATE_KEY, 'one'));
    await module.C_SetAttributeValue(session, await find(CKO.PRIVATE_KEY, 'added'), template({ LABEL: label }));
  });
}

test('a second key with the id gets a copy of its own', async () => {
  const fixture = await moved();
  await addWithoutPublicKey(fixture, 'two');
  await fixture.json(5, 'check');
  await fixture.migrate(0);
  expect((await fixture.labels('target', 'key.class == "private"')).toSorted()).toEqual(['one', 'two']);
  await fixture.retire(0, 1);
  await fixture.json(0, 'check');
});

test.each([
  ['beside', false],
  ['in place of', true],
])('a key with the same label and id keeps the old device, %s the first one', async (_where, replacesFirst) => {
  const fixture = await moved();
  await addWithoutPublicKey(fixture, 'one', replacesFirst);
  await putPair(fixture, 'other curve', newPair('P-384'), true, 'id');
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5: .*belongs to another private key/);
  expect((await fixture.retire(4, 1)).runs).toEqual([]);
  await fixture.json(5, 'verify');
});
