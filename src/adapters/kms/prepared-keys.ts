/**
 * A prepared key is a KMS key that people have created for an import, for example with Terraform or CloudFormation. The
 * column `kms-key` of a list names it. keyferry gives it its material and changes nothing else, so it gets no tags.
 */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import type { Finding } from '../../device/adapter.ts';
import { block, note } from '../../device/kit/action.ts';
import { readKmsKeyName } from '../../device/services/kms-key-name.ts';
import { sameFingerprint } from '../../primitives/keys/fingerprint.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import { findTarget } from './aliases.ts';
import type { KmsConnection } from './connection.ts';
import { type CreationArguments, readCreation } from './creation.ts';
import { lastingDifferences } from './differences.ts';
import { judgeCopy } from './earlier-copies.ts';
import { fingerprintKey } from './fingerprints.ts';
import { withHashOf } from './hmac-keys.ts';
import { hasMaterial, isReplica, KEY_USAGES } from './key-model.ts';
import { materialIdOf } from './materials.ts';

/** The arguments of create-key for a source key whose row names a prepared key. */
export type PreparedArguments = CreationArguments & { readonly like: KeyRef & { readonly preparedKey: string } };

export const isPrepared = (args: CreationArguments): args is PreparedArguments => args.like?.preparedKey !== undefined;

const ANOTHER_KEY = 'prepare another KMS key for it, or empty its cell under kms-key';

/** Returns the key, or the reason why this account and Region do not have it. */
export async function findPreparedKey(kms: KmsConnection, cell: string): Promise<KeyMetadata | string> {
  const { name = cell, region = kms.region, account = kms.account } = readKmsKeyName(cell) ?? {};
  const what = `its kms-key ${cell}`;
  if (region !== kms.region)
    return `${what} is in the Region ${region}, but ${kms.name} is in ${kms.region}; correct that cell or the devices file`;
  if (kms.account !== null && account !== kms.account)
    return `${what} is in the account ${account}, but ${kms.name} is ${kms.account}; correct that cell or the devices file`;
  const metadata = await findTarget(kms, name);
  return metadata ?? `${what} does not exist on ${kms.name} in ${kms.region}; correct that cell, or create the key`;
}

/** The prepared key settles a doubt about the usage or the hash, because people have chosen both for it. */
export function withChoicesOf(metadata: KeyMetadata, args: PreparedArguments): PreparedArguments {
  const usage = KEY_USAGES.find((each) => each === metadata.KeyUsage) ?? args['usage-if-unclear'];
  return withHashOf(metadata, { ...args, 'usage-if-unclear': usage });
}

/** Returns why the key cannot take the material of the source key, whatever it has now. Null if it can. */
export function whyUnfit(kms: KmsConnection, metadata: KeyMetadata, args: PreparedArguments): string | null {
  const { KeyId: id = '' } = metadata;
  const what = `its kms-key ${id}`;
  if (isReplica(metadata))
    return `${what} is a replica; migrate into the Region of its primary key, and then use the playbook kms-replicate`;
  const differences = lastingDifferences(metadata, readCreation(kms, withChoicesOf(metadata, args)));
  if (differences.length > 0) return `${what} ${differences.join(', and ')}, which never changes; ${ANOTHER_KEY}`;
  const { recordedKey } = args.like;
  const recorded = recordedKey?.id === id ? recordedKey : undefined;
  if (recorded?.source === 'other') return `${what} has the material of an earlier key with this name; ${ANOTHER_KEY}`;
  if (recorded?.source === 'perhaps')
    return `${what} has the material of a key with a similar name; if this is that key, give it its former label and id again; otherwise ${ANOTHER_KEY}`;
  // An alias says nothing about a prepared key, which usually has one from the start.
  const copy = judgeCopy(metadata, recorded !== undefined && recorded.isUnfinished === undefined);
  if (copy === null) return `${what} is pending deletion; cancel that (aws kms cancel-key-deletion --key-id ${id})`;
  const isUnknownLoss = recorded === undefined && metadata.KeyState === 'PendingImport';
  return 'why' in copy && !isUnknownLoss ? `${what} ${copy.why}. ${copy.remedy}` : null;
}

const hasHadMaterial = (metadata: KeyMetadata): boolean => hasMaterial(metadata) || materialIdOf(metadata) !== '';

/** Says what it means that the key has material, although no run has imported the source key into it. */
export async function unknownMaterialFindings(
  kms: KmsConnection,
  metadata: KeyMetadata,
  args: PreparedArguments,
  salt: Uint8Array | null,
): Promise<readonly Finding[]> {
  const { locator, recordedKey } = args.like;
  if (!hasHadMaterial(metadata) || recordedKey?.id === metadata.KeyId) return [];
  const what = `its kms-key ${metadata.KeyId}`;
  const own = locator.fingerprint;
  const shown = own && salt && hasMaterial(metadata) && (await fingerprintKey(kms, metadata, salt, [own.method]));
  if (shown) return sameFingerprint(own, shown) ? [] : [block(`${what} has other material already; ${ANOTHER_KEY}`)];
  if (args['compare-material'] === true)
    return [note('its kms-key has material already, and AWS KMS will refuse the import if that is other material')];
  const trial = 'if it is the material of this key, pass -i compare_material=true, so that AWS KMS compares the two';
  const state = hasMaterial(metadata) ? 'already has' : 'has had';
  return [block(`${what} ${state} material that no run has recorded for this key; ${trial}; otherwise ${ANOTHER_KEY}`)];
}

/** For the step that imports into this key. */
export function bindingNotes(metadata: KeyMetadata, like: KeyRef | undefined): readonly Finding[] {
  if (like?.preparedKey === undefined || hasHadMaterial(metadata)) return [];
  const whyFinal = 'A prepared KMS key is bound to this material for ever, and accepts no other in its place';
  return [{ ...note(''), whyFinal }];
}

/** Returns `listed` if that is an alias of the key, or else its first alias, or an empty text if it has none. */
export async function aliasOfKey(kms: KmsConnection, id: string, listed = ''): Promise<string> {
  const aliases = (await kms.catalog.aliases(id)).flatMap(({ AliasName: name }) => name ?? []);
  return aliases.includes(listed) ? listed : (aliases.sort()[0] ?? '');
}
