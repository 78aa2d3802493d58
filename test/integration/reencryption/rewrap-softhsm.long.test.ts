/**
 * Tests the playbook rewrap-data-keys with two different PKCS#11 modules: data keys in files of all formats, and the
 * errors for bad files.
 */
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { lastJson } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { DataKeyFixture, sha256 } from '../../support/files/data-key-fixture.ts';

let fixture: DataKeyFixture;
const run = (...args: readonly string[]) => runCli([...args, '--json'], { cwd: fixture.dir, env: fixture.env });
const MANIFEST = ['-i', 'manifest=keys.csv'];
const content = randomBytes(3_000_000);
const FORMS = { 'kw-base64': 'base64', 'kw-hex': 'hex' } as const;
const TOKEN_KEY = '0a01';

beforeAll(() => {
  fixture = new DataKeyFixture('soft');
  fixture.add('kw', 'aes-kw');
  fixture.add('kw-16', 'aes-kw', { bytes: 16 });
  fixture.add('kw-base64', 'aes-kw', { encoding: 'base64' });
  fixture.add('kw-hex', 'aes-kwp', { encoding: 'hex' });
  writeFileSync(fixture.path('content'), content);
  const encrypt = ['cms', '-encrypt', '-binary', '-in', 'content', '-outform', 'DER', '-aes-256-cbc'];
  fixture.openssl(
    ...encrypt,
    '-out',
    'kek.cms',
    '-secretkey',
    fixture.keys.soft.toString('hex'),
    '-secretkeyid',
    TOKEN_KEY,
  );
  fixture.addRow({ path: 'kek.cms', key: 'payments' });
  writeFileSync(fixture.path('old.crt'), fixture.pairs.soft.certificates[0] ?? '');
  fixture.openssl('x509', '-inform', 'DER', '-in', 'old.crt', '-out', 'old.pem');
  fixture.openssl(...encrypt, '-stream', '-out', 'rsa.cms', 'old.pem');
  fixture.addRow({ path: 'rsa.cms', key: 'envelopes' });
  fixture.writeManifest();
});
afterAll(() => rmSync(fixture.dir, { recursive: true, force: true }));

it('the plan shows the route of each data key', async () => {
  const plan = await run('plan', 'rewrap-data-keys.yaml', ...MANIFEST);
  expect(plan.code, plan.stderr + plan.stdout).toBe(0);
  expect(JSON.parse(plan.stdout)).toMatchObject({ exposesPlaintext: false, summary: { total: 6, move: 6 } });
});

it('a run writes the results beside the files, and then replaces the files', async () => {
  const result = await run('run', 'rewrap-data-keys.yaml', ...MANIFEST, '--yes');
  expect(result.code, result.stderr + result.stdout).toBe(0);
  expect(lastJson(result)).toMatchObject({ state: 'done', leftovers: [], summary: { total: 6, failed: 0 } });
  const commit = await run('run', 'commit-data.yaml', ...MANIFEST, '--yes');
  expect(commit.code, commit.stderr + commit.stdout).toBe(0);
  for (const row of fixture.rows('keys.csv.new').slice(0, 4)) {
    const dataKey = fixture.opened(row, FORMS[row.path as keyof typeof FORMS]);
    expect([row.path, dataKey?.equals(fixture.dataKeys.get(row.path ?? '') ?? Buffer.alloc(0))]).toEqual([
      row.path,
      true,
    ]);
  }
});

it('a run changes only the data key in a CMS message', async () => {
  const decrypt = ['cms', '-decrypt', '-binary', '-inform', 'DER', '-in'];
  const newKey = ['-secretkey', fixture.keys.nss.toString('hex'), '-secretkeyid', TOKEN_KEY];
  expect(fixture.openssl(...decrypt, 'kek.cms', ...newKey).equals(content)).toBe(true);
  writeFileSync(fixture.path('new.key'), fixture.pairs.nss.privateKey.export({ type: 'pkcs8', format: 'pem' }), {
    mode: 0o600,
  });
  expect(fixture.openssl(...decrypt, 'rsa.cms', '-inkey', 'new.key').equals(content)).toBe(true);
  for (const name of ['kek.cms', 'rsa.cms']) {
    const [now, before] = [name, `${name}.original`].map((file) =>
      readFileSync(fixture.path(file)).subarray(-2_999_000),
    );
    expect(now?.equals(before ?? Buffer.alloc(0))).toBe(true);
  }
});

