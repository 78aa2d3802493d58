import { expect, test } from 'vitest';
import type { Administration } from '../../../../../src/adapters/cloudhsm/admin/administration.ts';
import { KeyQuorums } from '../../../../../src/adapters/cloudhsm/admin/key-quorums.ts';
import { KeyferryError } from '../../../../../src/primitives/errors/keyferry-error.ts';
import type { KeyRecord } from '../../../../../src/primitives/keys/key-record.ts';
import { HIDDEN } from '../../../../../src/primitives/keys/restrictions.ts';

const KEY = { class: 'secret', locator: { class: 'secret', id: '01', label: '61' } } as KeyRecord;

const listed = (useQuorum: number, label = 'a') => ({
  useQuorum,
  manageQuorum: 0,
  attributes: { class: 'secret-key', id: '0x01', label },
});
const quorumsOver = (keys: () => Promise<readonly object[]>) => new KeyQuorums({ keys } as unknown as Administration);

test.for([
  ['no quorum', [listed(0)], undefined],
  ['a quorum', [listed(2)], '2 to use, 1 to manage'],
  ['HSMs that disagree', [listed(Number.NaN)], HIDDEN],
  ['namesakes that differ', [listed(2), listed(0), listed(0)], HIDDEN],
  ['a quorum under another label', [listed(2, '?')], HIDDEN],
] as const)('the tool shows %s', async ([, keys, quorum]) => {
  const key = await quorumsOver(async () => keys).addTo(KEY);
  expect(key.restrictions?.quorum).toBe(quorum);
});

test('after a failure of the tool, the quorum is unknown until the next inventory', async () => {
  let calls = 0;
  const quorums = quorumsOver(async () => {
    calls += 1;
    if (calls === 1) throw new KeyferryError('device-busy', 'The cluster is busy.');
    return [listed(0)];
  });
  async function* batches() {
    yield [KEY];
    yield [KEY];
  }
  expect((await quorums.addTo(KEY)).restrictions).toEqual({ quorum: HIDDEN });
  const keys: KeyRecord[] = [];
  for await (const batch of quorums.addToInventory(batches())) keys.push(...batch);
  expect([keys, calls]).toEqual([[KEY, KEY], 2]);
});
