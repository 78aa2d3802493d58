/**
 * Says since when a key is out of service, because step 2 has switched it off, or has recorded a person's statement
 * that it is unused. The waiting time, rollbacks, the screens and the gate all ask here, so that a guard holds for both
 * kinds of keys.
 */
import type { Dated, KeyEntry } from './entry.ts';

export interface OutOfService extends Dated {
  readonly how: 'switched-off' | 'stated';
  /** False if the run of step 2 can still be resumed or cancelled. */
  readonly isOver: boolean;
  /** True if the newest check has contradicted the statement. No waiting time runs then. */
  readonly isDisputed: boolean;
}

/** Returns undefined before step 2, after its rollback, and if people have removed their statement. */
export function outOfService(entry: KeyEntry | undefined): OutOfService | undefined {
  if (entry === undefined) return undefined;
  const { unused, decryption } = entry;
  const isStated = unused !== undefined && !unused.isWithdrawn && !hasRemovedStatement(entry);
  const isSwitchedOff = decryption !== undefined && decryption.state !== 'restored';
  const step = isStated ? unused : decryption;
  if (step === undefined || !(isStated || isSwitchedOff)) return undefined;
  return {
    how: isStated ? 'stated' : 'switched-off',
    by: step.by,
    at: Math.max(step.at, earliestStart(entry)),
    isOver: step.isOver,
    isDisputed: isStated && entry.objection?.finding === 'in-use',
  };
}

/** A destroyed key keeps the statement on which it was destroyed. */
export function hasRemovedStatement({ unused, destroyed }: KeyEntry): boolean {
  return unused !== undefined && destroyed === undefined && unused.isRemoved();
}

/** A slow clock can date step 2 before step 1, or before the key got its first copy or successor. */
function earliestStart({ encryption, arrivals }: KeyEntry): number {
  // An arrival that seems to lie in the future had a fast clock, and says nothing about step 2.
  const times = arrivals.flatMap(({ by }) => by.plannedAt ?? []).filter((at) => at <= Date.now());
  const arrivedAt = times.length === 0 ? 0 : Math.min(...times);
  return Math.max(arrivedAt, encryption?.state === 'off' ? encryption.at : 0);
}
