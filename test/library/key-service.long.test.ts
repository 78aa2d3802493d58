/** The example that is shaped like a cloud KMS. The files of its stub are the oracle. */
import { mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { PlanDocument, ReportDocument, RunDocument } from '../../src/index.ts';
import type { DeviceTest } from '../../src/testing/device-test.ts';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { MigrationFixture, simulated, work } from '../support/migration/migration-fixture.ts';
import { everyNth } from '../support/runner/sizes.ts';

const shipped = (path: string): string => readFileSync(join(REPOSITORY, path), 'utf8');

/** `changes` replace texts in the adapter or in its stub. */
function withService(settings = '', changes: Readonly<Record<string, string>> = {}): MigrationFixture {
  const target = `  target: { adapter: cloud-kms, driver: stub, folder: kms${settings} }\n`;
  const adapters = 'adapters:\n  cloud-kms: { file: ./adapter.js }\n';
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + target + adapters);
  mkdirSync(join(fixture.dir, 'node_modules'), { mode: 0o700 });
  symlinkSync(REPOSITORY, join(fixture.dir, 'node_modules/keyferry'));
  const files = ['adapter.js', 'service.js', 'package.json'].map((name) => [
    name,
    shipped(`examples/cloud-kms/${name}`),
  ]);
  for (const before of Object.keys(changes)) expect(files.join()).toContain(before);
  for (const [name = '', code = ''] of files)
    fixture.write(
      name,
      Object.entries(changes).reduce((text, [before, after]) => text.replace(before, after), code),
    );
  return fixture;
}

interface KeyFile {
  readonly name: string;
  readonly deleteAt?: number;
  readonly versions: { readyAt: number; readonly material: string | null }[];
}

const keysOf = ({ dir }: MigrationFixture): KeyFile[] =>
  readdirSync(join(dir, 'kms/keys')).map((name) => JSON.parse(readFileSync(join(dir, 'kms/keys', name), 'utf8')));

function keyOf(fixture: MigrationFixture, name: string): KeyFile {
  const key = keysOf(fixture).find((each) => each.name === name);
  if (key === undefined) throw new Error(`The service has no key ${name}.`);
  return key;
}

const RUN = ['run', 'to-hsm', '--yes'];
const FIRST = 'payments-0001';

test('devices --test passes, and says that its keys are not deleted yet', async () => {
  const { code, stdout } = await withService().keyferry('devices', '--test', 'target', '--yes');
  expect(code, stdout).toBe(0);
  for (const kind of ['AES', 'HMAC', 'RSA', 'P-384'])
    expect(stdout).toMatch(RegExp(`passed +unwrap-key: ${kind} keys`));
  expect(stdout).toMatch(/skipped +leaves nothing behind/);
  expect(stdout).toMatch(/target keeps \d+ keys of this test until they expire, or until their scheduled deletion/);
  expect(stdout).not.toContain('are deleted');
});

test.each(
  everyNth(2, [
    ['skips what it cannot compare', ', raw-aes: false', {}, 'skipped'],
    ['fails a fingerprint that is only declared', '', { "method !== 'encrypt-ecb'": 'method' }, 'failed'],
  ] as const),
)('devices --test %s', async (_name, settings, changes, status) => {
  const fixture = withService(settings, changes);
  const { cases } = await fixture.json<DeviceTest>(status === 'failed' ? 1 : 0, 'devices', '--test', 'target', '--yes');
  expect(cases.find(({ name }) => name.includes('AES keys arrive'))?.status).toBe(status);
});

