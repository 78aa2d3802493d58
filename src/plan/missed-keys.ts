/**
 * Finds the keys that a run has left out although its playbook asks for all of them, with `complete` in its policy. A
 * backup does so.
 */

import { isAlreadyThere, type StoredItem } from '../journal/journal.ts';
import { pinnedDocument } from './digest.ts';
import type { PlanHead } from './model.ts';

type RecordedItem = Pick<StoredItem, 'item' | 'state' | 'reason'>;
type Plan = Partial<Pick<PlanHead, 'document'>>;

/** Playbooks ask for all keys with `complete` in their policy. */
export function asksForAll({ document = null }: Plan): boolean {
  const playbook = pinnedDocument({ document }) as { readonly policy?: { readonly complete?: unknown } | null } | null;
  return playbook?.policy?.complete === true;
}

/** A key that was there already is not missed. */
export const missedCount = (plan: Plan, skippedBy: Readonly<Record<'cannotLeave' | 'leftOut', number>>): number =>
  asksForAll(plan) ? skippedBy.cannotLeave + skippedBy.leftOut : 0;

export const isMissed = (plan: Plan, stored: RecordedItem): boolean =>
  stored.state === 'skipped' && !isAlreadyThere(stored) && asksForAll(plan);

/** Returns the first missed keys, at most `limit`. `skipped`: all items that the run has skipped. */
export async function missedKeys<Item extends RecordedItem>(
  plan: Plan,
  skipped: AsyncIterable<Item>,
  limit: number,
): Promise<readonly Item[]> {
  const missed: Item[] = [];
  if (limit === 0 || !asksForAll(plan)) return missed;
  for await (const stored of skipped) if (isMissed(plan, stored) && missed.push(stored) === limit) break;
  return missed;
}
