/**
 * Reads what KMS knows about each key besides its type: aliases, tags, description, policy and state. For rehearsals.
 * Changes nothing.
 */

import type { KeyMetadata } from '@aws-sdk/client-kms';
import { inParallel } from '../../device/in-parallel.ts';
import type { KmsKeySurroundings, Surroundings } from '../../device/twin.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { KmsConnection } from './connection.ts';
import { isDenied } from './errors.ts';
import { isPendingDeletion } from './key-model.ts';

/** Without the aliases of keys that AWS manages, because a rehearsal has no such keys. */
export async function surroundingsOf(kms: KmsConnection): Promise<Surroundings> {
  const aliases = new Map<string, string[]>();
  for (const { AliasName: name, TargetKeyId: id } of await kms.catalog.aliases())
    if (name !== undefined && id !== undefined) addTo(aliases, id, name);
  const kmsKeys: KmsKeySurroundings[] = [];
  for await (const page of kms.catalog.everyKey()) {
    const keys = await inParallel(page, kms.parallel, async ({ metadata, tags }) => {
      const { KeyId: id = '', Description: description = '', MultiRegion: isMultiRegion = false } = metadata;
      const deletionMs = metadata.DeletionDate?.getTime() ?? null;
      const policy = await policyOf(kms, id);
      const state = stateOf(metadata);
      return { id, description, tags, aliases: aliases.get(id) ?? [], policy, isMultiRegion, state, deletionMs };
    });
    kmsKeys.push(...keys);
  }
  const closed = kmsKeys.filter(({ policy }) => policy === null).length;
  const unread = `The policies of ${closed} of ${kmsKeys.length} keys could not be read, so these keys have the default policy.`;
  return { kmsKeys, ...(closed === 0 ? {} : { unread: [unread] }) };
}

function stateOf(metadata: KeyMetadata): KmsKeySurroundings['state'] {
  if (isPendingDeletion(metadata)) return 'pending-deletion';
  if (metadata.KeyState === 'PendingImport') return 'without-material';
  return metadata.KeyState === 'Disabled' ? 'disabled' : 'enabled';
}

/** Null if the caller may not read the policy, or if the service has none. */
async function policyOf(kms: KmsConnection, id: string): Promise<string | null> {
  try {
    const what = `read the policy of the key ${id}`;
    return (await kms.call('GetKeyPolicy', { KeyId: id }, what, true)).Policy ?? null;
  } catch (error) {
    if (isDenied(error) || (error instanceof KeyferryError && error.code === 'capability-missing')) return null;
    throw error;
  }
}
