/**
 * Key policies and IAM policies. A key policy is stored and returned unchanged. It is refused if it is malformed, if a
 * principal has an unknown form, or if it would lock out its author.
 */
import { type AccountRegion, accountArn, keyArn } from './arn.ts';
import { type Condition, holds, type RequestContext } from './policy-conditions.ts';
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
  readonly conditions: readonly Condition[];
  /** True if the statement has NotAction, NotPrincipal or NotResource. Such statements are ignored. */
  readonly isNegated: boolean;
}

export interface Caller {
  readonly place: AccountRegion;
  /** The ARN of a user or role, or the name of a service principal. */
  readonly callerArn: string;
  /** The values of the condition keys in this request. */
  readonly context?: RequestContext;
  /** The statements of the caller's IAM policy. Null: IAM allows the caller everything. */
  readonly iamPolicy: readonly Statement[] | null;
}

/**
 * `isBypassed`: the caller accepts the risk of a lockout (BypassPolicyLockoutSafetyCheck). Throws ServiceError
 * `MalformedPolicyDocumentException` or `LimitExceededException`.
 */
export function requirePolicy(text: string, caller: Caller, isBypassed: boolean): void {
  if (Buffer.byteLength(text, 'utf8') > MAX_BYTES) refuse('LimitExceededException', 'The key policy is too long.');
  readStatements(text, 'key');
  // The caller needs kms:PutKeyPolicy, from an IAM policy or from the new key policy.
  // https://docs.aws.amazon.com/kms/latest/developerguide/customer-managed-policies.html#iam-policy-example-create-key
  if (!isBypassed && !isAllowedOnKey(caller, 'kms:PutKeyPolicy', { arn: keyArn(caller.place, '*'), policy: text }))
    malformed('The new key policy will not allow you to update the key policy in the future.');
}

const isAbout = ({ actions, conditions, isNegated }: Statement, action: string, { context = {} }: Caller): boolean =>
  !isNegated && actions.some((pattern) => matches(pattern, action)) && conditions.every((one) => holds(one, context));

const iamStatements = (caller: Caller, action: string, resource: string): readonly Statement[] =>
  (caller.iamPolicy ?? []).filter(
    (one) => isAbout(one, action, caller) && one.resources.some((pattern) => matches(pattern, resource)),
  );

/** `resource` is an ARN, or `*` for an operation without a resource. */
export function isAllowedByIam(caller: Caller, action: string, resource: string): boolean {
  if (caller.iamPolicy === null) return true;
  const statements = iamStatements(caller, action, resource);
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
  const { place, callerArn } = caller;
  const statements = readStatements(key.policy, 'key').filter(
    (one) =>
      isAbout(one, action, caller) && one.resources.some((resource) => resource === '*' || resource.startsWith('arn:')),
  );
  const naming = (names: readonly string[]): readonly Statement[] =>
    statements.filter(({ principals }) => principals.some((principal) => names.includes(principal)));
  const ofCaller = naming(['*', callerArn]);
  // A service belongs to no account of a customer, and has no IAM policy there.
  if (PRINCIPALS.Service?.test(callerArn)) return ofCaller.length > 0 && ofCaller.every(({ isAllow }) => isAllow);
  const ofAccount = naming(accountNames(place));
  const all = [...ofCaller, ...ofAccount, ...iamStatements(caller, action, key.arn)];
  if (all.some(({ isAllow }) => !isAllow)) return false;
  return ofCaller.length > 0 || (ofAccount.length > 0 && isAllowedByIam(caller, action, key.arn));
}

const malformed = (message: string): never => refuse('MalformedPolicyDocumentException', message);

/** A principal cannot be a group, and its name cannot contain wildcards. A service is a kind of its own. */
const PRINCIPALS: Readonly<Record<string, RegExp>> = {
  AWS: /^(\*|\d{12}|arn:aws[a-z-]*:(iam|sts)::\d{12}:(root|(user|role|assumed-role|federated-user)\/[^\s:;*?]+))$/,
  Service: /^[a-z0-9.-]+\.amazonaws\.com(\.cn)?$/,
  Federated: /^[a-z0-9.-]+\.amazonaws\.com$/,
};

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
    conditions: Object.entries(record(fields.Condition ?? {})).flatMap(([operator, keys]) =>
      Object.entries(record(keys)).map(([key, values]) => ({ operator, key, values: [values].flat().map(String) })),
    ),
    isNegated: ['NotPrincipal', 'NotAction', 'NotResource'].some(has),
  };
}

function principalsOf(value: unknown): readonly string[] {
  if (value === '*') return ['*'];
  return Object.entries(record(value)).flatMap(([kind, value]) => {
    const form = PRINCIPALS[kind] ?? malformed(`A statement has a Principal of unknown kind ${kind}.`);
    const names = texts(value);
    return names.every((name) => form.test(name))
      ? names
      : malformed('Policy contains a statement with one or more invalid principals.');
  });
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
