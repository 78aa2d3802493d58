import { expect, test } from 'vitest';
import { sharingNote } from '../../../../src/adapters/kms/differences.ts';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';

const noteAfter = (answer: object): Promise<string | null> => {
  const call = () => (answer instanceof Error ? Promise.reject(answer) : Promise.resolve(answer));
  return sharingNote({ call } as Parameters<typeof sharingNote>[0], 'key-1');
};

test('a key with the policy AWS_RAM is called shared, and no other key is', async () => {
  const missing = new KeyferryError('key-not-found', 'no policy', { native: { name: 'NotFoundException' } });
  expect(await noteAfter({ PolicyName: 'AWS_RAM' })).toMatch(/^the KMS key key-1 is shared through AWS RAM/);
  expect([await noteAfter(missing), await noteAfter({ PolicyName: 'default' })]).toEqual([null, null]);
});

test('a failed call does not show that a key is not shared', async () => {
  expect(await noteAfter(new KeyferryError('permission-missing', 'denied'))).toContain('cannot read whether');
  await expect(noteAfter(new KeyferryError('device-lost', 'lost'))).rejects.toMatchObject({ code: 'device-lost' });
});
