/** A file of a parcel needs an accepted signature, the state directory that wrote it, or consent. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { openHandover } from '../../gate/two-sites.ts';
import { screenOf } from '../../support/files/listed-data.ts';
import { MigrationFixture, simulated } from '../../support/migration/migration-fixture.ts';

const RESTORE = ['run', 'hsm-restore', '-i', 'name=h', '--yes'];

function describeParcel(fixture: MigrationFixture, more: string): void {
  const parcel = `  parcel: { adapter: parcel, driver: folder, path: stick${more} }\n`;
  fixture.write('devices.yaml', `devices:\n${simulated('source', 'pkcs11')}${simulated('target', 'pkcs11')}${parcel}`);
}

async function backUp(fixture: MigrationFixture, prefix: string, ...options: readonly string[]): Promise<void> {
  await fixture.fill(prefix, 1);
  const fingerprint = `fingerprint=${readFileSync(join(fixture.dir, 'fingerprint.txt'), 'utf8')}`;
  await fixture.json(0, 'run', 'hsm-backup', '-i', fingerprint, '-i', `prefix=${prefix}`, '--yes', ...options);
}

async function withBackup(more: string): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  describeParcel(fixture, more);
  await openHandover(fixture);
  await backUp(fixture, 'ours-');
  return fixture;
}

test.each(['', ', signing-key: admin1.key'])('a file that somebody has added needs consent%s', async (signing) => {
  const fixture = await withBackup(signing);
  describeParcel(fixture, '');
  await backUp(fixture, 'theirs-', '--home', 'other');
  describeParcel(fixture, signing);
  expect(await screenOf(fixture, ...RESTORE)).toMatch(/^exit 3.*no accepted signature.*allow_lost=signature/);
  await fixture.json(3, ...RESTORE.with(1, 'handover-3-unpack'));
  await fixture.keyferry(...RESTORE, '--skip-blocked');
  expect(await fixture.labels('target')).toEqual(['h', 'ours-0001']);
  await fixture.json(0, ...RESTORE, '-i', 'allow_lost=signature');
  expect(await fixture.labels('target')).toEqual(['h', 'ours-0001', 'theirs-0001']);
});

test('without the state directory, a signed backup is restored once signed-by names its signer', async () => {
  const fixture = await withBackup(', signing-key: admin1.key');
  describeParcel(fixture, '');
  expect(await screenOf(fixture, ...RESTORE, '--home', 'new')).toMatch(/^exit 3.*add signed-by to parcel/);
  describeParcel(fixture, ', signed-by: [admin1.pem]');
  await fixture.json(0, ...RESTORE, '--home', 'new');
  expect(await fixture.labels('target')).toEqual(['h', 'ours-0001']);
});
