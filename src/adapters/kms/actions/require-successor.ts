/** require-successor: finds the enabled KMS key that runs have made the copy or successor of an old key. */
import { inParallel } from '../../../device/in-parallel.ts';
import { successorAction } from '../../../device/kit/require-successor.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import type { KmsConnection } from '../connection.ts';
import { earlierCopies, earlierSuccessors } from '../earlier-copies.ts';
import { labelOf } from '../key-model.ts';
import { sourceDigest } from '../key-tags.ts';
import { refOf } from '../locate.ts';

const PARALLEL_READS = 8;

async function copyOf(kms: KmsConnection, old: KeyRef): Promise<KeyRef | null> {
  const [imported] = await earlierCopies(kms, sourceDigest(old), old.recordedKey);
  const [copy] = imported?.state === 'usable' ? [imported] : await earlierSuccessors(kms, old);
  if (copy?.state !== 'usable') return null;
  const { metadata } = copy;
  return refOf(kms, metadata, labelOf(metadata, await kms.catalog.tagsOf(metadata.KeyId ?? '')));
}

export const requireSuccessor = successorAction<KmsConnection>({
  serial: (kms) => kms.serial,
  successors: (kms, old) => inParallel(old, PARALLEL_READS, (key) => copyOf(kms, key)),
});
