/** Multi-Region keys: two simulated Regions of one account that share a state folder. */
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { afterEach, expect, it } from 'vitest';
import {
  type Answer,
  aKey,
  aKmsService,
  anExternalKey,
  base64,
  importInput,
  type KmsUnderTest,
  START_MS,
  stateOf,
} from '../../../support/kms/kms-service-client.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const DAY_MS = 86_400_000;
const IRELAND = 'eu-west-1';
const FRANKFURT = 'eu-central-1';
const cleanUps: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

async function twoRegions(): Promise<readonly [ireland: KmsUnderTest, frankfurt: KmsUnderTest]> {
  const stateDir = temporaryFolder();
  cleanUps.push(() => rmSync(stateDir, { recursive: true }));
  const services = [await aKmsService({ stateDir }), await aKmsService({ stateDir, region: FRANKFURT })] as const;
  for (const { service } of services) cleanUps.push(() => service.close());
  return services;
}

const replicate = (kms: KmsUnderTest, KeyId: string, more: Answer = {}): Promise<Answer> =>
  kms.call('ReplicateKey', { KeyId, ReplicaRegion: FRANKFURT, ...more });

async function importedPrimary(kms: KmsUnderTest, material: Uint8Array, more: Answer = {}): Promise<string> {
  const KeyId = await anExternalKey(kms, { MultiRegion: true, ...more });
  await kms.call('ImportKeyMaterial', await importInput(kms, KeyId, material));
  return KeyId;
}

const REPLICA = { more: { ImportType: 'EXISTING_KEY_MATERIAL' } };

it('a replica has the id of its primary key, and everything else of its own', async () => {
  const [ireland, frankfurt] = await twoRegions();
  const KeyId = await aKey(ireland, { MultiRegion: true, Description: 'the first' });
  const Tags = [{ TagKey: 'team', TagValue: 'payments' }];
  const { ReplicaKeyMetadata: created, ReplicaTags } = await replicate(ireland, KeyId, { Tags });
  expect([created.KeyState, ReplicaTags]).toEqual(['Creating', Tags]);
  const arnIn = (region: string) => `arn:aws:kms:${region}:123456789012:key/${KeyId}`;
  const relations = {
    PrimaryKey: { Arn: arnIn(IRELAND), Region: IRELAND },
    ReplicaKeys: [{ Arn: arnIn(FRANKFURT), Region: FRANKFURT }],
  };
  for (const [kms, MultiRegionKeyType, region] of [
    [ireland, 'PRIMARY', IRELAND],
    [frankfurt, 'REPLICA', FRANKFURT],
  ] as const) {
    const { KeyMetadata } = await kms.call('DescribeKey', { KeyId });
    expect(KeyMetadata).toMatchObject({ Arn: arnIn(region), KeyState: 'Enabled', MultiRegion: true });
    expect(KeyMetadata.MultiRegionConfiguration).toEqual({ MultiRegionKeyType, ...relations });
  }
  expect((await frankfurt.call('DescribeKey', { KeyId })).KeyMetadata.Description).toBe('');
  const { CiphertextBlob } = await ireland.call('Encrypt', { KeyId, Plaintext: base64(Buffer.from('hello')) });
  expect((await frankfurt.call('Decrypt', { CiphertextBlob })).Plaintext).toBe(base64(Buffer.from('hello')));
});

it('a replica with imported material accepts only that of its primary key, as existing material', async () => {
  const [ireland, frankfurt] = await twoRegions();
  const material = randomBytes(32);
  const KeyId = await importedPrimary(ireland, material);
  await replicate(ireland, KeyId);
  const { KeyMetadata } = await frankfurt.call('DescribeKey', { KeyId });
  expect(KeyMetadata).toMatchObject({ KeyState: 'PendingImport', Enabled: false });
  const primary = (await ireland.call('DescribeKey', { KeyId })).KeyMetadata;
  expect(KeyMetadata.CurrentKeyMaterialId).toBe(primary.CurrentKeyMaterialId);

  const bring = async (bytes: Uint8Array, options = {}) =>
    frankfurt.refusal('ImportKeyMaterial', await importInput(frankfurt, KeyId, bytes, options));
  expect(await bring(material)).toBe('UnsupportedOperationException');
  expect(await bring(material, { more: { ImportType: 'NEW_KEY_MATERIAL' } })).toBe('UnsupportedOperationException');
  expect(await bring(randomBytes(32), REPLICA)).toBe('IncorrectKeyMaterialException');
  expect(await stateOf(frankfurt, KeyId)).toBe('PendingImport');
  expect(await bring(material, REPLICA)).toBe('none');
  expect(await stateOf(frankfurt, KeyId)).toBe('Enabled');
  const { CiphertextBlob } = await frankfurt.call('Encrypt', { KeyId, Plaintext: 'aGVsbG8=' });
  expect((await ireland.call('Decrypt', { CiphertextBlob })).Plaintext).toBe('aGVsbG8=');
  // The expiry of each key is its own, and a renewal needs no import type.
  expect(await bring(material)).toBe('none');
});

