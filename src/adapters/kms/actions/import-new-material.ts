/**
 * import-new-material: gives a KMS key new material, which waits until rotate-key makes it the current one. Until then,
 * KMS does not use it, and delete-new-material takes it back.
 */

import type { ActionResult, Finding } from '../../../device/adapter.ts';
import { ABSENT, ambiguous, applied, block, blocks, done, note } from '../../../device/kit/action.ts';
import { artifact, key } from '../../../device/kit/arguments.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { isWrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { type KmsConnection, kmsAction } from '../connection.ts';
import { isDenied, isNamed } from '../errors.ts';
import { expiresOn, expiryInWords, parseExpiry } from '../expiry.ts';
import { checkImport, sendImport } from '../import-call.ts';
import { isImportParameters } from '../import-parameters.ts';
import { isPendingDeletion } from '../key-model.ts';
import { describeKey, inWords } from '../locate.ts';
import {
  isPending,
  keptIn,
  materialFrom,
  materialsInWords,
  type Rotation,
  rotationOf,
  rotationProblem,
  rotationsLeft,
} from '../rotation.ts';
import { newMaterialOf } from './delete-new-material.ts';
import { IMPORT_FIELDS } from './import-key-material.ts';

const result = (ref: KeyRef, id = ''): ActionResult => done({ key_material_id: id, material: newMaterialOf(ref, id) });

/**
 * Says in the plan that an earlier run has already imported this material. Returns null if KMS does not have it yet.
 */
function earlierImport(ref: KeyRef, hsmKey: KeyRef, { materials }: Rotation): Finding | null {
  const material = materialFrom(materials, hsmKey);
  if (material === undefined) return null;
  const { outputs } = result(ref, material.KeyMaterialId);
  if (isPending(material)) return { level: 'missing', reason: 'its new material waits for the rotation', outputs };
  return material.KeyMaterialState === 'CURRENT'
    ? { level: 'duplicate', reason: 'its new material is the current one already', outputs }
    : block(
        `the ${inWords(ref.locator)} was rotated to this material before, and KMS never returns to earlier material`,
      );
}

/** Returns null if the caller may not list the materials. */
async function readRotation(kms: KmsConnection, ref: KeyRef): Promise<Rotation | null> {
  try {
    return await rotationOf(kms, ref);
  } catch (error) {
    if (isDenied(error)) return null;
    throw error;
  }
}

const findMaterial = (kms: KmsConnection, ref: KeyRef, hsmKey: KeyRef) =>
  kms.lookRepeatedly(async () => materialFrom((await rotationOf(kms, ref)).materials, hsmKey));

export const importNewMaterial = kmsAction({
  spec: {
    name: 'import-new-material',
    summary: 'Import new key material, which the KMS key does not use before it is rotated',
    effect: 'change',
    input: object({
      key: key('The symmetric KMS key to rotate'),
      like: key('The HSM key that keeps the new material'),
      'wrapped-key': artifact(isWrappedKey, 'The HSM key, wrapped under the public key from get-import-parameters'),
      parameters: artifact(isImportParameters, 'The import token from get-import-parameters'),
      expires: IMPORT_FIELDS.expires,
    }),
    outputs: {
      key_material_id: { type: 'string', lifetime: 'permanent', description: 'Id of the new material, for rotate-key' },
      material: { type: 'map', lifetime: 'permanent', description: 'The new material, for delete-new-material' },
    },
    deviceCalls: { DescribeKey: 1, ListKeyRotations: 2, ImportKeyMaterial: 1 },
    undo: [{ action: 'delete-new-material', argument: 'material', output: 'material' }],
  },
  async preview(kms, { key: ref, like, expires }) {
    const expiry = parseExpiry(expires);
    if (ref === undefined) return [];
    const rotation = await readRotation(kms, ref);
    if (rotation === null) return [block('its materials are not known: allow the caller kms:ListKeyRotations')];
    const earlier = like === undefined ? null : earlierImport(ref, like, rotation);
    if (earlier !== null) return [earlier];
    const problem = rotationProblem(rotation);
    if (problem !== null) return blocks(`the ${inWords(ref.locator)} ${problem}`);
    const left = rotationsLeft(rotation.materials);
    return [
      note(`${left} of 25 rotations on demand are left, and this run uses one`),
      note(`materials now: ${materialsInWords(rotation.materials)}; expiry of the new one: ${expiryInWords(expiry)}`),
      ...(like === undefined ? [] : [{ level: 'missing', reason: 'its new material is not imported yet' } as const]),
    ];
  },
  async perform(kms, { args }) {
    const { key: ref, like, expires } = args;
    const request = { ref, parameters: args.parameters, wrapped: args['wrapped-key'] };
    checkImport(kms, request);
    const rotation = await rotationOf(kms, ref);
    const earlier = materialFrom(rotation.materials, like);
    if (earlier !== undefined) return result(ref, earlier.KeyMaterialId);
    const problem = rotationProblem(rotation);
    if (problem !== null)
      throw kms.fail('device-refused', `nothing was imported: the ${inWords(ref.locator)} ${problem}.`);
    try {
      const extra = { ImportType: 'NEW_KEY_MATERIAL', KeyMaterialDescription: keptIn(like) } as const;
      const { KeyMaterialId: id } = await sendImport(kms, request, expiresOn(parseExpiry(expires)), extra);
      return result(ref, id);
    } catch (error) {
      // KMS also answers so if an earlier call, whose reply was lost, has imported this material, and KMS has not shown
      // it until now.
      const arrived = isNamed(error, 'KMSInvalidStateException') ? await findMaterial(kms, ref, like) : undefined;
      if (arrived === undefined) throw error;
      return result(ref, arrived.KeyMaterialId);
    }
  },
  async reconcile(kms, { args: { key: ref, like } }) {
    if (isPendingDeletion(await describeKey(kms, ref)))
      return ambiguous(`the ${inWords(ref.locator)} is pending deletion`);
    const material = await findMaterial(kms, ref, like);
    return material === undefined ? ABSENT : applied(result(ref, material.KeyMaterialId));
  },
});
