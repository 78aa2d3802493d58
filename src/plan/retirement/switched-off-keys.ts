/**
 * Warns in plans that copy keys whose retirement has begun. A copy gets the uses that its source has now, and the gate
 * refuses a copy that lacks a use which the retirement has switched off.
 */

import { count } from '../../encoding/quantities.ts';
import { firstNames } from '../../encoding/wording.ts';
import { shownName, USAGE_ATTRIBUTES, type Usage } from '../../keys/key-record.ts';
import type { Ledger } from '../../ledger/ledger.ts';
import type { PlanItem, PlanStepLine } from '../../plan-model/model.ts';

/** The warning names at most this many keys. */
const NAMED = 3;

interface PlannedWork {
  readonly each: readonly Pick<PlanStepLine, 'establishes'>[];
  readonly items: readonly PlanItem[];
}

export function switchedOffWarnings({ each, items }: PlannedWork, ledger: Ledger): readonly string[] {
  if (!each.some(({ establishes }) => establishes === 'copy' || establishes === 'packed')) return [];
  const lacking = new Set<Usage>();
  const labels: string[] = [];
  for (const { action, source } of items) {
    if (action !== 'move' || source.kind !== 'key') continue;
    const entry = ledger.find(source.record);
    if (!entry?.isSwitchedOff) continue;
    const off = entry.uses.filter((use) => source.record.attributes[use] === false);
    for (const use of off) lacking.add(use);
    if (off.length > 0) labels.push(shownName(entry));
  }
  if (labels.length === 0) return [];
  const uses = USAGE_ATTRIBUTES.filter((use) => lacking.has(use)).join(', ');
  return [
    `the retirement has switched off ${uses} on ${count(labels.length)} of these keys (${firstNames(labels, NAMED)}), and a copy gets only the uses that are on; to copy all uses, roll back the retirement first`,
  ];
}
