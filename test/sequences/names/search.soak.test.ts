/** Plays the same generated sequences about names in every run. */
import fc from 'fast-check';
import { afterAll, it } from 'vitest';
import { SEED } from '../../support/runner/seed.ts';
import { nameSequences } from './generator.ts';
import { NamePlayer } from './player.ts';

const player = new NamePlayer();
afterAll(() => player.remove());

// With a bias, the first sequences would prefer the first choices of the generator.
const sequences = fc.sample(nameSequences(), { seed: SEED, numRuns: 200, unbiased: true });

it.each(sequences.map((sequence) => [JSON.stringify(sequence), sequence] as const))(
  'leads each application to its key in sequence %# %s',
  (_text, sequence) => player.play(sequence),
);
