/**
 * Finds the keys that a run has left out although its playbook asks for all of them, with `complete` in its policy. A
 * backup does so. With `not-empty`, a playbook asks for at least one.
 */

import type { Playbook } from '../../playbook/model.ts';
import { isAlreadyThere, type StoredItem } from '../../records/journal/journal.ts';
import { pinnedDocument } from '../../records/plans/digest.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import { fillsExistingKeys, nounOf, verbsOf } from '../../records/plans/work.ts';

type RecordedItem = Pick<StoredItem, 'item' | 'state' | 'reason'>;
type Plan = Partial<Pick<PlanHead, 'document'>>;

const hasPolicy = (playbook: unknown, name: 'complete' | 'not-empty'): boolean =>
  (playbook as { readonly policy?: Readonly<Record<string, unknown>> | null } | null)?.policy?.[name] === true;

/** True if the playbook sets `complete: true` in its policy. A key that the run leaves out then counts as missed. */
export const asksForAll = ({ document = null }: Plan): boolean => hasPolicy(pinnedDocument({ document }), 'complete');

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

/** A renewal names the keys that it skips, because their material still expires. The run is complete without them. */
export async function unrenewedKeys<Item extends RecordedItem>(
  plan: PlanHead,
  skipped: AsyncIterable<Item>,
  limit: number,
): Promise<{ readonly count: number; readonly first: readonly Item[] }> {
  const first: Item[] = [];
  let count = 0;
  if (asksForAll(plan) || !fillsExistingKeys(plan)) return { count, first };
  for await (const stored of skipped) {
    if (isAlreadyThere(stored)) continue;
    count += 1;
    if (first.length < limit) first.push(stored);
  }
  return { count, first };
}

/** Returns why a plan must not run at all. A run that asks for all keys names those that it leaves out, and fails. */
export function emptyPlanBlocks({ document }: Playbook, plan: Pick<PlanHead, 'summary' | 'each'>): readonly string[] {
  const { total, move, duplicate } = plan.summary;
  if (!hasPolicy(document, 'not-empty') || move + duplicate > 0) return [];
  const [noun, { will }] = [nounOf(plan), verbsOf(plan)];
  if (total === 0) return [`no ${noun} was found, so none would ${will}; check the inputs and the devices file`];
  return hasPolicy(document, 'complete')
    ? []
    : [`no ${noun} would ${will}, and none is there already; keyferry plan shows the reason for each`];
}
