/** Decides which old keys get a successor in AWS KMS, and asks the service about it as an application does. */
import { expect, test } from 'vitest';
import { servedTarget } from '../../support/kms/served-target.ts';
import { MigrationFixture, simulated } from '../../support/migration/migration-fixture.ts';
import { prepareYubiHsm } from '../../support/yubihsm/working-keys.ts';

type Described = { KeyMetadata: { KeyId: string } };

test('a successor has the settings of its key, also later ones, and a disabled key waits', async () => {
  const [old, next] = [await servedTarget('us-east-1'), await servedTarget()];
  const oldKey = async (AliasName: string, input: object): Promise<string> => {
    const { KeyId } = (await old.ask<Described>('CreateKey', { Description: 'Same text', ...input })).KeyMetadata;
    await old.ask('CreateAlias', { AliasName, TargetKeyId: KeyId });
    return KeyId;
  };
  const Tags = [{ TagKey: 'team', TagValue: 'shop' }];
  const KeyId = await oldKey('alias/orders', { MultiRegion: true, Tags });
  await old.ask('DisableKey', { KeyId: await oldKey('alias/exports', {}) });
  const fixture = new MigrationFixture(old.entry.replace('target:', 'source:') + next.entry);
  const stated = 'inputs: { elsewhere: none }';
  fixture.describe(stated);
  expect((await fixture.keyferry('keys', 'source')).stdout).toMatch(/Same text +alias\/orders/);

  expect((await fixture.keyferry('migrate', '--yes', '--cut-over')).stdout).toMatch(/alias\/exports +it is out of use/);
  expect((await next.ask<{ Keys: unknown[] }>('ListKeys')).Keys).toHaveLength(1);
  const { KeyMetadata: successor } = await next.ask<Described>('DescribeKey', { KeyId: 'alias/orders' });
  expect(successor).toMatchObject({ MultiRegion: true, Description: 'Same text' });
  expect(await next.ask('ListResourceTags', { KeyId: successor.KeyId })).toMatchObject({
    Tags: expect.arrayContaining(Tags),
  });

  await old.ask('CreateAlias', { AliasName: 'alias/shop', TargetKeyId: KeyId });
  fixture.describe(`${stated}\ndecisions: [{ keys: [alias/exports], disposition: replace }]`);
  expect((await fixture.keyferry('check')).stdout).toMatch(/lacks alias\/shop/);
  await old.ask('EnableKeyRotation', { KeyId, RotationPeriodInDays: 120 });
  expect((await fixture.keyferry('check')).stdout).toMatch(/automatic rotation/);

  await fixture.migrate(0, '--cut-over');
  expect(await next.ask('DescribeKey', { KeyId: 'alias/shop' })).toMatchObject({ KeyMetadata: successor });
  expect(await next.ask('GetKeyRotationStatus', { KeyId: successor.KeyId })).toMatchObject({
    RotationPeriodInDays: 120,
  });
  expect((await next.ask<{ Keys: unknown[] }>('ListKeys')).Keys).toHaveLength(2);
});

test('a key of a YubiHSM that only exports and imports objects gets no KMS key', async () => {
  const target = await servedTarget();
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + target.entry);
  const can = ['export-wrapped', 'import-wrapped'] as const;
  await prepareYubiHsm(fixture, [
    ['generate-wrap-key', { id: 0x20, label: 'backup', algorithm: 'aes256-ccm-wrap', can, delegates: ['sign-ecdsa'] }],
  ]);
  expect((await fixture.keyferry('migrate', '--yes')).stdout).toMatch(/none of its key usages.*disposition "leave"/s);
  expect(await target.ask('ListKeys')).toMatchObject({ Keys: [] });
});
