/** What the gate refuses and what it lets through, in playbooks that people write themselves and in rollbacks. */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { FolderFixture, type SecretType } from '../../support/files/folder-fixture.ts';
import { everyNth } from '../../support/runner/sizes.ts';

const TYPES: readonly SecretType[] = ['aes', 'generic-secret'];
const HOME = ['--home', 'home-own'];
const OVERRIDE = ['--override', 'Operations has a copy in the safe'];
const KEY = '"${{ key }}"';
const DELETE = `{ do: source.delete-key, with: { key: ${KEY} } }`;
const CLAIM = `{ do: target.require-successor, with: { like: ${KEY} } }`;
const [STEP_1, STEP_2] = ['retire-keys-1-stop-encrypting', 'retire-keys-2-stop-decrypting'];
const ALL = ['-i', 'prefix='];

function playbook(fixture: FolderFixture, ...steps: readonly string[]): string {
  const head = 'keyferry: 1\nplaybook: own\ndevices: { source: pkcs11, target: pkcs11 }\nkeys: { from: source }\n';
  fixture.write('own.yaml', `${head}each: [${steps.join(', ')}]\n`);
  return 'own.yaml';
}

async function moved(type: SecretType = 'aes'): Promise<{ fixture: FolderFixture; run: string }> {
  const fixture = new FolderFixture();
  await fixture.generate('source', type);
  const { run } = await fixture.json('run', 'hsm-to-hsm', '--yes', ...HOME);
  return { fixture, run: String(run) };
}

const reasonIn = async (fixture: FolderFixture, ...args: string[]) =>
  (await fixture.planAt('own', ...args)).items[0]?.reason;
const labelsOn = async (fixture: FolderFixture, device: string) =>
  (await fixture.keys(device)).map(({ label }) => label);

test('a plain deletion stops at a key that exists nowhere else, unless somebody overrides that', async () => {
  const { fixture } = await moved();
  const own = playbook(fixture, DELETE);
  expect((await fixture.keyferry('plan', own, ...HOME)).stdout).not.toContain('nowhere else');
  await fixture.replace('target', 'aes');
  expect(await reasonIn(fixture, own)).toContain('this may be its only copy');
  expect(await fixture.summaryAt('own', own, ...OVERRIDE)).toMatchObject({ migrated: 1 });
  expect((await fixture.json('overview', ...HOME)).sentence).toBe(
    '0 of 1 key is on the target. 1 old key was destroyed.',
  );
});

test('a plan that saw a copy destroys nothing after the copy is lost', async () => {
  const { fixture } = await moved();
  await fixture.json('plan', playbook(fixture, DELETE), '--out', 'own.plan', ...HOME);
  await fixture.delete('target', 'payments');
  expect((await fixture.runAt('own', 'own.plan')).code).toBe(1);
  expect(await labelsOn(fixture, 'source')).toEqual(['payments']);
});

test.each(TYPES)('a namesake of the type %s is no copy, on either device, also after the retirement', async (type) => {
  for (const [device, steps] of [
    ['source', []],
    ['target', []],
    ['target', [STEP_1, STEP_2]],
  ] as const) {
    const { fixture } = await moved(type);
    for (const step of steps) await fixture.summaryAt('own', step, ...ALL);
    const own = playbook(fixture, CLAIM, DELETE);
    expect(await reasonIn(fixture, own)).toBeNull();
    await fixture.replace(device, type);
    expect(await reasonIn(fixture, own)).toBe('the key with its name on target has other material');
  }
});

test.each(['source', 'target'] as const)(
  'a run that is blocked by a namesake on the %s records that',
  async (device) => {
    for (const type of TYPES) {
      const { fixture } = await moved(type);
      await fixture.replace(device, type);
      expect((await fixture.runAt('own', STEP_1, ...ALL)).code).toBe(3);
      const overview = await fixture.json('overview', ...HOME);
      expect(overview).toMatchObject({ total: 1, counts: { moved: 0 } });
      expect(overview.attention).not.toEqual([]);
    }
  },
);

