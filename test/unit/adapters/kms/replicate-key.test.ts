/**
 * replicate-key on two simulated Regions of one account. Faults are planned on the device of the replica, which also
 * calls the Region of the primary key.
 */
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { create, createdKey, importInto, openKms, sourceKey } from '../../../support/kms/kms-device-fixtures.ts';
import { aKmsService } from '../../../support/kms/kms-service-client.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const IRELAND = 'eu-west-1';
const FRANKFURT = 'eu-central-1';
const MATERIAL = randomBytes(32);
const like = sourceKey();
let state = '';
const devices: KeyDevice[] = [];

beforeEach(() => {
  state = temporaryFolder();
});
afterEach(async () => {
  for (const device of devices.splice(0)) await device.close();
  rmSync(state, { recursive: true });
});

async function open(region: string, ...faults: readonly object[]): Promise<KeyDevice> {
  const device = await openKms({ state, region, faults });
  devices.push(device);
  return device;
}

async function primary(): Promise<KeyRef> {
  const device = await open(IRELAND);
  const key = await createdKey(device, { 'multi-region': 'yes' });
  await importInto(device, key, MATERIAL);
  return key;
}

const replicas = async (): Promise<readonly string[]> => {
  const kms = await aKmsService({ stateDir: state, region: FRANKFURT, clock: Date.now });
  try {
    const { Keys } = await kms.call('ListKeys');
    const described = Keys.map(({ KeyId }: { KeyId: string }) => kms.call('DescribeKey', { KeyId }));
    return (await Promise.all(described)).map(({ KeyMetadata: { KeyId, KeyState } }) => `${KeyId} ${KeyState}`);
  } finally {
    await kms.service.close();
  }
};

const failure = (work: Promise<unknown>): Promise<unknown> =>
  work.then(
    () => null,
    (error: unknown) => error,
  );

const preview = async (device: KeyDevice, args: Readonly<Record<string, unknown>>) =>
  (await device.preview('replicate-key', [args], null))[0]
    ?.map(({ level, reason }) => `${level}: ${reason}`)
    .join('; ');

it('creates an empty replica, which takes the material of the primary key and no other', async () => {
  const key = await primary();
  const device = await open(FRANKFURT);
  expect(await preview(device, { key, like })).toMatch(
    /^note: gets a replica in eu-central-1; note: a KMS key costs money/,
  );
  const { outputs, violations } = await create(device, 'replicate-key', { key, like });
  const replica = outputs.key as KeyRef;
  expect(violations).toEqual([]);
  expect(replica.locator).toMatchObject({ id: key.locator.id, serial: `aws:123456789012:${FRANKFURT}` });
  await expect(importInto(device, replica, randomBytes(32))).rejects.toMatchObject({ outcome: 'not-applied' });
  expect((await importInto(device, replica, MATERIAL)).violations).toEqual([]);
  expect(await replicas()).toEqual([`${key.locator.id} Enabled`]);
  expect(await preview(device, { key, like })).toMatch(/^duplicate: account has the replica/);
  expect((await device.expect({ action: 'replicate-key', args: { key, like } }, null)).already).toEqual(replica);
});

it.each([
  ['lose-reply', 'done'],
  ['drop-before', 'absent'],
])('reconciles a ReplicateKey call after the fault %s', async (kind, reconciled) => {
  const key = await primary();
  const device = await open(FRANKFURT, { operation: 'ReplicateKey', kind, nth: 1 });
  const call = { action: 'replicate-key', args: { key, like } };
  const { expectation } = await device.expect(call, null);
  expect(await failure(device.perform({ ...call, expectation }))).toMatchObject({ outcome: 'unknown' });
  const answer = await device.reconcile({ ...call, expectation }, null);
  expect(answer.state).toBe(reconciled);
  // A rollback does not know the primary key, because no step has created it.
  expect(await device.reconcile({ ...call, args: { like }, expectation }, null)).toEqual(answer);
  if (reconciled === 'absent') await create(device, 'replicate-key', call.args);
  expect(await replicas()).toEqual([`${key.locator.id} PendingImport`]);
});

