/**
 * confirm-material and confirm-clear-material: prove that a KMS key holds the material of its source. They import the
 * source key again. KMS compares the imported material with the material of the key. It refuses different material, and
 * the key stays as it is. refuse-other-material tests that the service really refuses.
 */

import type { ActionResult } from '../../../device/adapter.ts';
import { ABSENT, done } from '../../../device/kit/action.ts';
import { artifact, key, optionalArtifact, permanent } from '../../../device/kit/arguments.ts';
import { leavesNothing } from '../../../device/kit/predictions.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { isWrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { object, optional } from '../../../primitives/schema/shape.ts';
import { type KmsConnection, kmsAction } from '../connection.ts';
import { refuseDisabled } from '../disabled-keys.ts';
import { isNamed } from '../errors.ts';
import { currentExpiry } from '../expiry.ts';
import { checkImport, type Import, sameMaterial, sendImport } from '../import-call.ts';
import { isImportParameters } from '../import-parameters.ts';
import { hasMaterial } from '../key-model.ts';
import { describeKey, inWords } from '../locate.ts';
import { materialIdOf, materialNamed, materialsOf } from '../materials.ts';
import { CLEAR_FIELDS, wrapClearMaterial } from './import-clear-material.ts';
import { checkControl, isRefusedMaterial, type RefusedMaterial } from './refuse-other-material.ts';

async function confirm(
  kms: KmsConnection,
  repeatedImport: Import,
  options: { readonly control: RefusedMaterial | undefined; readonly materialId?: string | undefined },
): Promise<ActionResult> {
  const { ref } = repeatedImport;
  const { control, materialId = ref.earlierMaterial } = options;
  const ready = await kms.waitFor(async () => {
    const metadata = await describeKey(kms, ref);
    return hasMaterial(metadata) ? metadata : undefined;
  });
  const what = inWords(ref.locator);
  // Without material there is nothing to compare, and this import would be the first one.
  if (ready === undefined) throw kms.fail('device-refused', `the ${what} has no material to compare with.`);
  refuseDisabled(kms, ref, ready);
  const [current = ready] = materialId === undefined ? await materialsOf(kms, ready) : [];
  const material = materialId === undefined ? current : await materialNamed(kms, ready, materialId);
  if (material === undefined) throw kms.fail('device-refused', `the ${what} has no material ${materialId}.`);
  const id = materialIdOf(material);
  try {
    const { KeyMaterialId: importedId } = await sendImport(
      kms,
      repeatedImport,
      currentExpiry(material),
      sameMaterial(material),
    );
    if (importedId !== undefined && id !== '' && importedId !== id) {
      throw kms.fail(
        'verification-failed',
        `the ${what} accepted the material as ${importedId}, not as its own material ${id}.`,
        {
          outcome: 'applied',
        },
      );
    }
  } catch (error) {
    if (!isNamed(error, 'IncorrectKeyMaterialException')) throw error;
    throw new KeyferryError(
      'verification-failed',
      `${kms.name}: the ${what} does not have the same material as the source.`,
      {
        device: kms.name,
        operation: 'ImportKeyMaterial',
        outcome: 'not-applied',
        native: { name: 'IncorrectKeyMaterialException' },
        cause: error,
      },
    );
  }
  // A service that accepts any material also accepts the right one, so its answer proves nothing.
  if (!kms.isComparing(control !== undefined))
    return done({ method: 'same-material re-import without control', strength: 'none' });
  return done({ method: 'same-material re-import', strength: 'strong' });
}

const PROOF = {
  effect: 'change',
  outputs: {
    method: permanent('string', 'same-material re-import'),
    strength: permanent('string', 'strong. none if the service is not AWS and may accept any material'),
  },
  role: { kind: 'prove', method: 'method', strength: 'strength' },
} as const;

const CONTROL = optionalArtifact(isRefusedMaterial, 'The result of refuse-other-material for this key');

/**
 * Without an answer, the import has proven nothing, so it counts as not done. It can be repeated, because it changes
 * nothing.
 */
const reconcile = async () => ABSENT;

export const confirmMaterial = kmsAction({
  spec: {
    ...PROOF,
    name: 'confirm-material',
    summary: 'Prove that a KMS key has the same material as the source key, by importing it again',
    predict: leavesNothing,
    input: object({
      key: key('The KMS key'),
      'wrapped-key': artifact(isWrappedKey, 'The source key, wrapped again'),
      parameters: artifact(isImportParameters, 'A new import token from get-import-parameters'),
      control: CONTROL,
      'key-material-id': optional({
        kind: 'string',
        description:
          'Id of the material to compare with. By default, this is the current material of the key, or an earlier one that the run has just imported again',
      }),
    }),
    deviceCalls: { DescribeKey: 1, ImportKeyMaterial: 1 },
  },
  async perform(kms, { args }) {
    const { key: ref, parameters, control, 'wrapped-key': wrapped, 'key-material-id': materialId } = args;
    const repeatedImport = { ref, parameters, wrapped };
    checkControl(kms, control, ref);
    checkImport(kms, repeatedImport);
    return await confirm(kms, repeatedImport, { control, materialId });
  },
  reconcile,
});

export const confirmClearMaterial = kmsAction({
  spec: {
    ...PROOF,
    name: 'confirm-clear-material',
    summary: 'Prove that a KMS key has the same material as this computer, by importing it again',
    predict: leavesNothing,
    exposes: 'plaintext',
    input: object({ key: key('The KMS key'), ...CLEAR_FIELDS, control: CONTROL }),
    deviceCalls: { DescribeKey: 2, ImportKeyMaterial: 1 },
  },
  async perform(kms, { args }) {
    checkControl(kms, args.control, args.key);
    return await confirm(kms, await wrapClearMaterial(kms, args), { control: args.control });
  },
  reconcile,
});
