/** The planned faults of the simulated service. eventual-consistency.ts carries out the fault `stale`. */
import { optional, required } from '../../primitives/schema/shape.ts';
import { type FaultPlan, faultsSetting, type PlannedFault } from '../planned-faults.ts';

/**
 * throttle: does nothing and answers ThrottlingException. internal-error: does nothing and answers
 * KMSInternalException. access-denied: does nothing and answers AccessDeniedException. invalid-state: does nothing and
 * answers KMSInvalidStateException, as the real service may do for a while after CreateKey. drop-before: does nothing
 * and closes the connection. lose-reply: does the work and closes the connection. delay: does the work and answers `ms`
 * later. stale: does the work, but the next `reads` reads of the key or alias, and all reads within `ms`, return the
 * old state. With `isFlipping`, every second read returns the new state. As long as reads do not show a new key, no
 * operation can use it. slow-rotation: RotateKeyOnDemand only starts the rotation, which ends `ms` later.
 * no-linked-role: the caller lacks iam:CreateServiceLinkedRole, so CreateKey denies a multi-Region key (developer
 * guide, `create-primary-keys`).
 */
const KMS_FAULT_KINDS = [
  'throttle',
  'internal-error',
  'access-denied',
  'invalid-state',
  'drop-before',
  'lose-reply',
  'delay',
  'stale',
  'slow-rotation',
  'no-linked-role',
] as const;
export type KmsFaultKind = (typeof KMS_FAULT_KINDS)[number];

export interface KmsFault extends PlannedFault {
  /** Name of the operation, such as `ImportKeyMaterial`, or `*` for every operation. */
  readonly operation: string;
  readonly kind: KmsFaultKind;
  /** Milliseconds for `delay` (default 10), `stale` and `slow-rotation` (default 0). */
  readonly ms?: number;
  /** Only for `stale`: the number of reads that return the old state. Default: 1. */
  readonly reads?: number;
  /** Only for `stale`: every second read returns the new state. */
  readonly isFlipping?: boolean;
}

export type KmsFaultPlan = FaultPlan<KmsFault>;

export const KMS_FAULTS_SHAPE = faultsSetting({
  operation: required({
    kind: 'string',
    pattern: '^(\\*|[A-Z][A-Za-z]+)$',
    description: 'an operation of AWS KMS, or * for all',
  }),
  kind: required({ kind: 'enum', values: KMS_FAULT_KINDS }),
  every: optional({ kind: 'integer', minimum: 1 }),
  reads: optional({ kind: 'integer', minimum: 0 }),
  flipping: optional({ kind: 'boolean' }),
});

/** `values` must match KMS_FAULTS_SHAPE. */
export function readKmsFaults(values: readonly Readonly<Record<string, unknown>>[]): readonly KmsFault[] {
  return values.map(({ flipping, ...fault }) => ({
    ...(fault as unknown as KmsFault),
    ...(flipping === undefined ? {} : { isFlipping: flipping === true }),
  }));
}
