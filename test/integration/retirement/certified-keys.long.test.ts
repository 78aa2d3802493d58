/** The gate alone says whether a copy or successor has its certificate, so "can go" leads to the destruction. */

import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { deleteFromHsm } from '../../sequences/device-keys.ts';
import { screenOf } from '../../support/files/listed-data.ts';
import {
  Authority,
  days,
  newPair,
  putCertificate,
  putPair,
  successorOf,
} from '../../support/migration/certified-keys.ts';
import { MigrationFixture, simulated, waits } from '../../support/migration/migration-fixture.ts';
import { everyNth, soakTest } from '../../support/runner/sizes.ts';

const authority = new Authority('Example CA');
const inputs = (more = '') => `inputs: { elsewhere: "no other data, says Security office", ${more} }`;

async function withCertifiedKey(target: string, isExportable: boolean) {
  const devices = simulated('source', 'pkcs11') + simulated('target', target) + simulated('spare', 'cloudhsm');
  const fixture = new MigrationFixture(devices);
  await fixture.labels('source');
  const pair = newPair();
  await putPair(fixture, 'web', pair, isExportable);
  await putCertificate(fixture, 'source', 'web', authority.issue('web', pair.publicKey, days(-20, 30)));
  const renew = () => putCertificate(fixture, 'source', 'web', authority.issue('web', pair.publicKey));
  return { fixture, renew };
}

async function destroy(fixture: MigrationFixture): Promise<void> {
  await fixture.retire(0, 1);
  await fixture.retire(0, 2);
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  await fixture.retire(0, 3, '--skip-wait');
  expect(await fixture.labels('source')).toEqual([]);
}

const plainStep = (fixture: MigrationFixture) =>
  screenOf(fixture, 'plan', 'retire-keys-1-stop-encrypting', '-i', 'prefix=web');

test('a successor whose certificate lies in the folder', async () => {
  const { fixture } = await withCertifiedKey('cloudhsm', false);
  fixture.describe(inputs());
  await fixture.migrate(4);
  await fixture.retire(4, 1);
  expect(await plainStep(fixture)).toMatch(/^exit 3: .*has no certificate yet/);
  fixture.write('certificates/web.pem', authority.issue('web', successorOf(fixture, 'web')).toString());
  await fixture.migrate(0);
  await destroy(fixture);
});

// CI has this protection in "a successor whose certificate lies in the folder".
soakTest('a copy whose certificate lies in the folder', async () => {
  const { fixture } = await withCertifiedKey('cloudhsm', true);
  fixture.describe(inputs('without_certificates: true'));
  await fixture.migrate(0);
  rmSync(join(fixture.dir, 'certificates'), { recursive: true });
  await fixture.retire(4, 1);
  expect(await plainStep(fixture)).toMatch(/^exit 3: .*lacks its certificate/);
  await fixture.migrate(0);
  await destroy(fixture);
});

test.each(everyNth(2, ['before', 'after']))('a key that was renewed %s its move to Vault', async (time) => {
  const { fixture, renew } = await withCertifiedKey('vault', true);
  fixture.describe(inputs());
  if (time === 'after') await fixture.migrate(0);
  await renew();
  await fixture.migrate(0);
  expect(readdirSync(join(fixture.dir, 'certificates'))).toHaveLength(2);
  await destroy(fixture);
});

// CI has this protection in "a successor whose certificate lies in the folder".
soakTest('a key in AWS KMS whose escrow device stores no certificates either', async () => {
  const { fixture } = await withCertifiedKey('kms', true);
  fixture.describe(`escrow: spare\n${inputs('without_certificates: true')}`);
  await fixture.migrate(0);
  expect(readdirSync(join(fixture.dir, 'certificates'))).toHaveLength(1);
  await destroy(fixture);
});

soakTest('a step that comes too early exits with 4, and a finished one with 0', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('orders-', 1);
  fixture.describe(inputs());
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.migrate(0);
  await fixture.retire(4, 2);
  for (const step of [1, 2]) {
    for (const options of [[], ['--skip-wait']])
      expect(waits(await fixture.retire(4, 3, ...options))).not.toContain('signatures');
    await fixture.retire(0, step);
  }
  await fixture.retire(4, 3);
  await destroy(fixture);
  for (const step of [1, 2, 3]) await fixture.retire(0, step);
});

test("a partner's certificate with the id of a replaced key keeps the old device until it is left behind", async () => {
  const { fixture } = await withCertifiedKey('pkcs11', false);
  await putCertificate(fixture, 'source', 'web', new Authority('Partner').root());
  fixture.describe(inputs());
  await fixture.migrate(4);
  fixture.write('certificates/web.pem', authority.issue('web', successorOf(fixture, 'web')).toString());
  expect(await screenOf(fixture, 'migrate', '--yes')).toMatch(/^exit 4: .*leave/);
  expect(await fixture.json(5, 'check')).toMatchObject({ items: [{ kind: 'certificate', finding: 'only-here' }] });
  fixture.write('leave.csv', 'label,type,by,reason\nweb,certificate,Security office,the partner has it\n');
  fixture.describe(`leave: leave.csv\n${inputs()}`);
  await fixture.migrate(0);
  await destroy(fixture);
  await fixture.json(0, 'check');
});

test("a key that is left behind does not decide about a partner's certificate with its id", async () => {
  const { fixture } = await withCertifiedKey('pkcs11', true);
  await putCertificate(fixture, 'source', 'partner', new Authority('Partner').root(), 'web');
  fixture.write('leave.csv', 'label,by,reason\nweb,Security office,nobody uses it\n');
  fixture.describe('leave: leave.csv');
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5: .*partner/);
});

soakTest('a row under leave is no new decision after it has lost its type', async () => {
  const fixture = new MigrationFixture();
  const leave = (type: string) =>
    fixture.write('leave.csv', `label,type,by,reason\nold-0001,${type},Operations,a test key\n`);
  await fixture.fill('old-', 1);
  fixture.describe('leave: leave.csv');
  leave('aes-256');
  await fixture.json(0, 'check');
  deleteFromHsm(join(fixture.dir, 'simulated/source'), 'old-0001');
  await fixture.fill('old-', 1);
  await fixture.json(5, 'check');
  leave('');
  await fixture.json(5, 'check');
});

soakTest('the rollback of a run that has only added certificates calls no copy deleted', async () => {
  const { fixture } = await withCertifiedKey('pkcs11', true);
  await fixture.migrate(4, '-i', 'without_certificates=true');
  const [stage] = (await fixture.migrate(0)).stages;
  const screen = await screenOf(fixture, 'rollback', stage?.run ?? '', '--yes');
  expect(screen).toMatch(/^exit 0: .*lose only what this run has added/);
  expect(await fixture.labels('target')).toEqual(['web']);
  expect(await screenOf(fixture, 'report', '--all', '--format', 'csv')).not.toContain('rolled back');
  expect(await screenOf(fixture, 'overview')).not.toContain('only on the old device');
  expect(await fixture.json(5, 'check')).toMatchObject({ items: [{ finding: 'lost-certificate' }] });
});
