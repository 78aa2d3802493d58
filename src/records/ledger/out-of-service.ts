/**
 * Says since when a key is out of service, because step 2 has disabled it, or has recorded a person's statement
 * that it is unused. The waiting time, rollbacks, the screens and the gate all ask here, so that a guard holds for both
 * kinds of keys.
 */
import { isAtLeast, isMisdated, type Moment, outranks } from '../order/moment.ts';
import type { Dated, SwitchOff, UnusedStatement } from './facts.ts';
import type { Finding } from './findings.ts';

/** The facts of a `KeyEntry` that concern its retirement. */
interface Retiring {
  readonly encryption?: SwitchOff | undefined;
  readonly decryption?: SwitchOff | undefined;
  readonly publicKeys?: readonly Pick<Retiring, 'encryption'>[] | undefined;
  readonly foundOff?: readonly SwitchOff[] | undefined;
  readonly unused?: UnusedStatement | undefined;
  readonly worked?: Moment | undefined;
  readonly destroyed?: Dated | undefined;
  readonly objection?: { readonly finding: Finding } | undefined;
}

export interface OutOfService extends Dated {
  readonly how: 'switched-off' | 'stated';
  /** True if the date is that of step 1, which has disabled a public key only after step 2. */
  readonly startsLater: boolean;
  /** True if a wrong clock has dated step 2. No waiting time runs then, and step 2 is due again. */
  readonly isMisdated: boolean;
  /** False if the run of step 2 can still be resumed or cancelled. */
  readonly isOver: boolean;
  /** True if the newest check has contradicted the statement. No waiting time runs then. */
  readonly isDisputed: boolean;
}

/**
 * Returns undefined before step 2, after its rollback, if people have removed their statement, and if the key was seen
 * working since.
 */
export function outOfService(entry: Retiring | undefined, now = Date.now()): OutOfService | undefined {
  if (entry === undefined) return undefined;
  const { unused } = entry;
  const isStated = unused !== undefined && !unused.isWithdrawn && !hasRemovedStatement(entry);
  const step = isStated ? unused : switchOffInForce(entry, now);
  if (step === undefined) return undefined;
  const start = Math.max(step.at, endOfEncryption(entry, step, now));
  return {
    how: isStated ? 'stated' : 'switched-off',
    by: step.by,
    at: start,
    position: step.position,
    startsLater: start > step.at,
    isMisdated: isMisdated(step, now),
    isOver: step.isOver,
    isDisputed: isStated && entry.objection?.finding === 'in-use',
  };
}

/**
 * Nobody knows how long a key has worked after it was seen working, or when a wrong clock has seen it disabled. So
 * only the next step 2 starts a new wait then.
 */
function switchOffInForce({ decryption, worked, foundOff = [] }: Retiring, now: number): SwitchOff | undefined {
  if (decryption === undefined || decryption.state === 'restored') return undefined;
  // A later run calls no device. Only its plan has seen that the key is off.
  const later = foundOff.filter((step) => outranks(step, decryption) && outranks(step.by.planned, worked));
  const steps = isAtLeast(decryption, worked) ? [decryption, ...later] : later;
  return steps.find((step) => !isMisdated(step, now)) ?? steps[0];
}

/** A destroyed key keeps the statement on which it was destroyed. */
export function hasRemovedStatement({ unused, destroyed }: Retiring): boolean {
  return unused !== undefined && destroyed === undefined && unused.isRemoved();
}

/** Applications that only encrypt notice nothing until the public key is disabled. */
function endOfEncryption(entry: Retiring, step2: Moment, now: number): number {
  const steps = [entry, ...(entry.publicKeys ?? [])].flatMap(({ encryption }) => encryption ?? []);
  // The date of an earlier step counts too, unless it is known to be wrong, because clocks can differ a little.
  const isCounted = (step: SwitchOff): boolean => step.state === 'off' && (step.at <= now || !outranks(step2, step));
  return Math.max(0, ...steps.filter(isCounted).map(({ at }) => at));
}
