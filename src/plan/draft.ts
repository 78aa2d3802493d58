/** The state of one item while the planner previews its steps. */

import type { Finding } from '../device/adapter.ts';
import type { Difference } from '../device/properties/differences.ts';
import type { Answers } from '../gate/verdict.ts';
import type { Scope } from '../playbook/model.ts';
import type { FingerprintMethod } from '../primitives/keys/fingerprint.ts';
import type { KeyRecord } from '../primitives/keys/key-record.ts';
import type { ItemCause } from '../records/plans/causes.ts';
import type { PlanItem } from '../records/plans/model.ts';
import type { PreviewedCall } from './forecast/predict-call.ts';
import type { ChangedKeys } from './steps/changed-keys.ts';

/** An item whose action is not decided yet. */
export interface Draft {
  /** The answers with which the gate has just allowed the destruction of the key. */
  answers?: Answers | undefined;
  scope: Scope;
  readonly record: KeyRecord | null;
  /** The name of the key that must become the successor; see named-successors.ts. */
  namedSuccessor?: string | undefined;
  /** The cell under `kms-key`; see service-keys.ts. */
  preparedCell?: string | undefined;
  /** True if a stage of `retire` takes the key because of the disposition `destroy`. */
  isDiscard?: boolean;
  hasSubstitute?: true;
  /** `move` until a finding changes it. */
  action: 'move' | 'skip' | 'block' | 'duplicate';
  readonly reasons: string[];
  /** The findings that block the item, each reason once. */
  readonly blocks: Finding[];
  /** True if the successor is a key that no recorded run has generated. */
  isAdopted?: boolean;
  /** True if the devices have no mechanism that could move the key. */
  lacksMechanism?: boolean;
  /** True for a blocked file whose old key a run has disabled. */
  hasRetiredKey?: boolean;
  skipCause?: ItemCause['code'] | undefined;
  readonly notes: string[];
  /** The positions of the notes that only repeat what the plan is for. */
  readonly routineNotes: number[];
  /** A sentence that says where the target already has this key, or null if it does not have it. */
  there: string | null;
  /** Steps that have not been done yet for the key that is already on the target. */
  missing: readonly string[];
  /** Set if the copy on the target was compared with the fingerprint from the run that moved the key. */
  comparedBy?: FingerprintMethod;
  /** The calls of the steps whose conditions may hold for the item. */
  readonly calls: PreviewedCall[];
  /** The attributes that will differ on the copies of the item's objects. */
  differences: readonly Difference[];
  /** True if the copy or successor will be exportable. */
  isExportable?: true;
  /** The attributes that the steps so far have changed. Absent if the playbook changes none. */
  changedKeys?: ChangedKeys | undefined;
  fileSteps?: PlanItem['fileSteps'];
  gate?: PlanItem['gate'];
  trust?: PlanItem['trust'];
  isTrustOpen?: PlanItem['isTrustOpen'];
  unused?: PlanItem['unused'];
  lacks?: PlanItem['lacks'];
  refutes?: PlanItem['refutes'];
  isUnproven?: PlanItem['isUnproven'];
  successor?: PlanItem['successor'];
  successorType?: PlanItem['successorType'];
  successorName?: PlanItem['successorName'];
}

export const newDraft = (scope: Scope, record: KeyRecord | null): Draft => ({
  scope,
  record,
  action: 'move',
  reasons: [],
  blocks: [],
  notes: [],
  routineNotes: [],
  there: null,
  missing: [],
  calls: [],
  differences: [],
});
