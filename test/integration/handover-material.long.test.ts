/** A receipt is about material. A key that was replaced under its name neither gets a receipt nor uses one. */
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { FolderSite, type SecretType } from '../support/folder-site.ts';

const UNPACK = ['handover-3-unpack', '-i', 'name=pair'] as const;
const CLOSE = ['handover-4-close', '-i', 'name=pair'] as const;
const ANSWER = 'handover-7-answer';
const TO_PARCEL = ['--device', 'target=parcel', '-i', 'prefix='] as const;
const STEP_1 = ['retire-keys-1-stop-encrypting', ...TO_PARCEL] as const;
const STEP_2 = ['retire-keys-2-stop-decrypting', ...TO_PARCEL] as const;
const TYPES = ['aes', 'generic-secret'] as const;

async function packed(type: SecretType): Promise<FolderSite> {
  const site = new FolderSite();
  await site.generate('source', type);
  await site.open('target');
  expect(await site.summaryAt('source', 'handover-2-pack', ...site.address)).toMatchObject({ migrated: 1 });
  return site;
}

async function unpacked(type: SecretType): Promise<FolderSite> {
  const site = await packed(type);
  expect(await site.summaryAt('target', ...UNPACK)).toMatchObject({ migrated: 1 });
  return site;
}

test.each([
  ['is open', 'target', false],
  ['is open, in another home folder', 'other', false],
  ['is closed', 'target', true],
])('an HMAC key is confirmed, and its namesake is not, while the handover %s', async (_name, home, isClosed) => {
  const site = await unpacked('generic-secret');
  if (isClosed) await site.summaryAt('target', ...CLOSE);
  expect(await site.summaryAt(home, ANSWER)).toMatchObject({ migrated: 1 });
  // The other home folder has to open the seal again.
  rmSync(join(site.dir, 'home-other'), { recursive: true, force: true });
  await site.replace('target', 'generic-secret');
  await site.summaryAt('source', 'handover-6-ask');
  const receipts = site.files('.receipt.txt');
  const { code, stdout, stderr } = await site.runAt(home, ANSWER);
  expect([code, stdout + stderr]).toEqual([5, expect.stringMatching(/target has another key with its name/)]);
  expect(site.files('.receipt.txt')).toEqual(receipts);
});

test('without the pair and a record of the arrival, the plan says why a key gets no receipt', async () => {
  const site = await unpacked('generic-secret');
  const { warnings } = await site.planAt('other', ...CLOSE);
  expect(warnings.join()).toMatch(/1 key of \S+ cannot be compared on target.*: payments; run handover-7-answer first/);
  await site.summaryAt('target', ...CLOSE);
  expect(await site.planAt('other', ANSWER)).toMatchObject({
    code: 3,
    items: [{ action: 'block', reason: expect.stringMatching(/cannot be compared.* no record of its arrival/) }],
  });
});

test('the recorded fingerprint of an HMAC key is in no file of the folder', async () => {
  const site = await unpacked('generic-secret');
  await site.summaryAt('target', ANSWER);
  const home = join(site.dir, 'home-target', 'parcels');
  const [record = ''] = readdirSync(home).filter((name) => name.endsWith('.fingerprints.txt'));
  const value = /([0-9a-f]{64})\n$/.exec(readFileSync(join(home, record), 'utf8'))?.[1] ?? expect.fail('no record');
  expect(JSON.stringify(site.files(''))).not.toContain(value);
});

test.each(TYPES)('a playbook that does not compare a key of the type %s writes no receipt', async (type) => {
  const site = await unpacked(type);
  const playbook = readFileSync(join(site.dir, `${ANSWER}.yaml`), 'utf8');
  site.write('by-name.yaml', playbook.replace(/ {2}- when: key.class == "private".*(?= {2}- do: parcel.confirm)/s, ''));
  expect((await site.planAt('target', 'by-name.yaml')).items).toMatchObject([
    { action: 'block', reason: expect.stringMatching(/no receipt, because no earlier step compares its material/) },
  ]);
});

