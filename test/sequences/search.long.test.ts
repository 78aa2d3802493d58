/** Plays the pinned sequences, jobs without a disturbance, and a few generated sequences. */
import { afterAll, describe, expect, it } from 'vitest';
import { everyNth, sized, soakTest } from '../support/runner/sizes.ts';
import { playbookSequences } from './generator.ts';
import { migrationSequences } from './migration-generator.ts';
import { CONTRADICTIONS, PINNED_SEQUENCES } from './pinned-sequences.ts';
import { Player } from './player.ts';
import { destroying, type Passed, requireNoFailure, search } from './search.ts';
import { THEMES } from './themes.ts';

const SEQUENCES = sized(1, 3);
/** Each change of a generator draws other sequences, and the first ones may all end before a key is destroyed. */
const MAX_SEQUENCES = 10;

const player = new Player();
afterAll(() => player.remove());

describe('sequences of commands and accidents', () => {
  it.each(everyNth(8, PINNED_SEQUENCES))('loses nothing when $name', async ({ name: _name, left, ...sequence }) => {
    expect((await player.play(sequence)).left).toBe(left);
  });

  it.each(everyNth(3, CONTRADICTIONS))(
    'gives one answer on all screens when $name',
    async ({ name: _name, ...sequence }) => {
      await expect(player.play(sequence, { comparesScreens: true })).resolves.toBeDefined();
    },
  );

  it('names no end of the waiting time for a key that is needed again', async () => {
    const steps = [
      'edit consent add wrap,unwrap',
      'migrate',
      'retire 1',
      'retire 2',
      'wait',
      'sign 3',
      'edit consent remove',
    ];
    const sequence = {
      theme: 'to-yubihsm',
      victim: 'kek',
      start: 0,
      steps: [...steps, 'resume retire', 'check'],
    } as const;
    expect(await player.play(sequence, { comparesScreens: true })).toMatchObject({ canGo: false, destroyed: 1 });
  });

  // In CI, cli/whole-migration.long.test.ts follows the overview until the keys are destroyed.
  soakTest('destroys every old key of every kind when the operator follows the overview', async () => {
    const outcome = await player.play({ theme: 'everything', victim: 'aes', start: 0, steps: ['finish'] });
    expect(outcome).toMatchObject({ destroyed: 6, left: 0 });
  });

  // In CI, the next test follows the screens, and cli/working-keys.long.test.ts follows them to AWS KMS.
  soakTest('lets the old device go when the operator follows the screens of a move to AWS KMS', async () => {
    const outcome = await player.play({ theme: 'to-kms', victim: 'kek', start: 1, steps: ['finish'] });
    expect(outcome.canGo).toBe(true);
  });

  it('lets the old Vault go when both Vaults have rotated a key, and the operator follows the screens', async () => {
    const steps = ['rotate aes', 'change aes', 'change ec', 'finish'];
    expect((await player.play({ theme: 'vault-to-vault', victim: 'aes', start: 3, steps })).canGo).toBe(true);
  });

  it.each(
    everyNth(3, [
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
      ['from-vault', 0],
      ['replace-in-vault', 2],
      ['replace-in-kms', 0],
      ['from-file', 0],
    ] as const),
  )('ends the migration %s with %i destroyed keys and a device that can go', async (theme, destroyed) => {
    const { recipe, keys } = THEMES[theme];
    const outcome = await player.play({ theme, victim: 'aes', start: recipe.length, steps: ['check'] });
    expect(outcome).toMatchObject({ left: keys.length - destroyed, canGo: true });
  });

  it.each([
    ['playbooks', playbookSequences, 1],
    ['migrations', migrationSequences, 2],
  ])('loses nothing, and promises nothing false, in generated sequences of %s', async (_name, generate, seed) => {
    const isEnough = (passed: readonly Passed[]): boolean =>
      passed.length >= (destroying(passed) > 0 ? SEQUENCES : MAX_SEQUENCES);
    // In CI, the contradictions above and laws/some-rows.long.test.ts compare the screens.
    const comparesScreens = sized(false, true);
    const result = await search(player, { sequences: generate(), seed, isEnough, comparesScreens });
    requireNoFailure(result, seed);
    expect(destroying(result.passed)).toBeGreaterThan(0);
  });
});
