/** A name in a devices file identifies no device. Two folders of one site can each call their own device `source`. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { STATED, screenOf } from '../support/files/listed-data.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

async function folderOf(name: string, lines: string): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  await fixture.fill(`${name}-`, 1, { isExportable: false });
  fixture.write('migration.yaml', `keyferry: 1\nmigration: ${name}\nfrom: source\nto: target\n${lines}\n`);
  return fixture;
}

test('a statement about one device does not clear the other one', async () => {
  const home = ['--home', folderOfTest()];
  const [pay, cards] = [await folderOf('pay', STATED), await folderOf('cards', '')];
  await pay.migrate(0, ...home);
  await cards.migrate(4, ...home);

  expect(await screenOf(pay, 'check', ...home)).toContain('source can go');
  expect(await screenOf(cards, 'check', ...home)).toContain('source cannot go yet');
});

soakTest('a plan shows no task of the other device', async () => {
  const home = ['--home', folderOfTest()];
  const [pay, cards] = [await folderOf('pay', 'keys: keys.csv'), await folderOf('cards', '')];
  pay.write('keys.csv', 'label\npay-0001\n');
  await cards.migrate(4, ...home);

  const screen = await screenOf(pay, 'migrate', '--dry-run', ...home);
  expect(screen).toMatch(/replace +1 key +pay-0001/);
  expect(screen).not.toContain('cards-0001');
});

soakTest('verify --without takes the name of a device that is not called like its role', async () => {
  const fixture = new MigrationFixture(simulated('old', 'pkcs11') + simulated('target', 'pkcs11'));
  fixture.write('migration.yaml', 'keyferry: 1\nmigration: leave\nfrom: old\nto: target\n');
  await fixture.json(0, 'simulator', 'fill', 'old', '--count', '1', '--nonextractable-share', '0');
  await fixture.migrate(0);
  rmSync(join(fixture.dir, 'simulated/old'), { recursive: true });

  expect(await fixture.keyferry('verify', '--all', '--without', 'old')).toMatchObject({ code: 0 });
});
