/** What an independent reader could read before a command, it can read afterwards, and the screens lead to the end. */

import fc from 'fast-check';
import { test } from 'vitest';
import { SEED } from '../support/runner/seed.ts';
import { sized } from '../support/runner/sizes.ts';
import { FileLife, type Kind, STEPS, type Step } from './file-life.ts';

type Life = readonly [Kind['key'], Kind['list'], readonly Step[]];

/** Each of these lives has once ended in a loss or a dead end. */
const PINNED: readonly Life[] = [
  ['moved', 'data', ['cut over', 'write with the new key', 'delete the original']],
  ['moved', 'data', ['cut over', 'delete the record', 'delete the original']],
  ['replaced', 'data', ['no room for .new']],
  ['replaced', 'deks', ['cut over', 'delete the file', 'delete the record', 'delete the original', 'delete the row']],
  ['replaced', 'deks', ['cut over', 'copy the folder', 'write with the new key']],
  ['moved', 'deks', ['cut over', 'write with the old key']],
  ['moved', 'data', ['cut over', 'write with the old key', 'write with the new key']],
];

const step = fc.constantFrom(...(Object.keys(STEPS) as Step[]));
const steps = fc
  .tuple(fc.array(step, { maxLength: 1 }), fc.array(step, { minLength: 2, maxLength: 5 }))
  .map(([before, after]): readonly Step[] => [...before, 'cut over', ...after]);
const life = fc.tuple(fc.constantFrom('moved', 'replaced'), fc.constantFrom('data', 'deks'), steps);
const GENERATED: readonly Life[] = fc.sample(life, { seed: SEED, numRuns: sized(2, 150), unbiased: true });

test.each([...PINNED, ...GENERATED])('a %s key, listed under %s: %j', async (key, list, played) => {
  await new FileLife({ key, list }).play(played);
});
