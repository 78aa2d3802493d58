/**
 * rotate-key: makes new material the current one. From then on, KMS encrypts with it, and decrypts old data with the
 * earlier materials. KMS cannot take this back.
 */
import type { KeyRef } from '../../../keys/key-record.ts';
import { object, required } from '../../../schema/shape.ts';
import { ABSENT, ambiguous, applied, done } from '../../actions/action.ts';
import { key } from '../../actions/arguments.ts';
import type { ActionResult } from '../../adapter.ts';
import { type KmsConnection, kmsAction } from '../connection.ts';
import { isNamed } from '../errors.ts';
import { describeKey, inWords, keyIdOf } from '../locate.ts';
import { materialIdOf } from '../materials.ts';
import { replicasOf } from '../replicas.ts';
import { isPending, keyProblem, rotationOf } from '../rotation.ts';

const isCurrent = async (kms: KmsConnection, ref: KeyRef, id: string): Promise<true | undefined> =>
  materialIdOf(await describeKey(kms, ref)) === id ? true : undefined;

/** Waits until the replicas use the new material too. KMS rotates them together with their primary key. */
async function followed(kms: KmsConnection, ref: KeyRef, id: string): Promise<ActionResult> {
  const late: string[] = [];
  for (const replica of await replicasOf(kms, ref))
    if ((await replica.kms.waitFor(() => isCurrent(replica.kms, replica.ref, id))) !== true)
      late.push(replica.kms.region);
  if (late.length === 0) return done({});
  const message = `${kms.name}: the ${inWords(ref.locator)} was rotated, and its replicas in ${late.join(', ')} do not show the new material ${id} as the current one.`;
  return done({}, [{ code: 'attribute-mismatch', message }]);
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
      // KMS also answers so if an earlier call, whose reply was lost, has rotated the key in the meantime.
      if (!isNamed(error, 'KMSInvalidStateException') || (await kms.waitFor(() => isCurrent(kms, ref, id))) !== true)
        throw error;
    }
    if ((await kms.waitFor(() => isCurrent(kms, ref, id))) === true) return await followed(kms, ref, id);
    const message = `${kms.name}: the ${what} does not show its new material ${id} as the current one after the rotation.`;
    return done({}, [{ code: 'attribute-mismatch', message }]);
  },
  async reconcile(kms, { args: { key: ref, 'key-material-id': id } }) {
    if ((await kms.lookRepeatedly(() => isCurrent(kms, ref, id))) === true)
      return applied(await followed(kms, ref, id));
    const { materials } = await rotationOf(kms, ref);
    const material = materials.find((each) => each.KeyMaterialId === id);
    if (material !== undefined && isPending(material)) return ABSENT;
    return ambiguous(`the new material ${id} of the ${inWords(ref.locator)} is neither the current one nor waiting`);
  },
});
