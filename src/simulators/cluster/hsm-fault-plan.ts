/** Declares the faults that people can plan for the HSMs of a simulated cluster. */
import type { FaultPlan, PlannedFault } from '../planned-faults.ts';

/**
 * lost: the HSM that has created the key stops answering. Its session keys are lost. After `ms`, it is back and has all
 * keys. late-copies: the new key is on one HSM only. After `ms`, it is on all of them.
 */
export const HSM_FAULT_KINDS = ['lost', 'late-copies'] as const;

/** `nth` counts the calls of this process that create keys. */
export interface HsmFault extends PlannedFault {
  readonly kind: (typeof HSM_FAULT_KINDS)[number];
  /** Default: DEFAULT_MS. */
  readonly ms?: number;
}

export type HsmFaultPlan = FaultPlan<HsmFault>;
