/**
 * Says which permissions each operation needs, and denies a call that lacks one. The source is "Required permissions"
 * of each operation in the API reference, and
 * https://docs.aws.amazon.com/kms/latest/developerguide/kms-api-permissions-reference.html
 */
import { aliasArn, keyArn } from './arn.ts';
import { type Caller, isAllowedByIam, isAllowedOnKey } from './key-policy.ts';
import type { StateView } from './key-store.ts';
import { refuse } from './service-error.ts';

type Input = Readonly<Record<string, unknown>>;

/** `key` is the reference in the request. `resource` is an ARN or `*`, about which only the IAM policy decides. */
type Need = { readonly action: string } & ({ readonly key: unknown } | { readonly resource: string });

const WITHOUT_RESOURCE: ReadonlySet<string> = new Set([
  'DescribeCustomKeyStores',
  'GenerateRandom',
  'ListAliases',
  'ListKeys',
  'ListRetirableGrants',
]);

function needsOf(operation: string, input: Input, { place }: Caller): readonly Need[] {
  const action = `kms:${operation}`;
  const onAlias: Need = { action, resource: aliasArn(place, String(input.AliasName)) };
  const creation = (region: string): Need[] => {
    const needs: Need[] = [{ action: 'kms:CreateKey', resource: '*' }];
    if (Array.isArray(input.Tags) && input.Tags.length > 0)
      needs.push({ action: 'kms:TagResource', resource: keyArn({ ...place, region }, '*') });
    if (input.MultiRegion === true) needs.push({ action: 'iam:CreateServiceLinkedRole', resource: '*' });
    return needs;
  };
  switch (operation) {
    case 'CreateKey':
      return creation(place.region);
    case 'ReplicateKey':
      return [{ action, key: input.KeyId }, ...creation(String(input.ReplicaRegion))];
    case 'CreateAlias':
      return [onAlias, { action, key: input.TargetKeyId }];
    case 'UpdateAlias':
      return [onAlias, { action, key: input.AliasName }, { action, key: input.TargetKeyId }];
    case 'DeleteAlias':
      return [onAlias, { action, key: input.AliasName }];
    case 'ReEncrypt':
      return [
        { action: 'kms:ReEncryptFrom', key: input.SourceKeyId },
        { action: 'kms:ReEncryptTo', key: input.DestinationKeyId },
      ];
    case 'RetireGrant':
      // The grant itself says who may retire it.
      return [];
    default:
      return [WITHOUT_RESOURCE.has(operation) ? { action, resource: '*' } : { action, key: input.KeyId }];
  }
}

/** If the request names no key that exists, only the IAM policy decides. The operation then reports the missing key. */
function isMet(need: Need, caller: Caller, state: StateView): boolean {
  if ('resource' in need) return isAllowedByIam(caller, need.action, need.resource);
  const name = String(need.key ?? '*').replace(/^arn:(?:[^:]*:){4}(?:key\/)?/, '');
  const id = name.startsWith('alias/') ? (state.alias(name)?.keyId ?? '*') : name;
  const [arn, key] = [keyArn(caller.place, id), state.key(id)];
  if (key === undefined) return isAllowedByIam(caller, need.action, arn);
  return isAllowedOnKey(caller, need.action, { arn, policy: key.policy });
}

/** Throws ServiceError `AccessDeniedException`. */
export function requirePermissions(operation: string, body: unknown, caller: Caller, state: StateView): void {
  const input: Readonly<Record<string, string | undefined>> = Object(body);
  // The other condition keys exist only in the requests of AWS services.
  const context = { 'kms:WrappingAlgorithm': input.WrappingAlgorithm, 'kms:WrappingKeySpec': input.WrappingKeySpec };
  const missing = needsOf(operation, input, caller).find((need) => !isMet(need, { ...caller, context }, state));
  if (missing !== undefined)
    refuse('AccessDeniedException', `User: ${caller.callerArn} is not authorized to perform: ${missing.action}`);
}
