/** Plays the pinned sequences, and a few generated ones. The soak test beside this file plays hundreds. */
import { afterAll, describe, expect, it } from 'vitest';
import { allSequences } from './generator.ts';
import { PINNED_SEQUENCES } from './pinned-sequences.ts';
import { Player } from './player.ts';
import { requireNoFailure, search } from './search.ts';

const SEED = 1;
const SEQUENCES = 8;

const player = new Player();
afterAll(() => player.remove());

describe('sequences of commands and accidents', () => {
  it.each(PINNED_SEQUENCES)('loses nothing when $name', async ({ name: _name, left, ...sequence }) => {
    expect((await player.play(sequence)).left).toBe(left);
  });

  it('destroys every old key of every kind when the operator follows the overview', async () => {
    const outcome = await player.play({ theme: 'everything', victim: 'aes', start: 0, steps: ['finish'] });
    expect(outcome).toMatchObject({ destroyed: 6, left: 0 });
  });

  it('loses nothing, and promises nothing false, in generated sequences', async () => {
    const result = await search(player, {
      sequences: allSequences(),
      seed: SEED,
      maxSequences: SEQUENCES,
      shrinks: true,
    });
    requireNoFailure(result, SEED);
    expect(result.passed).toBe(SEQUENCES);
    expect(result.destroying).toBeGreaterThan(0);
  });
});
