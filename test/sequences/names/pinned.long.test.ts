/** Plays the sequences about names that have once failed. */
import { afterAll, it } from 'vitest';
import { sized } from '../../support/runner/sizes.ts';
import { IN_CI, ONLY_IN_SOAK } from './pinned-sequences.ts';
import { NamePlayer } from './player.ts';

const player = new NamePlayer();
afterAll(() => player.remove());

it.each(sized(IN_CI, [...IN_CI, ...ONLY_IN_SOAK]))('leads each application to its key when $name', (sequence) =>
  player.play(sequence),
);
