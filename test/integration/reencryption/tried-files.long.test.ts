/** The gate keeps an old key until a trial or a conversion shows that the listed data can do without it. */
import { constants, createPublicKey, publicEncrypt, randomBytes } from 'node:crypto';
import { appendFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CKK, CKO } from '../../../src/adapters/pkcs11/module/constants.ts';
import { decryptInToken } from '../../sequences/decryption.ts';
import { generateRsaKek, inHsm, readHsm, switchOffInHsm } from '../../sequences/device-keys.ts';
import {
  editFile,
  encryptFile,
  filesReadBy,
  HEADING,
  LISTED,
  MANIFEST,
  OLD_KEY,
  readFile,
  STATED,
  screenOf,
  withListedFiles,
} from '../../support/files/listed-data.ts';
import { MigrationFixture, preparedOnce, simulated } from '../../support/migration/migration-fixture.ts';
import { template } from '../../support/pkcs11/cryptoki-templates.ts';
import { materialsOn } from '../../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../../support/runner/sizes.ts';
import { objectHistory } from '../../support/secrets/canary-device-state.ts';

const ALL = ['--allow-plaintext', '--cut-over'];
const KEK = 'payments-kek';
const stateOf = ({ dir }: MigrationFixture, device: string): string => join(dir, 'simulated', device);

async function followRollbacks(fixture: MigrationFixture, screen: string): Promise<void> {
  const runs = new Set(screen.match(/(?<=keyferry rollback )[\d-]+[0-9a-f]+/g));
  expect(runs.size, screen).toBeGreaterThan(0);
  for (const run of runs) await fixture.json(0, 'rollback', run, '--yes');
}

async function withRsaKek(
  isExportable: boolean,
  target = simulated('target', 'cloudhsm', ', fips: true'),
): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + target);
  await fixture.labels('source');
  await generateRsaKek(stateOf(fixture, 'source'), KEK, { id: '01', isExportable });
  return fixture;
}

/** Returns the data key. */
function listPkcs1Key(fixture: MigrationFixture): Buffer {
  fixture.acceptResults();
  const dataKey = randomBytes(32);
  const key = createPublicKey(readHsm(stateOf(fixture, 'source')).keys[0]?.rsa ?? '');
  fixture.write('a.dek', publicEncrypt({ key, padding: constants.RSA_PKCS1_PADDING }, dataKey));
  fixture.write('deks.csv', `path,key,algorithm\na.dek,${KEK},rsa-pkcs1\n`);
  fixture.describe(`deks: deks.csv\n${STATED}`);
  return dataKey;
}

async function convertWith(fixture: MigrationFixture, algorithm: string): Promise<readonly Buffer[]> {
  fixture.write('deks.csv', `path,key,algorithm,new-algorithm\na.dek,${KEK},rsa-pkcs1,${algorithm}\n`);
  await fixture.json(5, 'check');
  await fixture.migrate(0, '--cut-over');
  expect(readFile(fixture, 'deks.csv.new').toString()).toContain(`a.dek,${KEK},${algorithm},,`);
  return await decryptInToken(stateOf(fixture, 'target'), 'fips-cloudhsm', {
    label: KEK,
    algorithm,
    iv: '',
    bytes: readFile(fixture, 'a.dek'),
  });
}

test.each(
  everyNth(2, [
    ['moved', true],
    ['replaced', false],
  ]),
)('a DEK under PKCS#1 v1.5 reaches a FIPS cluster under OAEP with a %s KEK', async (_how, isExportable) => {
  const fixture = await withRsaKek(isExportable);
  const dataKey = listPkcs1Key(fixture);
  const screen = await screenOf(fixture, 'migrate', '--yes');
  const [, offered = screen] = /^exit 3.* write (\S+) into the column new-algorithm/.exec(screen) ?? [];
  expect(offered).toBe('rsa-oaep-sha256');
  expect(await convertWith(fixture, offered)).toEqual([dataKey]);
  // A correction counts after the cut-over too.
  expect(await convertWith(fixture, 'rsa-oaep-sha1')).toEqual([dataKey]);
  expect(await screenOf(fixture, 'check', '--explain', KEK)).toMatch(/^exit 0.*reads its 1 listed file/);
});

test('a moved RSA key needs a statement for a lost padding, and a DEK that is listed after step 2 has a way on', async () => {
  const fixture = await withRsaKek(true);
  expect(await screenOf(fixture, 'migrate', '--dry-run', '--verbose')).toContain('elsewhere');
  await fixture.migrate(4);
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*decrypts old data with rsa-pkcs1/);
  fixture.describe(STATED);
  for (const step of [1, 2]) await fixture.retire(0, step);
  const dataKey = listPkcs1Key(fixture);
  await followRollbacks(fixture, await screenOf(fixture, 'check'));
  expect(await convertWith(fixture, 'rsa-oaep-sha256')).toEqual([dataKey]);
});

