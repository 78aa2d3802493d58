/** A key that needs two users gets no copy or successor that needs only one, unless somebody consents. */
import { expect, test } from 'vitest';
import { leavingUsers } from '../support/cloudhsm/other-users.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { everyNth } from '../support/runner/sizes.ts';

const CLUSTER = ', nodes: 2, crypto-users: [owner, admin2, carl], user: owner';
const OTHER_USERS = leavingUsers('admin2', 'carl');
const INPUTS = 'elsewhere: "no data, says Security office"';

async function generate(fixture: MigrationFixture, device: string, isExportable = false): Promise<void> {
  const quorum = '--share-crypto-users admin2 carl --use-key-quorum-value 2 --manage-key-quorum-value 2';
  const attributes = `id=0x01 encrypt=true decrypt=true sign=false verify=false extractable=${isExportable}`;
  const lines = [
    'login --username owner --role crypto-user --password simulated-password',
    `key generate-symmetric aes --label guarded --key-length-bytes 32 ${quorum} --attributes ${attributes}`,
  ];
  fixture.write('script', lines.join('\n'));
  const { stdout } = await fixture.keyferry('console', 'cloudhsm-cli', '--device', device, '--script', 'script');
  expect(stdout).toContain('key-reference');
}

async function keyWithQuorum(adapter: string, settings: string, isExportable = false): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(
    simulated('source', 'cloudhsm', CLUSTER) + simulated('target', adapter, settings),
  );
  await generate(fixture, 'source', isExportable);
  fixture.describe(`${OTHER_USERS}\ninputs: { ${INPUTS} }`);
  return fixture;
}

test.for(
  everyNth(2, [
    ['pkcs11', ''],
    ['kms', ', region: eu-west-1'],
    ['vault', ''],
    ['yubihsm', ''],
  ] as const),
)('a successor in %s needs consent', async ([adapter, settings]) => {
  const fixture = await keyWithQuorum(adapter, settings);
  const refused = await fixture.keyferry('migrate', '--yes');
  expect([refused.code, refused.stdout]).toEqual([3, expect.stringContaining('allow_lost=quorum')]);
  expect((await fixture.labels('target')).join()).not.toContain('guarded');
  fixture.describe(`${OTHER_USERS}\ninputs: { ${INPUTS}, allow_lost: quorum }`);
  await fixture.migrate(0);
  expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true });
});

test('an exportable key gets no copy', async () => {
  const fixture = await keyWithQuorum('pkcs11', '', true);
  const refused = await fixture.keyferry('migrate', '--yes');
  expect([refused.code, refused.stdout]).toEqual([3, expect.stringContaining('quorum')]);
  expect(await fixture.labels('target')).toEqual([]);
});

test('check accepts a successor that people have generated with the same quorum', async () => {
  const fixture = await keyWithQuorum('cloudhsm', CLUSTER);
  await generate(fixture, 'target');
  await fixture.json(0, 'run', 'replace-keys', '--yes', '-i', 'prefix=guarded');
  expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true });
});

test('check keeps a key whose successor has lost the quorum without consent', async () => {
  const fixture = await keyWithQuorum('pkcs11', '');
  await fixture.json(
    0,
    'run',
    'replace-keys',
    '--yes',
    '-i',
    'prefix=guarded',
    '-i',
    'allow_lost=quorum',
    '--home',
    'other',
  );
  await fixture.json(0, 'run', 'replace-keys', '--yes', '-i', 'prefix=guarded');
  expect(await fixture.json(5, 'check')).toMatchObject({ items: [{ finding: 'lost-restriction' }] });
  expect(await fixture.json(0, 'check', '-i', 'allow_lost=quorum')).toMatchObject({ canGo: true });
});