it('repeats a call whose replica appeared too late, and keeps the only replica', async () => {
  const key = await primary();
  const lost = { operation: 'ReplicateKey', nth: 1 };
  const device = await open(FRANKFURT, { ...lost, kind: 'lose-reply' }, { ...lost, kind: 'stale', ms: 700 });
  const call = { action: 'replicate-key', args: { key, like } };
  const first = await device.expect(call, null);
  expect(await failure(device.perform({ ...call, expectation: first.expectation }))).toMatchObject({
    outcome: 'unknown',
  });
  expect((await device.reconcile({ ...call, expectation: first.expectation }, null)).state).toBe('absent');
  const second = await device.expect(call, null);
  expect(second.already).toBeNull();
  await new Promise((resolve) => setTimeout(resolve, 700));
  const { outputs } = await device.perform({ ...call, expectation: second.expectation });
  expect(await device.reconcile({ ...call, expectation: second.expectation }, null)).toMatchObject({ outputs });
  // Otherwise, the end of the run would delete the replica as a left-over of the first call.
  expect((await device.reconcile({ ...call, expectation: first.expectation }, null)).state).toBe('absent');
  expect(await replicas()).toEqual([`${key.locator.id} PendingImport`]);
});

it('takes back a replica that an earlier run gave up', async () => {
  const key = await primary();
  const device = await open(FRANKFURT);
  const { outputs } = await create(device, 'replicate-key', { key, like });
  const undo = { key: outputs.key, 'given-up': true, 'delete-material': true };
  await device.perform({ action: 'schedule-deletion', args: undo });
  expect(await replicas()).toEqual([`${key.locator.id} PendingDeletion`]);
  expect(await preview(device, { key, like })).toMatch(/^note: takes back the replica .* which an earlier run gave up/);
  const again = await create(device, 'replicate-key', { key, like });
  expect(again.outputs.key).toEqual(outputs.key);
  await importInto(device, again.outputs.key as KeyRef, MATERIAL);
  expect(await replicas()).toEqual([`${key.locator.id} Enabled`]);
});

it('deletes a replica again that could not be taken back completely', async () => {
  const key = await primary();
  const first = await open(FRANKFURT);
  const { outputs } = await create(first, 'replicate-key', { key, like });
  await first.perform({ action: 'schedule-deletion', args: { key: outputs.key, 'given-up': true } });
  const device = await open(FRANKFURT, { operation: 'UntagResource', kind: 'access-denied' });
  const call = { action: 'replicate-key', args: { key, like } };
  const { expectation } = await device.expect(call, null);
  expect(await failure(device.perform({ ...call, expectation }))).toMatchObject({
    code: 'permission-missing',
    outcome: 'unknown',
  });
  expect(await device.reconcile({ ...call, expectation }, null)).toMatchObject({ state: 'done', outputs });
  await device.perform({ action: 'schedule-deletion', args: { key: outputs.key, 'given-up': true } });
  expect(await replicas()).toEqual([`${key.locator.id} PendingDeletion`]);
});

it('leaves alone a replica that somebody else created in the meantime, or took out of use', async () => {
  const key = await primary();
  const device = await open(FRANKFURT);
  const call = { action: 'replicate-key', args: { key, like } };
  const { expectation } = await device.expect(call, null);
  const ireland = await aKmsService({ stateDir: state, clock: Date.now });
  await ireland.call('ReplicateKey', { KeyId: key.locator.id, ReplicaRegion: FRANKFURT });
  await ireland.service.close();
  expect(await failure(device.perform({ ...call, expectation }))).toMatchObject({
    code: 'device-refused',
    outcome: 'not-applied',
  });
  const { already } = await device.expect(call, null);
  await device.perform({ action: 'schedule-deletion', args: { key: already } });
  expect(await preview(device, call.args)).toMatch(
    /^block: .* will be deleted\. Cancel its deletion and enable it: aws kms/,
  );
  await expect(device.expect(call, null)).rejects.toMatchObject({ code: 'device-refused' });
});

it('the plan blocks keys that cannot have a replica here', async () => {
  const key = await primary();
  const ireland = await open(IRELAND);
  const frankfurt = await open(FRANKFURT);
  const single = await createdKey(ireland, { like: sourceKey({ label: 'single' }) });
  const empty = await createdKey(ireland, { like: sourceKey({ label: 'empty' }), 'multi-region': true });
  expect(await preview(ireland, { key })).toMatch(/^block: .* is in eu-west-1 itself/);
  expect(await preview(await open('cn-north-1'), { key })).toMatch(/^block: .* another partition/);
  expect(await preview(frankfurt, { key: single })).toMatch(/^block: .* can never have replicas, because .*$/);
  expect(await preview(frankfurt, { key: empty })).toMatch(/^block: .* is in the state PendingImport/);
  expect(await preview(frankfurt, { key, users: 'joe' })).toMatch(/^block: "joe" is not the ARN of a principal/);
  expect(await preview(frankfurt, {})).toBe('block: say with key: which primary key to replicate');
  const { outputs } = await create(frankfurt, 'replicate-key', { key, like });
  expect(await preview(await open('eu-north-1'), { key: outputs.key })).toMatch(
    /replicate its primary key in eu-west-1/,
  );
});
