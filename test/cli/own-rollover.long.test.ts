/** Successors that get an id of their own, and successors that an application has generated itself. */
import { randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { MigrationDocument } from '../../src/operations/report/documents.ts';
import { NO_QUOTAS, SETTLED_AT_ONCE } from '../support/kms/kms-route-files.ts';
import { MigrationFixture, simulated, trusting, work } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

const OLD_ID = '9a'.repeat(20);
const STATED = `inputs: { elsewhere: "nothing, says Security office", subject: CN=zone }\n${trusting('zone')}`;

const pair = (label: string, id: string, more = ''): string =>
  `generate-ec-key-pair, with: { curve: P-256, label: ${label}, id: "${id}"${more} }`;
const secret = (label: string, id: string, more = ''): string =>
  `generate-key, with: { type: aes, bits: 256, label: ${label}, id: "${id}"${more} }`;

/** Acts as an application, of which the state directory knows nothing. */
const SHARED_NAMES = 'inputs: { allow_lost: { type: string, default: name } }';

async function generate(fixture: MigrationFixture, device: string, key: string): Promise<void> {
  fixture.write(
    'make.yaml',
    `keyferry: 1\nplaybook: make\ndevices: { ${device}: pkcs11 }\n${SHARED_NAMES}\nprepare: [{ do: ${device}.${key} }]\n`,
  );
  await fixture.json(0, 'run', 'make.yaml', '--yes', '--home', `setup-${randomBytes(4).toString('hex')}`);
}

async function withZone(key = pair('zone', OLD_ID), devices?: string): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(devices);
  await generate(fixture, 'source', key);
  fixture.describe(STATED);
  return fixture;
}

function list(fixture: MigrationFixture, rows: string): void {
  fixture.write('keys.csv', `label,adopt-successor\n${rows}\n`);
  fixture.describe(`${STATED}\nkeys: keys.csv`);
}

async function idsOn(fixture: MigrationFixture): Promise<string[]> {
  const { keys } = await fixture.json<{ keys: { id: string }[] }>(
    0,
    'keys',
    'target',
    '--where',
    'key.class != "public"',
  );
  return keys.map(({ id }) => id).sort();
}

const reasonOf = async (fixture: MigrationFixture, ...args: string[]): Promise<string> =>
  (await fixture.migrate(3, ...args)).stages.flatMap(({ blocked }) => blocked)[0]?.reason ?? '';
const dueIn = ({ openWork = [] }: Partial<MigrationDocument>): string[] =>
  openWork.flatMap(({ what, isDue }) => (isDue ? what : []));

const REPLACE = ['replace-signing-keys', '-i', 'prefix=', '-i', 'subject=CN=zone', '-i', 'folder=.'];

// CI has this protection in "a successor under the old id stays the only one".
soakTest(
  'a successor gets another id than a hash, which the plan and the mapping show, and every state directory finds',
  async () => {
    const fixture = await withZone();
    const { stdout: plan } = await fixture.keyferry('migrate', '--dry-run', '--items');
    await fixture.migrate(0);
    const [id = '', ...others] = await idsOn(fixture);
    expect([id === OLD_ID, id.length, others]).toEqual([false, 40, []]);
    expect(plan).toContain(`zone   id ${id}`);
    expect(plan).toContain('needs its own rollover');
    expect((await fixture.keyferry('report', '--all', '--format', 'csv')).stdout).toContain(id);
    expect(await reasonOf(fixture, '--home', 'other')).toContain('the name of its successor is taken');
    await fixture.retire(0, 1);
    expect(await idsOn(fixture)).toEqual([id]);
  },
);

test('a successor under the old id stays the only one', async () => {
  const fixture = await withZone();
  await fixture.json(0, 'plan', ...REPLACE, '--out', 'own-id.plan', '--home', 'other');
  fixture.write('same.csv', `label,new-id\nzone,${OLD_ID}\n`);
  await fixture.json(0, 'run', ...REPLACE, '--keys', 'same.csv', '--yes');
  expect(work(await fixture.migrate(0))).toEqual({});
  expect(await reasonOf(fixture, '--home', 'other')).toContain('the name of its successor is taken');
  const { code, stdout, stderr } = await fixture.keyferry('run', 'own-id.plan', '--yes', '--home', 'other');
  expect([code === 0, stdout + stderr]).toEqual([false, expect.stringContaining('a key that may be its successor')]);
  expect(await idsOn(fixture)).toEqual([OLD_ID]);
});

