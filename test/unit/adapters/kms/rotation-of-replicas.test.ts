/**
 * Tests the rotation of a multi-Region key with two replicas: simulated Regions of one account that share a state
 * folder.
 */
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { ActionResult, KeyDevice } from '../../../../src/device/adapter.ts';
import { type PlaceValues, placeValues } from '../../../../src/device/services/place-values.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import type { PublicKey } from '../../../../src/primitives/keys/public-key.ts';
import { caught } from '../../../support/kms/kms-device-errors.ts';
import {
  create,
  createdKey,
  importCall,
  importInto,
  openKms,
  sourceKey,
  wrapLikeSource,
} from '../../../support/kms/kms-device-fixtures.ts';
import { type Answer, aKmsService } from '../../../support/kms/kms-service-client.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const REGIONS = ['eu-west-1', 'eu-central-1', 'eu-north-1'] as const;
const [IRELAND, FRANKFURT, STOCKHOLM] = REGIONS;
const KEPT = sourceKey({ label: '2027-payments-1', id: 'ab01' });
const MECHANISM = 'rsa-oaep-sha256';
const FIRST = randomBytes(32);
const SECOND = randomBytes(32);
let state = '';
let key: KeyRef;
let device: KeyDevice;
const devices: KeyDevice[] = [];

async function open(region: string, ...faults: readonly object[]): Promise<KeyDevice> {
  const opened = await openKms({ state, region, faults });
  devices.push(opened);
  return opened;
}

beforeEach(async () => {
  state = temporaryFolder();
  device = await open(IRELAND);
  key = await createdKey(device, { 'multi-region': true });
  await importInto(device, key, FIRST);
  for (const region of [FRANKFURT, STOCKHOLM]) {
    const there = await open(region);
    const { outputs } = await create(there, 'replicate-key', { key, like: sourceKey() });
    await importInto(there, outputs.key as KeyRef, FIRST);
  }
});
afterEach(async () => {
  for (const opened of devices.splice(0)) await opened.close();
  rmSync(state, { recursive: true });
});

/** Calls the simulated service of a Region as another program would. */
async function inKms(region: string, operation: string, input: Answer = {}): Promise<Answer> {
  const kms = await aKmsService({ stateDir: state, region, clock: Date.now });
  return await kms.call(operation, { KeyId: key.locator.id, ...input }).finally(() => kms.service.close());
}

/** The state of the newest material in each Region. */
const newest = async (): Promise<string[]> =>
  await Promise.all(
    REGIONS.map(async (region) => {
      const { Rotations } = await inKms(region, 'ListKeyRotations', { IncludeKeyMaterial: 'ALL_KEY_MATERIAL' });
      const { KeyMaterialState, ImportState } = Rotations.at(-1);
      return `${Rotations.length} ${KeyMaterialState} ${ImportState}`;
    }),
  );

async function importIntoPrimary(by = device): Promise<{ readonly id: unknown; readonly material: unknown }> {
  const call = await importCall(by, key, SECOND, { more: { like: KEPT } });
  const { outputs } = await by.perform({ ...call, action: 'import-new-material' });
  return { id: outputs.key_material_id, material: outputs.material };
}

async function replicaCall(by: KeyDevice, id: unknown) {
  const common = { key, 'key-material-id': id };
  const { outputs } = await by.perform({ action: 'get-replica-parameters', args: { ...common, mechanism: MECHANISM } });
  const publicKeys = Object.entries((outputs.public_keys as PlaceValues<PublicKey>).values);
  const wrapped = publicKeys.map(([region, pem]) => [region, wrapLikeSource(pem, MECHANISM, SECOND)] as const);
  const args = { ...common, parameters: outputs.parameters, 'wrapped-keys': placeValues(wrapped) };
  return { regions: publicKeys.map(([region]) => region), call: { action: 'import-into-replicas', args } };
}

const rotate = (by: KeyDevice, id: unknown): Promise<ActionResult> =>
  by.perform({ action: 'rotate-key', args: { key, 'key-material-id': id } });

const planned = async (action: string, by = device, ref = key): Promise<string> => {
  const [findings = []] = await by.preview(action, [{ key: ref }], null);
  return findings.map(({ level, reason }) => `${level}: ${reason}`).join('\n');
};

it('rotates the keys of all Regions together, after each replica has the new material', async () => {
  expect(await planned('import-new-material')).toMatch(/^note: 25 of 25 rotations on demand are left/);
  expect(await planned('get-replica-parameters')).toBe(
    'note: is rotated together with its replicas in eu-central-1, eu-north-1',
  );
  const { id } = await importIntoPrimary();
  expect((await caught(rotate(device, id))).message).toMatch(
    /has a replica without the new material .*import-into-replicas/,
  );
  const { call, regions } = await replicaCall(device, id);
  expect(regions.sort()).toEqual([FRANKFURT, STOCKHOLM]);
  expect(await device.perform(call)).toEqual({ outputs: {}, violations: [] });
  expect(await newest()).toEqual(Array(3).fill('2 PENDING_ROTATION IMPORTED'));
  expect(await rotate(device, id)).toEqual({ outputs: {}, violations: [] });
  expect(await newest()).toEqual(Array(3).fill('2 CURRENT IMPORTED'));
});