test('migrate ends with 0, and neither it nor a rollback calls a key deleted that is still there', async () => {
  const fixture = withService();
  await fixture.fill('payments-', 2);
  fixture.describe('inputs: { allow_lost: "sign,verify,wrap,unwrap" }');
  const { runs, check } = await fixture.migrate(0);
  expect(check?.canGo).toBe(true);
  const canaries = keysOf(fixture).filter(({ name }) => name.startsWith('keyferry-'));
  expect(canaries.map(({ deleteAt }) => deleteAt !== undefined)).toEqual([true]);
  expect(runs.flatMap(({ leftovers }) => leftovers.map(({ reason }) => reason.replace(/ at \S+$/, '')))).toEqual([
    ...canaries.map(() => 'not deleted yet: it is scheduled for deletion'),
    'not deleted yet: the device cannot delete this wrapping key, and it expires',
  ]);
  expect(work(await fixture.migrate(0))).toEqual({});

  const run = runs[0]?.run ?? '';
  const { code, stdout } = await fixture.keyferry('rollback', run, '--yes');
  expect([code, stdout]).toEqual([0, expect.stringMatching(/2 keys .* will be scheduled for deletion/)]);
  expect(stdout).not.toMatch(/(?<!not) deleted|Left behind/);
  expect(keyOf(fixture, FIRST).deleteAt).toBeGreaterThan(Date.now());
  const { items } = await fixture.json<ReportDocument>(0, 'report', run);
  expect(new Set(items.map(({ reason }) => reason))).toEqual(new Set(['rolled back: scheduled for deletion']));
  expect(JSON.parse((await fixture.keyferry('check', 'source', 'target', '--json')).stdout).canGo).toBe(false);
  const plan = await fixture.json<PlanDocument>(3, 'plan', 'to-hsm');
  expect(plan.items.map(({ reason }) => reason)).toEqual(
    Array(2).fill(expect.stringContaining('it is scheduled for deletion; the name is taken')),
  );
});

test('a plan blocks the types that cannot be compared, and a size of wrapping key that the service lacks', async () => {
  const fixture = withService(', raw-aes: false');
  await fixture.fill('payments-', 1);
  await fixture.fill('signing-', 1, { type: 'ec-p256' });
  await fixture.fill('tls-', 1, { type: 'ec-p384' });
  const plan = await fixture.json<PlanDocument>(3, 'plan', 'to-hsm', '-i', 'wrapping_bits=2048');
  expect(plan.blocks.join()).toContain('have 3072 or 4096 bits, not 2048');
  expect(plan.items.find(({ label }) => label === FIRST)?.reason).toContain('could not be compared');
  await fixture.keyferry(...RUN, '--skip-blocked', '-i', 'without_certificates=true');
  expect(keysOf(fixture).flatMap(({ name, deleteAt }) => (deleteAt ? [] : name))).toEqual(['signing-0001', 'tls-0001']);
  // The two canaries have one label on the source.
  expect(keysOf(fixture).filter(({ deleteAt }) => deleteAt)).toHaveLength(2);
});

test('a pending key is not called moved, and is imported only once', async () => {
  const fixture = withService('', {
    'this.#version(material)]': "{ ...this.#version(material), ...(name.startsWith('pay') && { readyAt: 9e15 }) }]",
  });
  fixture.write(
    'to-hsm.yaml',
    shipped('playbooks/to-hsm.yaml').replace('do: target.unwrap-key', '$&\n    timeout: 1s'),
  );
  await fixture.fill('payments-', 1);
  const { summary } = await fixture.json<RunDocument>(1, 'run', 'to-hsm.yaml', '--yes');
  expect(summary).toMatchObject({ migrated: 0, needsAttention: 1 });
  expect((await fixture.keyferry('status', '--items', '--json')).stdout).toContain('is still pending');
  expect(JSON.parse((await fixture.keyferry('check', 'source', 'target', '--json')).stdout).canGo).toBe(false);

  const key = keyOf(fixture, FIRST);
  fixture.write(`kms/keys/${FIRST}`, JSON.stringify({ ...key, versions: [{ ...key.versions[0], readyAt: 0 }] }));
  expect(await fixture.json(0, 'retry', '--yes')).toMatchObject({ summary: { migrated: 1 } });
  expect(keyOf(fixture, FIRST).versions).toHaveLength(1);
});

