/** Each screen names the cause that holds a migration up, and the way on. */
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CKK } from '../../src/adapters/pkcs11/module/constants.ts';
import type { MigrationDocument } from '../../src/operations/report/documents.ts';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { pasted } from '../support/cli/pasted-block.ts';
import { withHmacKeys } from '../support/kms/hmac-keys.ts';
import { MigrationFixture, simulated, trusting } from '../support/migration/migration-fixture.ts';
import { signFile } from '../support/migration/sign-file.ts';
import { soakTest } from '../support/runner/sizes.ts';

const FIXED = { isExportable: false };
const QUICK = 'inputs:\n  wrapping_bits: 2048';
const STATED = 'inputs: { elsewhere: "nothing else, says Operations" }';

const taskOf = ({ openWork }: MigrationDocument, kind: string) => openWork?.find(({ what }) => what === kind);

async function screenOf({ dir }: MigrationFixture, command: string): Promise<string> {
  const { stdout, stderr } = await runCli(command.split(' '), { cwd: dir, columns: 100 });
  return stdout + stderr;
}

soakTest('a plan does not ask for the certificates and escrow copies that it stores', async () => {
  const fixture = await withHmacKeys([], simulated('target', 'pkcs11'));
  await fixture.fill('pay-', 1);
  await fixture.fill('first-', 1, { type: 'ec-p256', ...FIXED });
  fixture.describe(QUICK);
  await fixture.migrate(4);
  fixture.certify();
  await fixture.fill('second-', 1, { type: 'ec-p256', ...FIXED });
  fixture.describe(`escrow: spare\n${QUICK}`);
  await fixture.json(5, 'check');

  const plan = await fixture.migrate(0, '--dry-run');
  expect(taskOf(plan, 'certificates')).toMatchObject({ objects: ['second-0001'], count: 1, isDue: false });
  expect(taskOf(plan, 'escrow')).toBeUndefined();
});

soakTest('the block to paste has the consents with which blocked keys move', async () => {
  const hmacKey = { label: 'mac', bytes: 32, keyType: CKK.SHA256_HMAC };
  const fixture = await withHmacKeys([hmacKey], simulated('target', 'cloudhsm'));
  await fixture.fill('web-', 1, { type: 'ec-p256' });
  fixture.describe(QUICK);
  const offered = ['  # without_certificates: true', 'decisions:', '  - keys: [mac]', '    # allow-lost: "hmac-type"'];
  expect((await fixture.migrate(3, '--dry-run')).edit?.lines).toEqual(offered);
  const { edit, next } = await fixture.migrate(3);
  expect([edit?.lines, next]).toEqual([offered, 'keyferry migrate']);

  const file = readFileSync(join(fixture.dir, 'migration.yaml'), 'utf8');
  fixture.write('migration.yaml', edit ? pasted(file, edit).replaceAll('# ', '') : file);
  await fixture.migrate(0);
});

soakTest('an HMAC key is not asked for its data keys', async () => {
  const result = await (await withHmacKeys([{ label: 'mac', bytes: 32, ...FIXED }])).migrate(4);
  expect(taskOf(result, 'data')?.text).toContain('Stored MACs may still need 1 replaced key (mac)');
  expect(JSON.stringify([result.openWork, result.edit])).not.toMatch(/encrypt|deks/i);
});

test('a key without a label gets no bare prefix as its alias, but keeps one that it has', async () => {
  const fixture = await withHmacKeys([{ label: '', bytes: 32 }]);
  expect(await screenOf(fixture, 'plan to-kms -i prefix= --verbose')).toContain('alias/keyferry/unnamed');

  const shipped = readFileSync(join(REPOSITORY, 'playbooks/to-kms.yaml'), 'utf8');
  fixture.write('earlier.yaml', shipped.replace('plain_name', 'plain_label'));
  await fixture.json(0, 'run', 'earlier.yaml', '-i', 'prefix=', '--yes');
  expect((await fixture.json(0, 'plan', 'to-kms', '-i', 'prefix=')).summary).toMatchObject({ move: 0, duplicate: 1 });
  const devices = ['--device', 'cluster=source', '--device', 'account=target'];
  expect((await fixture.json(0, 'plan', 'kms-reimport', '-i', 'prefix=', ...devices)).summary).toMatchObject({
    total: 1,
    block: 0,
  });
});

