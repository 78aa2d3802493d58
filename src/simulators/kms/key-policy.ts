/**
 * Key policies and IAM policies. A key policy is stored and returned unchanged. It is refused if it is malformed, if a
 * principal has an unknown form, or if it would lock out its author.
 */
import { type AccountRegion, accountArn, keyArn } from './arn.ts';
import { refuse } from './service-error.ts';

export const POLICY_NAME = 'default';
const MAX_BYTES = 32 * 1024;

export const defaultPolicy = (place: AccountRegion): string =>
  JSON.stringify(
    {
      Version: '2012-10-17',
      Id: 'key-default-1',
      Statement: [
        {
          Sid: 'Enable IAM User Permissions',
          Effect: 'Allow',
          Principal: { AWS: accountArn(place) },
          Action: 'kms:*',
          Resource: '*',
        },
      ],
    },
    null,
    2,
  );

export interface Statement {
  readonly isAllow: boolean;
  readonly principals: readonly string[];
  readonly actions: readonly string[];
  readonly resources: readonly string[];
  /**
   * True if the statement has NotAction, NotPrincipal, NotResource or Condition. Such statements are ignored.
   */
  readonly isConditional: boolean;
}

export interface Caller {
  readonly place: AccountRegion;
  readonly callerArn: string;
  /** The statements of the caller's IAM policy. Null: IAM allows the caller everything. */
  readonly iamPolicy: readonly Statement[] | null;
}

/**
 * `isBypassed`: the caller accepts the risk of a lockout (BypassPolicyLockoutSafetyCheck). Throws ServiceError
 * `MalformedPolicyDocumentException` or `LimitExceededException`.
 */
export function requirePolicy(text: string, caller: Caller, isBypassed: boolean): void {
  if (Buffer.byteLength(text, 'utf8') > MAX_BYTES) refuse('LimitExceededException', 'The key policy is too long.');
  for (const { principals } of readStatements(text, 'key'))
    for (const principal of principals)
      if (!PRINCIPAL.test(principal)) malformed('Policy contains a statement with one or more invalid principals.');
  // The caller needs kms:PutKeyPolicy, from an IAM policy or from the new key policy.
  // https://docs.aws.amazon.com/kms/latest/developerguide/customer-managed-policies.html#iam-policy-example-create-key
  if (!isBypassed && !isAllowedOnKey(caller, 'kms:PutKeyPolicy', { arn: keyArn(caller.place, '*'), policy: text }))
    malformed('The new key policy will not allow you to update the key policy in the future.');
}

const isAbout = ({ actions, isConditional }: Statement, action: string): boolean =>
  !isConditional && actions.some((pattern) => matches(pattern, action));

const iamStatements = (policy: readonly Statement[], action: string, resource: string): readonly Statement[] =>
  policy.filter((one) => isAbout(one, action) && one.resources.some((pattern) => matches(pattern, resource)));

/** `resource` is an ARN, or `*` for an operation without a resource. */
export function isAllowedByIam({ iamPolicy }: Caller, action: string, resource: string): boolean {
  if (iamPolicy === null) return true;
  const statements = iamStatements(iamPolicy, action, resource);
  return statements.length > 0 && statements.every(({ isAllow }) => isAllow);
}

/**
 * A key policy that names the caller is enough. One that names the account only lets the IAM policy decide. A denial in
 * either policy wins. https://docs.aws.amazon.com/kms/latest/developerguide/key-policy-default.html
 */