test('after a failed import, the error names the empty key, and a retry fills it', async () => {
  const fixture = withService('', {
    'this.#version(material)]': "this.#version(name.startsWith('pay') && key.versions.length === 0 ? null : material)]",
  });
  await fixture.fill('payments-', 1);
  expect(await fixture.json(1, ...RUN)).toMatchObject({ summary: { migrated: 0, failed: 1 } });
  expect((await fixture.keyferry('status', '--items', '--json')).stdout).toContain('has been created on target');
  expect(await fixture.json(0, 'retry', '--yes')).toMatchObject({ summary: { migrated: 1 } });
  expect(keyOf(fixture, FIRST).versions.map(({ material }) => material !== null)).toEqual([false, true]);
});

test('a run pauses when its wrapping key expires, and goes on with another', async () => {
  const expire = "if (name === 'payments-0001') this.#write('jobs', { ...this.#read('jobs', job), expireAt: 1 });";
  const fixture = withService('', { 'this.#version(material)] });': `$& ${expire}` });
  await fixture.fill('payments-', 2);
  const { stdout, stderr } = await fixture.keyferry(...RUN);
  expect(stdout + stderr).toMatch(/Paused.*the wrapping key has expired/s);
  expect(await fixture.json(0, 'resume')).toMatchObject({ summary: { migrated: 2 } });
  expect(readdirSync(join(fixture.dir, 'kms/jobs'))).toHaveLength(2);
});

test('a canary that is sent again after its deletion gets another name', async () => {
  const lost = "if (this.#names('jobs').length === 1) throw new HttpError(503, 'The answer is lost');";
  const fixture = withService('', { 'Date.now() + 30 * DAY_MS });': `$& ${lost}` });
  await fixture.fill('payments-', 1);
  expect(await fixture.json(7, ...RUN)).toMatchObject({ state: 'paused', summary: { migrated: 0 } });
  const { summary, leftovers } = await fixture.json<RunDocument>(0, 'resume');
  expect(summary.migrated).toBe(1);
  expect(leftovers.filter(({ reason }) => reason.includes('scheduled'))).toHaveLength(keysOf(fixture).length - 1);
  expect(keysOf(fixture).flatMap(({ name, deleteAt }) => (deleteAt ? [] : name))).toEqual([FIRST]);
});

test('a rollback keeps a key that has got another version', async () => {
  const fixture = withService();
  await fixture.fill('payments-', 1);
  const { run } = await fixture.json<RunDocument>(0, ...RUN);
  const key = keyOf(fixture, FIRST);
  const versions = [...key.versions, { readyAt: 0, material: 'ab'.repeat(32) }];
  fixture.write(`kms/keys/${FIRST}`, JSON.stringify({ ...key, versions }));
  expect(await fixture.labels('target', 'key.label.startsWith("pay")')).toEqual([FIRST, `${FIRST}:v2`]);
  expect(await fixture.json(3, 'rollback', run, '--dry-run')).toMatchObject({
    items: [{ action: 'stay', reason: expect.stringContaining('more than one version') }],
  });
});

test('unwrap gets a signal that aborts at the timeout of its step', async () => {
  const wait = "await new Promise((resolve) => signal.addEventListener('abort', resolve));";
  const fixture = withService('', { 'signal?.throwIfAborted();': `${wait} $&` });
  const limits = '$&\n    timeout: 1s\n    retry: { attempts: 1 }';
  fixture.write('to-hsm.yaml', shipped('playbooks/to-hsm.yaml').replace('do: target.unwrap-key', limits));
  await fixture.fill('payments-', 1);
  expect(await fixture.json(1, 'run', 'to-hsm.yaml', '--yes')).toMatchObject({ state: 'failed' });
  expect(keysOf(fixture)).toMatchObject([{ versions: [], deleteAt: expect.any(Number) }]);
});

test('an adapter for another version of the API is refused, although it imports this keyferry', async () => {
  const { code, stderr } = await withService('', { 'api: 1': 'api: 2' }).keyferry('devices');
  expect([code, stderr]).toEqual([7, expect.stringContaining('was written for version 2')]);
});
