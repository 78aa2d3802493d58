/** Keys in AWS KMS are known without their tags, and applications find them under the names in the mapping. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { yubiHsm } from '../sequences/names/yubihsm.ts';
import { type ServedTarget, servedTarget } from '../support/kms/served-target.ts';
import { aCipher, YubiHsmToKms } from '../support/kms/yubihsm-to-kms.ts';
import { work } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';
import { aSigner, asAdministrator, UNUSED } from '../support/yubihsm/working-keys.ts';

const SIGNING = { KeySpec: 'ECC_NIST_P256', KeyUsage: 'SIGN_VERIFY' };
const ESCROW = 'escrow: spare';

const keyCount = async (kms: ServedTarget): Promise<number> => (await kms.ask<{ Keys: [] }>('ListKeys')).Keys.length;

const stateOf = async (kms: ServedTarget, KeyId: string): Promise<string> =>
  (await kms.ask<{ KeyMetadata: { KeyState: string } }>('DescribeKey', { KeyId })).KeyMetadata.KeyState;

test('prepared keys get their material, and nothing else about them changes', async () => {
  const kms = await servedTarget();
  const [disk, seal] = [await kms.prepare('alias/app/disk'), await kms.prepare('alias/app/seal', SIGNING)];
  const fixture = await new YubiHsmToKms(kms).generate(aCipher('disk', 0x10), aSigner('seal', 0x11));
  const aliases = await kms.ask('ListAliases');
  fixture.list(`label,kms-key\ndisk,alias/app/disk\nseal,${seal}`, ESCROW);

  const { cannotBeUndone = [] } = await fixture.migrate(0, '--out', 'plan.json', '--allow-plaintext');
  expect(cannotBeUndone.filter((each) => each.includes('bound to this material for ever'))).toHaveLength(2);
  const { runs } = await fixture.migrate(0, 'plan.json', '--allow-plaintext');
  expect(await fixture.mapping()).toMatchObject([
    { label: 'disk', new_id: disk, alias: 'alias/app/disk', arn: expect.stringContaining(disk), same_key: 'yes' },
    { label: 'seal', new_id: seal, alias: 'alias/app/seal', same_key: 'yes' },
  ]);

  const { stdout } = await fixture.keyferry('rollback', runs.at(-1)?.run ?? '', '--yes');
  expect(stdout).toContain('never deletes or empties the prepared key');
  fixture.list(null, `${ESCROW}\nwithout-switch-off: true`);
  expect((await fixture.migrate(0)).runs).toEqual([]);
  expect(work(await fixture.retire(0, 2, '-i', `unused=${UNUSED}`))).toEqual({ 'retire-2': 2 });
  expect([await stateOf(kms, disk), await stateOf(kms, seal), await keyCount(kms)]).toEqual(['Enabled', 'Enabled', 2]);
  expect(await kms.ask('ListAliases')).toEqual(aliases);
  expect(await kms.ask('ListResourceTags', { KeyId: disk })).toMatchObject({ Tags: [] });

  // Another HSM has keys with the same names.
  const other = await new YubiHsmToKms(kms).generate(aCipher('disk', 0x10), aSigner('seal', 0x11));
  other.list(`label,kms-key\ndisk,${disk}\nseal,${seal}`);
  const blocks = await other.screen();
  expect(blocks).toContain(`its kms-key ${seal} has other material already`);
  expect(blocks).toMatch(/already has material that no run has recorded .* -i compare_material=true/);
  expect(await other.screen('-i', 'compare_material=true')).toContain('has other material than');
  expect(await other.mapping()).toEqual([]);
  expect(await stateOf(kms, disk)).toBe('Enabled');
});

test('check does not say that KMS has the material of a key that was created again', async () => {
  const fixture = await new YubiHsmToKms(await servedTarget()).generate(aSigner('seal', 0x11));
  await fixture.screen();
  const reason = async (): Promise<string | undefined> =>
    (await fixture.json<{ items: { reason: string }[] }>(5, 'check', '--items')).items[0]?.reason;
  expect(await reason()).toContain('got its material in run');
  await asAdministrator(fixture, (client) => client.remove('asymmetric-key', 0x11));
  await fixture.generate(aSigner('seal', 0x11));
  for (const _ of [1, 2]) expect(await reason()).toMatch(/^it differs from the key with this name whose material/);
});

soakTest('a survey does not replace an exportable key whose alias another key takes', async () => {
  const kms = await servedTarget();
  await kms.prepare('alias/keyferry/taken', SIGNING);
  const fixture = await new YubiHsmToKms(kms).generate(aSigner('seal', 1), aSigner('seal', 2), aSigner('taken', 3));
  const { keys } = await fixture.json<{ keys: Record<string, string>[] }>(0, 'survey');
  expect(keys.filter((key) => key.class === 'private')).toMatchObject([
    { route: 'move-pair' },
    { route: 'decide', reason: expect.stringMatching(/give one of them another label$/) },
    { route: 'decide', reason: expect.stringContaining('alias/keyferry/taken will not be moved') },
  ]);
});

test('a prepared key that does not fit blocks its key', async () => {
  const kms = await servedTarget();
  const id = await kms.prepare('alias/signing', SIGNING);
  await kms.prepare('alias/generated', { ...SIGNING, Origin: 'AWS_KMS' });
  await kms.prepare('alias/agreeing', { ...SIGNING, KeyUsage: 'KEY_AGREEMENT' });
  await kms.prepare('alias/long', { ...SIGNING, KeySpec: 'ECC_NIST_P384' });
  const rows = [
    ['alias/signign', 'its kms-key alias/signign does not exist'],
    [
      `arn:aws:kms:us-east-1:123456789012:key/${id.replace(/^./, (first) => (first === '0' ? '1' : '0'))}`,
      'is in the Region us-east-1',
    ],
    ['alias/generated', 'has Origin AWS_KMS, not EXTERNAL'],
    ['alias/agreeing', 'has KeyUsage KEY_AGREEMENT, not SIGN_VERIFY'],
    ['alias/long', 'has KeySpec ECC_NIST_P384, not ECC_NIST_P256'],
    [id, `2 rows name the prepared key ${id}`],
    ['alias/signing', `2 rows name the prepared key ${id}`],
  ] as const;
  const fixture = await new YubiHsmToKms(kms).generate(
    ...rows.map((_, at) => aSigner(`key-${at}`, 0x10 + at)),
    aSigner('fixed', 0x20, false),
  );
  const lines = rows.map(([cell], at) => `key-${at},${cell}`);
  fixture.list(['label,kms-key', ...lines, 'fixed,alias/another'].join('\n'));
  const screen = await fixture.screen('--items');
  for (const [, reason] of rows) expect(screen).toContain(reason);
  expect(screen).toContain('it gets a successor, which the service generates in a key of its own');
  expect([await stateOf(kms, id), await keyCount(kms)]).toEqual(['PendingImport', 4]);
});

// CI has this protection in integration/kms/kms-bad-input.long.test.ts.
soakTest(
  'a taken alias blocks an AES key until it gets another name, and a later kms-key gets a copy too',
  async () => {
    const kms = await servedTarget();
    await kms.prepare('alias/keyferry/disk');
    const fixture = await new YubiHsmToKms(kms).generate(aCipher('disk', 0x10));
    expect(await fixture.screen()).toMatch(/alias\/keyferry\/disk will not be moved: .* new-label/);
    expect(await keyCount(kms)).toBe(1);
    expect(await fixture.screen('--dry-run', '-i', 'alias_prefix=alias/site-b/')).toContain('gets alias/site-b/disk');
    fixture.list('label,new-label\ndisk,disk-b', ESCROW);
    const { runs } = await fixture.migrate(0, '--allow-plaintext');
    const { KeyId } = await kms.describe('disk-b');

    const TagKeys = ['keyferry:attempt', 'keyferry:source', 'keyferry:label'];
    await kms.ask('UntagResource', { KeyId, TagKeys });
    const rollback = await fixture.keyferry('rollback', runs.at(-1)?.run ?? '', '--yes');
    expect(`${rollback.stdout}${rollback.stderr}`.replaceAll(/\s+/g, ' ')).toContain(
      'has lost the tag keyferry:attempt',
    );
    expect(await fixture.migrate(0, '-i', 'replace_alias=true')).toMatchObject({ runs: [] });

    const prepared = await kms.prepare('alias/app/disk');
    fixture.list('label,new-label,kms-key\ndisk,disk-b,alias/app/disk', ESCROW);
    expect((await fixture.keyferry('check')).stdout).toContain('but its kms-key is alias/app/disk');
    expect(await fixture.screen()).toContain(`gets a second copy: the KMS key ${KeyId} has the first one`);
    await fixture.json(0, 'check');
    expect(await fixture.mapping()).toMatchObject([{ new_id: prepared, alias: 'alias/app/disk' }]);
  },
);

test('a key that was generated again under its name inherits no copy', async () => {
  const kms = await servedTarget();
  const fixture = await new YubiHsmToKms(kms).generate(aCipher('disk', 0x10));
  await fixture.screen();
  const { KeyId } = await kms.describe('disk');
  await asAdministrator(fixture, (client) => client.remove('symmetric-key', 0x10));
  await fixture.generate(aCipher('disk', 0x10));
  fixture.list(null, ESCROW);

  const screen = await fixture.screen();
  expect(screen).toContain(`the KMS key ${KeyId} has the material of an earlier key with this name`);
  const [, TagKey] = /--tags TagKey=([^,]+)/.exec(screen) ?? [];
  await kms.ask('TagResource', { KeyId, Tags: [{ TagKey, TagValue: 'yes' }] });
  expect(await fixture.screen()).toContain('alias/keyferry/disk will not be moved');
  await fixture.migrate(0, '--allow-plaintext', '-i', 'replace_alias=true');
  expect((await kms.describe('disk')).KeyId).not.toBe(KeyId);
  expect(await stateOf(kms, KeyId)).toBe('Enabled');
});

// CI has this protection in "prepared keys get their material, and nothing else about them changes".
soakTest('a renamed key of a YubiHSM keeps its prepared key, up to its destruction and the evidence', async () => {
  const kms = await servedTarget();
  const [disk, seal] = [await kms.prepare('alias/app/disk'), await kms.prepare('alias/app/seal', SIGNING)];
  const fixture = await new YubiHsmToKms(kms).generate(aCipher('disk', 0x10), aSigner('seal', 0x11));
  fixture.list(`label,kms-key\ndisk,alias/app/disk\nseal,${seal}`, `${ESCROW}\nwithout-switch-off: true`);
  await fixture.migrate(0, '--allow-plaintext');
  const old = join(fixture.dir, 'simulated/source');
  for (const key of yubiHsm.keys(old).filter(({ label }) => label === 'seal'))
    yubiHsm.rename(old, key, { label: 'retired', id: '0021' });
  expect((await fixture.migrate(0)).runs).toEqual([]);

  const statement = ['-i', `unused=${UNUSED}`];
  await fixture.retire(0, 2, ...statement);
  await fixture.retire(4, 3, '--skip-wait', ...statement);
  await fixture.sign();
  await fixture.retire(0, 3, '--skip-wait', ...statement);
  expect(yubiHsm.keys(old)).toEqual([]);
  await fixture.json(0, 'check');
  await fixture.json(0, 'evidence', '--all', '--key', 'admin1.key', '--out', 'evidence');
  expect(await fixture.mapping()).toMatchObject([
    { label: 'disk', new_id: disk, alias: 'alias/app/disk' },
    { label: 'seal', new_id: seal },
  ]);
  expect([await stateOf(kms, disk), await stateOf(kms, seal), await keyCount(kms)]).toEqual(['Enabled', 'Enabled', 2]);
});