export function isAllowedOnKey(
  caller: Caller,
  action: string,
  key: { readonly arn: string; readonly policy: string },
): boolean {
  const { place, callerArn, iamPolicy } = caller;
  const statements = readStatements(key.policy, 'key').filter(
    (one) => isAbout(one, action) && one.resources.some((resource) => resource === '*' || resource.startsWith('arn:')),
  );
  const naming = (names: readonly string[]): readonly Statement[] =>
    statements.filter(({ principals }) => principals.some((principal) => names.includes(principal)));
  const ofCaller = naming(['*', callerArn]);
  const ofAccount = naming(accountNames(place));
  const all = [...ofCaller, ...ofAccount, ...iamStatements(iamPolicy ?? [], action, key.arn)];
  if (all.some(({ isAllow }) => !isAllow)) return false;
  return ofCaller.length > 0 || (ofAccount.length > 0 && isAllowedByIam(caller, action, key.arn));
}

const malformed = (message: string): never => refuse('MalformedPolicyDocumentException', message);

/**
 * Accepts `*`, an account number, an ARN or the name of a service. A principal cannot be a group, and its name cannot
 * contain wildcards.
 */
const PRINCIPAL =
  /^(\*|\d{12}|arn:aws[a-z-]*:(iam|sts)::\d{12}:(root|(user|role|assumed-role|federated-user)\/[^\s:;*?]+)|[a-z0-9.-]+\.amazonaws\.com(\.cn)?)$/;

function accountNames(place: AccountRegion): readonly string[] {
  const accounts = [place.account, place.policyAccount ?? place.account];
  return [...accounts, ...accounts.map((account) => accountArn({ ...place, account }))];
}

function matches(pattern: string, action: string): boolean {
  const source = pattern
    .replace(/[.+^${}()|[\]\\]/g, '\\$&')
    .replaceAll('*', '.*')
    .replaceAll('?', '.');
  return new RegExp(`^${source}$`, 'i').test(action);
}

/** An IAM policy has no principals. Throws ServiceError `MalformedPolicyDocumentException`. */
export function readStatements(text: string, kind: 'key' | 'iam'): readonly Statement[] {
  let policy: unknown;
  try {
    policy = JSON.parse(text);
  } catch {
    return malformed('The policy is not valid JSON.');
  }
  const fields = record(policy);
  if (fields.Version !== undefined && fields.Version !== '2012-10-17' && fields.Version !== '2008-10-17')
    malformed('The policy has an unknown Version.');
  const list: readonly unknown[] = Array.isArray(fields.Statement) ? fields.Statement : [fields.Statement];
  return list.map((one) => readStatement(record(one), kind));
}

function readStatement(fields: Readonly<Record<string, unknown>>, kind: 'key' | 'iam'): Statement {
  const { Effect: effect } = fields;
  if (effect !== 'Allow' && effect !== 'Deny') return malformed('A statement has no Effect of Allow or Deny.');
  const has = (name: string): boolean => fields[name] !== undefined;
  if (kind === 'key' && !has('Principal') && !has('NotPrincipal')) malformed('A statement has no Principal.');
  if (!has('Action') && !has('NotAction')) malformed('A statement has no Action.');
  if (!has('Resource') && !has('NotResource')) malformed('A statement has no Resource.');
  return {
    isAllow: effect === 'Allow',
    principals: has('Principal') ? principalsOf(fields.Principal) : [],
    actions: has('Action') ? texts(fields.Action) : [],
    resources: has('Resource') ? texts(fields.Resource) : [],
    isConditional: ['NotPrincipal', 'NotAction', 'NotResource', 'Condition'].some(has),
  };
}

function principalsOf(value: unknown): readonly string[] {
  if (value === '*') return ['*'];
  return Object.entries(record(value)).flatMap(([kind, value]) =>
    ['AWS', 'Service', 'Federated', 'CanonicalUser'].includes(kind)
      ? texts(value)
      : malformed(`A statement has a Principal of unknown kind ${kind}.`),
  );
}

function texts(value: unknown): readonly string[] {
  const list: readonly unknown[] = Array.isArray(value) ? value : [value];
  return list.map((one) => (typeof one === 'string' ? one : malformed('A statement has a value that is not text.')));
}

function record(value: unknown): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    return malformed('The policy is not an object with statements.');
  return value as Readonly<Record<string, unknown>>;
}