soakTest.each(['pkcs11', 'yubihsm'])(
  'an RSA key needs no statement on a %s device with all paddings',
  async (adapter) => {
    const fixture = await withRsaKek(true, simulated('target', adapter));
    fixture.describe('inputs: { allow_lost: unwrap }');
    expect((await fixture.migrate(0, '--allow-plaintext')).check?.canGo).toBe(true);
  },
);

test('an unconverted file under a moved key is proven by a sample, which leaves nothing on a device', async () => {
  const fixture = await withRsaKek(true, simulated('target', 'pkcs11'));
  await fixture.migrate(0);
  listPkcs1Key(fixture);
  const objects = () => ['source', 'target'].map((device) => objectHistory(stateOf(fixture, device)));
  const before = objects();
  expect(await screenOf(fixture, 'check', '--explain', KEK)).toMatch(
    /^exit 0.*opens a sample in the algorithm of its 1 listed file/,
  );
  expect((await fixture.json(0, 'check')).grounds).toMatchObject({ confirmedFiles: 0, unconfirmedFiles: 1 });
  expect(objects()).toEqual(before);
});

test('a row with a wrong key stops only the destruction of another wave, until it is corrected', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 1, { isExportable: false });
  await fixture.fill('moved-', 1);
  fixture.write(MANIFEST, HEADING + encryptFile(fixture, 'a.bin').replace(OLD_KEY, 'moved-0001'));
  fixture.write('keys.csv', `label,wave\n${OLD_KEY},pilot\nmoved-0001,rest\n`);
  fixture.describe(`${LISTED}\nkeys: keys.csv`);
  await fixture.migrate(0, '--wave', 'pilot');
  for (const step of [1, 2]) expect((await fixture.retire(0, step, '--wave', 'pilot')).runs).toHaveLength(1);
  expect(await screenOf(fixture, 'retire', '--step', '3', '--wave', 'pilot', '--skip-wait', '--yes')).toMatch(
    /^exit 4.*a\.bin may need it/,
  );
  editFile(fixture, MANIFEST, 'moved-0001', OLD_KEY);
  await followRollbacks(fixture, await screenOf(fixture, 'check'));
  await fixture.migrate(0, ...ALL);
  expect(readByNewKey(fixture)).toEqual(['a.bin']);
});

const NO_USES = {
  ENCRYPT: false,
  DECRYPT: false,
  WRAP: false,
  UNWRAP: false,
  SIGN: false,
  VERIFY: false,
  DERIVE: false,
};
const CIPHER = { ENCRYPT: true, DECRYPT: true };
const WRAPPER = { WRAP: true, UNWRAP: true };

interface PilotKey {
  readonly uses: Readonly<Record<string, boolean>>;
  /** The use that somebody takes from the copy, with consent. */
  readonly lost?: 'decrypt' | 'unwrap';
  readonly target?: string;
}

test.each<[verdict: string, algorithm: string, PilotKey]>([
  ['can go', 'aes-kwp', { uses: CIPHER }],
  ['can go', 'aes-kw', { uses: CIPHER }],
  ['can go', 'aes-kw-pkcs5', { uses: { ...CIPHER, ...WRAPPER } }],
  ['can go', 'aes-kw-pkcs5', { uses: WRAPPER }],
  ['can go', 'aes-gcm', { uses: WRAPPER }],
  ['waits', 'aes-kwp', { uses: { ...CIPHER, EXTRACTABLE: false } }],
  ['waits', 'aes-kwp', { uses: CIPHER, lost: 'decrypt' }],
  ['waits', 'aes-kwp', { uses: { ...CIPHER, ...WRAPPER }, lost: 'unwrap' }],
  ['waits', 'aes-kw-pkcs5', { uses: WRAPPER, lost: 'unwrap' }],
  ['waits', 'aes-kwp', { uses: CIPHER, target: 'yubihsm' }],
])('a key of the pilot %s while a later wave has a DEK in %s: %j', async (verdict, algorithm, pilot) => {
  const { uses, lost, target = 'pkcs11' } = pilot;
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', target));
  await fixture.fill('kek-', 1, { isExportable: false });
  const key = { CLASS: CKO.SECRET_KEY, KEY_TYPE: CKK.AES, VALUE: randomBytes(32), LABEL: 'records', ID: Buffer.of(7) };
  const attributes = { ...key, TOKEN: true, SENSITIVE: true, EXTRACTABLE: true, ...NO_USES, ...uses };
  await inHsm(stateOf(fixture, 'source'), ({ module, session }) =>
    module.C_CreateObject(session, template(attributes)),
  );
  fixture.write('a.dek', randomBytes(48));
  fixture.write(
    'deks.csv',
    `path,key,algorithm,iv\na.dek,kek-0001,${algorithm},${algorithm === 'aes-gcm' ? '00'.repeat(12) : ''}\n`,
  );
  fixture.write('keys.csv', 'label,wave\nrecords,pilot\nkek-0001,rest\n');
  const inputs = 'inputs: { elsewhere: "no other data, says the owner", allow_lost: "decrypt,unwrap" }';
  fixture.describe(`keys: keys.csv\ndeks: deks.csv\n${inputs}`);
  await fixture.migrate(0, '--wave', 'pilot');
  if (lost !== undefined) switchOffInHsm(stateOf(fixture, 'target'), 'records', lost);
  const waiting = { open: 2, counts: { 'untried-data': 1 } };
  expect(await fixture.json(5, 'check')).toMatchObject(
    verdict === 'waits' ? waiting : { open: 1, counts: { same: 1 } },
  );
});

