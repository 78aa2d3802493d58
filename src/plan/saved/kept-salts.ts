/**
 * Keeps the salts that plan files leave out. With its salt, the fingerprint of a short secret would let every reviewer
 * of the plan test guesses. So the file has only the digest of that salt, and the state directory has the salt.
 */
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { appendLines, linesOf } from '../../primitives/storage/line-file.ts';
import { statePath } from '../../primitives/storage/state-records.ts';
import { saltDigestOf } from '../../records/plans/digest.ts';
import type { Plan } from '../../records/plans/model.ts';

/** Call this before the plans are written to a file. */
export function keepSalts(home: string, plans: readonly Plan[]): void {
  const salts = plans.flatMap(({ head }) => (head.saltDigest === undefined ? [] : head.salt));
  if (salts.length > 0) appendLines(statePath(home, 'plan-salts'), salts);
}

/** Completes plans that were read from a file. Throws `plan-outdated` if the state directory lacks a salt. */
export function restoreSalts(home: string, plans: readonly Plan[]): void {
  for (const { head } of plans.filter((plan) => plan.head.saltDigest !== undefined)) {
    const salt = linesOf(statePath(home, 'plan-salts')).find((each) => saltDigestOf(each) === head.saltDigest);
    if (salt === undefined)
      throw new KeyferryError(
        'plan-outdated',
        `The plan has secrets that people could guess, so their salt is not in its file, and ${home} does not have it either; nothing was done.`,
        { hint: 'Name the state directory in which the plan was made with --home FOLDER, or make a new plan here.' },
      );
    Object.assign(head, { salt });
  }
}
