import { describe, expect, it } from 'vitest';
import { type KeyDevice, notYet } from '../../../../src/device/adapter.ts';
import { makeKey, openStubbed, SALT } from '../../../support/pkcs11/pkcs11-devices.ts';

async function withKey(label: string): Promise<KeyDevice> {
  const { device } = await openStubbed({});
  await makeKey(device, { label, id: '0a' });
  return device;
}

const AES = { type: 'aes', bits: 256 };
const note = (words: string) => [{ level: 'note', reason: expect.stringContaining(words) }];

describe('the plan for a new key', () => {
  it('notes which existing key has the same label', async () => {
    const device = await withKey('split');
    const found = await device.preview(
      'generate-key',
      [
        { ...AES, label: 'split' },
        { ...AES, label: 'other' },
      ],
      SALT,
    );
    expect(found).toEqual([note('already has the secret key "split" (id 0a)'), []]);
  });

  it('counts further keys with the same label', async () => {
    const device = await withKey('split');
    await makeKey(device, { label: 'split', id: '0b' });
    await makeKey(device, { label: 'split', id: '0c' });
    expect(await device.preview('generate-key', [{ ...AES, label: 'split' }], SALT)).toEqual([
      note('and 2 more with this label'),
    ]);
  });

  it('notes an existing label for a copy whose source key does not exist yet', async () => {
    const device = await withKey('split');
    const calls = [
      { like: notYet('key'), label: 'split', 'new-id': true },
      { like: notYet('key'), 'new-id': true },
    ];
    expect(await device.preview('unwrap-key', calls, SALT)).toEqual([note('"split" (id 0a)'), []]);
  });

  it('compares key pairs only with other key pairs', async () => {
    const device = await withKey('split');
    const pair = { label: 'split', purpose: 'wrapping', 'modulus-bits': 2048 };
    expect(await device.preview('generate-rsa-key-pair', [pair], SALT)).toEqual([[]]);
    const { expectation } = await device.expect({ action: 'generate-rsa-key-pair', args: pair }, null);
    await device.perform({ action: 'generate-rsa-key-pair', args: pair, expectation });
    expect(await device.preview('generate-rsa-key-pair', [pair], SALT)).toEqual([note('key "split"')]);
  });

  it('omits the note if the step is blocked anyway', async () => {
    const device = await withKey('split');
    const found = await device.preview('generate-key', [{ type: 'aes', bits: 40, label: 'split' }], SALT);
    expect(found).toMatchObject([[{ level: 'block' }]]);
    expect(found[0]).toHaveLength(1);
  });
});
