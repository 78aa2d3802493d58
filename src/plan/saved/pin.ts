/** A pin holds a new plan to the promises of a saved one. pinned-items.ts creates it. */
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import type { PlanHead, PlanItem } from '../../records/plans/model.ts';

export interface Pin {
  /** The new plan has the same devices, inputs and salt. */
  readonly head: PlanHead;
  readonly mayExpose: boolean;
  /** Returns null if the new plan may have the item as it is. */
  objection(item: PlanItem): Pick<PlanItem, 'action' | 'reason' | 'causes'> | null;
  /** True if the saved plan has promised this key under its old id. */
  keepsId(item: Pick<PlanItem, 'key'>): boolean;
  /** For one reading of the device: replaces each record by an equal saved one, so that the memory has it once. */
  sharedRecords(): (record: KeyRecord) => KeyRecord;
  /** Returns the promised items of which a new plan has nothing under the same name. */
  missingFrom(items: readonly PlanItem[]): readonly PlanItem[];
  /** Frees the memory. The other functions throw afterwards. */
  release(): void;
}
