/** Finds the items that a run has begun and not finished. The counts of a journal have them among the pending ones. */
import type { Journal } from '../journal/journal.ts';
import { factLines } from '../plans/facts.ts';
import type { PlanHead } from '../plans/model.ts';

type Run = Pick<Journal, 'entries'> & { readonly plan: PlanHead };

/**
 * Maps each such item to the last of these steps that has changed a device for it, or may have. Steps that only read
 * are not in the journal.
 */
export function lastCallsOf({ entries }: Run, steps: readonly string[]): ReadonlyMap<number, string> {
  const calls = new Map<number, Set<string>>();
  for (const { entry } of entries({ kinds: ['intent', 'outcome'], scopes: ['each'], steps, isPending: true })) {
    if ((entry.kind !== 'intent' && entry.kind !== 'outcome') || entry.call.item === null) continue;
    const { item, step } = entry.call;
    const called = calls.get(item) ?? new Set<string>();
    calls.set(item, called);
    if (entry.kind === 'outcome' && entry.result === 'not-applied') called.delete(step);
    else called.add(step);
  }
  return new Map([...calls].flatMap(([item, called]) => [...called].slice(-1).map((step) => [item, step] as const)));
}

const ARRIVALS = ['copy', 'service-copy', 'successor'] as const;

/** Counts the pending keys whose copy or successor may be on the target already. */
export function countOnTheirWay(run: Run): number {
  const steps = ARRIVALS.flatMap((fact) => factLines(run.plan.each, fact)).map(({ id }) => id);
  return lastCallsOf(run, steps).size;
}
