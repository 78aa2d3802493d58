/** A pin holds a new plan to the promises of a stored one. pinned-items.ts creates it. */
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import type { PlanHead, PlanItem } from '../../records/plans/model.ts';

type KeySource = Extract<PlanItem['source'], { readonly kind: 'key' }>;

export interface Pin {
  /** The new plan has the same devices, inputs and salt. */
  readonly head: PlanHead;
  readonly mayExpose: boolean;
  /** Returns null if the new plan may have the item as it is. */
  objection(item: PlanItem): Pick<PlanItem, 'action' | 'reason' | 'causes'> | null;
  /** Returns the key as the stored plan has promised it, with the mechanism and the ids that it has resolved. */
  promisedKey(item: Pick<PlanItem, 'key'>): KeySource | undefined;
  /** For one reading of the device: replaces each record by an equal stored one, so that the memory has it once. */
  sharedRecords(): (record: KeyRecord) => KeyRecord;
  /** Returns the promised items of which a new plan has nothing under the same name. */
  missingFrom(items: readonly PlanItem[]): readonly PlanItem[];
  /** Frees the memory. The other functions throw afterwards. */
  release(): void;
}