test('a file without its record keeps the other old keys, also once it has been written again', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 2, { isExportable: false });
  fixture.write(MANIFEST, HEADING + encryptFile(fixture, 'a.bin'));
  fixture.describe(LISTED);
  await fixture.migrate(0, ...ALL);
  rmSync(join(fixture.dir, 'data/a.bin.reencrypted.json'));
  expect(await fixture.json(5, 'check')).toMatchObject({ open: 2, counts: { 'untried-data': 1 } });
  encryptFile(fixture, 'a.bin', 'archive-0002');
  expect(await fixture.json(5, 'check')).toMatchObject({ open: 2, counts: { 'untried-data': 1 } });
  fixture.write(MANIFEST, HEADING);
  await fixture.migrate(0, ...ALL);
});

const readByNewKey = (fixture: MigrationFixture): string[] =>
  filesReadBy(fixture, materialsOn(fixture, 'target').get(OLD_KEY), `${MANIFEST}.new`);

const afterCutOver = preparedOnce(async () => {
  const fixture = await withListedFiles();
  await fixture.migrate(0, ...ALL);
  return fixture;
});

test('a late write into an original keeps the old key, until that file is converted or deleted', async () => {
  const fixture = await afterCutOver();
  const path = (name: string): string => join(fixture.dir, 'data', name);
  const original = readFile(fixture, 'data/a.bin.original');
  appendFileSync(path('a.bin.original'), original);
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*a\.bin\.original has been written since the cut-over/);
  rmSync(path('a.bin.reencrypted.json'));
  renameSync(path('a.bin.original'), path('a.bin'));
  rmSync(path('b.bin.original'));
  await fixture.migrate(0, ...ALL);
  expect(readFile(fixture, 'data/a.bin')).toHaveLength(2 * original.length);
  expect(readByNewKey(fixture)).toEqual(['a.bin', 'b.bin']);
});

test.each([OLD_KEY, 'mistyped'])('a row with the key %s in the new manifest alone keeps the old key', async (name) => {
  const fixture = await afterCutOver();
  const row = encryptFile(fixture, 'c.bin');
  appendFileSync(join(fixture.dir, `${MANIFEST}.new`), row.replace(OLD_KEY, name));
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*c\.bin may need it.*copy its row into/);
  appendFileSync(join(fixture.dir, MANIFEST), row);
  await fixture.migrate(0, ...ALL);
  expect(readByNewKey(fixture)).toEqual(['a.bin', 'b.bin', 'c.bin']);
});

test('a retired key that may read an unconverted file is in the overview, and stays without its state', async () => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'yubihsm'));
  await fixture.fill('archive-', 2);
  const inputs = 'inputs: { elsewhere: "no other data, says Security office", allow_lost: "sign,verify,wrap,unwrap" }';
  fixture.describe(inputs);
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  fixture.write(MANIFEST, HEADING + encryptFile(fixture, 'a.bin'));
  fixture.describe(`data: ${MANIFEST}\n${inputs}`);
  const both = { open: 2, counts: { 'untried-data': 1 } };
  expect(await fixture.json(5, 'check')).toMatchObject(both);
  const { openWork } = await fixture.json<{ openWork: { objects: string[] }[] }>(0, 'overview');
  expect(openWork.flatMap(({ objects }) => objects)).toContain('archive-0002');
  rmSync(join(fixture.dir, '.keyferry'), { recursive: true });
  expect(await fixture.json(5, 'check')).toMatchObject(both);
  fixture.write(MANIFEST, HEADING);
  await fixture.json(0, 'check');
});
