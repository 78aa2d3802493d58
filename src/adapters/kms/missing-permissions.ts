/** Finds out which permissions the caller lacks that keyferry needs on AWS KMS. */
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { KmsConnection } from './connection.ts';
import { isNamed } from './errors.ts';
import { type Input, type OperationName, UNKNOWN_KEY_ID } from './operations.ts';

/**
 * Checks that the caller may list keys and aliases, describe keys and read tags. keyferry needs these reads to find out
 * what happened after a lost reply, so a plan without them is blocked. Returns the reasons, or an empty list.
 */
export async function missingPermissions(kms: KmsConnection): Promise<readonly string[]> {
  const objections = [
    await objection(kms, 'ListKeys', { Limit: 1 }),
    await objection(kms, 'ListAliases', { Limit: 1 }),
    await objection(kms, 'DescribeKey', { KeyId: UNKNOWN_KEY_ID }),
    await objection(kms, 'ListResourceTags', { KeyId: UNKNOWN_KEY_ID }),
  ];
  return objections.flatMap((why) =>
    why === null ? [] : [`the plan cannot prove that a lost reply could be reconciled on ${kms.name}: ${why}`],
  );
}

/**
 * Returns null if the operation exists and is allowed. If a key does not exist, KMS answers NotFoundException to
 * callers with the permission, and AccessDeniedException to all others.
 */
async function objection<N extends OperationName>(
  kms: KmsConnection,
  operation: N,
  input: Input<N>,
): Promise<string | null> {
  try {
    await kms.call(operation, input, `find out whether kms:${operation} is allowed`);
    return null;
  } catch (error) {
    if (isNamed(error, 'NotFoundException')) return null;
    if (!(error instanceof KeyferryError)) throw error;
    if (error.code === 'permission-missing') return `the caller lacks kms:${operation}`;
    if (error.code === 'capability-missing') return `the endpoint does not do ${operation}`;
    throw error;
  }
}
