/**
 * Says since when a key is out of service, because step 2 has switched it off, or has recorded a person's statement
 * that it is unused. The waiting time, rollbacks, the screens and the gate all ask here, so that a guard holds for both
 * kinds of keys.
 */
import type { Arrival, Dated, SwitchOff, UnusedStatement } from './facts.ts';
import type { Finding } from './findings.ts';

/** The facts of a `KeyEntry` that concern its retirement. */
interface Retiring {
  readonly arrivals: readonly Arrival[];
  readonly encryption?: SwitchOff | undefined;
  readonly decryption?: SwitchOff | undefined;
  readonly publicKeys?: readonly Pick<Retiring, 'encryption'>[] | undefined;
  readonly foundOff?: readonly SwitchOff[] | undefined;
  readonly unused?: UnusedStatement | undefined;
  readonly workedAt?: number | undefined;
  readonly destroyed?: Dated | undefined;
  readonly objection?: { readonly finding: Finding } | undefined;
}

export interface OutOfService extends Dated {
  readonly how: 'switched-off' | 'stated';
  /** True if the time is that of step 1 or of the copy, because one of them is newer than step 2. */
  readonly startsLater: boolean;
  /** False if the run of step 2 can still be resumed or cancelled. */
  readonly isOver: boolean;
  /** True if the newest check has contradicted the statement. No waiting time runs then. */
  readonly isDisputed: boolean;
}

/**
 * Returns undefined before step 2, after its rollback, if people have removed their statement, and if the key was seen
 * working since.
 */
export function outOfService(entry: Retiring | undefined): OutOfService | undefined {
  if (entry === undefined) return undefined;
  const { unused } = entry;
  const isStated = unused !== undefined && !unused.isWithdrawn && !hasRemovedStatement(entry);
  const step = isStated ? unused : switchOffInForce(entry);
  if (step === undefined) return undefined;
  return {
    how: isStated ? 'stated' : 'switched-off',
    by: step.by,
    at: Math.max(step.at, earliestStart(entry)),
    startsLater: earliestStart(entry) > step.at,
    isOver: step.isOver,
    isDisputed: isStated && entry.objection?.finding === 'in-use',
  };
}

/** Nobody knows how long a key has worked after it was seen working, so only the next step 2 starts a new wait. */
function switchOffInForce(entry: Retiring): SwitchOff | undefined {
  const { decryption, workedAt = 0, foundOff = [] } = entry;
  if (decryption === undefined || decryption.state === 'restored') return undefined;
  if (decryption.at >= workedAt) return decryption;
  // A slow clock has dated step 2 before the earlier steps, which have rightly seen the key working.
  if (decryption.at < firstArrival(entry) && workedAt <= earliestStart(entry)) return decryption;
  // Such a run calls no device. Only its plan has seen that the key is off.
  return foundOff.find(({ by, at }) => (by.plannedAt ?? at) > workedAt);
}

/** A destroyed key keeps the statement on which it was destroyed. */
export function hasRemovedStatement({ unused, destroyed }: Retiring): boolean {
  return unused !== undefined && destroyed === undefined && unused.isRemoved();
}

/** A slow clock can date step 2 before step 1, or before the key got its first copy or successor. */
function earliestStart(entry: Retiring): number {
  // Applications that only encrypt notice nothing until the public key is switched off.
  const steps = [entry, ...(entry.publicKeys ?? [])].map(({ encryption }) => encryption);
  return Math.max(firstArrival(entry), ...steps.map((step) => (step?.state === 'off' ? step.at : 0)));
}

function firstArrival({ arrivals }: Retiring): number {
  // An arrival that seems to lie in the future had a fast clock, and says nothing about step 2.
  const times = arrivals.flatMap(({ by }) => by.plannedAt ?? []).filter((at) => at <= Date.now());
  return times.length === 0 ? 0 : Math.min(...times);
}
