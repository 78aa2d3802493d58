/** Prepared keys with exactly the key policy and the IAM policy that the manual prints. The simulator enforces both. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { KmsFault } from '../../../src/simulators/kms/faults.ts';
import { REPOSITORY } from '../../support/cli/built-cli.ts';
import { NO_QUOTAS, SETTLED_AT_ONCE } from '../../support/kms/kms-route-files.ts';
import { type Answer, aKmsService, START_MS } from '../../support/kms/kms-service-client.ts';
import { MigrationFixture, simulated } from '../../support/migration/migration-fixture.ts';
import { PRINTED_ACCOUNT, printedIamPolicy, printedKeyStatement } from '../../support/repository/printed-policies.ts';
import { soakTest } from '../../support/runner/sizes.ts';

const REPLICA_REGION = 'eu-central-1';
const ROLES = ['--device', 'cluster=source', '--device', 'account=target'];
const SIGNING = { KeySpec: 'ECC_NIST_P256', KeyUsage: 'SIGN_VERIFY' };

/** Returns the permissions that the table of the manual adds for this task. */
function furtherPermissions(task: string): readonly string[] {
  const lines = readFileSync(join(REPOSITORY, 'docs/devices/kms.md'), 'utf8').split('\n');
  return lines.find((line) => line.startsWith(`| \`${task}\` |`))?.match(/kms:\w+/g) ?? [];
}

function iamPolicy(region: string): object {
  const printed = printedIamPolicy()
    .replaceAll(PRINTED_ACCOUNT.region, region)
    .replace('alias/keyferry/', 'alias/app/');
  const Action = ['kms-rotate', 'kms-replicate'].flatMap(furtherPermissions);
  return { Statement: [...JSON.parse(printed).Statement, { Effect: 'Allow', Resource: '*', Action }] };
}

class PreparedKeys extends MigrationFixture {
  readonly #rows: string[] = [];

  constructor() {
    super();
    this.connect();
  }

  connect(faults: readonly KmsFault[] = []): void {
    const entries = Object.entries({ target: PRINTED_ACCOUNT.region, replica: REPLICA_REGION }).map(
      ([name, region]) => {
        const place = { adapter: 'kms', driver: 'simulated', state: 'simulated/account', ...PRINTED_ACCOUNT, region };
        const settings = { ...place, ...SETTLED_AT_ONCE, 'wrapping-keys': 1, quotas: NO_QUOTAS, faults };
        return `  ${name}: ${JSON.stringify({ ...settings, 'iam-policy': iamPolicy(region) })}\n`;
      },
    );
    this.write('devices.yaml', `devices:\n${simulated('source', 'cloudhsm')}${entries.join('')}`);
  }

  /** Calls AWS KMS as an administrator, whom no policy restricts. */
  async ask(operation: string, input: object, region: string = PRINTED_ACCOUNT.region): Promise<Answer> {
    const kms = await aKmsService({ stateDir: join(this.dir, 'simulated/account'), ...PRINTED_ACCOUNT, region });
    kms.clock.nowMs = Math.min(START_MS, Date.now() - 3_600_000);
    try {
      return await kms.call(operation, input);
    } finally {
      await kms.service.close();
    }
  }

  /** Returns the input of CreateKey or PutKeyPolicy for the printed statement and these further ones. */
  policy(...more: readonly object[]): object {
    const Policy = JSON.stringify({ Statement: [JSON.parse(printedKeyStatement()), ...more] });
    return { Policy, BypassPolicyLockoutSafetyCheck: true };
  }

