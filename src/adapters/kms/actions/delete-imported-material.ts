/**
 * delete-imported-material: deletes the material of a KMS key. The key cannot be used until the same material is
 * imported again, which is possible as long as the source still has it.
 */

import { ABSENT, applied, done } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { changes } from '../../../device/kit/predictions.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { kmsAction } from '../connection.ts';
import { describeKey, inWords } from '../locate.ts';
import { deleteMaterial } from '../materials.ts';

export const deleteImportedMaterial = kmsAction({
  spec: {
    name: 'delete-imported-material',
    summary: 'Delete the imported material of a KMS key',
    predict: ({ key: ref }) => [changes('key', ref, 'Delete its material')],
    effect: 'destroy',
    input: object({ key: key('The KMS key') }),
    outputs: {},
    deviceCalls: { DescribeKey: 1, DeleteImportedKeyMaterial: 1 },
  },
  async perform(kms, { args: { key: ref } }) {
    const what = inWords(ref.locator);
    const metadata = await describeKey(kms, ref);
    const { Origin: origin } = metadata;
    if (origin !== 'EXTERNAL') {
      throw kms.fail(
        'capability-missing',
        `the ${what} has no imported material (origin ${origin}); it was left alone.`,
      );
    }
    await deleteMaterial(kms, ref, metadata);
    return done({});
  },
  async reconcile(kms, { args: { key: ref } }) {
    const isDeleted = await kms.lookRepeatedly(async () =>
      (await describeKey(kms, ref)).KeyState === 'PendingImport' ? true : undefined,
    );
    return isDeleted === undefined ? ABSENT : applied(done({}));
  },
});
