/**
 * The part of create-key for a source key whose row names a prepared key. The step reports that key as one that exists
 * already. So no run counts it among its own objects, and no undo, clean-up or rollback can delete it.
 */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import type { Finding, Forecast } from '../../../device/adapter.ts';
import { block, blocksOnError, note } from '../../../device/kit/action.ts';
import type { Difference } from '../../../device/properties/differences.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import type { KmsConnection } from '../connection.ts';
import { creationProblems, readCreation } from '../creation.ts';
import { earlierCopies } from '../earlier-copies.ts';
import { hasMaterial } from '../key-model.ts';
import { sourceDigest } from '../key-tags.ts';
import { refOf } from '../locate.ts';
import { useDifferences } from '../planned-uses.ts';
import {
  findPreparedKey,
  type PreparedArguments,
  unknownMaterialFindings,
  whyUnfit,
  withChoicesOf,
} from '../prepared-keys.ts';
import { deniedTrials } from './check-usable.ts';
import { differenceNotes } from './new-key.ts';

/** The key goes by the label of its source in messages, as a key that keyferry has created does. */
function outputsOf(kms: KmsConnection, metadata: KeyMetadata, like: KeyRef): { key: KeyRef; arn: string } {
  const formerLabel = like.recordedKey?.id === metadata.KeyId ? like.recordedKey?.formerLabel : undefined;
  return { key: refOf(kms, metadata, formerLabel ?? like.locator.label), arn: metadata.Arn ?? '' };
}

export function previewPrepared(
  kms: KmsConnection,
  given: PreparedArguments,
  salt: Uint8Array | null,
): Promise<readonly Finding[]> {
  return blocksOnError(async () => {
    const metadata = await findPreparedKey(kms, given.like.preparedKey);
    if (typeof metadata === 'string') return [block(metadata)];
    const args = withChoicesOf(metadata, given);
    const { problems, notes, blockCause } = creationProblems(kms, args);
    if (problems.length > 0) return problems.map((problem) => ({ ...block(problem), ...blockCause }));
    const obstacle = whyUnfit(kms, metadata, args);
    if (obstacle !== null) return [block(obstacle)];
    const material = await unknownMaterialFindings(kms, metadata, args, salt);
    if (material.some(({ level }) => level === 'block')) return material;
    // Nobody can take the import back, so a permission that the run needs after it must be there before.
    const denied = hasMaterial(metadata) ? [] : await deniedTrials(kms, metadata);
    if (denied.length > 0)
      return [
        block(
          `keyferry could not prove its kms-key ${metadata.KeyId} after the import; allow the caller ${denied.join(' and ')} on that key`,
        ),
      ];
    const reason = `${kms.name} has its prepared key ${metadata.KeyId}`;
    const wayToAnother = 'to import it, name another KMS key in its cell under kms-key';
    return [
      { level: 'duplicate', reason, wayToAnother, outputs: outputsOf(kms, metadata, args.like) },
      ...material,
      ...notes.map(note),
      ...(await differenceNotes(kms, metadata, readCreation(kms, args))),
      ...(hasMaterial(metadata) ? [] : await secondCopyNotes(kms, metadata, args.like)),
    ];
  });
}

async function secondCopyNotes(kms: KmsConnection, { KeyId }: KeyMetadata, like: KeyRef): Promise<readonly Finding[]> {
  const copies = await earlierCopies(kms, sourceDigest(like), like.recordedKey);
  return copies
    .filter(({ metadata, state }) => state === 'usable' && metadata.KeyId !== KeyId)
    .map(({ metadata }) =>
      note(
        `its kms-key gets a second copy: the KMS key ${metadata.KeyId} has the first one, which keeps its aliases, and which its data may still need`,
      ),
    );
}

export async function differencesOfPrepared(
  kms: KmsConnection,
  args: PreparedArguments,
): Promise<readonly Difference[]> {
  const metadata = await findPreparedKey(kms, args.like.preparedKey);
  if (typeof metadata === 'string' || hasMaterial(metadata)) return [];
  return useDifferences(args.like, 'copy', readCreation(kms, withChoicesOf(metadata, args)));
}

/** The key may have its material from an earlier process of this run. AWS KMS refuses any other material by itself. */
export async function expectPrepared(
  kms: KmsConnection,
  args: PreparedArguments,
): Promise<Pick<Forecast, 'already' | 'outputs'>> {
  const metadata = await findPreparedKey(kms, args.like.preparedKey);
  const obstacle = typeof metadata === 'string' ? metadata : whyUnfit(kms, metadata, args);
  if (typeof metadata === 'string' || obstacle !== null)
    throw kms.fail('device-refused', `nothing was imported, because ${obstacle}.`);
  const outputs = outputsOf(kms, metadata, args.like);
  return { already: outputs.key, outputs };
}
