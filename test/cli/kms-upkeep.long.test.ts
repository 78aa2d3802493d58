/** A rollback and a renewal leave a KMS key to the applications that rely on it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { stateOf } from '../gate/two-sites.ts';
import { deleteFromHsm } from '../sequences/device-keys.ts';
import { screenOf } from '../support/files/listed-data.ts';
import { NO_QUOTAS } from '../support/kms/kms-route-files.ts';
import { aKmsService } from '../support/kms/kms-service-client.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { atDay } from '../support/playbooks/playbook-fixture.ts';

const DAY_SECONDS = 86_400;

async function migrated(count: number, ...inputs: readonly string[]): Promise<[MigrationFixture, string]> {
  const account = simulated('target', 'kms', `, quotas: ${JSON.stringify(NO_QUOTAS)}`);
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + account);
  await fixture.fill('app-', count);
  await fixture.keyferry('migrate', '--yes', ...inputs);
  return [fixture, (await fixture.json<{ run: string }>(0, 'status')).run];
}

/** A request from another program. */
async function ask(fixture: MigrationFixture, operation: string, input: object): Promise<Record<string, unknown>> {
  const kms = await aKmsService({ stateDir: stateOf(fixture, 'target'), clock: Date.now });
  try {
    return await kms.call(operation, input);
  } finally {
    await kms.service.close();
  }
}

interface Metadata {
  readonly KeyId: string;
  readonly KeyState: string;
  readonly ValidTo: number;
}

const describeKey = async (fixture: MigrationFixture, KeyId: string): Promise<Metadata> =>
  (await ask(fixture, 'DescribeKey', { KeyId })).KeyMetadata as Metadata;

test('a rollback keeps only the KMS key that was used after the run, until the operator overrides that', async () => {
  const [fixture, run] = await migrated(2);
  const keys = [];
  for (const name of ['app-0001', 'app-0002']) keys.push(await describeKey(fixture, `alias/keyferry/${name}`));
  const ids = keys.map(({ KeyId }) => KeyId);
  const states = async (): Promise<string[]> => {
    const found = [];
    for (const id of ids) found.push((await describeKey(fixture, id)).KeyState);
    return found;
  };
  // The service may round the time of a use down to whole seconds.
  await sleep(1000);
  await ask(fixture, 'Encrypt', { KeyId: ids[0], Plaintext: 'c2VjcmV0' });
  expect(await screenOf(fixture, 'rollback', run, '--yes')).toMatch(/was used last on \S+ \(Encrypt\).*--override/);
  expect(await states()).toEqual(['Enabled', 'Disabled']);
  await fixture.json(4, 'rollback', run, '--yes');
  await fixture.json(0, 'rollback', run, '--yes', '--override', 'the pilot wrote only test data');
  expect(await states()).toEqual(['PendingDeletion', 'PendingDeletion']);
});

const ALIAS = 'alias/keyferry/app-0001';

test('a new migrate enables a key that a rollback has disabled, but none that people have', async () => {
  const [fixture, run] = await migrated(2);
  const { KeyId: other } = await describeKey(fixture, 'alias/keyferry/app-0002');
  await ask(fixture, 'DisableKey', { KeyId: other });
  expect(await screenOf(fixture, 'rollback', run, '--yes')).toMatch(
    /only disabled for now.*Repeat the rollback after 20/s,
  );
  const { KeyId } = await describeKey(fixture, ALIAS);
  await fixture.keyferry('migrate', '--yes');
  expect(await describeKey(fixture, ALIAS)).toMatchObject({ KeyId, KeyState: 'Enabled' });
  expect(await describeKey(fixture, other)).toMatchObject({ KeyState: 'Disabled' });
  expect((await ask(fixture, 'ListKeys', {})).Keys).toHaveLength(2);

  // The key still belongs to the run that has created it.
  expect(await screenOf(fixture, 'rollback', '--dry-run')).toMatch(/^exit 3: .*has only enabled its copy again/s);
  await fixture.json(0, 'rollback', run, '--yes', '--override', 'the pilot has ended');
  expect(await describeKey(fixture, KeyId)).toMatchObject({ KeyState: 'PendingDeletion' });
  expect((await fixture.json(0, 'overview')).counts).toMatchObject({ moved: 0 });
});

test('the rollback of a run that has only added an alias says that the copy stays', async () => {
  const [fixture] = await migrated(1);
  await fixture.json(0, 'run', 'to-kms', '-i', 'alias_prefix=alias/further/', '--yes');
  const { run } = await fixture.json<{ run: string }>(0, 'status');
  expect(await screenOf(fixture, 'rollback', run, '--yes')).toMatch(/trim +1 key/);
  expect((await fixture.json(0, 'overview')).counts).toMatchObject({ toDo: 0, needsAttention: 0 });
});

