/**
 * rotate-key: makes new material the current one. From then on, KMS encrypts with it, and decrypts old data with the
 * earlier materials. KMS cannot take this back.
 */

import type { ActionResult } from '../../../device/adapter.ts';
import { ABSENT, ambiguous, applied, done } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { afterChange, KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { object, required } from '../../../primitives/schema/shape.ts';
import { type KmsConnection, kmsAction } from '../connection.ts';
import { isDenied, isNamed } from '../errors.ts';
import { describeKey, inWords, keyIdOf } from '../locate.ts';
import { materialIdOf } from '../materials.ts';
import { replicasOf } from '../replicas.ts';
import { isPending, keyProblem, rotationOf } from '../rotation.ts';

const isCurrent = async (kms: KmsConnection, ref: KeyRef, id: string): Promise<true | undefined> =>
  materialIdOf(await describeKey(kms, ref)) === id ? true : undefined;

/** AWS documents no duration for a rotation, so a run does not wait for ever. */
const MAX_ROTATION_MS = 1_800_000;

/** Returns null if the caller may not ask, or if the service has no such operation. */
async function isRotating(kms: KmsConnection, ref: KeyRef): Promise<boolean | null> {
  try {
    const what = `see whether the ${inWords(ref.locator)} is being rotated`;
    const status = await kms.call('GetKeyRotationStatus', { KeyId: keyIdOf(kms, ref) }, what, true);
    return status.OnDemandRotationStartDate !== undefined;
  } catch (error) {
    if (isDenied(error) || (error instanceof KeyferryError && error.code === 'capability-missing')) return null;
    throw error;
  }
}

/**
 * RotateKeyOnDemand only starts the rotation, and GetKeyRotationStatus shows it until it has ended. This waits as long
 * as KMS shows it. If a rotation `hasStarted`, or the status cannot be read, it also waits for `settle-new-key`,
 * because reads can be that late. Returns `rotating` if the rotation is still in progress at the end.
 */
async function awaitRotation(
  kms: KmsConnection,
  ref: KeyRef,
  id: string,
  hasStarted: boolean,
): Promise<'rotated' | 'rotating' | 'unchanged'> {
  const look = (): Promise<true | undefined> => isCurrent(kms, ref, id);
  const start = Date.now();
  let changedAt = start;
  let isExpected = hasStarted;
  for (;;) {
    if ((await (isExpected ? kms.waitFor(look) : kms.lookRepeatedly(look))) === true) return 'rotated';
    const status = await isRotating(kms, ref);
    if (status === true) {
      if (Date.now() - start >= MAX_ROTATION_MS) return 'rotating';
      [changedAt, isExpected] = [Date.now(), true];
    } else if ((status === false && !isExpected) || Date.now() - changedAt >= (kms.settle.newKeyMs ?? 0)) {
      // The rotation may have ended just before the status was read.
      return (await look()) === true ? 'rotated' : 'unchanged';
    }
    await kms.pause();
  }
}

/** Waits until the replicas use the new material too. KMS rotates them together with their primary key. */
async function followed(kms: KmsConnection, ref: KeyRef, id: string): Promise<ActionResult> {
  const late: string[] = [];
  for (const replica of await replicasOf(kms, ref))
    if ((await awaitRotation(replica.kms, replica.ref, id, true)) !== 'rotated') late.push(replica.kms.region);
  if (late.length === 0) return done({});
  const message = `${kms.name}: the ${inWords(ref.locator)} was rotated, and its replicas in ${late.join(', ')} do not show the new material ${id} as the current one.`;
  return done({}, [{ code: 'attribute-mismatch', message }]);
}

function rethrowAsUnknown(cause: unknown): never {
  throw afterChange(cause);
}

export const rotateKey = kmsAction({
  spec: {
    name: 'rotate-key',
    summary: 'Rotate a KMS key to its new material. Old data stays readable',
    effect: 'change',
    input: object({
      key: key('The KMS key'),
      'key-material-id': required({ kind: 'string', description: 'Id of the new material, from import-new-material' }),
    }),
    outputs: {},
    deviceCalls: { DescribeKey: 2, ListKeyRotations: 1, RotateKeyOnDemand: 1 },
    pointOfNoReturn: true,
    establishes: 'service-material',
  },
  async preview(kms, { key: ref, 'key-material-id': id }) {
    if (ref === undefined || id === undefined) return [];
    return (await isCurrent(kms, ref, id)) === true
      ? [{ level: 'duplicate', reason: `the ${inWords(ref.locator)} was rotated to this material already` }]
      : [{ level: 'missing', reason: 'the rotation has not been done' }];
  },
  async perform(kms, { args: { key: ref, 'key-material-id': id } }) {
    const what = inWords(ref.locator);
    if ((await isCurrent(kms, ref, id)) === true) return await followed(kms, ref, id);
    let isLackingReplicas = false;
    // KMS may show new material only after a while.
    const problem = await kms.waitFor(async () => {
      const { metadata, materials } = await rotationOf(kms, ref);
      const material = materials.find((each) => each.KeyMaterialId === id && isPending(each));
      isLackingReplicas = material?.KeyMaterialState === 'PENDING_MULTI_REGION_IMPORT_AND_ROTATION';
      return keyProblem(metadata) ?? (material === undefined || isLackingReplicas ? undefined : 'none');
    });
    if (problem !== 'none') {
      const missing = isLackingReplicas
        ? `has a replica without the new material ${id}; import-into-replicas imports it`
        : `no longer has the new material ${id}`;
      const why = problem ?? missing;
      throw kms.fail('device-refused', `the ${what} was not rotated: it ${why}.`);
    }
    try {
      await kms.callSeen('RotateKeyOnDemand', { KeyId: keyIdOf(kms, ref) }, `rotate the ${what}`);
    } catch (error) {
      // KMS also answers so if an earlier call, whose reply was lost, has started or finished the rotation.
      if (!isNamed(error, 'KMSInvalidStateException', 'ConflictException')) throw error;
      const isRotated = (await kms.waitFor(() => isCurrent(kms, ref, id))) === true;
      if (!isRotated && (await awaitRotation(kms, ref, id, false)) === 'unchanged') throw error;
    }
    // The key has changed, so a read that fails from here on must not look like a refused rotation.
    const state = await awaitRotation(kms, ref, id, true).catch(rethrowAsUnknown);
    if (state === 'rotated') return await followed(kms, ref, id).catch(rethrowAsUnknown);
    const message =
      state === 'rotating'
        ? `${kms.name}: the rotation of the ${what} to its new material ${id} is still in progress. Run the playbook again later.`
        : `${kms.name}: the ${what} does not show its new material ${id} as the current one after the rotation.`;
    return done({}, [{ code: 'attribute-mismatch', message }]);
  },
  async reconcile(kms, { args: { key: ref, 'key-material-id': id } }) {
    const state = await awaitRotation(kms, ref, id, false);
    if (state === 'rotated') return applied(await followed(kms, ref, id));
    if (state === 'rotating') return ambiguous(`the rotation of the ${inWords(ref.locator)} is still in progress`);
    const { materials } = await rotationOf(kms, ref);
    const material = materials.find((each) => each.KeyMaterialId === id);
    if (material !== undefined && isPending(material)) return ABSENT;
    return ambiguous(`the new material ${id} of the ${inWords(ref.locator)} is neither the current one nor waiting`);
  },
});