it('after a lost reply, imports only into the Regions that lack the material', async () => {
  // The first import reaches the primary key, the second one a replica.
  const disturbed = await open(IRELAND);
  const { id } = await importIntoPrimary(disturbed);
  const losing = await open(IRELAND, { operation: 'ImportKeyMaterial', kind: 'lose-reply', nth: 1 });
  const { call } = await replicaCall(losing, id);
  expect(await caught(losing.perform(call))).toMatchObject({ outcome: 'unknown' });
  expect(await device.reconcile(call, null)).toEqual({ state: 'absent' });
  const rest = await replicaCall(device, id);
  expect(rest.regions).toHaveLength(1);
  await device.perform(rest.call);
  expect(await device.reconcile(call, null)).toMatchObject({ state: 'done' });
  expect((await replicaCall(device, id)).regions).toEqual([]);
});

it('deletes new material in all Regions', async () => {
  const { id, material } = await importIntoPrimary();
  await device.perform((await replicaCall(device, id)).call);
  const deletion = { action: 'delete-new-material', args: { material } };
  expect(await device.reconcile(deletion, null)).toEqual({ state: 'absent' });
  await device.perform(deletion);
  expect(await newest()).toEqual(Array(3).fill('1 CURRENT IMPORTED'));
  expect(await device.reconcile(deletion, null)).toMatchObject({ state: 'done' });
});

it('never deletes material that the keys were rotated to', async () => {
  const { id, material } = await importIntoPrimary();
  await device.perform((await replicaCall(device, id)).call);
  await rotate(device, id);
  const error = await caught(device.perform({ action: 'delete-new-material', args: { material } }));
  expect(error.message).toMatch(/stays: the KMS key uses it/);
  expect(await newest()).toEqual(Array(3).fill('2 CURRENT IMPORTED'));
});

it('the plan blocks a key whose replica cannot get the material, and says what helps', async () => {
  await inKms(FRANKFURT, 'DisableKey');
  const { CurrentKeyMaterialId: KeyMaterialId } = (await inKms(STOCKHOLM, 'DescribeKey')).KeyMetadata;
  await inKms(STOCKHOLM, 'DeleteImportedKeyMaterial', { KeyMaterialId });
  const [disabled, empty] = (await planned('get-replica-parameters')).split('\n');
  expect(disabled).toMatch(
    /^block: its replica in eu-central-1 is disabled\. Enable it: aws kms enable-key --region eu-central-1/,
  );
  expect(empty).toMatch(
    /^block: its replica in eu-north-1 lacks earlier material \([0-9a-f]{8}\)\. .*keyferry run kms-reimport/,
  );
  const denied = await open(IRELAND, { operation: 'ListKeyRotations', kind: 'access-denied' });
  expect(await planned('get-replica-parameters', denied)).toMatch(
    /^block: its replica in eu-central-1 cannot be checked: .* in eu-central-1: .*kms:ListKeyRotations/,
  );
});

it('a new replica of a rotated key works only after all materials are imported', async () => {
  const { id } = await importIntoPrimary();
  await device.perform((await replicaCall(device, id)).call);
  await rotate(device, id);
  const there = await open('eu-south-1');
  const [findings = []] = await there.preview('replicate-key', [{ key, like: sourceKey() }], null);
  expect(findings[0]).toMatchObject({
    level: 'block',
    reason: expect.stringMatching(/a replica needs all its 2 materials.*replicate-key .*--replica-region eu-south-1/),
  });
  await inKms(IRELAND, 'ReplicateKey', { ReplicaRegion: 'eu-south-1' });
  const replica = { ...key, locator: { ...key.locator, serial: key.locator.serial.replace(IRELAND, 'eu-south-1') } };
  const check = { action: 'check-usable', args: { key: replica, 'if-complete': true } };
  await importInto(there, replica, FIRST);
  expect((await there.perform(check)).outputs).toEqual({
    method: 'not usable yet: 1 more to import',
    strength: 'none',
  });
  expect(await planned('get-replica-parameters')).toMatch(
    /replica in eu-south-1 lacks earlier material \([0-9a-f]{8}, HSM key ab01 2027-payments-1 on SIM1\)/,
  );
  await importInto(there, replica, SECOND, { more: { like: KEPT } });
  expect((await there.perform(check)).outputs).toMatchObject({ method: 'functional' });
});

it('the plan never rotates a replica directly', async () => {
  const replica = { ...key, locator: { ...key.locator, serial: key.locator.serial.replace(IRELAND, FRANKFURT) } };
  expect(await planned('import-new-material', await open(FRANKFURT), replica)).toMatch(
    /^block: the KMS key .* is a replica, and KMS rotates it together with its primary key; choose a device in eu-west-1/,
  );
});
