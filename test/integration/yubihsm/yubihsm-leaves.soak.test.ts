/**
 * A YubiHSM goes to AWS KMS: some keys move, and the others get successors. aws and openssl are the witnesses. In CI,
 * manual/commands.long.test.ts takes a YubiHSM to AWS KMS.
 */
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { NO_QUOTAS, SETTLED_AT_ONCE } from '../../support/kms/kms-route-files.ts';
import { aws, serveBuiltKms } from '../../support/kms/kms-service-served.ts';
import { MigrationFixture, simulated, trusting, waits, work } from '../../support/migration/migration-fixture.ts';

const KMS = `, ${JSON.stringify({ region: 'eu-west-1', 'wrapping-keys': 2, quotas: NO_QUOTAS, ...SETTLED_AT_ONCE }).slice(1, -1)}`;
const SIGNERS = {
  'ec-p384': ['ECDSA_SHA_384', '-sha384'],
  'rsa-2048': ['RSASSA_PKCS1_V1_5_SHA_256', '-sha256'],
} as const;

test('check clears a YubiHSM with exportable and non-exportable keys, and each successor signs', async () => {
  const devices = simulated('source', 'yubihsm') + simulated('target', 'kms', KMS) + simulated('spare', 'yubihsm');
  const fixture = new MigrationFixture(devices);
  await fixture.fill('moving-', 1, { type: 'ec-p256' });
  for (const type of ['aes-256', ...Object.keys(SIGNERS)])
    await fixture.fill(`${type}-`, 1, { type, isExportable: false });
  const inputs =
    'wrapping_bits: 2048, subject: "CN={label}", usage: SIGN_VERIFY, elsewhere: "nothing, says Operations"';
  fixture.describe(`escrow: spare\ninputs: { ${inputs} }\n${trusting('ec-p384-0001', 'rsa-2048-0001')}`);
  const first = await fixture.migrate(4);
  expect([work(first), waits(first)]).toEqual([{ escrow: 1, move: 1, replace: 1, 'replace-pairs': 2 }, ['cut-over']]);
  expect(work(await fixture.migrate(0, '--cut-over'))).toEqual({});
  expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true, counts: { same: 1, replaced: 3 } });

  const { dir } = fixture;
  const served = await serveBuiltKms(['--state', 'simulated/target'], { cwd: dir });
  onTestFinished(async () => void (await served.stop('SIGTERM')));
  const openssl = (args: string): string =>
    String(execFileSync('openssl', args.split(' '), { cwd: dir, stdio: 'pipe' }));
  expect(readdirSync(join(dir, 'requests')).filter((name) => name.endsWith('.csr'))).toHaveLength(2);
  fixture.write('message', 'signed by the successor');
  for (const [type, [algorithm, hash]] of Object.entries(SIGNERS)) {
    openssl(`req -in requests/${type}-0001.csr -verify -noout -pubkey -out public.pem`);
    const signing = ['sign', '--key-id', `alias/keyferry/${type}-0001`, '--message', 'fileb://message'];
    const { stdout, stderr } = await aws([...signing, '--signing-algorithm', algorithm], {
      url: served.facts.url ?? '',
      home: dir,
    });
    expect(stderr).toBe('');
    fixture.write('signature', Buffer.from(JSON.parse(stdout).Signature, 'base64'));
    expect(openssl(`dgst ${hash} -verify public.pem -signature signature message`)).toBe('Verified OK\n');
  }
});
