/** Converts a journal entry of an earlier release to the newest format. The hash chain covers the stored text. */
import type { Entry } from '../journal/entry.ts';
import type { PlanHead } from '../plans/model.ts';
import { causeOfLeftover } from './causes.ts';
import { upgradeHead } from './plans.ts';

export function upgradeEntry(entry: Entry): Entry {
  if (entry.kind === 'leftover' && entry.reason !== null && entry.cause === undefined)
    return { ...entry, cause: causeOfLeftover(entry.reason) };
  return entry.kind === 'run' && isPlan(entry.plan) ? { ...entry, plan: upgradeHead(entry.plan) } : entry;
}

/** A journal takes any value as its plan. */
function isPlan(plan: unknown): plan is PlanHead {
  const head = plan as Partial<PlanHead> | null;
  return [head?.prepare, head?.each, head?.finally, head?.warnings].every(Array.isArray);
}
