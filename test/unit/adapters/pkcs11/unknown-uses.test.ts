import { expect, test } from 'vitest';
import { type UsageSwitch, usageActions } from '../../../../src/device/kit/usage-actions.ts';

test.for([
  ['ml-kem', 'block', 'the key usages of its type are unknown'],
  ['ed25519', 'duplicate', 'already off'],
] as const)('stop-decrypting with a %s key that shows no use', async ([algorithm, level, reason]) => {
  const stop = usageActions({} as UsageSwitch<never>).find(({ spec }) => spec.name === 'stop-decrypting');
  const key = { record: { class: 'private', type: 'other', algorithm, attributes: {} } };
  const findings = await stop?.preview?.({} as never, { key } as never, null);
  expect(findings).toMatchObject([{ level, reason: expect.stringContaining(reason) }]);
});
