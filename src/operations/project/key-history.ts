/** Looks up what other runs of a state directory did with keys, where that is quicker than reading the whole ledger. */

import { isKeyRef, locatorName } from '../../primitives/keys/key-record.ts';
import type { Journal } from '../../records/journal/journal.ts';
import { factLines } from '../../records/plans/facts.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import { rewritesRequests } from '../../records/plans/rewriting.ts';
import { workOf } from '../../records/plans/work.ts';
import { hasOnlyResumed } from '../../workflows/calls/pause-calls.ts';
import { runsIn } from './find-run.ts';
import { readRun } from './read-run.ts';

/**
 * Returns the target keys of later runs, and the keys that they retired, each with the id of its run. Ids begin with
 * the start time, so later runs have greater ids.
 */
export async function laterCopies(home: string, run: string): Promise<ReadonlyMap<string, string>> {
  const copies = new Map<string, string>();
  for (const later of (await runsIn(home)).filter((other) => other > run)) {
    await readRun(home, later, async (journal) => {
      const plan = journal.head().plan as PlanHead;
      const isRetiring = workOf(plan).kind === 'retire';
      const generating = rewritesRequests(plan) ? generatingItems(journal, plan) : undefined;
      const isImporting = factLines(plan.each, 'service-copy').length > 0;
      for await (const { target, item } of journal.items(['migrated', 'replaced', 'needs-attention'])) {
        // A successor that only got a new CSR still belongs to the run that has generated it.
        if (generating?.has(item.index) === false && !item.refutes) continue;
        if (isImporting && hasOnlyResumed(journal, item.index)) continue;
        if (isRetiring && item.source.kind === 'key') copies.set(locatorName(item.source.record.locator), later);
        const key = { kind: 'key', ...(target as object | null) };
        if (isKeyRef(key) && key.locator !== undefined) copies.set(locatorName(key.locator), later);
      }
    });
  }
  return copies;
}

function generatingItems(journal: Pick<Journal, 'entries'>, plan: PlanHead): ReadonlySet<number | null> {
  const steps = factLines(plan.each, 'successor').map(({ id }) => id);
  const items = new Set<number | null>();
  for (const { entry } of journal.entries({ kinds: ['intent'], scopes: ['each'], steps }))
    if (entry.kind === 'intent') items.add(entry.call.item);
  return items;
}

/**
 * True if a run has retired keys. Most of them have no fingerprint any more, so only earlier runs know where their
 * copies are.
 */
export async function hasRetiredKeys(home: string): Promise<boolean> {
  for (const run of await runsIn(home)) {
    const isRetiring = readRun(home, run, async (journal) => workOf(journal.head().plan as PlanHead).kind === 'retire');
    // A run that cannot be read may have retired keys.
    if (await isRetiring.catch(() => true)) return true;
  }
  return false;
}
