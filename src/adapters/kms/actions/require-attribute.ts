/** require-attribute: checks an attribute of a KMS key. It follows from the spec, usage and origin of the key. */
import { requireAttributeBy } from '../../../device/kit/require-attribute.ts';
import type { KmsConnection } from '../connection.ts';
import { recordOf } from '../key-model.ts';
import { describeKey, inWords } from '../locate.ts';

export const requireAttribute = requireAttributeBy<KmsConnection>({
  device: 'AWS KMS',
  deviceCalls: { DescribeKey: 1 },
  inWords,
  look: async (kms, ref, name) => ({ value: recordOf(kms.serial, await describeKey(kms, ref), {}).attributes[name] }),
});
