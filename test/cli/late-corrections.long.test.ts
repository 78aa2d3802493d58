/** A list or an input is corrected after its keys have arrived, or the record of a converted file is lost. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { encryptFile, HEADING, LISTED, MANIFEST, screenOf } from '../support/files/listed-data.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

soakTest('migrate names the keys for which a corrected label or input comes too late', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('moved-', 1);
  await fixture.fill('fixed-', 1, { isExportable: false });
  fixture.write('keys.csv', 'label,new-label\nmoved-0001,odrers\nfixed-0001,archive\n');
  const describe = (value: boolean): void =>
    fixture.describe(
      `keys: keys.csv\ninputs: { extractable: ${value} }\ndecisions: [{ keys: [fixed-0001], extractable: ${value} }]`,
    );
  describe(true);
  await fixture.migrate(4);
  expect(await screenOf(fixture, 'migrate', '--yes')).not.toContain('arrived on');

  fixture.write('keys.csv', 'label,new-label\nmoved-0001,orders\nfixed-0001,archive\n');
  describe(false);
  const screen = await screenOf(fixture, 'migrate', '--yes');
  expect(screen).toContain('1 key (odrers) arrived on target with another label than the list has now.');
  expect(screen).toContain('1 key (odrers) arrived on target with extractable: true, but that input is false now.');
  expect(screen).toContain('1 key (archive) arrived on target with extractable: true, but that decision is false now.');
});

soakTest('a new label that comes too late does not keep the old key from its destruction', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('moved-', 1);
  fixture.write('keys.csv', 'label,new-label\nmoved-0001,\n');
  fixture.describe('keys: keys.csv\ninputs: { elsewhere: "nothing, says the owner" }');
  await fixture.migrate(0);

  fixture.write('keys.csv', 'label,new-label\nmoved-0001,orders\n');
  await fixture.retire(0, 1);
  await fixture.retire(0, 2);
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  await fixture.retire(0, 3, '--skip-wait');
  expect([await fixture.labels('source'), await fixture.labels('target')]).toEqual([[], ['moved-0001']]);
});

soakTest('migrate names an escrow copy with a mistyped label, and its advice corrects the label', async () => {
  const fixture = new MigrationFixture(['source', 'target', 'spare'].map((name) => simulated(name, 'pkcs11')).join(''));
  await fixture.fill('moved-', 1);
  fixture.write('keys.csv', 'label,new-label\nmoved-0001,odrers\n');
  fixture.describe('keys: keys.csv\nescrow: spare');
  await fixture.migrate(0);

  fixture.write('keys.csv', 'label,new-label\nmoved-0001,orders\n');
  const screen = await screenOf(fixture, 'migrate', '--yes');
  expect(screen).toContain('1 key (odrers) arrived on the escrow device with another label');
  for (const [, run = ''] of screen.matchAll(/keyferry rollback (\S+)/g))
    await fixture.json(0, 'rollback', run, '--yes');
  await fixture.migrate(0);
  expect([await fixture.labels('target'), await fixture.labels('spare')]).toEqual([['orders'], ['orders']]);
  expect(await screenOf(fixture, 'migrate', '--yes')).not.toContain('arrived on');
});

test('a moved key stays needed while a converted file has its original, but no record', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 1);
  fixture.write(MANIFEST, HEADING + encryptFile(fixture, 'a.bin'));
  await fixture.migrate(0);
  fixture.describe(LISTED);
  await fixture.migrate(0, '--allow-plaintext', '--cut-over');
  rmSync(join(fixture.dir, 'data/a.bin.reencrypted.json'));
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*a\.bin\.reencrypted\.json is missing or unreadable/);
  rmSync(join(fixture.dir, 'data/a.bin.original'));
  await fixture.json(0, 'check');
});
