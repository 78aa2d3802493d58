/** write-public-key for AWS KMS. */
import { writePublicKeyBy } from '../../../device/kit/successors/write-public-key.ts';
import type { KmsConnection } from '../connection.ts';
import { publicKeyOf } from '../fingerprints.ts';
import { describeKey, inWords } from '../locate.ts';

export const writePublicKey = writePublicKeyBy<KmsConnection>(async (kms, ref) => {
  const { KeyId = '' } = await describeKey(kms, ref);
  return await publicKeyOf(kms, KeyId, `read the public key of the ${inWords(ref.locator)}`);
});
