/**
 * Plays as many sequences of playbooks as fit into 20 minutes, and at least 300 on slow cores. KEYFERRY_SEARCH_SEED
 * repeats a search. With KEYFERRY_SEARCH_MINUTES, the search takes another time, and the number of sequences that it
 * must reach changes with it.
 */
import { randomInt } from 'node:crypto';
import { expect, it, onTestFinished } from 'vitest';
import { playbookSequences } from './generator.ts';
import { Player } from './player.ts';
import { destroying, requireNoFailure, search } from './search.ts';

const SEED = Number(process.env.KEYFERRY_SEARCH_SEED ?? randomInt(2 ** 31));
const MINUTES = Number(process.env.KEYFERRY_SEARCH_MINUTES ?? 20);
/** This makes 300 sequences in 20 minutes. */
const MIN_SEQUENCES_PER_MINUTE = 15;
/** The time to shorten a sequence that fails. */
const SPARE_MINUTES = 30;
/** A test must pass on cores that are this many times slower. */
const SLOWER = 10;

it(
  'loses nothing, and promises nothing false, in a long search',
  async () => {
    const player = new Player();
    onTestFinished(() => player.remove());
    process.stdout.write(`The search has the seed ${SEED}.\n`);
    const end = performance.now() + MINUTES * 60_000;
    const result = await search(player, {
      sequences: playbookSequences(),
      seed: SEED,
      isEnough: ({ length }) => length >= MIN_SEQUENCES_PER_MINUTE * MINUTES && performance.now() > end,
    });
    const { passed } = result;
    process.stdout.write(
      `Seed ${SEED}: ${passed.length} sequences passed, and ${destroying(passed)} of them destroyed an old key rightly.\n`,
    );
    requireNoFailure(result, SEED);
    expect(destroying(passed)).toBeGreaterThanOrEqual(passed.length / 3);
  },
  (SLOWER * MINUTES + SPARE_MINUTES) * 60_000,
);
