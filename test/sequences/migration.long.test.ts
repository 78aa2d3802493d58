/** Searches through sequences in which the operator uses `migrate` and `retire`. */
import { afterAll, expect, it } from 'vitest';
import { sized } from '../support/sizes.ts';
import { migrationSequences, WHOLE_JOB } from './generator.ts';
import { Player } from './player.ts';
import { requireNoFailure, search } from './search.ts';

const SEED = 1;

const player = new Player();
afterAll(() => player.remove());

it('destroys every old key of every kind', async () => {
  const outcome = await player.play({ theme: 'everything', victim: 'aes', start: 0, steps: WHOLE_JOB });
  expect(outcome).toMatchObject({ destroyed: 6, left: 0 });
});

it('loses nothing, and promises nothing false, in generated sequences', async () => {
  const result = await search(player, { sequences: migrationSequences(), seed: SEED, maxSequences: sized(4, 60) });
  requireNoFailure(result, SEED);
  expect(result.destroying).toBeGreaterThan(0);
});
