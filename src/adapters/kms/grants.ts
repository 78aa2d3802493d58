/** Creates and revokes temporary grants, with which another principal may use a KMS key. */
import type { GrantOperation } from '@aws-sdk/client-kms';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { KmsConnection } from './connection.ts';
import { isNamed } from './errors.ts';

/**
 * A temporary grant. CreateGrant with a name may be repeated: the same name, principal, operations and constraints
 * return the existing grant. So a grant that was left by a lost reply or an interrupted check is found by creating it
 * again, and is then revoked. https://docs.aws.amazon.com/kms/latest/APIReference/API_CreateGrant.html
 */
export interface GrantRequest {
  readonly keyId: string;
  /** ARN of the principal that may use the key. It may also retire the grant. */
  readonly grantee: string;
  readonly name: string;
  readonly operations: readonly GrantOperation[];
  /** Every use of the grant must contain this encryption context. */
  readonly context: Readonly<Record<string, string>>;
}

export interface Grant {
  readonly id: string;
  /** With this token, the grant works at once. Without it, the grant works only after some minutes. */
  readonly token: string;
}

const TRIES = 3;

/** True if the call may be repeated: there was no answer, or the service was busy. */
const isPassing = (error: unknown): boolean =>
  error instanceof KeyferryError && (error.outcome === 'unknown' || error.code === 'device-busy');

async function withRetry<T>(kms: KmsConnection, ask: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await ask();
    } catch (error) {
      if (!isPassing(error) || attempt >= TRIES) throw error;
      await kms.pause();
    }
  }
}

/**
 * Rejects with outcome `unknown` if no attempt was answered, because the grant may exist. `what` describes the key for
 * messages.
 */
export async function makeGrant(kms: KmsConnection, request: GrantRequest, what: string): Promise<Grant> {
  const { keyId, grantee, name, operations, context } = request;
  const doing = `grant the use of the ${what}`;
  const input = {
    KeyId: keyId,
    GranteePrincipal: grantee,
    RetiringPrincipal: grantee,
    Name: name,
    Operations: [...operations],
    Constraints: { EncryptionContextSubset: { ...context } },
  };
  const { GrantId: id, GrantToken: token } = await withRetry(kms, () => kms.callSeen('CreateGrant', input, doing));
  if (id !== undefined && token !== undefined) return { id, token };
  throw kms.fail('device-refused', `could not ${doing}: the answer is not complete.`, { outcome: 'unknown' });
}

const GONE = ['NotFoundException', 'InvalidGrantIdException'] as const;

/**
 * Succeeds also if the grant no longer exists, because somebody else or an earlier call with a lost reply has revoked
 * it. Rejects if the grant may still exist.
 */
export async function revokeGrant(kms: KmsConnection, keyId: string, { id }: Grant): Promise<void> {
  try {
    const input = { KeyId: keyId, GrantId: id };
    // KMS may not show a new grant everywhere yet.
    await withRetry(kms, () => kms.callSeen('RevokeGrant', input, `revoke the grant ${id}`, GONE));
  } catch (error) {
    if (!isNamed(error, ...GONE)) throw error;
  }
}
