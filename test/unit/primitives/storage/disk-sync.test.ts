/** Callers share the syncs of a folder, but nobody relies on one that began too early. */
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { syncFolder } from '../../../../src/primitives/storage/disk-sync.ts';

test.each([1, 2])('callers during a sync share the next one, and only the callers of sync %i fail', async (failing) => {
  let syncs = 0;
  const sync = async (): Promise<void> => {
    syncs += 1;
    await setImmediate();
    if (syncs === failing) throw new Error('EIO');
  };
  const results = await Promise.allSettled([1, 2, 3].map(() => syncFolder('deks', sync)));
  expect(results.map(({ status }) => status === 'rejected')).toEqual([failing === 1, failing === 2, failing === 2]);
  expect(syncs).toBe(2);
});
