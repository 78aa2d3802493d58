/**
 * find-key: finds the KMS key that an alias points to, for playbooks that use existing keys. Aliases are the only
 * unique names in KMS; several keys can have the same label or tag. A generation finds its KMS key by its own id.
 */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import type { Finding } from '../../../device/adapter.ts';
import { block, done, note } from '../../../device/kit/action.ts';
import { generationId, mayBeGeneration } from '../../../device/services/generation.ts';
import { type KeyRef, type Locator, labelHex, labelText, renamed } from '../../../primitives/keys/key-record.ts';
import { object, required } from '../../../primitives/schema/shape.ts';
import { findTarget } from '../aliases.ts';
import { type KmsConnection, kmsAction } from '../connection.ts';
import { isCopyOf } from '../earlier-copies.ts';
import { isDenied } from '../errors.ts';
import type { CatalogEntry } from '../key-catalog.ts';
import { importableSpec, isPendingDeletion, labelOf, locatorOf } from '../key-model.ts';
import { SOURCE_TAG } from '../key-tags.ts';
import { refOf } from '../locate.ts';
import { findPreparedKey } from '../prepared-keys.ts';
import { specMismatch } from '../routes.ts';
import { aliasShape, earlierAliasesIn, earlierAliasField, likeField } from './arguments.ts';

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
async function lookUpAlias(
  kms: KmsConnection,
  alias: string,
  earlier: readonly string[],
): Promise<readonly [string, KeyMetadata | null]> {
  for (const each of [alias, ...earlier]) {
    const metadata = await findTarget(kms, each);
    if (metadata !== null) return [each, metadata];
  }
  return [alias, null];
}

/** A multi-Region key was rotated in the Region that had the primary key at that time. */
function hasGeneration(kms: KmsConnection, { metadata, tags }: CatalogEntry, { id, label }: Locator): boolean {
  const { PrimaryKey = {}, ReplicaKeys = [] } = metadata.MultiRegionConfiguration ?? {};
  const text = labelText(label) ?? '';
  // If a list of keys gave the KMS key a new label for the rotation, the label of the generation ends with it.
  const endings = [...text.matchAll(/-/g)].map(({ index }) => labelHex(text.slice(index + 1)));
  const labels = [labelOf(metadata, tags), ...endings];
  return [PrimaryKey, ...ReplicaKeys].some(({ Region = kms.region }) => {
    const serial = kms.serial.replace(kms.region, Region);
    return labels.some((each) => generationId(locatorOf(serial, metadata, each), text) === id);
  });
}

/**
 * Like `lookUpAlias`. A prepared key needs no alias. A generation is named after the label of its KMS key, and the
 * alias of that key may have another name. So the key for which `like` was generated counts first, unless the alias has
 * the whole label of `like`.
 */
async function lookUp(
  kms: KmsConnection,
  alias: string,
  earlier: readonly string[],
  like: KeyRef | undefined,
): ReturnType<typeof lookUpAlias> {
  if (like?.preparedKey !== undefined) {
    const prepared = await findPreparedKey(kms, like.preparedKey);
    return [`its kms-key ${like.preparedKey}`, typeof prepared === 'string' ? null : prepared];
  }
  const byAlias = await lookUpAlias(kms, alias, earlier);
  if (like === undefined || !mayBeGeneration(like.locator)) return byAlias;
  if (alias.endsWith(labelText(renamed(like).locator.label) ?? '')) return byAlias;

  const isOwner = (entry: CatalogEntry): boolean => hasGeneration(kms, entry, like.locator);
  const [, metadata] = byAlias;
  if (metadata !== null) {
    const tags = await kms.catalog.tagsOf(metadata.KeyId ?? '');
    if (isCopyOf(like, { metadata, tags }) || isOwner({ metadata, tags })) return byAlias;
  }

  const entries = await kms.catalog.all().catch((error: unknown) => {
    // An existing alias needs no permission to list the keys. KMS refuses the material of another key.
    if (metadata === null || !isDenied(error)) throw error;
    return [];
  });
  const owner = entries.find(isOwner);
  const current = owner ? await kms.describe(owner.metadata.KeyId ?? '') : null;
  return current === null ? byAlias : ['the id of the generation', current];
}

export const findKey = kmsAction({
  spec: {
    name: 'find-key',
    summary: 'Find the one key that an alias points to',
    effect: 'read',
    input: object({ alias: required(aliasShape), 'earlier-alias': earlierAliasField, like: likeField }),
    outputs: { key: { type: 'key', lifetime: 'permanent', description: 'The KMS key' } },
    followsTies: true,
    deviceCalls: { DescribeKey: 1, ListResourceTags: 1 },
  },
  async preview(kms, { like, ...args }) {
    if (args.alias === undefined) return [];
    const [alias, metadata] = await lookUp(kms, args.alias, earlierAliasesIn({ ...args, like }), like);
    if (metadata === null) return [block(`${alias} does not exist in ${kms.region}`)];
    const problem = objection(kms.region, metadata, alias, like);
    if (problem !== null) return [block(problem)];
    const tags = await kms.catalog.tagsOf(metadata.KeyId ?? '');
    const outputs = { key: refOf(kms, metadata, labelOf(metadata, tags)) };
    const existing: Finding = { level: 'duplicate', reason: `${alias} points to the key ${metadata.KeyId}`, outputs };
    const isOther = like !== undefined && tags[SOURCE_TAG] !== undefined && !isCopyOf(like, { metadata, tags });
    return isOther
      ? [
          existing,
          note(`the key ${metadata.KeyId} was created from a source key with another name, place or check value`),
        ]
      : [existing];
  },
  async perform(kms, { args: { like, ...args } }) {
    const [alias, metadata] = await lookUp(kms, args.alias, earlierAliasesIn({ ...args, like }), like);
    if (metadata === null) throw kms.fail('key-not-found', `${alias} does not exist in ${kms.region}.`);
    const problem = objection(kms.region, metadata, alias, like);
    if (problem !== null) throw kms.fail('capability-missing', `${problem}; it was left alone.`);
    return done({ key: refOf(kms, metadata, labelOf(metadata, await kms.catalog.tagsOf(metadata.KeyId ?? ''))) });
  },
});
