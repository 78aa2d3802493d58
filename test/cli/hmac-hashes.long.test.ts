/** An HMAC key gets the hash of its applications in AWS KMS, or its old key stays needed. */
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { CKK } from '../../src/adapters/pkcs11/module/constants.ts';
import type { MigrationDocument } from '../../src/operations/report/documents.ts';
import { KMS_TARGET, withHmacKeys } from '../support/kms/hmac-keys.ts';
import { servedTarget } from '../support/kms/served-target.ts';
import { MigrationFixture, simulated, work } from '../support/migration/migration-fixture.ts';
import { sized, soakTest } from '../support/runner/sizes.ts';
import { prepareYubiHsm } from '../support/yubihsm/working-keys.ts';

const lines = (inputs = '', more = ''): string =>
  `escrow: spare\ninputs: { wrapping_bits: 2048, elsewhere: "nothing, says Operations", ${inputs} }\n${more}`;

const withHash = (fixture: MigrationFixture, hash: string): Promise<string[]> =>
  fixture.labels('target', `key.hmac_hash == "${hash}"`);

const asked = ({ waitingFor }: MigrationDocument): string => JSON.stringify(waitingFor);

test('the plan shows a guessed hash, and the old keys stay until somebody confirms it', async () => {
  const fixture = await withHmacKeys([
    { label: 'moved', bytes: 64 },
    { label: 'replaced', bytes: 64, isExportable: false },
  ]);
  fixture.describe(lines());
  const plan = await fixture.migrate(0, '--dry-run');
  expect(plan.cannotBeUndone?.filter((each) => each.includes('only SHA-512, which is a guess'))).toHaveLength(2);
  expect(JSON.stringify(plan.openWork)).toContain('guessed-hash');

  expect(asked(await fixture.migrate(4))).toContain('2 HMAC keys (moved, replaced)');
  expect(work(await fixture.retire(4, 1))).toEqual({});
  expect((await fixture.keyferry('check', '-i', 'hmac_hash=sha521')).code).toBe(2);

  fixture.describe(lines('hmac_hash: sha512'));
  expect(work(await fixture.migrate(0))).toEqual({});
  await fixture.retire(0, 1);
  await fixture.retire(0, 2);
});

// CI has this protection in "the plan shows a guessed hash, and the old keys stay until somebody confirms it".
soakTest('32 bytes move with a guess that keeps the old key, and other lengths wait for a hash', async () => {
  const fixture = await withHmacKeys([
    { label: 'usual', bytes: 32 },
    { label: 'long', bytes: 128 },
  ]);
  fixture.describe(lines());
  const { stdout } = await fixture.keyferry('migrate', '--yes');
  expect(stdout).toContain('hmac-hash: sha256');
  expect(await fixture.labels('target')).toEqual(['usual']);
  expect(await fixture.json(5, 'check')).toMatchObject({ counts: { 'guessed-hash': 1 } });

  await fixture.migrate(0, '-i', 'hmac_hash=sha256');
  expect(await withHash(fixture, 'sha256')).toEqual(['long', 'usual']);
  expect((await fixture.migrate(0, '-i', 'hmac_hash=sha256')).runs).toEqual([]);
});

test('a row counts more than a key file, and a key file more than the input', async () => {
  const source = '  source: { adapter: keystore, driver: file, path: keys.json }\n';
  const fixture = new MigrationFixture(source + KMS_TARGET + simulated('spare', 'pkcs11', ', accepts-real-keys: true'));
  const jwk = (kid: string, bytes: number, alg?: string) => ({
    kty: 'oct',
    kid,
    alg,
    k: randomBytes(bytes).toString('base64url'),
  });
  const keys = [jwk('by-file', 64, 'HS256'), jwk('by-row', 32, 'HS256'), jwk('by-input', 64)];
  fixture.write('keys.json', JSON.stringify({ keys }));
  fixture.describe(lines('hmac_hash: sha384', 'keys: keys.csv'));
  fixture.write('keys.csv', 'label,HMAC hash\nby-file,\nby-row,SHA-242\nby-input,\n');
  expect((await fixture.keyferry('migrate', '--yes')).stderr).toContain('knows no hash SHA-242');

  fixture.write('keys.csv', 'label,HMAC hash\nby-file,\nby-row,SHA-224\nby-input,\n');
  await fixture.migrate(0, '--out', 'plan.json');
  // A simulated target never takes the place of a real file.
  await fixture.migrate(4, 'plan.json', '--allow-plaintext');
  expect(await withHash(fixture, 'sha256')).toEqual(['by-file']);
  expect(await withHash(fixture, 'sha224')).toEqual(['by-row']);
  expect(await withHash(fixture, 'sha384')).toEqual(['by-input']);
  expect((await fixture.migrate(4)).runs).toEqual([]);
});

test('a key whose type names its hash keeps that hash, as a copy and as a successor', async () => {
  const fixture = await withHmacKeys([
    { label: 'moved', bytes: 64, keyType: CKK.SHA384_HMAC },
    { label: 'replaced', bytes: 64, keyType: CKK.SHA384_HMAC, isExportable: false },
  ]);
  fixture.describe(lines());
  await fixture.migrate(0);
  expect(await withHash(fixture, 'sha384')).toEqual(['moved', 'replaced']);
});

// CI has this protection in "the plan shows a guessed hash, and the old keys stay until somebody confirms it".
soakTest('a YubiHSM names its hashes, so only the one that KMS lacks needs a confirmation', async () => {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + KMS_TARGET);
  const can = ['sign-hmac', 'verify-hmac'] as const;
  await prepareYubiHsm(fixture, [
    ['generate-hmac-key', { id: 20, label: 'strong', algorithm: 'hmac-sha512', can }],
    ['generate-hmac-key', { id: 21, label: 'weak', algorithm: 'hmac-sha1', can }],
  ]);
  fixture.describe('inputs: { elsewhere: "nothing, says Operations" }');
  expect(asked(await fixture.migrate(4))).toContain('1 HMAC key (weak)');
  await fixture.migrate(0, '--cut-over', '-i', 'hmac_hash=sha256');
  expect(await withHash(fixture, 'sha512')).toEqual(['strong']);
});

soakTest.each(sized([false], [true, false]))(
  'the advice for a wrong hash leads to a new KMS key (exportable: %s)',
  async (isExportable) => {
    const { entry, call } = await servedTarget();
    const mac = { KeyId: 'alias/keyferry/tokens', MacAlgorithm: 'HMAC_SHA_256', Message: 'aGk=' };
    const fixture = await withHmacKeys([{ label: 'tokens', bytes: 64, isExportable }], entry);
    fixture.describe(lines());
    await fixture.migrate(4);

    fixture.describe(lines('hmac_hash: sha256'));
    const [, KeyId, TagKey] = /--key-id (\S+) --tags TagKey=([^,]+)/.exec(asked(await fixture.migrate(4))) ?? [];
    expect((await call('GenerateMac', mac)).ok).toBe(false);
    await call('TagResource', { KeyId, Tags: [{ TagKey, TagValue: 'yes' }] });
    await fixture.migrate(0, ...(isExportable ? [] : ['-i', 'replace_alias=true']));
    expect((await call('GenerateMac', mac)).ok).toBe(true);
    await fixture.retire(0, 1);
  },
);