test('a key that was packed without a fingerprint gets no receipt', async () => {
  const site = new FolderSite();
  await site.generate('source', 'generic-secret');
  await site.open('target');
  await site.summaryAt('source', 'handover-2-pack', ...site.address, '--no-fingerprint');
  expect((await site.planAt('target', ...UNPACK)).items).toMatchObject([
    { action: 'block', reason: expect.stringMatching(/no receipt, because its file has no fingerprint/) },
  ]);
});

test('"verify: weak" gives no receipt to a key that cannot be compared', async () => {
  const site = new FolderSite();
  await site.generate('source', 'aes');
  await site.open('target');
  await site.summaryAt('source', 'handover-2-pack', ...site.address, '--no-fingerprint');
  site.write('weak.yaml', `${readFileSync(join(site.dir, `${UNPACK[0]}.yaml`), 'utf8')}verify: weak\n`);
  expect((await site.planAt('target', 'weak.yaml', '-i', 'name=pair')).items).toMatchObject([
    { action: 'block', reason: expect.stringMatching(/could not be compared, so it gets no receipt/) },
  ]);
});

test.each(TYPES)('a receipt lets a key of the type %s retire, but not a newer key with its name', async (type) => {
  const site = await unpacked(type);
  for (const step of [STEP_1, STEP_2]) expect(await site.summaryAt('source', ...step)).toMatchObject({ migrated: 1 });
  expect(await site.summaryAt('source', 'handover-5-accept')).toMatchObject({ migrated: 1 });
  await site.replace('source', type);
  const refused = [{ reason: expect.stringMatching(/the key that was packed under its name has other material/) }];
  for (const step of [['handover-5-accept'], STEP_1, STEP_2])
    expect((await site.planAt('source', ...step)).items).toMatchObject(refused);
  // The new key gets a file of its own, which has no receipt yet.
  await site.summaryAt('source', 'handover-2-pack', ...site.address);
  expect((await site.planAt('source', ...STEP_1)).items).toMatchObject([
    { reason: expect.stringMatching(/no receipt with the signature/) },
  ]);
});

test('a receipt does not count for a key that the source cannot compare with its file', async () => {
  const site = await unpacked('generic-secret');
  const refused = [{ reason: expect.stringMatching(/cannot be compared with its file/) }];
  expect((await site.planAt('other', ...STEP_1)).items).toMatchObject(refused);
  expect((await site.planAt('source', ...STEP_1, '--no-fingerprint')).items).toMatchObject(refused);
});

test('only one of two versions of an HMAC key is unpacked, and only this one gets a receipt', async () => {
  const site = await packed('generic-secret');
  const [older = ''] = Object.keys(site.files('.wrap'));
  await site.replace('source', 'generic-secret');
  await site.summaryAt('source', 'handover-2-pack', ...site.address);
  const twice = { action: 'block', reason: expect.stringMatching(/the folder has 2 versions/) };
  expect((await site.planAt('target', ...UNPACK)).items).toMatchObject([twice, twice]);
  expect(await site.summaryAt('target', ...UNPACK, '-i', `without=${older}`)).toMatchObject({ migrated: 1 });
  expect(Object.keys(site.files('.receipt.txt'))).toHaveLength(1);
  expect(await site.summaryAt('source', ...STEP_1)).toMatchObject({ migrated: 1 });
});

test.each(TYPES)('before a handover is closed, the plan names a key of the type %s that is not there', async (type) => {
  const site = await packed(type);
  const warnings = async () => (await site.planAt('target', ...CLOSE)).warnings.join('\n');
  const missing = /1 key of \S+ did not arrive on target.*: payments; run handover-3-unpack first/;
  expect(await warnings()).toMatch(missing);
  await site.summaryAt('target', ...UNPACK);
  expect(await warnings()).not.toMatch(/payments/);
  await site.replace('target', type);
  expect(await warnings()).toMatch(missing);
  // The folder never came back.
  rmSync(site.folder, { recursive: true });
  expect(await warnings()).toMatch(/could not see whether keys in parcel still need this key pair/);
  expect(await site.summaryAt('target', ...CLOSE)).toMatchObject({ migrated: 2 });
});