test('a key that another state directory has moved is compared when it is disabled, and the value is kept', async () => {
  const { fixture } = await moved('generic-secret');
  for (const step of [STEP_1, STEP_2]) await fixture.summaryAt('other', step, ...ALL, '--no-fingerprint');
  const own = playbook(fixture, CLAIM, DELETE);
  expect((await fixture.planAt('other', own)).items).toMatchObject([{ action: 'move' }]);
  await fixture.replace('target', 'generic-secret');
  expect((await fixture.planAt('other', own)).items).toMatchObject([{ action: 'block' }]);
});

test('a step that skips only one of its keys names that key, and exits with 1', async () => {
  const { fixture } = await moved();
  await fixture.json('simulator', 'fill', 'source', '--count', '1', '--type', 'aes-256', '--prefix', 'alone-');
  const { code, stdout } = await fixture.keyferry('run', STEP_1, ...ALL, '--yes', ...HOME);
  expect([code, stdout]).toEqual([
    1,
    expect.stringMatching(/Incomplete.*\nalone-0001 was skipped: .*no usable successor/),
  ]);
});

test('a run that finds a copy missing takes it out of the ledger, until the key has moved again', async () => {
  const { fixture } = await moved();
  await fixture.delete('target', 'payments');
  const idle = await fixture.keyferry('run', STEP_1, ...ALL, '--yes', ...HOME);
  expect([idle.code, idle.stdout]).toEqual([1, expect.stringContaining('has skipped all that it selects')]);
  expect((await fixture.json('overview', ...HOME)).counts).toMatchObject({ moved: 0, needsAttention: 1 });
  await fixture.summaryAt('own', 'hsm-to-hsm');
  expect(await fixture.json('overview', ...HOME)).toMatchObject({ counts: { moved: 1 }, attention: [] });
});

test('an override destroys the key, and the report records the reason', async () => {
  const { fixture } = await moved();
  await fixture.replace('target', 'aes');
  const own = playbook(fixture, CLAIM, DELETE);
  expect((await fixture.runAt('own', own)).code).toBe(3);
  expect((await fixture.runAt('own', own, '--override', 'says NAME')).code).toBe(2);
  await fixture.json('plan', own, ...OVERRIDE, '--out', 'own.plan', ...HOME);
  expect((await fixture.runAt('own', 'own.plan')).stderr).toContain('The plan was made with --override');
  expect(await fixture.summaryAt('own', 'own.plan', ...OVERRIDE)).toMatchObject({ migrated: 1 });
  expect(await labelsOn(fixture, 'source')).toEqual([]);
  expect((await fixture.keyferry('report', '--format', 'html', ...HOME)).stdout).toContain('has a copy in the safe');
});

test('an override covers only the keys that the plan has marked', async () => {
  const { fixture } = await moved();
  await fixture.json('plan', playbook(fixture, CLAIM, DELETE), ...OVERRIDE, '--out', 'own.plan', ...HOME);
  await fixture.replace('target', 'aes');
  expect((await fixture.runAt('own', 'own.plan', ...OVERRIDE)).code).toBe(1);
  expect(await labelsOn(fixture, 'source')).toEqual(['payments']);
});

test('a step that fails after the source key is deleted leaves the copy', async () => {
  const fixture = new FolderFixture();
  await fixture.generate('source', 'aes');
  fixture.write(
    'own.yaml',
    `keyferry: 1
playbook: own
devices: { source: pkcs11, target: pkcs11 }
keys: { from: source }
prepare:
  - { id: pair, do: target.generate-rsa-key-pair, with: { purpose: wrapping, label: transit, modulus-bits: 2048 } }
  - { id: public, do: target.export-public-key, with: { key: "\${{ steps.pair.public_key }}" } }
  - { id: wrapper, do: source.import-public-key, with: { public-key: "\${{ steps.public.pem }}", label: transit, purpose: wrapping } }
each:
  - { id: wrapped, do: source.wrap-key, with: { key: ${KEY}, wrapping-key: "\${{ steps.wrapper.key }}", mechanism: rsa-oaep-sha1 } }
  - id: copy
    do: target.unwrap-key
    with: { wrapped-key: "\${{ steps.wrapped.data }}", unwrapping-key: "\${{ steps.pair.private_key }}", like: ${KEY} }
  - ${DELETE}
  - { do: target.require-attribute, with: { key: "\${{ steps.copy.key }}", name: extractable, value: true } }
`,
  );
  const { code, stdout } = await fixture.runAt('own', 'own.yaml', '--json');
  expect([code, stdout]).toEqual([1, expect.stringContaining('"needsAttention":1')]);
  expect(await labelsOn(fixture, 'source')).not.toContain('payments');
  expect(await labelsOn(fixture, 'target')).toContain('payments');
});

