/** Says where a run has left a key or its successor, and whether that is the same key. */

import type { Locator } from '../../primitives/keys/key-record.ts';
import { isAlreadyThere, type StoredItem, targetKeyOf } from '../../records/journal/journal.ts';
import { namesakeOf } from '../../records/ledger/arrival-facts.ts';
import type { PlanDevice, PlanHead } from '../../records/plans/model.ts';
import { workOf } from '../../records/plans/work.ts';

/** `unproven`: the key has moved, but no strong comparison shows that the copy has the same material. */
export type SameKey = 'yes' | 'no' | 'unproven';

export interface KeyArrival {
  readonly device: PlanDevice | undefined;
  readonly locator: Locator;
  readonly sameKey: SameKey;
}

/** Returns null if the item is no key, or if the run knows neither a copy nor a successor. */
export function arrivalOf(stored: StoredItem, plan: PlanHead): KeyArrival | null {
  const { item, state } = stored;
  if (item.source.kind !== 'key' || !['migrated', 'replaced', 'skipped'].includes(state)) return null;
  const isReplacing = workOf(plan).kind === 'replace';
  const target = targetKeyOf(stored);
  if (target !== null) {
    const device = plan.devices.find(({ role }) => role === target.device);
    const isReplaced = isReplacing || state === 'replaced';
    return { device, locator: target.locator, sameKey: isReplaced ? 'no' : samenessOfCopy(stored) };
  }
  if (!isReplacing || !isAlreadyThere(stored)) return null;
  // The plan has found or adopted this successor, so no step has returned it.
  const generator = plan.each.find(({ establishes }) => establishes === 'successor')?.device;
  const device = plan.devices.find(({ name }) => name === generator);
  if (device === undefined) return null;
  return { device, locator: { ...namesakeOf(item, item.source.record), serial: device.serial }, sameKey: 'no' };
}

const samenessOfCopy = ({ verification }: StoredItem): SameKey =>
  verification?.result === 'same' && verification.strength === 'strong' ? 'yes' : 'unproven';

/** True if a later run has found another successor for a key than the one that an earlier run knew. */
export function isOtherSuccessor(later: KeyArrival | null, earlier: KeyArrival | null): boolean {
  if (later?.sameKey !== 'no' || earlier === null) return false;
  return later.locator.id !== earlier.locator.id || later.locator.label !== earlier.locator.label;
}
