/** Reads the properties of a key that DescribeKey does not show. A refusal gives null, and never "none". */
import type { AliasListEntry, KeyMetadata } from '@aws-sdk/client-kms';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { KmsConnection } from './connection.ts';
import { isDenied } from './errors.ts';
import type { CatalogEntry } from './key-catalog.ts';
import type { KeyFacts } from './key-properties.ts';
import { canonical, digestOf } from './policy-properties.ts';

function nullIfRefused(error: unknown): null {
  if (isDenied(error) || (error instanceof KeyferryError && error.code === 'capability-missing')) return null;
  throw error;
}

/** Maps the id of each key to its sorted aliases. Null if the caller may not list them. */
export type Aliases = ReadonlyMap<string, readonly string[]> | null;

export async function readAliases(kms: KmsConnection, keyId?: string): Promise<Aliases> {
  const entries: readonly AliasListEntry[] | null = await kms.catalog.aliases(keyId).catch(nullIfRefused);
  const aliases = new Map<string, string[]>();
  for (const { AliasName: name, TargetKeyId: target } of entries ?? [])
    if (name !== undefined && target !== undefined) addTo(aliases, target.slice(target.lastIndexOf('/') + 1), name);
  for (const names of aliases.values()) names.sort();
  return entries && aliases;
}

/** https://docs.aws.amazon.com/kms/latest/APIReference/API_EnableKeyRotation.html */
export const canRotateAutomatically = ({ KeySpec: spec, Origin: origin }: Partial<KeyMetadata>): boolean =>
  spec === 'SYMMETRIC_DEFAULT' && origin === 'AWS_KMS';

const DEFAULT_PERIOD_DAYS = 365;
const EARLY = ['NotFoundException'];

/** Returns 0 if the key does not rotate automatically. */
export async function rotationDaysOf(kms: KmsConnection, KeyId: string): Promise<number> {
  const status = await kms.callSeen('GetKeyRotationStatus', { KeyId }, `read the rotation of ${KeyId}`, EARLY, true);
  return status.KeyRotationEnabled === true ? (status.RotationPeriodInDays ?? DEFAULT_PERIOD_DAYS) : 0;
}

async function policyOf(kms: KmsConnection, KeyId: string): Promise<string | null> {
  return (await kms.callSeen('GetKeyPolicy', { KeyId }, `read the policy of ${KeyId}`, EARLY, true)).Policy ?? null;
}

/** A grant on the successor stands for an old one if it lets the same principal do the same. */
async function grantsOf(kms: KmsConnection, KeyId: string): Promise<readonly string[]> {
  const digests: string[] = [];
  for (let marker: string | undefined; ; ) {
    const page = await kms.callSeen(
      'ListGrants',
      { KeyId, Marker: marker },
      `list the grants of ${KeyId}`,
      EARLY,
      true,
    );
    for (const { GranteePrincipal, GranteeServicePrincipal, Operations = [], Constraints = {} } of page.Grants ?? []) {
      const grantee = GranteePrincipal ?? GranteeServicePrincipal ?? '';
      digests.push(digestOf(canonical({ grantee, Operations, Constraints })));
    }
    if (page.Truncated !== true) return digests;
    marker = kms.nextMarker(marker, page.NextMarker);
  }
}

export async function readFacts(kms: KmsConnection, entry: CatalogEntry, aliases: Aliases): Promise<KeyFacts> {
  const { metadata, tags } = entry;
  const id = metadata.KeyId ?? '';
  return {
    metadata,
    tags,
    aliases: aliases && (aliases.get(id) ?? []),
    rotationDays: canRotateAutomatically(metadata) ? await rotationDaysOf(kms, id).catch(nullIfRefused) : 0,
    policy: await policyOf(kms, id).catch(nullIfRefused),
    grants: await grantsOf(kms, id).catch(nullIfRefused),
  };
}
