/**
 * Does what create-key and replicate-key have in common. Both create a KMS key without material. The key may appear
 * late, and a run that fails gives it up.
 */

import type { Finding, Reconciliation } from '../../../device/adapter.ts';
import { inParallel } from '../../../device/in-parallel.ts';
import { ABSENT, block } from '../../../device/kit/action.ts';
import type { KeyRef } from '../../../keys/key-record.ts';
import type { KmsConnection } from '../connection.ts';
import { sourceDigest } from '../key-tags.ts';
import { missingPermissions } from '../missing-permissions.ts';

export const GIVE_UP_KEY = {
  action: 'schedule-deletion',
  argument: 'key',
  output: 'key',
  with: { 'given-up': true },
  rollback: { 'delete-material': true },
  late: { 'only-unused': true },
} as const;

/** Returns null if the playbook names no source key. */
export const digestOf = ({ like }: { readonly like?: KeyRef }): string | null =>
  like === undefined ? null : sourceDigest(like);

/** Previews each call, unless the caller lacks permissions that every call needs. */
export async function previewNewKeys<Args>(
  kms: KmsConnection,
  calls: readonly Args[],
  previewOne: (args: Args) => Promise<readonly Finding[]>,
): Promise<readonly (readonly Finding[])[]> {
  const denied = await missingPermissions(kms);
  if (denied.length > 0) return calls.map(() => denied.map(block));
  return await inParallel(calls, kms.parallel, previewOne);
}

/** The answer if KMS does not show the new key. It may still appear. */
export function notSeen({ settle: { newKeyMs = 0 } }: KmsConnection): Reconciliation {
  return { ...ABSENT, ...(newKeyMs > 0 ? { appearsWithinMs: newKeyMs } : {}) };
}
