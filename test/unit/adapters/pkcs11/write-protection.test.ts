import { expect, it } from 'vitest';
import { notYet } from '../../../../src/device/adapter.ts';
import { makeKey, openStubbed, temporaryHome } from '../../../support/pkcs11/pkcs11-devices.ts';

const generate = { type: 'aes', bits: 256, label: 'new' };

async function fixture(how: 'write-protected' | 'read-only sessions') {
  const stateDir = temporaryHome();
  const writable = await openStubbed({ stateDir });
  const key = await makeKey(writable.device, { label: 'old' });
  const { device } = await openStubbed({
    stateDir,
    ...(how === 'write-protected'
      ? { personality: { defects: { writeProtected: true } } }
      : { stub: () => ({ isReadOnly: () => true }) }),
  });
  return { device, key, writable: writable.device };
}

it.each([
  ['write-protected', /token of stubbed is write-protected/],
  ['read-only sessions', /login on stubbed may only read/],
] as const)('a plan blocks changes of a token with %s', async (how, reason) => {
  const { device, key, writable } = await fixture(how);
  const blocked = [{ level: 'block', reason: expect.stringMatching(reason) }];
  const changes = [
    ['generate-key', generate],
    ['set-attribute', { key, name: 'encrypt', value: false }],
    ['delete-key', { key }],
  ] as const;
  for (const [action, args] of changes) {
    expect((await device.preview(action, [args], null))[0], action).toEqual(expect.arrayContaining(blocked));
    expect((await writable.preview(action, [args], null))[0], action).not.toEqual(expect.arrayContaining(blocked));
  }
  // These change nothing, or only what another step would have created.
  expect(await device.preview('require-attribute', [{ key, name: 'extractable', value: true }], null)).toEqual([[]]);
  expect(await device.preview('delete-key', [{ key: notYet('key') }], null)).toEqual([[]]);
});

it('a write-protected simulated token refuses changes, and its keys still work', async () => {
  const { device, key } = await fixture('write-protected');
  await expect(device.perform({ action: 'generate-key', args: generate })).rejects.toMatchObject({
    code: 'device-refused',
    outcome: 'not-applied',
    native: { name: 'CKR_TOKEN_WRITE_PROTECTED' },
  });
  await expect(device.perform({ action: 'delete-key', args: { key } })).rejects.toMatchObject({
    native: { name: 'CKR_TOKEN_WRITE_PROTECTED' },
  });
  expect((await device.read(key)).kcv).toMatch(/^[0-9a-f]{6}$/);
});