soakTest(
  'the screens of a YubiHSM lead to the cut-over and the retirement, and say that the old keys work',
  async () => {
    const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'pkcs11'));
    await fixture.fill('disk-', 1, FIXED);
    expect(await screenOf(fixture, 'migrate --yes')).toContain('give migrate --cut-over too');
    fixture.describe(STATED);
    const first = await screenOf(fixture, 'migrate --yes --cut-over');
    expect(first).toContain('Next: keyferry retire --step 2');
    expect(await screenOf(fixture, 'retire --step 2')).toContain('unused: ');

    for (const screen of [first, await screenOf(fixture, 'migrate'), await screenOf(fixture, 'check')])
      expect(screen.match(/The replaced keys on source still work/g), screen).toHaveLength(1);
  },
);

soakTest('signatures are asked for with their next command, and only for a plan with work', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('disk-', 1, FIXED);
  fixture.describe(`approval: { quorum: 3 }\n${STATED}`);
  expect(await screenOf(fixture, 'migrate --yes')).toContain('\n\n  approver-3: { public-key: approver-3.pem }\n\n');

  fixture.describe(`approval: { quorum: 2 }\n${STATED}`);
  expect((await fixture.migrate(0, '--out', 'a.plan')).next).toBe('keyferry migrate a.plan');
  const { requests } = await fixture.json<{ requests: Record<'approver' | 'file', string>[] }>(
    0,
    'approval-request',
    'a.plan',
  );
  for (const { approver, file } of requests)
    signFile(fixture.dir, { key: `${approver}.key`, file, signature: `${approver}.sig` });
  const second = 'approve a.plan --as admin2 --signature admin2.sig';
  expect(await screenOf(fixture, 'approve a.plan --as admin1 --signature admin1.sig')).toContain(
    `Next: keyferry ${second}`,
  );
  await screenOf(fixture, second);
  await fixture.migrate(0, 'a.plan');

  const idle = await fixture.migrate(0, '--out', 'b.plan');
  expect([idle.next, taskOf(idle, 'signatures')]).toEqual(['keyferry retire --step 1', undefined]);
});

test('a mistyped name under trust is reported, and so is a wave in place of a plan', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('sign-', 1, { type: 'ec-p256', ...FIXED });
  fixture.write('keys.csv', 'label,wave\nsign-0001,pilot\n');
  fixture.describe(`keys: keys.csv\n${trusting('sign-001', 'sign-0001')}`);
  for (const command of ['migrate --dry-run', 'migrate --yes', 'check'])
    expect(await screenOf(fixture, command)).toContain('No key on source matches sign-001 under "trust"');
  expect(await screenOf(fixture, 'migrate pilot')).toContain('keyferry migrate --wave pilot');
});

soakTest('a key file that cannot move gets its own reason', async () => {
  const source = '  source: { adapter: keystore, driver: file, path: wallet }\n';
  const fixture = new MigrationFixture(source + simulated('target', 'pkcs11', ', accepts-real-keys: true'));
  fixture.write('wallet', JSON.stringify({ crypto: { ciphertext: '00', kdf: 'scrypt' }, version: 3 }));
  expect(await screenOf(fixture, 'keys source')).toContain('Ethereum');

  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'secp112r1' });
  fixture.write('wallet', privateKey.export({ format: 'pem', type: 'pkcs8' }));
  const result = await fixture.migrate(4, '--allow-plaintext');
  expect(taskOf(result, 'decision')?.text).toContain('its curve is unknown');
  expect(JSON.stringify(result.check)).not.toContain('retirement');
});
