/** A receipt is about material. A key that was replaced under its name neither gets a receipt nor uses one. */
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { FolderFixture, type SecretType } from '../../support/files/folder-fixture.ts';
import { everyNth } from '../../support/runner/sizes.ts';

const UNPACK = ['handover-3-unpack', '-i', 'name=pair'] as const;
const CLOSE = ['handover-4-close', '-i', 'name=pair'] as const;
const ANSWER = 'handover-7-answer';
const TO_PARCEL = ['--device', 'target=parcel', '-i', 'prefix='] as const;
const STEP_1 = ['retire-keys-1-stop-encrypting', ...TO_PARCEL] as const;
const STEP_2 = ['retire-keys-2-stop-decrypting', ...TO_PARCEL] as const;
const TYPES = ['aes', 'generic-secret'] as const;

async function packed(type: SecretType): Promise<FolderFixture> {
  const fixture = new FolderFixture();
  await fixture.generate('source', type);
  await fixture.open('target');
  expect(await fixture.summaryAt('source', 'handover-2-pack', ...fixture.address)).toMatchObject({ migrated: 1 });
  return fixture;
}

async function unpacked(type: SecretType): Promise<FolderFixture> {
  const fixture = await packed(type);
  expect(await fixture.summaryAt('target', ...UNPACK)).toMatchObject({ migrated: 1 });
  return fixture;
}

test.each([
  ['is open', 'target', false],
  ['is open, in another state directory', 'other', false],
  ['is closed', 'target', true],
])('an HMAC key is confirmed, and its namesake is not, while the handover %s', async (_name, home, isClosed) => {
  const fixture = await unpacked('generic-secret');
  if (isClosed) await fixture.summaryAt('target', ...CLOSE);
  expect(await fixture.summaryAt(home, ANSWER)).toMatchObject({ migrated: 1 });
  // The other state directory has to open the seal again.
  rmSync(join(fixture.dir, 'home-other'), { recursive: true, force: true });
  await fixture.replace('target', 'generic-secret');
  await fixture.summaryAt('source', 'handover-6-ask');
  const receipts = fixture.files('.receipt.txt');
  const { code, stdout, stderr } = await fixture.runAt(home, ANSWER);
  expect([code, stdout + stderr]).toEqual([5, expect.stringMatching(/target has another key with its name/)]);
  const [name = ''] = Object.keys(receipts);
  expect(fixture.files('.receipt.txt')).toEqual({ [name]: expect.stringMatching(/^keyferry-denial-v1/) });
});

test('without the pair and a record of the arrival, the plan says why a key gets no receipt', async () => {
  const fixture = await unpacked('generic-secret');
  const { warnings } = await fixture.planAt('other', ...CLOSE);
  expect(warnings.join()).toMatch(/1 key of \S+ cannot be compared on target.*: payments; run handover-7-answer first/);
  await fixture.summaryAt('target', ...CLOSE);
  expect(await fixture.planAt('other', ANSWER)).toMatchObject({
    code: 3,
    items: [{ action: 'block', reason: expect.stringMatching(/cannot be compared.* no record of its arrival/) }],
  });
});

test('the recorded fingerprint of an HMAC key is in no file of the folder', async () => {
  const fixture = await unpacked('generic-secret');
  await fixture.summaryAt('target', ANSWER);
  const home = join(fixture.dir, 'home-target', 'parcels');
  const [record = ''] = readdirSync(home).filter((name) => name.endsWith('.fingerprints.txt'));
  const value = /([0-9a-f]{64})\n$/.exec(readFileSync(join(home, record), 'utf8'))?.[1] ?? expect.fail('no record');
  expect(JSON.stringify(fixture.files(''))).not.toContain(value);
});

test.each(everyNth(2, TYPES))(
  'a playbook that does not compare a key of the type %s writes no receipt',
  async (type) => {
    const fixture = await unpacked(type);
    const playbook = readFileSync(join(fixture.dir, `${ANSWER}.yaml`), 'utf8');
    fixture.write(
      'by-name.yaml',
      playbook.replace(/ {2}- when: key.class == "private".*(?= {2}- do: parcel.confirm)/s, ''),
    );
    expect((await fixture.planAt('target', 'by-name.yaml')).items).toMatchObject([
      { action: 'block', reason: expect.stringMatching(/no receipt, because no earlier step compares its material/) },
    ]);
  },
);

