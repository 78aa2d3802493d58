/**
 * Compares an existing KMS key with the key that create-key would create. Some properties can never change, so they
 * block the plan. People can change the others, so the plan names them: keyferry changes no key that applications may
 * use already.
 */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { KmsConnection } from './connection.ts';
import type { Creation } from './creation.ts';
import { isNamed } from './errors.ts';
import { canonical } from './policy-properties.ts';

/** Each difference continues the sentence "the KMS key …". Fields that the service leaves out are not compared. */
export function lastingDifferences(metadata: KeyMetadata, creation: Creation): string[] {
  const { origin, spec, usage, isMultiRegion } = creation;
  const requested = { Origin: origin, KeySpec: spec, KeyUsage: usage } as const;
  const names = ['Origin', 'KeySpec', 'KeyUsage'] as const;
  const differences = names
    .filter((name) => metadata[name] !== undefined && metadata[name] !== requested[name])
    .map((name) => `has ${name} ${metadata[name]}, not ${requested[name]}`);
  const { MultiRegion: isSpread } = metadata;
  if (isMultiRegion === null || isSpread === undefined || isSpread === isMultiRegion) return differences;
  const kinds = ['single-Region', 'multi-Region'] as const;
  return [...differences, `is a ${kinds[Number(isSpread)]} key, not a ${kinds[Number(isMultiRegion)]} key`];
}

/**
 * Returns what the playbook asks for and the key does not have, with the commands that change it. Reads only what the
 * playbook mentions.
 */
export async function changeableDifferences(
  kms: KmsConnection,
  { KeyId: id = '', Description: description = '' }: KeyMetadata,
  creation: Creation,
): Promise<readonly string[]> {
  const differences: string[] = [];
  if (creation.isDescribed && description !== creation.description)
    differences.push(`the description (aws kms update-key-description --key-id ${id})`);
  const requestedTags = Object.entries(creation.tags);
  const tags = requestedTags.length === 0 ? {} : await kms.catalog.tagsOf(id);
  const missing = requestedTags.flatMap(([name, value]) => (tags[name] === value ? [] : [name]));
  if (missing.length > 0) differences.push(`the tags ${missing.join(', ')} (aws kms tag-resource --key-id ${id})`);
  if (creation.policy !== null && !(await hasPolicy(kms, id, creation.policy)))
    differences.push(`the key policy (aws kms put-key-policy --key-id ${id})`);
  return differences;
}

/** False also if the caller may not read the policy, because nobody knows then whether it is the requested one. */
async function hasPolicy(kms: KmsConnection, id: string, requested: string): Promise<boolean> {
  try {
    const { Policy: policy = '' } = await kms.callSeen(
      'GetKeyPolicy',
      { KeyId: id },
      `read the policy of the key ${id}`,
    );
    return canonical(JSON.parse(policy)) === canonical(JSON.parse(requested));
  } catch (error) {
    const isUnreadable =
      error instanceof SyntaxError ||
      (error instanceof KeyferryError && (error.code === 'permission-missing' || error.code === 'capability-missing'));
    if (isUnreadable) return false;
    throw error;
  }
}

const RAM_POLICY = 'AWS_RAM';

/**
 * A key that is shared through AWS RAM has a second policy, so its own policy does not say who can use it. Returns null
 * if the key has no second policy. See GetKeyPolicy in the API reference of AWS KMS.
 */
export async function sharingNote(kms: Pick<KmsConnection, 'call'>, id: string): Promise<string | null> {
  const command = `aws kms get-key-policy --key-id ${id} --policy-name ${RAM_POLICY}`;
  try {
    const what = `read the policy ${RAM_POLICY} of the key ${id}`;
    const answer = await kms.call('GetKeyPolicy', { KeyId: id, PolicyName: RAM_POLICY }, what, true);
    // Another service with this API may ignore the name, and return its only policy.
    if (answer.PolicyName !== RAM_POLICY) return null;
    return `the KMS key ${id} is shared through AWS RAM, so others than those in the requested policy may use it (${command})`;
  } catch (error) {
    if (isNamed(error, 'NotFoundException')) return null;
    const refusals = ['permission-missing', 'capability-missing', 'argument-invalid'];
    if (!(error instanceof KeyferryError) || !refusals.includes(error.code)) throw error;
    return `keyferry cannot read whether the KMS key ${id} is shared through AWS RAM (${command})`;
  }
}