test('a saved plan of a migration generates the successor under the id that it shows', async () => {
  const fixture = await withZone();
  await fixture.json(0, 'migrate', '--out', 'all.plan');
  const { stdout } = await fixture.keyferry('plan', 'show', 'all.plan', '--items');
  await fixture.migrate(0, 'all.plan');
  expect(stdout).toContain(`zone   id ${await idsOn(fixture)}`);
});

test('migrate waits for a named successor, generates nothing, and adopts it when it exists', async () => {
  const fixture = await withZone();
  list(fixture, 'zone,0b0c');
  expect(dueIn(await fixture.migrate(4))).toEqual(['rollover']);
  expect(dueIn(await fixture.json(0, 'overview'))).toEqual(['rollover']);
  expect((await fixture.keyferry('migrate', '--dry-run', '--items')).stdout).toContain('waits for its successor');
  expect(await idsOn(fixture)).toEqual([]);
  await generate(fixture, 'target', pair('zone-2', '0b0c'));
  expect(dueIn(await fixture.json(0, 'migrate', '--dry-run'))).toEqual([]);
  const { code, stdout } = await fixture.keyferry('migrate', '--yes');
  expect([code, stdout]).toEqual([0, expect.stringContaining('nobody else has or uses the material')]);
  expect(work(await fixture.migrate(0))).toEqual({});
  await fixture.retire(0, 1);
  expect(await idsOn(fixture)).toEqual(['0b0c']);
});

test('a named pair takes the place of a generated successor, which stays', async () => {
  const fixture = await withZone();
  await fixture.migrate(0);
  const [generated = ''] = await idsOn(fixture);
  list(fixture, 'zone,0b0c');
  expect(dueIn(await fixture.json(0, 'overview'))).toEqual(['rollover']);
  expect(await fixture.json(5, 'check')).toMatchObject({ counts: { unadopted: 1 } });
  expect(work(await fixture.retire(4, 1))).toEqual({});
  expect(dueIn(await fixture.migrate(4))).toEqual(['rollover']);
  await generate(fixture, 'target', pair('zone', '0b0c'));
  const { code, stdout } = await fixture.keyferry('migrate', '--yes');
  // The statement about trust was made for the generated pair.
  expect([code, stdout]).toEqual([4, expect.stringContaining(`(id ${generated}), stays on target`)]);
  expect(stdout).toContain('made for another key or successor');
  expect(await idsOn(fixture)).toEqual(['0b0c', generated].sort());
  const files = ['zone-0b0c.csr', 'zone-0b0c.pub.pem', 'zone.csr', 'zone.pub.pem'];
  expect(readdirSync(join(fixture.dir, 'requests')).sort()).toEqual(files);
  expect((await fixture.keyferry('report', '--all', '--format', 'csv')).stdout).toContain('0b0c');
  // The label fits both keys, so it does not say which of them the application uses.
  list(fixture, 'zone,zone');
  expect((await fixture.keyferry('check')).stdout).toContain('fits several keys');
  list(fixture, 'zone,');
  fixture.describe(`keys: keys.csv\n${STATED.replace('the new key', 'the adopted key')}`);
  expect((await fixture.migrate(4)).check?.counts).toEqual({ 'taken-name': 1 });
  expect(work(await fixture.migrate(0, '-i', 'allow_lost=name'))).toEqual({});
  await fixture.retire(0, 1, '-i', 'allow_lost=name');
});

