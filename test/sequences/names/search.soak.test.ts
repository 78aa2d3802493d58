/** Plays the same generated sequences in every run. KEYFERRY_SEARCH_COUNT is their number in each setting. */
import fc from 'fast-check';
import { afterAll, describe, it } from 'vitest';
import { SEED } from '../../support/runner/seed.ts';
import { SETTINGS } from './generator.ts';
import { NamePlayer } from './player.ts';

const COUNT = Number(process.env.KEYFERRY_SEARCH_COUNT ?? 100);

const player = new NamePlayer();
afterAll(() => player.remove());

for (const [setting, generate] of Object.entries(SETTINGS))
  describe(`with ${setting}`, () => {
    // With a bias, the first sequences would prefer the first choices of the generator.
    const sequences = fc.sample(generate(), { seed: SEED, numRuns: COUNT, unbiased: true });
    for (const [index, sequence] of sequences.entries())
      it(`leads each application to its key in sequence ${index} ${JSON.stringify(sequence)}`, () =>
        player.play(sequence));
  });
