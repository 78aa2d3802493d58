/** Somebody renames keys during a migration, or restores a device under another serial number. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CKM } from '../../src/adapters/pkcs11/module/constants.ts';
import { yubiHsm } from '../sequences/names/yubihsm.ts';
import { addLosses } from '../support/migration/accepted-results.ts';
import { MigrationFixture, preparedOnce, simulated, work } from '../support/migration/migration-fixture.ts';
import { generateSecret, onToken } from '../support/pkcs11/application-keys.ts';
import { makeRsa } from '../support/pkcs11/cryptoki-module.ts';
import { labelled, rename, restore } from '../support/pkcs11/name-accidents.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const IV = Buffer.alloc(16, 7);
const LINES = `keys: keys.csv
data: files.csv
inputs: { elsewhere: "only the listed file, says Ada", without_csr: true }
trust: [{ keys: [inbox], statement: "all verifiers have the new key, says Ada" }]`;
const FIXED = { attributes: { EXTRACTABLE: false } };

/** The first statement does not cover a key that is newer than it. */
const RESTATED = LINES.replace('says Ada', 'says Ada about the new key too');

/** The file of `orders` is converted, and waits for its cut-over. */
const converted = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await generateSecret(fixture, 'orders', FIXED);
  await generateSecret(fixture, 'mail');
  await onToken(fixture, 'source', async (token) => {
    const { module, session } = token;
    const secret = { SENSITIVE: true, EXTRACTABLE: false, SIGN: true, DECRYPT: true, UNWRAP: false };
    const common = { TOKEN: true, ID: 'pair' };
    await makeRsa(token, { ...common, LABEL: 'inbox-public', ENCRYPT: true }, { ...common, ...secret, LABEL: 'inbox' });
    const mechanism = { type: CKM.AES_CBC_PAD, parameter: { kind: 'bytes', value: IV } } as const;
    const [key = 0n] = labelled(token, 'orders');
    fixture.write('a.enc', await module.encrypt(session, mechanism, key, Buffer.from('an order\n'.repeat(200))));
  });
  fixture.write('files.csv', `path,key,algorithm,iv\na.enc,orders,aes-cbc,${IV.toString('hex')}\n`);
  fixture.write('keys.csv', 'label\norders\nmail\ninbox\n');
  fixture.describe(LINES);
  fixture.acceptResults();
  await fixture.migrate(4, '--allow-plaintext');
  return fixture;
});

const check = async (fixture: MigrationFixture): Promise<string> => (await fixture.keyferry('check')).stdout;

soakTest.each<[string, (fixture: MigrationFixture) => unknown, string]>([
  [
    'the old keys are renamed',
    (fixture) =>
      rename(fixture, 'source', { orders: { LABEL: 'a' }, mail: { ID: 'b' }, inbox: { LABEL: 'c', ID: 'c' } }),
    '3 renamed keys on source',
  ],
  [
    'the successors are renamed',
    (fixture) => rename(fixture, 'target', { orders: { LABEL: 'a', ID: 'a' }, inbox: { LABEL: 'c' } }),
    '2 renamed keys on target',
  ],
  ['the old device is restored', (fixture) => restore(fixture, 'source'), '3 keys on source that it had recorded'],
  ['the new device is restored', (fixture) => restore(fixture, 'target'), '3 keys on target that it had recorded'],
])('the migration goes on after %s', async (_, accident, note) => {
  const fixture = await converted();
  await accident(fixture);
  const before = await fixture.labels('target');
  expect(await check(fixture)).toContain('its result is not in its place yet');

  expect(work(await fixture.migrate(0, '--allow-plaintext', '--cut-over'))).toEqual({ 'cut-over': 1 });
  expect(await fixture.labels('target')).toEqual(before);
  expect(await check(fixture)).toContain(note);
  await fixture.retire(0, 1);
  expect(await fixture.labels('source', 'key.sign || key.encrypt')).toEqual([]);
  await fixture.json(0, 'evidence', '--all', '--key', 'admin1.key', '--out', 'evidence');
});