it('an HMAC replica takes the material of its primary key without an import type', async () => {
  const [ireland, frankfurt] = await twoRegions();
  const material = randomBytes(32);
  const hmac = { KeySpec: 'HMAC_256', KeyUsage: 'GENERATE_VERIFY_MAC' };
  const KeyId = await importedPrimary(ireland, material, hmac);
  await replicate(ireland, KeyId);
  const other = await importInput(frankfurt, KeyId, randomBytes(32));
  expect(await frankfurt.refusal('ImportKeyMaterial', other)).toBe('IncorrectKeyMaterialException');
  await frankfurt.call('ImportKeyMaterial', await importInput(frankfurt, KeyId, material));
  expect(await stateOf(frankfurt, KeyId)).toBe('Enabled');
});

it('refuses what AWS KMS refuses', async () => {
  const [ireland, frankfurt] = await twoRegions();
  const refused = (kms: KmsUnderTest, KeyId: string, ReplicaRegion = FRANKFURT) =>
    kms.refusalText('ReplicateKey', { KeyId, ReplicaRegion });
  expect(await refused(ireland, await aKey(ireland))).toMatch(/^Unsupported.*not a multi-Region key/);
  expect(await refused(ireland, await anExternalKey(ireland, { MultiRegion: true }))).toMatch(/pending import/);
  const KeyId = await aKey(ireland, { MultiRegion: true });
  expect(await refused(ireland, KeyId, IRELAND)).toMatch(/^AlreadyExists/);
  expect(await refused(ireland, KeyId, 'cn-north-1')).toMatch(/^Unsupported.*partition/);
  await ireland.call('DisableKey', { KeyId });
  expect(await refused(ireland, KeyId)).toMatch(/^DisabledException/);
  await ireland.call('EnableKey', { KeyId });
  await replicate(ireland, KeyId);
  expect(await refused(ireland, KeyId)).toMatch(/^AlreadyExists/);
  expect(await refused(frankfurt, KeyId, 'eu-north-1')).toMatch(/^Unsupported.*Only a primary key/);
  expect(await frankfurt.refusal('RotateKeyOnDemand', { KeyId })).toBe('UnsupportedOperationException');
  expect(await ireland.refusalText('UpdatePrimaryRegion', { KeyId, PrimaryRegion: FRANKFURT })).toMatch(
    /not simulated/,
  );
});

const materials = async (kms: KmsUnderTest, KeyId: string): Promise<string[]> =>
  (await kms.call('ListKeyRotations', { KeyId, IncludeKeyMaterial: 'ALL_KEY_MATERIAL' })).Rotations.map((one: Answer) =>
    `${one.KeyMaterialState} ${one.ImportState ?? ''} ${one.KeyMaterialDescription ?? ''}`.trim(),
  );

it('related keys rotate together, after each replica got the new material', async () => {
  const [ireland, frankfurt] = await twoRegions();
  const [first, second] = [randomBytes(32), randomBytes(32)];
  const KeyId = await importedPrimary(ireland, first);
  await replicate(ireland, KeyId);
  await frankfurt.call('ImportKeyMaterial', await importInput(frankfurt, KeyId, first, REPLICA));
  const { CiphertextBlob: old } = await ireland.call('Encrypt', { KeyId, Plaintext: 'b2xk' });

  const more = { ImportType: 'NEW_KEY_MATERIAL', KeyMaterialDescription: 'second' };
  const { KeyMaterialId: id } = await ireland.call(
    'ImportKeyMaterial',
    await importInput(ireland, KeyId, second, { more }),
  );
  const waiting = 'PENDING_MULTI_REGION_IMPORT_AND_ROTATION';
  expect(await materials(ireland, KeyId)).toEqual(['CURRENT IMPORTED', `${waiting} IMPORTED second`]);
  expect(await materials(frankfurt, KeyId)).toEqual(['CURRENT IMPORTED', `${waiting} PENDING_IMPORT second`]);
  expect(await stateOf(frankfurt, KeyId)).toBe('Enabled');
  expect(await ireland.refusal('RotateKeyOnDemand', { KeyId })).toBe('KMSInvalidStateException');

  await frankfurt.call('ImportKeyMaterial', await importInput(frankfurt, KeyId, second, REPLICA));
  expect(await materials(ireland, KeyId)).toEqual(['CURRENT IMPORTED', 'PENDING_ROTATION IMPORTED second']);
  await ireland.call('RotateKeyOnDemand', { KeyId });
  expect(await materials(frankfurt, KeyId)).toEqual(['NON_CURRENT IMPORTED', 'CURRENT IMPORTED second']);
  const { CiphertextBlob } = await ireland.call('Encrypt', { KeyId, Plaintext: 'bmV3' });
  expect(await frankfurt.call('Decrypt', { CiphertextBlob })).toMatchObject({ KeyMaterialId: id, Plaintext: 'bmV3' });
  expect((await frankfurt.call('Decrypt', { CiphertextBlob: old })).Plaintext).toBe('b2xk');

  // Material that is in use belongs to each key alone.
  await ireland.call('DeleteImportedKeyMaterial', { KeyId, KeyMaterialId: id });
  expect([await stateOf(ireland, KeyId), await stateOf(frankfurt, KeyId)]).toEqual(['PendingImport', 'Enabled']);
});