it('a run leaves nothing on the devices', async () => {
  for (const device of ['source', 'target']) {
    const keys = JSON.parse((await run('keys', device)).stdout).keys as { label: string }[];
    expect(keys.map(({ label }) => label).sort()).toEqual([
      'data-only',
      'envelopes',
      'envelopes',
      'locked',
      'payments',
    ]);
  }
});

interface Item {
  readonly label: string;
  readonly state: string;
  readonly reason: string | null;
  readonly error: { readonly message: string } | null;
}

async function fates(): Promise<Readonly<Record<string, string>>> {
  const { stdout } = await run('status', '--items');
  const items = stdout
    .trim()
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as Item);
  return Object.fromEntries(
    items.map(({ label, state, reason, error }) => [
      label,
      state === 'migrated' ? state : (reason ?? error?.message ?? ''),
    ]),
  );
}

it('a run fails only for the bad files, names each of them and does not change them', async () => {
  const bad = (name: string, change: (bytes: Buffer) => Buffer, row = {}) => {
    fixture.add(name, 'aes-kw', { row });
    writeFileSync(fixture.path(name), change(readFileSync(fixture.path(name))));
  };
  fixture.add('good', 'aes-kw');
  bad('shorter', (bytes) => bytes.subarray(0, 32));
  bad('cut', (bytes) => bytes.subarray(0, 37));
  bad('foreign', () => randomBytes(40));
  bad('empty', () => Buffer.alloc(0));
  fixture.add('digest', 'aes-kw', { row: { sha256: sha256(randomBytes(8)) } });
  fixture.add('locked', 'aes-kw', { row: { key: 'locked' } });
  fixture.add('unknown', 'aes-kw', { row: { key: 'paymets' } });
  fixture.add('typo', 'aes-kw', { row: { algorithm: 'aes-wk' } });
  fixture.add('no-iv', 'aes-cbc-nopad', { row: { iv: '' } });
  fixture.add('changed', 'aes-kw');
  fixture.writeManifest('bad.csv');
  const files = () =>
    Object.fromEntries([...fixture.dataKeys.keys()].map((name) => [name, readFileSync(fixture.path(name), 'hex')]));
  const plan = await run('plan', 'rewrap-data-keys.yaml', '-i', 'manifest=bad.csv', '--out', 'bad.plan');
  expect(plan.code, plan.stderr).toBe(3);
  writeFileSync(fixture.path('changed'), randomBytes(40));
  const before = files();
  const result = await run('run', 'bad.plan', '--yes', '--skip-blocked');
  expect(result.code, result.stderr).toBe(1);
  expect(files()).toEqual(before);
  expect(readdirSync(fixture.dir).filter((name) => name.endsWith('.keyferry-part'))).toEqual([]);
  expect(readdirSync(fixture.dir).filter((name) => name.endsWith('.reencrypted'))).toEqual(['good.reencrypted']);
  const unopened = expect.stringContaining('the data key cannot be decrypted with the secret key "payments"');
  expect(await fates()).toEqual({
    good: 'migrated',
    shorter: unopened,
    cut: expect.stringContaining('it has 37 bytes, which is not a possible length for a data key under aes-kw'),
    foreign: unopened,
    empty: expect.stringContaining('it is empty'),
    digest: expect.stringContaining('the data key does not have the given SHA-256'),
    locked: expect.stringContaining('the secret key "locked" (id 0a03) may not wrap keys'),
    unknown: expect.stringContaining('the device has no secret or private key with the label or id "paymets"'),
    typo: expect.stringContaining('did you mean aes-kw?'),
    'no-iv': expect.stringContaining('aes-cbc-nopad needs an IV of 16 bytes, and the row has none'),
    changed: expect.stringContaining('changed'),
  });
});
