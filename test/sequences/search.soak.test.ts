/** Plays each job without a disturbance, and the same generated sequences in every run. */

import { afterAll, expect, it } from 'vitest';
import { SEED } from '../support/runner/seed.ts';
import { playbookSequences } from './generator.ts';
import { disturbedMigration, migrationSequences } from './migration-generator.ts';
import { Player } from './player.ts';
import { type Passed, requireNoFailure, search } from './search.ts';
import { THEMES } from './themes.ts';

const SEQUENCES = 60;

const player = new Player();
afterAll(() => player.remove());

it('destroys every old key of every kind when the operator follows the overview', async () => {
  const outcome = await player.play({ theme: 'everything', victim: 'aes', start: 0, steps: ['finish'] });
  expect(outcome).toMatchObject({ destroyed: 6, left: 0 });
});

it.each([
  ['files', 2],
  ['lists', 3],
  ['moved-files', 1],
  ['to-fips', 1],
  ['adoption', 2],
  ['to-vault', 2],
  ['to-yubihsm', 2],
  ['to-kms', 0],
  ['escrow', 2],
  ['from-yubihsm', 2],
  ['replace-in-vault', 2],
  ['from-file', 0],
] as const)('ends the migration %s with %i destroyed keys and a device that can go', async (theme, destroyed) => {
  const { recipe, keys } = THEMES[theme];
  const outcome = await player.play({ theme, victim: 'aes', start: recipe.length, steps: ['check'] });
  expect(outcome.left).toBe(keys.length - destroyed);
  expect(outcome.canGo).toBe(true);
});

it.each(['from-vault', 'replace-in-kms'] as const)(
  'keeps the old Vault of the migration %s until the operator accepts the loss of its HMAC keys',
  async (theme) => {
    const start = THEMES[theme].recipe.length;
    const asked = await player.play({ theme, victim: 'aes', start, steps: ['check'] });
    expect(asked.canGo).toBe(false);
    const answered = await player.play({ theme, victim: 'aes', start, steps: ['finish', 'check'] });
    expect(answered.canGo).toBe(true);
  },
);

it.each([
  ['playbooks', playbookSequences, false],
  ['migrations', migrationSequences, true],
  ['decisions', () => disturbedMigration('teams'), true],
])(
  'loses nothing, and promises nothing false, in generated sequences of %s',
  async (_name, generate, comparesScreens) => {
    const isEnough = (passed: readonly Passed[]): boolean => passed.length >= SEQUENCES;
    requireNoFailure(await search(player, { sequences: generate(), seed: SEED, isEnough, comparesScreens }), SEED);
  },
);