test.each<[string, (fixture: MigrationFixture) => unknown, readonly string[]]>(
  everyNth(2, [
    ['its device is restored', (fixture) => restore(fixture, 'source'), ['--without', 'source']],
    ['it is renamed', (fixture) => rename(fixture, 'source', { orders: { LABEL: 'a' }, mail: { ID: 'b' } }), []],
  ]),
)('verify --all leaves out no old key after %s', async (_, accident, options) => {
  const fixture = await converted();
  const verify = () => fixture.json(0, 'verify', '--all', ...options);
  const { summary } = await verify();
  await accident(fixture);
  await check(fixture);
  expect(await verify()).toMatchObject({ summary });
});

// CI has this protection in unproven-keys and identity.
soakTest(
  'a key that cannot prove its new name stays, until a rollback lets it give its proof, and can then be destroyed',
  async () => {
    const fixture = await converted();
    await fixture.migrate(0, '--cut-over');
    const runs = [await fixture.retire(0, 1), await fixture.retire(0, 2)].map((step) => step.runs[0]?.run ?? '');
    await rename(fixture, 'source', { orders: { LABEL: 'retired' } });
    await onToken(fixture, 'target', (token) => expect(labelled(token, 'inbox-public')).toHaveLength(1));

    const { stdout } = await fixture.keyferry('migrate', '--yes');
    expect(stdout).toContain('it may be the secret key "orders"');
    expect(stdout).toContain(`keyferry rollback ${runs[1]}`);
    expect(await fixture.labels('target')).toEqual(['inbox', 'mail', 'orders']);

    for (const run of runs.toReversed()) await fixture.json(0, 'rollback', run, '--yes');
    await fixture.retire(0, 1);
    await fixture.retire(0, 2);
    fixture.write('other.yaml', readFileSync(join(fixture.dir, 'migration.yaml'), 'utf8'));
    const plan = await fixture.keyferry('retire', '--step', '3', '--skip-wait', '--yes', '-m', 'other.yaml');
    expect(plan.stdout).toContain('Next: keyferry retire --step 3 -m other.yaml');
    expect(plan.stdout).not.toContain('appeared after');
    await fixture.sign();
    await fixture.retire(0, 3, '--skip-wait');
    expect(await fixture.labels('source')).toEqual([]);
    expect(work(await fixture.migrate(0))).toEqual({});
  },
);

test('after a rotation by label, the file stays with the renamed key, and the new key inherits nothing', async () => {
  const fixture = await converted();
  await rename(fixture, 'source', { orders: { LABEL: 'orders-2024' } });
  await generateSecret(fixture, 'orders', FIXED);
  fixture.write('keys.csv', 'label\norders\norders-2024\nmail\ninbox\n');
  const { stdout } = await fixture.keyferry('migrate', '--yes', '--allow-plaintext', '--cut-over');
  expect(stdout).toContain('by the successor of the secret key "orders-2024"');
  expect(stdout).toContain('still needed for 1 of');

  fixture.write('keys.csv', 'label,new-label,new-id\norders,orders-2025,25\norders-2024,,\nmail,,\ninbox,,\n');
  fixture.describe(RESTATED);
  expect(work(await fixture.migrate(0, '--allow-plaintext', '--cut-over'))).toEqual({ replace: 1 });

  // Either key may have encrypted a file that is listed only now.
  fixture.write('b.enc', readFileSync(join(fixture.dir, 'a.enc.original')));
  const rows = readFileSync(join(fixture.dir, 'files.csv'), 'utf8');
  const list = (key: string) => fixture.write('files.csv', `${rows}b.enc,${key},aes-cbc,${IV.toString('hex')}\n`);
  list('orders');
  const blocked = await fixture.keyferry('migrate', '--yes', '--allow-plaintext');
  expect(blocked.stdout).toContain('"orders" may mean the secret key "orders-2024"');
  list('orders-2024');
  addLosses(join(fixture.dir, 'migration.yaml'), [`iv:${IV.toString('hex')}`]);
  await fixture.migrate(0, '--allow-plaintext', '--cut-over');
});

