/**
 * Evaluates the conditions of a policy statement. A condition with another key or operator never holds, so its
 * statement is ignored.
 * https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_condition_operators.html
 */

const KEYS = [
  'aws:SourceAccount',
  'kms:GrantIsForAWSResource',
  'kms:WrappingAlgorithm',
  'kms:WrappingKeySpec',
] as const;

export type RequestContext = { readonly [Key in (typeof KEYS)[number]]?: string | undefined };

export interface Condition {
  readonly operator: string;
  readonly key: string;
  /** One of them must match. */
  readonly values: readonly string[];
}

export function holds({ operator, key, values }: Condition, context: RequestContext): boolean {
  const name = KEYS.find((each) => each.toLowerCase() === key.toLowerCase());
  const [, base, ifExists] = /^(StringEquals|StringNotEquals|Bool)(IfExists)?$/.exec(operator) ?? [];
  if (name === undefined || base === undefined) return false;
  const value = context[name];
  const isNegated = base === 'StringNotEquals';
  return value === undefined ? isNegated || ifExists !== undefined : values.includes(value) !== isNegated;
}
