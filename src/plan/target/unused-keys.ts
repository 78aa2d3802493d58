/** A key that somebody has taken out of use gets a working successor only if a person asks for one. */
import { isWithdrawn } from '../../primitives/keys/restrictions.ts';
import { decidedIn } from '../../records/plans/decision.ts';
import { namedSuccessorIn } from '../../records/plans/key-list.ts';
import type { PlanItem } from '../../records/plans/model.ts';

/** Returns null if the key may get a successor. The later versions of a key with a withdrawn one are in use. */
export function whyNoNewSuccessor(source: PlanItem['source']): string | null {
  if (source.kind !== 'key') return null;
  const { unusableState: state } = source.record;
  if (state === undefined || isWithdrawn(source.record)) return null;
  if (decidedIn(source, 'disposition') === 'replace' || namedSuccessorIn(source) !== undefined) return null;
  return `it is out of use (${state}), so it gets a working successor only with the disposition replace; if nobody needs one, give it the disposition leave`;
}
