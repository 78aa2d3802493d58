/**
 * Says how a key policy differs from the default one, which leaves all decisions to the IAM policies of the account.
 * keyferry translates no policy. It only recognises a statement that both keys have, by a digest.
 * https://docs.aws.amazon.com/kms/latest/developerguide/key-policy-default.html
 */
import { createHash } from 'node:crypto';
import type { Property } from '../../device/properties/property-table.ts';

/** In a policy, the order of lists and members has no meaning, and neither has a list around a single value. */
export function canonical(value: unknown): string {
  if (Array.isArray(value)) {
    const parts = value.map(canonical).sort();
    return parts.length === 1 ? `${parts[0]}` : `[${parts.join()}]`;
  }
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  const members = Object.entries(value).map(([name, member]) => `${JSON.stringify(name)}:${canonical(member)}`);
  return `{${members.sort().join()}}`;
}

export const digestOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 16);

const OWN_ACCOUNT = 'own account';
const DEFAULT_STATEMENT = canonical({
  Effect: 'Allow',
  Principal: { AWS: OWN_ACCOUNT },
  Action: 'kms:*',
  Resource: '*',
});

function statementsIn(policy: string): readonly Readonly<Record<string, unknown>>[] | null {
  try {
    return [Object(JSON.parse(policy)).Statement ?? []].flat().map(Object);
  } catch {
    return null;
  }
}

/** `account` is that of the key. The same rule for the own account counts as the same statement in another account. */
export function policyProperties(policy: string, account: string): readonly Property[] {
  const statements = statementsIn(policy);
  if (statements === null) return [['policy limit', `policy:${digestOf(policy)}`]];
  const root = new RegExp(`("AWS":\\[?[^{}]*?)"(?:arn:[\\w-]+:iam::${account}:root|${account})"`, 'g');
  const texts = statements.map(({ Sid: _name, ...statement }) => ({
    isAllow: statement.Effect === 'Allow',
    text: canonical(JSON.parse(JSON.stringify(statement).replace(root, `$1"${OWN_ACCOUNT}"`))),
  }));
  const own = texts.filter(({ text }) => text !== DEFAULT_STATEMENT);
  return [
    // Without the default statement, no IAM policy can give access to the key.
    ...(own.length === texts.length ? [['policy limit', 'no-iam-access'] as const] : []),
    ...own.map(
      ({ isAllow, text }): Property =>
        isAllow ? ['policy permission', `allow:${digestOf(text)}`] : ['policy limit', `deny:${digestOf(text)}`],
    ),
  ];
}
