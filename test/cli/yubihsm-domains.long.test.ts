/** A new key on a YubiHSM gets only the domains that somebody has chosen, and keeps those of its old key. */
import { randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CAPABILITY_NAMES } from '../../src/adapters/yubihsm/wire/capabilities.ts';
import { DeviceState } from '../../src/simulators/yubihsm/device-state.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { MigrationFixture, simulated, trusting } from '../support/migration/migration-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';
import { aSigner, asAdministrator } from '../support/yubihsm/working-keys.ts';
import { putLoginKey } from '../support/yubihsm/yubihsm-login-key.ts';

const LOGIN = ', authentication-key: "0002"';
const INPUTS = 'wrapping_bits: 2048, without_csr: true, without_certificates: true';

function domainsOnTarget({ dir }: MigrationFixture): readonly number[] {
  const state = new DeviceState(join(dir, 'simulated/target'));
  const keys = [...state.objects.values()].filter(({ label }) => Buffer.from(label).toString().startsWith('web'));
  state.close();
  return keys.map(({ domains }) => domains);
}

/** By default, the login of the new device has only domain 1. An old YubiHSM has a key in the domains 1 and 5. */
async function withNarrowLogin(source: string, isExportable: boolean, domains = 1): Promise<MigrationFixture> {
  const devices = simulated('source', source) + simulated('target', 'yubihsm', LOGIN);
  const fixture = new MigrationFixture(devices, { WRAP: randomBytes(32).toString('hex') });
  const rights = { capabilities: CAPABILITY_NAMES, delegated: CAPABILITY_NAMES, domains };
  await putLoginKey(join(fixture.dir, 'simulated/target'), rights);
  const [command, key] = aSigner('web', 1, isExportable);
  if (source === 'yubihsm')
    await asAdministrator(fixture, (client) => client.create(command, { ...key, domains: 0b10001 }));
  else await fixture.fill('web', 1, { type: 'ec-p256', isExportable });
  return fixture;
}

/** The fixture itself would answer the question about domains. */
const describe = (fixture: MigrationFixture, more = ''): void =>
  fixture.write(
    'migration.yaml',
    `keyferry: 1\nmigration: leave\nfrom: source\nto: target\ninputs: { ${INPUTS}${more} }\n`,
  );

test.each(everyNth(2, [true, false]))(
  'the plan asks for the domains of a key from elsewhere (exportable: %s)',
  async (isExportable) => {
    const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'yubihsm'));
    await fixture.fill('web', 1, { type: 'ec-p256', isExportable });
    describe(fixture);
    expect(await fixture.keyferry('migrate', '--yes')).toMatchObject({
      code: 3,
      stdout: expect.stringContaining('domains: "1"'),
    });
    expect(domainsOnTarget(fixture)).toEqual([]);
    describe(fixture, ', domains: "2,3"');
    await fixture.keyferry('migrate', '--yes');
    expect(domainsOnTarget(fixture)).toEqual([0b110]);
  },
);

soakTest('a login with one domain is asked nothing', async () => {
  const fixture = await withNarrowLogin('pkcs11', true);
  describe(fixture);
  await fixture.keyferry('migrate', '--yes');
  expect(domainsOnTarget(fixture)).toEqual([1]);
});

test('a copy that lacks a domain keeps the old key until that is accepted', async () => {
  const fixture = await withNarrowLogin('yubihsm', true);
  describe(fixture);
  expect((await fixture.migrate(4)).check).toMatchObject({ canGo: false, lostUses: { allowLost: 'domains' } });
  describe(fixture, ', allow_lost: domains');
  await fixture.migrate(0);
});

test('the input serves only a key outside the domains of the login, which waits for it', async () => {
  const fixture = await withNarrowLogin('yubihsm', true, 0b111);
  const [command, key] = aSigner('web-outside', 2, true);
  await asAdministrator(fixture, (client) => client.create(command, { ...key, domains: 0b1000 }));
  describe(fixture);
  const { stdout } = await fixture.keyferry('migrate', '--dry-run');
  expect(stdout).toContain('domains: "1"');
  describe(fixture, ', domains: "2,3"');
  await fixture.keyferry('migrate', '--yes');
  expect(domainsOnTarget(fixture).toSorted()).toEqual([0b1, 0b110]);
});

test('a successor that would lack a domain is blocked until that is accepted', async () => {
  const fixture = await withNarrowLogin('yubihsm', false);
  fixture.describe(`${trusting('web')}\ninputs: { ${INPUTS} }`);
  expect(JSON.stringify(await fixture.migrate(3))).toContain('would not be in domain 5');
  fixture.describe(`${trusting('web')}\ninputs: { ${INPUTS}, allow_lost: domains }`);
  await fixture.migrate(0, '--cut-over');
  expect(domainsOnTarget(fixture)).toEqual([1]);
});

test('a restore by a login without all domains is blocked until their loss is accepted', async () => {
  const fixture = await withNarrowLogin('yubihsm', true);
  mkdirSync(join(fixture.dir, 'backup'));
  const common = ['--yes', '-i', 'wrap_key=env:WRAP'];
  await fixture.json(0, 'run', 'yubihsm-backup', '--device', 'token=source', '-i', 'folder=backup', ...common);
  const restore = ['run', 'yubihsm-restore', '--device', 'spare=target', '-i', 'files=backup/asym*', ...common];
  expect(await fixture.keyferry(...restore)).toMatchObject({
    code: 3,
    stdout: expect.stringContaining('allow_lost=domains'),
  });
  expect(domainsOnTarget(fixture)).toEqual([]);
  await fixture.json(0, ...restore, '-i', 'allow_lost=domains');
  expect(domainsOnTarget(fixture)).toEqual([1]);
});

soakTest('the escrow device is asked nothing about a domain that its login lacks', async () => {
  const fixture = await withNarrowLogin('yubihsm', true);
  const devices = simulated('source', 'yubihsm') + simulated('target', 'yubihsm', LOGIN) + simulated('account', 'kms');
  fixture.write('devices.yaml', `devices:\n${devices}`);
  fixture.write(
    'migration.yaml',
    'keyferry: 1\nmigration: leave\nfrom: source\nto: account\nescrow: target\ninputs: { wrapping_bits: 2048 }\n',
  );
  expect((await fixture.migrate(0)).check?.canGo).toBe(true);
});

soakTest('the rehearsal of a login with one domain is asked nothing either', async () => {
  const fixture = await withNarrowLogin('pkcs11', true);
  describe(fixture);
  await fixture.json(0, 'rehearse', 'rehearsal');
  const rehearsal = join(fixture.dir, 'rehearsal');
  const { code, stdout } = await runCli(['migrate', '--dry-run'], { cwd: rehearsal });
  expect([code, stdout]).toEqual([0, expect.stringMatching(/^ +move +1 key +web0001 /m)]);
});
