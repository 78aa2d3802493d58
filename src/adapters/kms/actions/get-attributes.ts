/** get-attributes: reads the attributes that keys of all devices have. describe-key reads what only KMS has. */
import { getAttributesBy } from '../../../device/kit/get-attributes.ts';
import type { KmsConnection } from '../connection.ts';
import { recordOf } from '../key-model.ts';
import { describeKey } from '../locate.ts';

export const getAttributes = getAttributesBy<KmsConnection>({
  deviceCalls: { DescribeKey: 1, ListResourceTags: 1 },
  async read(kms, ref) {
    const metadata = await describeKey(kms, ref);
    return recordOf(kms.serial, metadata, await kms.catalog.tagsOf(metadata.KeyId ?? ''));
  },
});