test('a file keeps the successor of a deleted key, although a new successor takes its name', async () => {
  const fixture = await converted();
  await fixture.migrate(0, '--cut-over');
  await onToken(fixture, 'source', async (token) => {
    for (const handle of labelled(token, 'orders')) await token.module.C_DestroyObject(token.session, handle);
  });
  await generateSecret(fixture, 'orders', FIXED);
  await fixture.keyferry('check');
  await rename(fixture, 'target', { orders: { LABEL: 'aside', ID: 'aside' } });
  fixture.describe(RESTATED);
  expect(work(await fixture.migrate(0, '--allow-plaintext', '--cut-over'))).toMatchObject({ replace: 1 });
  expect(await fixture.labels('target')).toEqual(['aside', 'inbox', 'mail', 'orders']);
  expect(readFileSync(join(fixture.dir, 'files.csv.new'), 'utf8')).toContain('a.enc,aside,');
});

soakTest('after a rotation by label, a blocked file counts once, and holds up the advice to cut over', async () => {
  const fixture = await converted();
  await rename(fixture, 'source', { orders: { LABEL: 'orders-2024' } });
  await generateSecret(fixture, 'orders', { attributes: { EXTRACTABLE: false, ID: 'new' } });
  fixture.write('keys.csv', 'label,new-label,new-id\norders,orders-2025,25\norders-2024,,\nmail,,\ninbox,,\n');
  fixture.write('b.enc', readFileSync(join(fixture.dir, 'a.enc')));
  const rows = readFileSync(join(fixture.dir, 'files.csv'), 'utf8');
  fixture.write('files.csv', `${rows}b.enc,orders,aes-cbc,${'ab'.repeat(16)}\n`);

  for (const _ of [1, 2]) {
    const { stdout } = await fixture.keyferry('migrate', '--yes', '--allow-plaintext');
    expect(stdout).toMatch(/If you can correct what the plan has blocked.*\n {2}Next: keyferry migrate\n/s);
  }
  expect(await check(fixture)).toMatch(/because 1 file must pass .*\n.* put 2 re-encrypted files in place/);

  const run = await fixture.keyferry('run', 'reencrypt-data', '-i', 'manifest=files.csv', '--allow-plaintext', '--yes');
  expect(run.stdout).toContain('a name that another key has had before');
  expect(run.code).not.toBe(3);
});

test('without the state directory, a renamed key gets no second copy, and a replaced one stays', async () => {
  const fixture = await converted();
  await rename(fixture, 'source', { orders: { LABEL: 'a' }, mail: { LABEL: 'b', ID: 'b' } });
  rmSync(join(fixture.dir, '.keyferry'), { recursive: true });
  fixture.write('keys.csv', 'label\nb\n');
  await fixture.migrate(3, '--allow-plaintext', '--cut-over');
  expect(await fixture.labels('target')).toEqual(['inbox', 'mail', 'orders']);
  expect(await check(fixture)).toMatch(/still needed for 2 of 3 objects/);
});

// CI has this protection in "without the state directory, a renamed key gets no second copy, and a replaced one stays".
soakTest('a key that is renamed on a new YubiHSM gets no second copy, and the mapping follows it', async () => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'yubihsm'));
  await fixture.fill('payments-', 1, { type: 'ec-p256' });
  fixture.describe('inputs: { without_certificates: true }');
  await fixture.migrate(0, '--allow-plaintext');
  const target = join(fixture.dir, 'simulated/target');
  for (const key of yubiHsm.keys(target)) yubiHsm.rename(target, key, { label: 'store', id: '0021' });
  expect((await fixture.migrate(0, '--allow-plaintext')).runs).toEqual([]);
  expect((await fixture.keyferry('report', '--all', '--format', 'mapping')).stdout).toContain(',target,0021,store,');
});
