/**
 * find-key: finds the KMS key that an alias points to, for playbooks that use existing keys. Aliases are the only
 * unique names in KMS; several keys can have the same label or tag.
 */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import type { Finding } from '../../../device/adapter.ts';
import { block, done, note } from '../../../device/kit/action.ts';
import type { KeyRef } from '../../../keys/key-record.ts';
import { object, required } from '../../../schema/shape.ts';
import { findTarget } from '../aliases.ts';
import { type KmsConnection, kmsAction } from '../connection.ts';
import { importableSpec, isPendingDeletion, labelOf } from '../key-model.ts';
import { SOURCE_TAG, sourceDigest } from '../key-tags.ts';
import { refOf } from '../locate.ts';
import { specMismatch } from '../routes.ts';
import { aliasShape, earlierAliasField, earlierAliasIn, likeField } from './arguments.ts';

/** Returns null if the key can receive material, and if the type and size of the source key fit it. */
function objection(region: string, metadata: KeyMetadata, alias: string, like: KeyRef | undefined): string | null {
  const which = `${alias} points to the key ${metadata.KeyId}`;
  if (metadata.KeyManager === 'AWS') return `${which}, which AWS manages`;
  if (metadata.Origin !== 'EXTERNAL') {
    return `${which}, whose material was not imported (origin ${metadata.Origin})`;
  }
  if (isPendingDeletion(metadata)) return `${which}, which is pending deletion`;
  if (like === undefined) return null;
  const spec = importableSpec(metadata.KeySpec);
  if (spec === undefined) return `${which}, a ${metadata.KeySpec} key, which is not documented for import`;
  const problem = specMismatch(spec, like, region);
  return problem === null ? null : `${which}: ${problem}`;
}

/** Returns the alias that counts, and its key. The key is null if neither alias exists. */
async function lookUp(
  kms: KmsConnection,
  alias: string,
  earlier: string | undefined,
): Promise<readonly [string, KeyMetadata | null]> {
  const metadata = await findTarget(kms, alias);
  if (metadata !== null || earlier === undefined) return [alias, metadata];
  const earlierKey = await findTarget(kms, earlier);
  return earlierKey === null ? [alias, null] : [earlier, earlierKey];
}

export const findKey = kmsAction({
  spec: {
    name: 'find-key',
    summary: 'Find the one key that an alias points to',
    effect: 'read',
    input: object({ alias: required(aliasShape), 'earlier-alias': earlierAliasField, like: likeField }),
    outputs: { key: { type: 'key', lifetime: 'permanent', description: 'The KMS key' } },
    deviceCalls: { DescribeKey: 1, ListResourceTags: 1 },
  },
  async preview(kms, { like, ...args }) {
    if (args.alias === undefined) return [];
    const [alias, metadata] = await lookUp(kms, args.alias, earlierAliasIn(args));
    if (metadata === null) return [block(`${alias} does not exist in ${kms.region}`)];
    const problem = objection(kms.region, metadata, alias, like);
    if (problem !== null) return [block(problem)];
    const tags = await kms.catalog.tagsOf(metadata.KeyId ?? '');
    const outputs = { key: refOf(kms, metadata, labelOf(metadata, tags)) };
    const existing: Finding = { level: 'duplicate', reason: `${alias} points to the key ${metadata.KeyId}`, outputs };
    const isOther = like !== undefined && tags[SOURCE_TAG] !== undefined && tags[SOURCE_TAG] !== sourceDigest(like);
    return isOther
      ? [
          existing,
          note(`the key ${metadata.KeyId} was created from a source key with another name, place or check value`),
        ]
      : [existing];
  },
  async perform(kms, { args: { like, ...args } }) {
    const [alias, metadata] = await lookUp(kms, args.alias, earlierAliasIn(args));
    if (metadata === null) throw kms.fail('key-not-found', `${alias} does not exist in ${kms.region}.`);
    const problem = objection(kms.region, metadata, alias, like);
    if (problem !== null) throw kms.fail('capability-missing', `${problem}; it was left alone.`);
    return done({ key: refOf(kms, metadata, labelOf(metadata, await kms.catalog.tagsOf(metadata.KeyId ?? ''))) });
  },
});