  /** Creates an old key with the label PREFIX0001, and an empty KMS key for it. */
  async prepare(prefix: string, type: string, properties: object = {}): Promise<string> {
    await this.fill(prefix, 1, { type });
    const input = { Origin: 'EXTERNAL', Description: 'From Terraform', ...this.policy(), ...properties };
    const { KeyId } = (await this.ask('CreateKey', input)).KeyMetadata;
    this.#rows.push(`${prefix}0001,${KeyId}`);
    this.write('keys.csv', ['label,kms-key', ...this.#rows].join('\n'));
    this.describe('keys: keys.csv');
    return KeyId;
  }

  async screen(...args: readonly string[]): Promise<string> {
    const { stdout, stderr } = await this.keyferry(...args);
    return `${stdout}${stderr}`.replaceAll(/\s+/g, ' ');
  }

  async run(playbook: string, ...inputs: readonly string[]): Promise<unknown> {
    const args = inputs.flatMap((input) => ['-i', input]);
    return (await this.json<{ summary: { migrated: number } }>(0, 'run', playbook, '--yes', ...ROLES, ...args)).summary
      .migrated;
  }

  async stateOf(KeyId: string, region?: string): Promise<string> {
    return (await this.ask('DescribeKey', { KeyId }, region)).KeyMetadata.KeyState;
  }
}

const denial = (Action: string, more: object = {}): object => ({
  Effect: 'Deny',
  Principal: '*',
  Resource: '*',
  Action,
  ...more,
});

soakTest('the policies are enough to migrate, check, verify, replicate, rotate and renew', async () => {
  const fixture = new PreparedKeys();
  const orders = await fixture.prepare('orders 1-', 'aes-256', { MultiRegion: true });
  const other = await fixture.prepare('other-', 'aes-256');
  await fixture.prepare('seal-', 'ec-p256', SIGNING);
  const aliases = ['alias/app/orders', 'alias/app/shop'];
  for (const AliasName of aliases) await fixture.ask('CreateAlias', { AliasName, TargetKeyId: orders });

  // The migration then waits for an escrow device.
  const { runs } = await fixture.migrate(4);
  const { items } = await fixture.json<{ items: { reason: string }[] }>(5, 'check', '--items');
  expect(items.filter(({ reason }) => reason.includes('got its material in run'))).toHaveLength(3);
  expect(await fixture.screen('check')).not.toMatch(/could not be read|hidden/);
  await fixture.json(0, 'verify', runs.at(-1)?.run ?? '');

  expect(await fixture.run('kms-replicate', 'prefix=orders')).toBe(1);
  for (const alias of aliases) expect(await fixture.stateOf(alias, REPLICA_REGION)).toBe('Enabled');
  expect(await fixture.run('kms-replicate', 'prefix=orders')).toBe(0);

  await fixture.json(
    0,
    'plan',
    'kms-rotate',
    ...ROLES,
    '-i',
    'prefix=orders 1',
    '-i',
    'generation=2027',
    '--out',
    'rotate.plan',
  );
  expect(await fixture.json(0, 'run', 'rotate.plan', '--yes')).toMatchObject({ summary: { migrated: 1 } });
  const rotations = async (KeyId: string): Promise<number> =>
    (await fixture.ask('ListKeyRotations', { KeyId })).Rotations.length;
  expect([await rotations(orders), await rotations(other)]).toEqual([1, 0]);
  await fixture.ask('UpdateKeyDescription', { KeyId: orders, Description: 'Changed by Terraform' });
  expect(await fixture.run('kms-reimport', 'prefix=orders', 'lost=never')).toBe(2);
  expect(await fixture.run('kms-reimport', 'prefix=other', 'lost=never')).toBe(1);

  rmSync(join(fixture.dir, '.keyferry'), { recursive: true });
  const advice = await fixture.screen('plan', 'kms-rotate', ...ROLES, '-i', 'prefix=other', '-i', 'generation=2028');
  expect(advice).toContain('name a prepared key without a label in a list');
  expect(advice).not.toMatch(/prefix=( |$)/);
  fixture.write('rotate.csv', `id,new-label\n${other},other\n`);
  await fixture.json(0, 'run', 'kms-rotate', '--yes', ...ROLES, '--keys', 'rotate.csv', '-i', 'generation=2028');
  expect(await rotations(other)).toBe(1);
});

test('an alias of the primary key is never taken from another key in the Region of the replica', async () => {
  const fixture = new PreparedKeys();
  const orders = await fixture.prepare('orders-', 'aes-256', { MultiRegion: true });
  const AliasName = 'alias/app/orders';
  const { KeyId: stranger } = (await fixture.ask('CreateKey', {}, REPLICA_REGION)).KeyMetadata;
  await fixture.ask('CreateAlias', { AliasName, TargetKeyId: stranger }, REPLICA_REGION);
  await fixture.ask('CreateAlias', { AliasName, TargetKeyId: orders });
  await fixture.migrate(4);
  const screen = await fixture.screen('run', 'kms-replicate', '--yes', ...ROLES, '-i', 'prefix=orders');
  expect(screen).toContain(`points to the key ${stranger} in ${REPLICA_REGION}`);
  expect((await fixture.ask('ListKeys', {}, REPLICA_REGION)).Keys).toHaveLength(1);
  await fixture.ask('DeleteAlias', { AliasName }, REPLICA_REGION);
  expect(await fixture.run('kms-replicate', 'prefix=orders')).toBe(1);
});

soakTest('a permission that the trial needs is named before the import', async () => {
  const fixture = new PreparedKeys();
  const ids = [
    await fixture.prepare('orders-', 'aes-256', fixture.policy(denial('kms:Decrypt'))),
    await fixture.prepare('seal-', 'ec-p256', { ...SIGNING, ...fixture.policy(denial('kms:Sign')) }),
  ];
  const screen = await fixture.screen('migrate', '--yes');
  for (const action of ['Decrypt', 'Sign']) expect(screen).toContain(`allow the caller kms:${action} on that key`);
  for (const KeyId of ids) {
    expect(await fixture.stateOf(KeyId)).toBe('PendingImport');
    await fixture.ask('PutKeyPolicy', { KeyId, ...fixture.policy() });
  }
  await fixture.migrate(4);
  for (const id of ids) expect(await fixture.stateOf(id)).toBe('Enabled');
});

test('after a failed trial, check says that the material is imported, and migrate proves it', async () => {
  const fixture = new PreparedKeys();
  const id = await fixture.prepare('orders-', 'aes-256');
  fixture.connect([{ operation: 'Encrypt', kind: 'invalid-state', probability: 1 }]);
  await fixture.keyferry('migrate', '--yes');
  expect(await fixture.screen('check')).toContain(`${id} on target has material, which is imported but not yet proven`);
  fixture.connect();
  await fixture.migrate(4);
  expect(await fixture.screen('check')).not.toContain('not yet proven');
});

soakTest('the import of random bytes uses the wrapping key that a policy demands', async () => {
  const fixture = new PreparedKeys();
  const Condition = { StringNotEquals: { 'kms:WrappingKeySpec': 'RSA_3072' } };
  await fixture.prepare('orders-', 'aes-256', fixture.policy(denial('kms:GetParametersForImport', { Condition })));
  await fixture.migrate(4, '-i', 'wrapping_key=RSA_3072');
  expect(await fixture.screen('check', '--items')).toContain('got its material in run');
});
