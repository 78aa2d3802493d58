import { expect, test } from 'vitest';
import { leavingUsers } from '../support/cloudhsm/other-users.ts';
import { addSecondMigration, editFile } from '../support/files/listed-data.ts';
import { MigrationFixture, simulated, waits, work } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

const cluster = (name: string, users: string): string =>
  simulated(name, 'cloudhsm', `, nodes: 2, crypto-users: [${users}], user: owner`);

/** `application` is the user app on the new cluster. */
async function sharedKeys(newUsers: string): Promise<MigrationFixture> {
  const application = cluster('target', newUsers).replace('target:', 'application:').replace('r: owner', 'r: app');
  const fixture = new MigrationFixture(cluster('source', 'owner, app') + cluster('target', newUsers) + application);
  await fixture.fill('shared-moved-', 1);
  await fixture.fill('shared-pair-', 1, { type: 'ec-p256' });
  await fixture.fill('shared-fixed-', 1, { isExportable: false });
  await fixture.fill('own-', 1);
  const sharing = ['-i', 'user=app', '-i', 'prefix=shared-', '--device', 'cluster=source', '--home', 'setup'];
  await fixture.json(0, 'run', 'share-keys', '--yes', ...sharing);
  await fixture.json(0, 'run', 'replace-keys', '--yes', '-i', 'prefix=shared-');
  fixture.describe(
    `${leavingUsers('app')}\ninputs: { wrapping_bits: 2048, elsewhere: "no data, says Security office" }`,
  );
  return fixture;
}

test('migrate shares copies and successors with the users of the old keys', async () => {
  const fixture = await sharedKeys('owner, app');
  const { code, stdout } = await fixture.keyferry('migrate', '--yes');
  expect([code, stdout]).toEqual([0, expect.stringMatching(/share +3 keys .*the crypto user app/s)]);
  expect(await fixture.labels('application')).toEqual(['shared-fixed-0001', 'shared-moved-0001', 'shared-pair-0001']);
  expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true });
  expect(work(await fixture.migrate(0))).toEqual({});
});

test('a user that the new cluster lacks keeps the old keys until somebody consents', async () => {
  const fixture = await sharedKeys('owner');
  const result = await fixture.migrate(3);
  expect([work(result), waits(result)]).toEqual([{ move: 3 }, ['uses']]);
  const { code, stdout } = await fixture.keyferry('check');
  expect([code, stdout]).toEqual([5, expect.stringMatching(/not shared with the user app.*allow-lost: "user:app"/s)]);
  await fixture.keyferry('retire', '--yes', '--step', '1');
  expect(await fixture.labels('source', 'key.label.startsWith("shared-") && key.encrypt')).toHaveLength(2);
  expect(await fixture.json(0, 'check', '-i', 'allow_lost=user:App')).toMatchObject({ canGo: true });
});

test('a check with another crypto user does not hide that the keys of the owner are still to be retired', async () => {
  const fixture = new MigrationFixture(cluster('source', 'owner, app') + cluster('target', 'owner'));
  await fixture.fill('own-', 2);
  fixture.describe('inputs: { wrapping_bits: 2048 }');
  await fixture.migrate(4);
  editFile(fixture, 'devices.yaml', 'user: owner', 'user: app');
  for (const command of ['check', 'overview'])
    expect((await fixture.keyferry(command)).stdout).toMatch(/not seen 2 old keys \(own-0001, own-0002\).* that login/);
  editFile(fixture, 'devices.yaml', 'user: app', 'user: owner');
  const { stdout } = await fixture.keyferry('check');
  expect(stdout).toContain('Next: keyferry retire --step 1');
  expect(stdout).not.toContain('not seen');
});

soakTest('after plan files, each of two migrations names only the unseen keys of its own old device', async () => {
  const fixture = new MigrationFixture(cluster('source', 'owner') + cluster('target', 'app, owner'));
  await fixture.fill('own-', 2);
  fixture.describe('inputs: { wrapping_bits: 2048 }');
  const second = addSecondMigration(
    fixture,
    `${leavingUsers('app')}\ninputs: { elsewhere: "no data, says Security office" }`,
  );
  await fixture.migrate(0, '--out', 'first.plan');
  await fixture.migrate(0, 'first.plan');
  await fixture.migrate(0, ...second, '--out', 'second.plan');
  await fixture.migrate(0, ...second, 'second.plan');
  editFile(fixture, 'devices.yaml', '[app, owner], user: owner', '[app, owner], user: app');
  const screen = async (...args: string[]) => (await fixture.keyferry(...args)).stdout;
  expect(await screen('check', ...second)).toContain('not seen 2 old keys (own-0001, own-0002)');
  expect(await screen('overview')).toContain('not seen 2 old keys (own-0001, own-0002)');
  expect(await screen('check')).toMatch(/^source cannot go yet(?!.*not seen)/s);
  editFile(fixture, 'devices.yaml', 'user: app', 'user: owner');
  expect(await screen('check', ...second)).toMatch(/^(?!.*not seen).*Next: keyferry retire --step 1/s);
});
