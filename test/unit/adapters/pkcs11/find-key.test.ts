/** find-key accepts the spellings in which people and other programs write the name of a key. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { ObjectIndex } from '../../../../src/adapters/pkcs11/objects/object-index.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { makeKey, openStubbed } from '../../../support/pkcs11/pkcs11-devices.ts';

const ID = 'c68b5f84';

async function idOf(name: string): Promise<string> {
  const { device } = await openStubbed();
  await makeKey(device, { label: 'caf\u00e9', id: ID });
  await makeKey(device, { label: '0x0a', id: '0b' });
  await makeKey(device, { label: 'other', id: '0a' });
  const { outputs } = await device.perform({ action: 'find-key', args: { name } });
  return (outputs.key as KeyRef).locator.id;
}

test.each([
  ['the id', ID],
  ['the id in capitals', ID.toUpperCase()],
  ['the id with a prefix', `0x${ID}`],
  ['the id with colons', 'C6:8B:5F:84'],
  ['the id with spaces', 'c6 8b 5f 84'],
  ['the id with dashes', 'c6-8b-5f-84'],
  ['the label', 'caf\u00e9'],
  ['the label with a separate accent', 'cafe\u0301'],
])('a key is found by %s', async (_, name) => {
  expect(await idOf(name)).toBe(ID);
});

test('a key with exactly this label comes before a key whose id has another spelling', async () => {
  expect(await idOf('0x0a')).toBe('0b');
  expect(await idOf('0A')).toBe('0a');
  await expect(idOf('0x0c')).rejects.toMatchObject({ code: 'key-not-found' });
});

test('a search after each change sees the change, and does not go through all keys again', async () => {
  const { device } = await openStubbed();
  const find = (name: string) => device.perform({ action: 'find-key', args: { name } });
  await makeKey(device, { label: 'first', id: '01' });
  await find('first');
  const walks = vi.spyOn(ObjectIndex.prototype, 'entries');
  onTestFinished(() => walks.mockRestore());
  const key = await makeKey(device, { label: 'second', id: '02' });
  expect((await find('second')).outputs.key).toMatchObject({ locator: { id: '02' } });
  await device.perform({ action: 'delete-key', args: { key } });
  await expect(find('second')).rejects.toMatchObject({ code: 'key-not-found' });
  await makeKey(device, { label: 'second', id: '02' });
  expect((await find('second')).outputs.key).toMatchObject({ locator: { id: '02' } });
  await makeKey(device, { label: 'second', id: '03' });
  await expect(find('second')).rejects.toMatchObject({ code: 'key-ambiguous' });
  expect(walks).not.toHaveBeenCalled();
});
