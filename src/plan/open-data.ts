/**
 * Warns in plans that data may still need keys that were replaced. Their successors cannot read it, because they are
 * new keys.
 */

import { count } from '../encoding/quantities.ts';
import { firstNames } from '../encoding/wording.ts';
import type { KeyEntry } from '../ledger/entry.ts';
import type { Ledger } from '../ledger/ledger.ts';
import { isDataDone, type OldData } from '../ledger/listed-files.ts';
import { statementIn } from '../ledger/run-facts.ts';
import { OPEN_DATA } from '../plan-model/causes.ts';
import type { PlanHead, PlanItem } from '../plan-model/model.ts';
import type { Playbook } from '../playbook/model.ts';
import { deletesSource } from './routes.ts';

/** The warning names at most this many keys. */
const NAMED = 3;

interface PlannedWork {
  readonly playbook: Pick<Playbook, 'each'>;
  readonly inputs: PlanHead['inputs'];
  readonly items: readonly PlanItem[];
}

/** Counts the same keys as the overview will after this run. */
export function openDataWarnings({ playbook, inputs, items }: PlannedWork, ledger: Ledger): readonly string[] {
  if (playbook.each.some(({ spec }) => spec.establishes === 'result-in-place')) {
    const committed = new Set(
      items.flatMap(({ action, source }) =>
        (action === 'move' || action === 'duplicate') && source.kind === 'file' ? [source.path] : [],
      ),
    );
    const afterRun = ({ files, elsewhere }: OldData): OldData => ({
      elsewhere,
      files: files.map((file) => (committed.has(file.path) ? { ...file, place: 'in-place' } : file)),
    });
    const existing = [...ledger.keys()].filter(({ destroyed }) => destroyed === undefined);
    return warning(openKeys(existing, ledger, afterRun), 'replaced keys after this run');
  }
  if (!playbook.each.some((step) => step.spec.role?.kind === 'retire' || deletesSource(step))) return [];
  const retired = items.flatMap(({ action, source }) =>
    source.kind === 'key' && (action === 'move' || action === 'duplicate') ? (ledger.find(source.record) ?? []) : [],
  );
  const afterRun = (data: OldData): OldData => ({ ...data, elsewhere: statementIn(inputs) ?? data.elsewhere });
  return warning(openKeys(new Set(retired), ledger, afterRun), 'of these keys, which were replaced and not moved');
}

/** Returns the labels of the keys that data may still need after the run. */
const openKeys = (keys: Iterable<KeyEntry>, ledger: Ledger, afterRun: (data: OldData) => OldData): readonly string[] =>
  [...keys].flatMap((key) => {
    const data = ledger.openDataOf(key);
    return data === null || isDataDone(afterRun(data)) ? [] : [key.label];
  });

function warning(labels: readonly string[], which: string): readonly string[] {
  if (labels.length === 0) return [];
  return [
    `${OPEN_DATA}${count(labels.length)} ${which} (${firstNames(labels, NAMED)}); see what is open with: keyferry overview`,
  ];
}