test('a wrapping key that a playbook has left does not stop its rollback, whose screen names the devices', async () => {
  const account = simulated('account', 'kms', `, quotas: ${JSON.stringify(NO_QUOTAS)}`);
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + account);
  await fixture.fill('app-', 1);
  const { stdout: shipped } = await fixture.keyferry('playbooks', 'to-kms');
  fixture.write('own.yaml', shipped.slice(0, shipped.indexOf('\nafter-each:')));
  await fixture.keyferry('run', 'own.yaml', '--device', 'target=account', '--yes');
  expect(await screenOf(fixture, 'rollback', '--dry-run', '--items')).toMatch(/^exit 0: .*disable +account: alias/s);
});

test('a use that is reported after the first part of a rollback enables the key again', async () => {
  const [fixture, run] = await migrated(1);
  await fixture.json(4, 'rollback', run, '--yes');
  expect((await fixture.json(0, 'overview')).counts).toMatchObject({ moved: 0, needsAttention: 1 });
  const { KeyId } = await describeKey(fixture, ALIAS);
  await atDay(1, async () => {
    // The simulator reports each use at once, so this one has to happen behind the back of the rollback.
    await ask(fixture, 'EnableKey', { KeyId });
    await ask(fixture, 'Encrypt', { KeyId, Plaintext: 'c2VjcmV0' });
    await ask(fixture, 'DisableKey', { KeyId });
    expect(await fixture.json(0, 'rollback', run, '--dry-run')).toMatchObject({
      items: [{ action: 'stay', isEnabledAgain: true }],
    });
    await fixture.json(1, 'rollback', run, '--yes');
  });
  expect(await describeKey(fixture, ALIAS)).toMatchObject({ KeyId, KeyState: 'Enabled' });
  expect((await fixture.json(0, 'overview')).counts).toMatchObject({ moved: 1, needsAttention: 0 });
  await fixture.json(3, 'rollback', run, '--yes');
});

test('a renewal takes all generations, and names what its HSM lacks; migrate gives them no keys', async () => {
  const [fixture] = await migrated(1, '-i', 'expires=10d');
  const options = ['--device', 'cluster=source', '--device', 'account=target', '-i', 'prefix=app-', '--yes'];
  for (const name of ['2027', '2028'])
    await fixture.json(0, 'run', 'kms-rotate', ...options, '-i', `generation=${name}`, '-i', 'expires=20d');
  const days = async () => Math.round(((await describeKey(fixture, ALIAS)).ValidTo - Date.now() / 1000) / DAY_SECONDS);
  await fixture.fill('app-unmoved-', 1);
  expect(await fixture.json(0, 'run', 'kms-reimport', ...options)).toMatchObject({
    summary: { total: 3, migrated: 3 },
  });
  expect(await days()).toBe(90);

  await fixture.migrate(4, '-i', 'expires=10d');
  expect([(await ask(fixture, 'ListKeys', {})).Keys, await days()]).toEqual([
    [expect.anything(), expect.anything()],
    90,
  ]);
  expect(JSON.stringify(await ask(fixture, 'ListAliases', {}))).not.toContain('keyferry/2027');

  deleteFromHsm(stateOf(fixture, 'source'), '2028-app-0001');
  deleteFromHsm(stateOf(fixture, 'source'), 'app-unmoved-0001');
  const { shortfalls } = await fixture.json(1, 'run', 'kms-reimport', ...options, '-i', 'expires=200d');
  expect(String(shortfalls)).toMatch(/app-0001 .* is not renewed: of its 3 materials, /);
  expect(String(shortfalls)).toMatch(/app-unmoved-0001 .* is not renewed: its material expires /);
});

test.each([
  ['365d', [], 365],
  ['365d', ['-i', 'expires=10d'], 365],
  ['30d', [], 90],
])('a renewal of material for %s with %j leaves %i days', async (first, inputs, days) => {
  const [fixture] = await migrated(1, '-i', `expires=${first}`);
  const devices = ['--device', 'cluster=source', '--device', 'account=target'];
  await fixture.json(0, 'run', 'kms-reimport', ...devices, '-i', 'prefix=app-', '--yes', ...inputs);
  const { ValidTo } = await describeKey(fixture, 'alias/keyferry/app-0001');
  expect(Math.round((ValidTo - Date.now() / 1000) / DAY_SECONDS)).toBe(days);
});
