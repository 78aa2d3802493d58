/** Plays every sequence that has once shown a loss, and those after which the screens have contradicted each other. */

import { afterAll, describe, expect, it } from 'vitest';
import { everyNth, soakTest } from '../support/runner/sizes.ts';
import { renameHalf } from './device-keys.ts';
import { CONTRADICTIONS, PINNED_SEQUENCES, STEP_1, STEP_2 } from './pinned-sequences.ts';
import { PLANTED_FAULTS } from './planted-faults.ts';
import { DESTRUCTIONS, MIGRATION_FAULTS } from './planted-migration-faults.ts';
import { Player } from './player.ts';
import { THEMES } from './themes.ts';

const player = new Player();
afterAll(() => player.remove());

describe('sequences of commands and accidents', () => {
  it.each(PINNED_SEQUENCES)('loses nothing when $name', async ({ name: _name, left, ...sequence }) => {
    expect((await player.play(sequence)).left).toBe(left);
  });

  // These are the sequences that planted-faults.long.test.ts plays with their faults.
  it.each(everyNth(16, [...PLANTED_FAULTS, ...DESTRUCTIONS, ...MIGRATION_FAULTS]))(
    'does not find that $name',
    async ({ sequence }) => {
      await expect(player.play(sequence)).resolves.toBeDefined();
    },
  );

  it.each(everyNth(8, CONTRADICTIONS))(
    'gives one answer on all screens when $name',
    async ({ name: _name, ...sequence }) => {
      await expect(player.play(sequence, { comparesScreens: true })).resolves.toBeDefined();
    },
  );

  soakTest('names no end of the waiting time for a key that is needed again', async () => {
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

  soakTest('asks for no row in the list of keys when a copied key only has a listed file to convert', async () => {
    const steps = ['edit keys remove aes', 'edit manifest add order', 'edit row order aes'];
    const sequence = { theme: 'files', victim: 'fixed-aes', start: 3, steps } as const;
    expect(await player.play(sequence, { comparesScreens: true })).toMatchObject({ canGo: false, destroyed: 0 });
    const corrected = { ...sequence, steps: [...steps, 'migrate', 'edit row order right', 'finish'] };
    expect((await player.play(corrected)).canGo).toBe(true);
  });

  soakTest.each([
    { step: 1, start: 4, byHand: ['let wrap payments-rsa'] },
    { step: 2, start: 5, byHand: [] },
  ])('copies an RSA key that only decrypts again if the target is lost after step $step', async ({ start, byHand }) => {
    const theme = THEMES['to-fips'];
    const referee = await player.begin(theme);
    await player.continue(referee, [...theme.recipe.slice(0, start), 'empty target', 'finish'], 'rsa');
    expect(referee.canGo).toBe(true);
    expect(referee.fixture.transcript.filter((line) => line.startsWith('let wrap'))).toEqual(byHand);
  });

  const [LABEL, ID] = ['payments-rsa-pub', Uint8Array.of(0x77)];
  soakTest.each([
    { what: 'the public key has its own label', at: 0, half: 'PUBLIC_KEY', name: { LABEL } },
    { what: 'the public key has its own label and id', at: 0, half: 'PUBLIC_KEY', name: { LABEL, ID } },
    { what: 'the public key gets a new label afterwards', at: 5, half: 'PUBLIC_KEY', name: { LABEL } },
    { what: 'the private key gets a new id afterwards', at: 5, half: 'PRIVATE_KEY', name: { ID } },
  ] as const)('names the rollbacks of both steps of a retired RSA key if $what', async ({ at, half, name }) => {
    const theme = THEMES['to-fips'];
    const referee = await player.begin(theme);
    const { fixture } = referee;
    await player.continue(referee, theme.recipe.slice(0, at), 'rsa');
    await renameHalf(fixture.path('source'), 'payments-rsa', half, name);
    await player.continue(referee, [...theme.recipe.slice(at, 5), 'empty target', 'finish'], 'rsa');
    expect(referee.canGo).toBe(true);
    expect(fixture.transcript.join('\n')).toMatch(/first run: keyferry rollback .*, then keyferry rollback /);
    expect(fixture.transcript.filter((line) => line.startsWith('let wrap'))).toEqual([]);
  });

  it('destroys no key while the new HSM is removed, and goes on when it is back', async () => {
    const resume = 'resume retire-keys-3-destroy';
    const signed = [STEP_1, STEP_2, 'wait', 'start retire-keys-3-destroy --skip-blocked'];
    const steps = ['run hsm-restore --skip-blocked', ...signed, 'fail target C_FindObjects gone 2', resume];
    const sequence = { theme: 'unmarked-backup', victim: 'hmac', start: 2, steps } as const;
    expect((await player.play(sequence)).destroyed).toBe(0);
    expect((await player.play({ ...sequence, steps: [...steps, resume] })).destroyed).toBe(3);
  });

  soakTest.each([
    { task: 'certificate', victim: 'fixed-ec' },
    { task: 'cut-over', victim: 'fixed-aes' },
  ] as const)('stops waiting for the $task of an old key that somebody has deleted', async ({ victim }) => {
    const sequence = { theme: 'replace-in-kms', victim, start: 0, steps: ['migrate', 'delete source'] } as const;
    await expect(player.play(sequence, { comparesScreens: true })).resolves.toBeDefined();
  });

  it('keeps a copy that has moved again under a new name when the first run is rolled back', async () => {
    const referee = await player.begin(THEMES['to-vault']);
    const { fixture } = referee;
    await player.continue(referee, ['migrate', 'edit keys rename aes', 'delete target', 'migrate']);
    expect(fixture.transcript.join('\n')).not.toContain('another label than the list has now');
    const [first] = fixture.runs;
    expect((await referee.keyferry('home', ['rollback', first?.id ?? '', '--yes'])).code).toBe(0);
    await player.continue(referee, ['finish']);
    expect(referee.canGo).toBe(true);
  });

  soakTest.each([
    { what: 'an RSA key', theme: THEMES['to-fips'], edits: ['edit algorithm add'] },
    { what: 'an AES key', theme: { ...THEMES.files, keys: ['aes'], dataKey: 'aes' }, edits: [] },
  ] as const)('leads on if the ledger has forgotten the cut-over of the files of $what with a copy', async (row) => {
    const referee = await player.begin(row.theme);
    const steps = [...row.edits, 'save', 'migrate --allow-plaintext --cut-over', 'revert home 0'];
    await player.continue(referee, steps);
    const migrate = (...options: string[]) => referee.keyferry('home', ['migrate', ...options, '--yes', '--json']);
    const forgotten = await migrate();
    expect(forgotten.code).toBe(0);
    expect(forgotten.json).toMatchObject({
      next: 'keyferry migrate --cut-over --home home',
      openWork: [
        { what: 'file-cut-over', isDue: true },
        { what: 'old-versions', isDue: false },
      ],
    });
    expect((await migrate('--cut-over')).json.next).toBe('keyferry retire --step 1 --home home');
  });

  soakTest(
    'lets the old Vault go when both Vaults have rotated a key, and the operator follows the screens',
    async () => {
      const steps = ['rotate aes', 'change aes', 'change ec', 'finish'];
      expect((await player.play({ theme: 'vault-to-vault', victim: 'aes', start: 3, steps })).canGo).toBe(true);
    },
  );
});