test.each(TYPES)('a copy of the type %s is rolled back only after its retirement is', async (type) => {
  const { fixture, run } = await moved(type);
  const { run: retirement } = await fixture.json('run', STEP_1, ...ALL, '--yes', ...HOME);
  const refused = await fixture.keyferry('rollback', run, '--dry-run', '--json', ...HOME);
  expect([refused.code, refused.stdout]).toEqual([3, expect.stringContaining(`keyferry rollback ${retirement}`)]);
  await fixture.json('rollback', String(retirement), '--yes', ...HOME);
  await fixture.json('rollback', run, '--yes', ...HOME);
  expect(await labelsOn(fixture, 'target')).toEqual([]);
  expect((await fixture.json('overview', ...HOME)).counts).toMatchObject({ moved: 0, toDo: 1 });
});

test('an override rolls back the last copy, and the report records the reason', async () => {
  const { fixture, run } = await moved();
  await fixture.delete('source', 'payments');
  expect((await fixture.keyferry('rollback', run, '--yes', ...HOME)).code).toBe(3);
  await fixture.json('rollback', run, '--yes', ...OVERRIDE, ...HOME);
  expect(await labelsOn(fixture, 'target')).toEqual([]);
  expect((await fixture.keyferry('report', '--format', 'html', ...HOME)).stdout).toContain('has a copy in the safe');
});

const FROM_FOLDERS = TYPES.flatMap((type) => [
  [type, 'handover-2-pack', 'handover-3-unpack'] as const,
  [type, 'hsm-backup', 'hsm-restore'] as const,
]);

test.each(everyNth(3, FROM_FOLDERS))(
  'a key of the type %s from %s is rolled back while its folder can be opened',
  async (type, pack, unpack) => {
    const fixture = new FolderFixture();
    await fixture.generate('source', type);
    await fixture.open('own');
    await fixture.summaryAt('source', pack, ...fixture.address);
    const unpacked = async () => String((await fixture.json('run', unpack, '-i', 'name=pair', '--yes', ...HOME)).run);
    await fixture.json('rollback', await unpacked(), '--yes', ...HOME);
    expect(await labelsOn(fixture, 'target')).not.toContain('payments');
    expect(fixture.files('.receipt.txt')).toEqual({});

    const run = await unpacked();
    await fixture.delete('target', 'pair');
    const stays = async () => (await fixture.keyferry('rollback', run, '--dry-run', '--json', ...HOME)).stdout;
    expect(await stays()).toContain('the key pair that opens parcel no longer exists');
    // Another pair with the same name opens nothing.
    mkdirSync(join(fixture.dir, 'again'));
    await fixture.summaryAt('other', 'handover-1-open', '-i', 'name=pair', '-i', 'folder=again');
    expect(await stays()).toContain('the key pair that opens parcel no longer exists');
  },
);

test('the overview never advises closing a backup, and the runs protect its pair when the folder is away', async () => {
  const fixture = new FolderFixture();
  await fixture.generate('source', 'aes');
  await fixture.open('own');
  await fixture.summaryAt('own', 'hsm-backup', ...fixture.address);
  expect(await fixture.json('overview', ...HOME)).toMatchObject({ counts: { backedUp: 1 }, attention: [], next: null });
  rmSync(join(fixture.folder, 'to.pem'));
  expect((await fixture.planAt('own', 'handover-4-close', '-i', 'name=pair')).code).toBe(3);
});
