/** Pins the figures of docs/reference/speed.md, which a module in front of SoftHSM counts. */
import { expect, test } from 'vitest';
import { commandCallsCases } from '../../../bench/command-call-cases.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

test('each command logs in once to each token, and needs a fixed number of calls for each key', async () => {
  const dir = folderOfTest();
  const results = await commandCallsCases({ dir, keys: 5, progress: () => undefined });
  // On a busy machine, a command can need a single call more or less. A call for each key adds a whole one.
  expect(Object.fromEntries(results.map(({ name, ratio }) => [name, Math.round(Number(ratio))]))).toEqual({
    ...{ 'calls-run': 10, 'logins-run': 2 },
    ...{ 'calls-migrate': 16, 'logins-migrate': 2 },
    ...{ 'calls-migrate-again': 6, 'logins-migrate-again': 2 },
    ...{ 'calls-check': 6, 'logins-check': 2 },
    ...{ 'calls-retire': 20, 'logins-retire': 2 },
  });
});
