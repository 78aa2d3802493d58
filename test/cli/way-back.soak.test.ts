/**
 * The screens of one migration never lead to the next step of another. In CI, safe-next.long.test.ts has the guards of
 * a way back.
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { deleteFromHsm } from '../sequences/device-keys.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';

test('a migration back to the first device leads through the rollbacks to its own retirement', async () => {
  const fixture = new MigrationFixture(['source', 'target', 'third'].map((name) => simulated(name, 'pkcs11')).join(''));
  await fixture.fill('pay-', 1);
  fixture.describe('inputs: { wrapping_bits: 2048, extractable: true }');
  await fixture.migrate(0);
  const runs: string[] = [];
  for (const step of [1, 2]) runs.unshift((await fixture.retire(0, step)).stages[0]?.run ?? '');
  const screen = async (...args: readonly string[]): Promise<string> => {
    const { stdout, stderr } = await fixture.keyferry(...args);
    return stdout + stderr;
  };
  fixture.write('onward.yaml', 'keyferry: 1\nmigration: onward\nfrom: target\nto: third\n');
  expect(await screen('migrate', '--dry-run', '-m', 'onward.yaml')).toContain('Next: keyferry migrate -m onward.yaml');

  fixture.write('back.yaml', 'keyferry: 1\nmigration: back\nfrom: target\nto: source\n');
  const erased = MigrationFixture.copyOf(fixture.dir);
  deleteFromHsm(join(erased.dir, 'simulated/source'), 'pay-0001');
  expect((await erased.keyferry('migrate', '--yes', '-m', 'back.yaml')).stdout).toContain(
    'retire --step 1 -m back.yaml',
  );

  for (const run of runs) {
    for (const command of ['check -m back.yaml', 'migrate --yes -m back.yaml', 'overview']) {
      const text = await screen(...command.split(' '));
      expect(text).toContain(`Next: keyferry rollback ${run}${command === 'overview' ? '' : ' -m back.yaml'}\n`);
      expect(text).toContain('The keys on source are retired');
      expect(text).not.toMatch(/allow_lost|--step 3/);
    }
    await fixture.json(0, 'rollback', run, '--yes');
  }
  expect(await screen('check', '-m', 'back.yaml')).toMatch(/target can go.*retire --step 1 -m back.yaml/s);
});
