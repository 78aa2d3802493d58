/**
 * Finds out before a run whether the token refuses every change, so that the plan does not promise what the first step
 * cannot do.
 */

import type { ActionSpec } from '../../../device/action-spec.ts';
import type { Finding } from '../../../device/adapter.ts';
import { isKeyRef } from '../../../primitives/keys/key-record.ts';
import { CKF } from '../module/constants.ts';
import { attempt } from '../module/optional-calls.ts';
import type { Token } from '../token.ts';

/** The logins that may write. A plan asks for every step and every group of keys. */
const WRITING_LOGINS = new WeakSet<Token['login']>();

/** Some tokens say themselves that they are write-protected. Others only give sessions that can read. */
export async function whyReadOnly(token: Token): Promise<string | null> {
  const remedy =
    'open it with the right to write, or leave out the steps that create, change or delete something there';
  if ((token.info.flags & CKF.WRITE_PROTECTED) !== 0) return `the token of ${token.name} is write-protected; ${remedy}`;
  const { login } = token;
  if (WRITING_LOGINS.has(login)) return null;
  // Without an answer, the device itself refuses the first change of a run.
  const isReadOnly = await attempt(() => token.pool.use((session) => token.module.isReadOnly(session)));
  if (!isReadOnly) WRITING_LOGINS.add(login);
  return isReadOnly ? `the login on ${token.name} may only read; ${remedy}` : null;
}

/**
 * True if the call would change the token. Deleting a temporary key does not count, because the step that creates the
 * key is blocked already.
 */
function isChange({ effect }: ActionSpec, args: Readonly<Record<string, unknown>>): boolean {
  return effect === 'destroy' ? isKeyRef(args.key) : effect !== 'read';
}

/**
 * Adds a block to each call that would change a token that cannot be changed. A key that is there already needs no
 * change.
 */
export async function withWriteProtection(
  token: Token,
  action: ActionSpec,
  calls: readonly Readonly<Record<string, unknown>>[],
  findings: readonly (readonly Finding[])[],
): Promise<readonly (readonly Finding[])[]> {
  if (!calls.some((args) => isChange(action, args))) return findings;
  const reason = await token.guard('reading', 'find out whether the token can be changed', () => whyReadOnly(token));
  if (reason === null) return findings;
  return findings.map((own, index) =>
    isChange(action, calls[index] ?? {}) && !own.some(({ level }) => level === 'duplicate')
      ? [{ level: 'block', reason }, ...own]
      : own,
  );
}
