/**
 * Gives the replica of a prepared key the aliases of its primary key. Each Region has its own aliases, and applications
 * that fail over use the names that they know. A replica that somebody else has created keeps its aliases.
 */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import type { Finding } from '../../device/adapter.ts';
import { block, routineNote } from '../../device/kit/action.ts';
import { aliasTarget, awaitTarget, createAlias, missingAlias, newAliasProblems } from './aliases.ts';
import type { KmsConnection } from './connection.ts';
import { ATTEMPT_TAG } from './key-tags.ts';

type Key = Partial<KeyMetadata>;

/** Returns no aliases unless the key is a replica that keyferry has created, or will create. */
async function aliasesToCopy(kms: KmsConnection, key: Key): Promise<readonly string[]> {
  const { KeyId: id = '', Arn: arn, MultiRegionConfiguration: relations } = key;
  const region = relations?.MultiRegionKeyType === 'REPLICA' ? relations.PrimaryKey?.Region : undefined;
  if (region === undefined) return [];
  if (arn !== undefined && (await kms.catalog.ofId(id))?.tags[ATTEMPT_TAG] === undefined) return [];
  const { catalog } = await kms.inRegion(region);
  return (await catalog.aliases(id)).flatMap(({ AliasName: name }) => name ?? []).sort();
}

const taken = (kms: KmsConnection, alias: string, holder: string | undefined): string =>
  `${alias} of its primary key points to the key ${holder} in ${kms.region}; remove that alias from one of the two keys`;

export async function previewReplicaAliases(kms: KmsConnection, key: Key): Promise<readonly Finding[]> {
  const findings: Finding[] = [];
  for (const alias of await aliasesToCopy(kms, key)) {
    const target = await aliasTarget(kms, alias);
    if (target === null)
      findings.push(
        ...newAliasProblems(alias),
        key.Arn === undefined ? routineNote(`gets ${alias}`) : missingAlias(alias),
      );
    else if (target.KeyId !== key.KeyId) findings.push(block(taken(kms, alias, target.KeyId)));
  }
  return findings;
}

/** It can be repeated, and never moves an alias. AWS KMS deletes these aliases together with the replica. */
export async function copyAliases(kms: KmsConnection, key: KeyMetadata): Promise<void> {
  const id = key.KeyId ?? '';
  for (const alias of await aliasesToCopy(kms, key)) {
    if ((await aliasTarget(kms, alias))?.KeyId === id) continue;
    const { heldBy } = await createAlias(kms, alias, id);
    if (heldBy !== null) throw kms.fail('device-refused', `${taken(kms, alias, heldBy)}.`);
    await awaitTarget(kms, alias, id);
  }
}
