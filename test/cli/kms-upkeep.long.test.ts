/** A rollback and a renewal leave a KMS key to the applications that rely on it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { stateOf } from '../gate/two-sites.ts';
import { screenOf } from '../support/files/listed-data.ts';
import { NO_QUOTAS } from '../support/kms/kms-route-files.ts';
import { aKmsService } from '../support/kms/kms-service-client.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';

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
  expect(await states()).toEqual(['Enabled', 'PendingDeletion']);
  await fixture.json(3, 'rollback', run, '--yes');
  await fixture.json(0, 'rollback', run, '--yes', '--override', 'the pilot wrote only test data');
  expect(await states()).toEqual(['PendingDeletion', 'PendingDeletion']);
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