test('a named secret key is adopted, but never takes the place of another successor', async () => {
  const fixture = await withZone(secret('zone', '01'));
  await generate(fixture, 'target', secret('first', '02'));
  await generate(fixture, 'target', secret('second', '03'));
  list(fixture, 'zone,first');
  const { runs } = await fixture.migrate(0);
  expect(runs).toMatchObject([{ summary: { replaced: 1, skipped: 0 } }]);
  await fixture.keyferry('rollback', runs[0]?.run ?? '', '--yes');
  await fixture.migrate(0);
  list(fixture, 'zone,second');
  expect(await reasonOf(fixture)).toContain('data may be encrypted under that key');
  expect(await idsOn(fixture)).toEqual(['02', '03']);
});

test.each([
  ['it is exportable', [pair('new', '02', ', extractable: true')]],
  [
    'it is rsa with 2048 bits',
    ['generate-rsa-key-pair, with: { purpose: signing, modulus-bits: 2048, label: new, id: "02" }'],
  ],
  ['several keys on target are called', [pair('new', '02'), pair('new', '03')]],
])('a named key is not adopted if %s', async (why, keys) => {
  const fixture = await withZone();
  for (const key of keys) await generate(fixture, 'target', key);
  list(fixture, 'zone,new');
  expect(await reasonOf(fixture)).toContain(why);
  expect(await idsOn(fixture)).toHaveLength(keys.length);
});

test('one key is the successor of one old key', async () => {
  const fixture = await withZone();
  await generate(fixture, 'source', pair('other', '02'));
  await generate(fixture, 'target', pair('new', '03'));
  list(fixture, 'zone,new\nother,03');
  expect(await reasonOf(fixture)).toContain('another row names the same key');
  list(fixture, 'zone,new');
  await fixture.migrate(0);
  list(fixture, 'zone,\nother,new');
  expect(await reasonOf(fixture)).toContain('already stands for the private key "zone"');
});

test('an exportable key with a named successor is not copied', async () => {
  const fixture = await withZone(secret('zone', '01', ', extractable: true'));
  list(fixture, 'zone,new');
  expect(await reasonOf(fixture)).toContain('it gets a copy and no successor');
  expect(await idsOn(fixture)).toEqual([]);
});

test('a plan file adopts no key that came after it', async () => {
  const fixture = await withZone();
  await fixture.fill('payments-', 1);
  list(fixture, 'zone,new\npayments-0001,');
  await fixture.json(0, 'migrate', '--out', 'all.plan');
  await generate(fixture, 'target', pair('new', '02'));
  expect(await reasonOf(fixture, 'all.plan')).toContain('the plan leaves it out');
});

test('a run that waited for signatures generates nothing if the list names a successor meanwhile', async () => {
  const fixture = await withZone();
  const describe = (cell: string): void => {
    list(fixture, `zone,${cell}`);
    fixture.describe(`${STATED}\nkeys: keys.csv\napproval: { quorum: 2 }`);
  };
  describe('');
  await fixture.migrate(4);
  await fixture.sign();
  describe('new');
  expect(dueIn(await fixture.migrate(4))).toEqual(['rollover']);
  expect(await idsOn(fixture)).toEqual([]);
});

// CI has this protection in "migrate waits for a named successor, generates nothing, and adopts it when it exists".
soakTest('AWS KMS gets no generated key in the place of a named one', async () => {
  const settings = Object.entries({ region: 'eu-west-1', quotas: NO_QUOTAS, ...SETTLED_AT_ONCE })
    .map(([name, value]) => `, ${name}: ${JSON.stringify(value)}`)
    .join('');
  const fixture = await withZone(
    secret('zone', '01'),
    simulated('source', 'pkcs11') + simulated('target', 'kms', settings),
  );
  await generate(fixture, 'source', secret('other', '02'));
  list(fixture, 'other,');
  await fixture.keyferry('migrate', '--yes', '--home', 'other');
  const ids = await idsOn(fixture);
  list(fixture, `zone,${ids}`);
  expect(await reasonOf(fixture)).toContain('keyferry cannot adopt the key');
  expect(await idsOn(fixture)).toEqual(ids);
});

test('a misspelt column is refused, because its keys would get generated successors', async () => {
  const fixture = await withZone();
  list(fixture, 'zone,new');
  fixture.write('keys.csv', 'label,adopt-sucessor\nzone,new\n');
  expect(await fixture.keyferry('migrate', '--yes')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('would be ignored'),
  });
});
