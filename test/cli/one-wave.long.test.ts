/** The screens of a wave speak only of that wave. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Authority, putCertificate } from '../support/migration/certified-keys.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

async function withWaves(): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  await fixture.fill('app-', 3);
  await fixture.fill('fixed-', 1, { isExportable: false });
  await fixture.fill('stray-', 1);
  await putCertificate(fixture, 'source', 'old-root', new Authority('Root').root());
  fixture.write('keys.csv', 'label,wave\napp-0001,pilot\napp-0002,1\napp-0003,2\nfixed-0001,2\n');
  fixture.describe('keys: keys.csv\ninputs: { wrapping_bits: 2048 }');
  return fixture;
}

async function screenOf(fixture: MigrationFixture, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await fixture.keyferry(...args);
  return stderr + stdout;
}

soakTest('a wave asks nothing about the keys of another one, and counts the unlisted objects once', async () => {
  const fixture = await withWaves();
  await fixture.migrate(4, '--wave', '2');
  for (const last of ['--dry-run', '--yes'])
    expect(await screenOf(fixture, 'migrate', '--wave', 'pilot', last)).not.toMatch(
      /fixed-0001|elsewhere:|no list names[\s\S]*Done/,
    );
  const screen = await screenOf(fixture, 'migrate', '--wave', '1', '--yes');
  expect(screen.match(/\d+ objects? \([^)]*\) that no list names/g)).toEqual([
    '2 objects (stray-0001, old-root) that no list names',
  ]);
});

soakTest('no wave mentions an object that is left behind', async () => {
  const fixture = await withWaves();
  fixture.write('leave.csv', 'label,by,reason\nold-root,Operations,expired\nstray-0001,Operations,never used\n');
  fixture.describe('keys: keys.csv\nleave: leave.csv\ninputs: { wrapping_bits: 2048 }');
  for (const args of [['--dry-run'], ['--out', 'pilot.plan'], ['--yes']])
    expect(await screenOf(fixture, 'migrate', '--wave', 'pilot', ...args)).not.toMatch(/old-root|stray-0001/);
});

test('--write-leave proposes no object that a wave will bring', async () => {
  const fixture = await withWaves();
  await fixture.migrate(0, '--wave', 'pilot');
  expect(await screenOf(fixture, 'check', '--write-leave', 'open.csv')).toContain(
    'open.csv lists 2 objects, and leaves out 3 objects that a wave will bring.',
  );
  const rows = readFileSync(join(fixture.dir, 'open.csv'), 'utf8').trimEnd().split('\r\n').slice(1);
  expect(rows.map((row) => row.split(',')[0]).sort()).toEqual(['old-root', 'stray-0001']);
});