test('a key that was packed without a fingerprint gets no receipt', async () => {
  const fixture = new FolderFixture();
  await fixture.generate('source', 'generic-secret');
  await fixture.open('target');
  await fixture.summaryAt('source', 'handover-2-pack', ...fixture.address, '--no-fingerprint');
  expect((await fixture.planAt('target', ...UNPACK)).items).toMatchObject([
    { action: 'block', reason: expect.stringMatching(/no receipt, because its file has no fingerprint/) },
  ]);
});

test('"verify: weak" gives no receipt to a key that cannot be compared', async () => {
  const fixture = new FolderFixture();
  await fixture.generate('source', 'aes');
  await fixture.open('target');
  await fixture.summaryAt('source', 'handover-2-pack', ...fixture.address, '--no-fingerprint');
  fixture.write('weak.yaml', `${readFileSync(join(fixture.dir, `${UNPACK[0]}.yaml`), 'utf8')}verify: weak\n`);
  expect((await fixture.planAt('target', 'weak.yaml', '-i', 'name=pair')).items).toMatchObject([
    { action: 'block', reason: expect.stringMatching(/could not be compared, so it gets no receipt/) },
  ]);
});

test.each(TYPES)('a receipt lets a key of the type %s retire, but not a newer key with its name', async (type) => {
  const fixture = await unpacked(type);
  for (const step of [STEP_1, STEP_2])
    expect(await fixture.summaryAt('source', ...step)).toMatchObject({ migrated: 1 });
  expect(await fixture.summaryAt('source', 'handover-5-accept')).toMatchObject({ migrated: 1 });
  await fixture.replace('source', type);
  const refused = [{ reason: expect.stringMatching(/the key that was packed under its name has other material/) }];
  for (const step of [['handover-5-accept'], STEP_1, STEP_2])
    expect((await fixture.planAt('source', ...step)).items).toMatchObject(refused);
  // The new key gets a file of its own, which has no receipt yet.
  await fixture.summaryAt('source', 'handover-2-pack', ...fixture.address);
  expect((await fixture.planAt('source', ...STEP_1)).items).toMatchObject([
    { reason: expect.stringMatching(/no receipt with the signature/) },
  ]);
});

test('a receipt does not count for a key that the source cannot compare with its file', async () => {
  const fixture = await unpacked('generic-secret');
  const refused = [{ reason: expect.stringMatching(/cannot be compared with its file/) }];
  expect((await fixture.planAt('other', ...STEP_1)).items).toMatchObject(refused);
  expect((await fixture.planAt('source', ...STEP_1, '--no-fingerprint')).items).toMatchObject(refused);
});

test('only one of two versions of an HMAC key is unpacked, and only this one gets a receipt', async () => {
  const fixture = await packed('generic-secret');
  const [older = ''] = Object.keys(fixture.files('.wrap'));
  await fixture.replace('source', 'generic-secret');
  await fixture.summaryAt('source', 'handover-2-pack', ...fixture.address);
  const twice = { action: 'block', reason: expect.stringMatching(/the folder has 2 versions/) };
  expect((await fixture.planAt('target', ...UNPACK)).items).toMatchObject([twice, twice]);
  expect(await fixture.summaryAt('target', ...UNPACK, '-i', `without=${older}`)).toMatchObject({ migrated: 1 });
  expect(Object.keys(fixture.files('.receipt.txt'))).toHaveLength(1);
  expect(await fixture.summaryAt('source', ...STEP_1)).toMatchObject({ migrated: 1 });
});

test.each(everyNth(2, TYPES, 1))(
  'before a handover is closed, the plan names a key of the type %s that is not there',
  async (type) => {
    const fixture = await packed(type);
    const warnings = async () => (await fixture.planAt('target', ...CLOSE)).warnings.join('\n');
    const missing = /1 key of \S+ did not arrive on target.*: payments; run handover-3-unpack first/;
    expect(await warnings()).toMatch(missing);
    await fixture.summaryAt('target', ...UNPACK);
    expect(await warnings()).not.toMatch(/payments/);
    await fixture.replace('target', type);
    expect(await warnings()).toMatch(missing);
    // The folder never came back.
    rmSync(fixture.folder, { recursive: true });
    expect(await warnings()).toMatch(/could not see whether keys in parcel still need this key pair/);
    expect(await fixture.summaryAt('target', ...CLOSE)).toMatchObject({ migrated: 2 });
  },
);
