/**
 * Plays new sequences of each kind for a fixed time. KEYFERRY_SEARCH_SEED repeats a search, and KEYFERRY_SEARCH_MINUTES
 * gives it another time. How far a search comes depends on luck, so only a broken rule fails it.
 */
import { afterAll, it } from 'vitest';
import { SEED } from '../support/runner/seed.ts';
import { playbookSequences } from './generator.ts';
import { migrationSequences } from './migration-generator.ts';
import { Player } from './player.ts';
import { destroying, requireNoFailure, search } from './search.ts';

const MINUTES = Number(process.env.KEYFERRY_SEARCH_MINUTES ?? 30);
/** The time to shorten a sequence that fails. */
const SPARE_MINUTES = 60;

const player = new Player();
afterAll(() => player.remove());

it.each([
  ['playbooks', playbookSequences, false],
  ['migrations', migrationSequences, true],
])(
  'loses nothing, and promises nothing false, in new sequences of %s',
  async (name, generate, comparesScreens) => {
    const end = performance.now() + MINUTES * 60_000;
    const isEnough = () => performance.now() > end;
    const result = await search(player, { sequences: generate(), seed: SEED, isEnough, comparesScreens });
    const { passed } = result;
    process.stdout.write(
      `Seed ${SEED}: ${passed.length} sequences of ${name} passed, and ${destroying(passed)} of them destroyed an old key rightly.\n`,
    );
    requireNoFailure(result, SEED);
  },
  (MINUTES + SPARE_MINUTES) * 60_000,
);