it('new material of a primary key is deleted in all Regions', async () => {
  const [ireland, frankfurt] = await twoRegions();
  const [first, second] = [randomBytes(32), randomBytes(32)];
  const KeyId = await importedPrimary(ireland, first);
  await replicate(ireland, KeyId);
  await frankfurt.call('ImportKeyMaterial', await importInput(frankfurt, KeyId, first, REPLICA));
  const add = async (): Promise<string> => {
    const input = await importInput(ireland, KeyId, second, { more: { ImportType: 'NEW_KEY_MATERIAL' } });
    return (await ireland.call('ImportKeyMaterial', input)).KeyMaterialId;
  };
  const KeyMaterialId = await add();
  await frankfurt.call('ImportKeyMaterial', await importInput(frankfurt, KeyId, second, REPLICA));
  await ireland.call('DeleteImportedKeyMaterial', { KeyId, KeyMaterialId });
  expect(await materials(frankfurt, KeyId)).toEqual(['CURRENT IMPORTED']);
  // The same material again: the replica does not have its old copy any more.
  await add();
  expect((await materials(frankfurt, KeyId))[1]).toBe('PENDING_MULTI_REGION_IMPORT_AND_ROTATION PENDING_IMPORT');
});

it('replicas get material that KMS has generated', async () => {
  const [ireland, frankfurt] = await twoRegions();
  const KeyId = await aKey(ireland, { MultiRegion: true });
  await replicate(ireland, KeyId);
  await ireland.call('RotateKeyOnDemand', { KeyId });
  const { CiphertextBlob } = await ireland.call('Encrypt', { KeyId, Plaintext: 'bmV3' });
  expect((await frankfurt.call('Decrypt', { CiphertextBlob })).Plaintext).toBe('bmV3');
});

it('a primary key is deleted only after its replicas', async () => {
  const [ireland, frankfurt] = await twoRegions();
  const KeyId = await aKey(ireland, { MultiRegion: true });
  await replicate(ireland, KeyId);
  const scheduled = await ireland.call('ScheduleKeyDeletion', { KeyId, PendingWindowInDays: 7 });
  expect([scheduled.KeyState, scheduled.DeletionDate]).toEqual(['PendingReplicaDeletion', undefined]);
  const at = (day: number) => {
    for (const { clock } of [ireland, frankfurt]) clock.nowMs = START_MS + day * DAY_MS;
  };
  at(30);
  const waiting = (await ireland.call('DescribeKey', { KeyId })).KeyMetadata;
  expect(waiting).toMatchObject({ KeyState: 'PendingReplicaDeletion', PendingDeletionWindowInDays: 7 });
  await frankfurt.call('ScheduleKeyDeletion', { KeyId, PendingWindowInDays: 7 });
  at(38);
  expect(await stateOf(ireland, KeyId)).toBe('PendingDeletion');
  expect(await frankfurt.refusal('DescribeKey', { KeyId })).toBe('NotFoundException');
  at(46);
  expect(await ireland.refusal('DescribeKey', { KeyId })).toBe('NotFoundException');
});

it('a service answers requests that are signed for another Region of its state folder', async () => {
  const [ireland] = await twoRegions();
  const KeyId = await aKey(ireland, { MultiRegion: true });
  await replicate(ireland, KeyId);
  const { body } = await ireland.service.respond({
    method: 'POST',
    path: '/',
    headers: {
      'x-amz-target': 'TrentService.DescribeKey',
      'content-type': 'application/x-amz-json-1.1',
      authorization: `AWS4-HMAC-SHA256 Credential=EXAMPLE/20260101/${FRANKFURT}/kms/aws4_request`,
    },
    body: Buffer.from(JSON.stringify({ KeyId })),
  });
  expect(JSON.parse(Buffer.from(body).toString()).KeyMetadata.Arn).toContain(`:${FRANKFURT}:`);
});
