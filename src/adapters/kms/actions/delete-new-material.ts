/**
 * delete-new-material: takes back import-new-material, as long as the KMS key was not rotated to the new material. It
 * also deletes the material that import-into-replicas gave to the replicas.
 */

import { ABSENT, applied, done } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { object, required } from '../../../primitives/schema/shape.ts';
import { kmsAction } from '../connection.ts';
import { isPendingDeletion } from '../key-model.ts';
import { describeKey, inWords } from '../locate.ts';
import { deleteMaterial } from '../materials.ts';
import { type RemoteReplica, replicasOf } from '../replicas.ts';
import { hasImported, isPending, isWaiting, rotationOf } from '../rotation.ts';

const newMaterial = object({
  object: required({ kind: 'string' }),
  key: key('The KMS key'),
  id: required({ kind: 'string' }),
});

/** The journal stores this, so it is plain data without the record of the key. */
export const newMaterialOf = ({ kind, device, locator }: KeyRef, id: string) => ({
  object: `new material ${id.slice(0, 8)} of the ${inWords(locator)}`,
  key: { kind, device, locator },
  id,
});

export const deleteNewMaterial = kmsAction({
  spec: {
    name: 'delete-new-material',
    summary: 'Delete new key material to which the KMS key was not rotated yet',
    effect: 'destroy',
    input: object({
      material: required({ ...newMaterial, description: 'The output material of import-new-material' }),
    }),
    outputs: {},
    deviceCalls: { DescribeKey: 1, ListKeyRotations: 1, DeleteImportedKeyMaterial: 1 },
  },
  async perform(kms, { args: { material } }) {
    let isThere = false;
    // KMS may show an older state for a while. Material that is in use must never be deleted, so one read that shows
    // this is enough.
    const use = await kms.lookRepeatedly(async () => {
      const { metadata, materials } = await rotationOf(kms, material.key);
      if (isPendingDeletion(metadata)) return 'is pending deletion';
      const entry = materials.find(({ KeyMaterialId: id }) => id === material.id);
      isThere ||= entry !== undefined && isPending(entry);
      return entry === undefined || isWaiting(entry) ? undefined : 'uses it';
    });
    if (use !== undefined) throw kms.fail('device-refused', `the ${material.object} stays: the KMS key ${use}.`);
    const remove = async (at: RemoteReplica): Promise<void> =>
      await deleteMaterial(at.kms, at.ref, {
        ...(await describeKey(at.kms, at.ref)),
        CurrentKeyMaterialId: material.id,
      });
    // In this order, nobody can rotate the key in between: KMS refuses this while a replica lacks the material.
    for (const replica of await replicasOf(kms, material.key)) {
      const { materials } = await rotationOf(replica.kms, replica.ref);
      if (materials.some((each) => each.KeyMaterialId === material.id && isPending(each))) await remove(replica);
    }
    if (isThere) await remove({ kms, ref: material.key });
    return done({});
  },
  async reconcile(kms, { args: { material } }) {
    const isDeleted = await kms.lookRepeatedly(async () => {
      const { metadata, materials } = await rotationOf(kms, material.key);
      const isThere = materials.some((each) => each.KeyMaterialId === material.id && isPending(each));
      return isThere || isPendingDeletion(metadata) ? undefined : true;
    });
    if (isDeleted !== true) return ABSENT;
    for (const replica of await replicasOf(kms, material.key))
      if (await hasImported(replica, material.id)) return ABSENT;
    return applied(done({}));
  },
});
