/**
 * A copy gets the uses that its source has now, and only the state directory knows which uses a retirement has switched
 * off. So a key whose retirement has begun gets no new copy and no new file in a backup. A handover only warns, because
 * the other site may have the key already, and lack nothing but a renewed certificate.
 */

import { count } from '../../encoding/quantities.ts';
import { firstNames } from '../../encoding/wording.ts';
import { lossesIn } from '../../keys/allowed-losses.ts';
import { impossibleUses } from '../../keys/idle-uses.ts';
import { type KeyRecord, shownName, USAGE_ATTRIBUTES, type Usage } from '../../keys/key-record.ts';
import type { KeyEntry } from '../../ledger/entry.ts';
import type { Ledger } from '../../ledger/ledger.ts';
import { switchingRuns, wayToSwitchOn } from '../../ledger/way-back.ts';
import type { PlanItem, PlanStepLine } from '../../plan-model/model.ts';
import type { Draft } from '../draft.ts';
import { factOf } from '../steps/gated-steps.ts';
import type { PreviewContext } from '../steps/step-preview.ts';

/** The warning names at most this many keys. */
const NAMED = 3;

interface PlannedWork {
  readonly each: readonly Pick<PlanStepLine, 'establishes'>[];
  readonly items: readonly PlanItem[];
}

const switchedOffUses = (key: KeyRecord, { uses }: KeyEntry): readonly Usage[] =>
  uses.filter((use) => key.attributes[use] === false);

/** Call it after the preview of the steps. Returns null if the key may move. */
export function whyNoNewCopy(
  { record, there, calls, scope }: Draft,
  { gate, playbook }: PreviewContext,
): string | null {
  if (record === null || there !== null) return null;
  const entry = gate?.ledger.find(record);
  if (!entry?.isSwitchedOff) return null;

  const isBackup = playbook.finally.some(({ spec }) => spec.establishes === 'backup');
  if (!calls.some(({ step }) => factOf(step, playbook) === (isBackup ? 'packed' : 'copy'))) return null;

  const needless = [...impossibleUses(record), ...lossesIn(scope.inputs?.allow_lost)];
  const lost = switchedOffUses(record, entry).filter((use) => !needless.includes(use));
  if (lost.length === 0) return null;

  const copy = isBackup ? 'a key that is restored from this backup' : 'a new copy';
  const way = wayToSwitchOn(switchingRuns(entry.decryption, entry.encryption));
  return `the old key is retired, so ${copy} could not ${lost.join(', ')}; ${way}`;
}

export function switchedOffWarnings({ each, items }: PlannedWork, ledger: Ledger): readonly string[] {
  if (!each.some(({ establishes }) => establishes === 'copy' || establishes === 'packed')) return [];
  const lacking = new Set<Usage>();
  const labels: string[] = [];
  for (const { action, source } of items) {
    if (action !== 'move' || source.kind !== 'key') continue;
    const entry = ledger.find(source.record);
    if (!entry?.isSwitchedOff) continue;
    const off = switchedOffUses(source.record, entry);
    for (const use of off) lacking.add(use);
    if (off.length > 0) labels.push(shownName(entry));
  }
  if (labels.length === 0) return [];
  const uses = USAGE_ATTRIBUTES.filter((use) => lacking.has(use)).join(', ');
  return [
    `the retirement has switched off ${uses} on ${count(labels.length)} of these keys (${firstNames(labels, NAMED)}), and a copy gets only the uses that are on; to copy all uses, roll back the retirement first`,
  ];
}
