/** Records the items that do not run, because a second plan disagrees or has found their work done. */

import type { Objection } from '../../plan/saved/plan-again.ts';
import { isRetiring } from '../../playbook/stages.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Entry } from '../../records/journal/entry.ts';
import type { Journal } from '../../records/journal/journal.ts';
import { storedReason } from '../../records/plans/causes.ts';
import { itemName, type PlanHead, type PlanItem, stageOf } from '../../records/plans/model.ts';
import type { RunObserver } from './run-interface.ts';

const THERE = storedReason('already-there', 'the target has the planned key');

export function dropError(reason: string, { migration }: PlanHead): KeyferryError {
  const hint = migration === undefined ? 'Undo that change and retry the run, or make a new plan.' : 'Make a new plan.';
  return new KeyferryError('key-stale', reason, { hint });
}

/**
 * A dropped item fails, unless people have withdrawn it or its migration makes a new plan for it. A retirement cannot
 * do that for a key that is gone or has changed.
 */
export function entryOf(item: number, objection: Objection, plan: PlanHead): Extract<Entry, { kind: 'item' }> {
  const entry = { kind: 'item', item, verification: null } as const;
  if ('reason' in objection) {
    const isPlannedAnew = plan.migration !== undefined && (objection.isSameObject || !isRetiring(stageOf(plan)));
    const state = objection.isWithdrawn || isPlannedAnew ? 'skipped' : 'failed';
    return {
      ...entry,
      state,
      reason: objection.reason,
      target: null,
      error: dropError(objection.reason, plan).toRecord(),
    };
  }
  const { key, isReplaced } = objection.copy;
  const target = key && { device: key.device, locator: key.locator, kcv: null, ...(isReplaced && { isReplaced }) };
  return { ...entry, state: 'skipped', reason: THERE, target, error: null };
}

export function announce(observer: RunObserver, item: PlanItem | undefined, objection: Objection): void {
  if (item !== undefined && 'reason' in objection) observer.notice(`${itemName(item)} stays: ${objection.reason}`);
}

/** Counts the items that a stage has dropped. They differ from other skipped items by their error. */
export async function countDropped(journal: Journal, plan: PlanHead): Promise<number> {
  let count = 0;
  if (plan.migration === undefined) return count;
  for await (const { error } of journal.items(['skipped'])) if (error !== null) count += 1;
  return count;
}
