/**
 * Warns in plans that data may still need keys that were replaced. Their successors cannot read it, because they are
 * new keys.
 */

import { assess } from '../../gate/assessment/assessed-key.ts';
import type { Dossier } from '../../gate/assessment/dossier.ts';
import { placesIn } from '../../gate/assessment/places.ts';
import { openDataOf } from '../../gate/needs/unlisted-data.ts';
import type { Playbook } from '../../playbook/model.ts';
import { count } from '../../primitives/encoding/quantities.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { shownName } from '../../primitives/keys/key-record.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { isDataDone, type OldData } from '../../records/ledger/listed-files.ts';
import { statementIn } from '../../records/ledger/run-facts.ts';
import type { PlanHead, PlanItem } from '../../records/plans/model.ts';
import { deletesSource } from '../steps/routes.ts';

/** The warning names at most this many keys. */
const NAMED = 3;

interface PlannedWork {
  readonly playbook: Pick<Playbook, 'each'>;
  readonly inputs: PlanHead['inputs'];
  readonly items: readonly PlanItem[];
}

type AfterRun = (data: OldData, key: Dossier) => OldData;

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
    const existing = placesIn(ledger).keys.filter(({ isDestroyed }) => !isDestroyed);
    return warning(openKeys(existing, afterRun), 'replaced keys after this run');
  }
  if (!playbook.each.some((step) => step.spec.role?.kind === 'retire' || deletesSource(step))) return [];
  const retired = items.flatMap(({ action, source }) =>
    source.kind === 'key' && (action === 'move' || action === 'duplicate') ? (assess(ledger, source.record) ?? []) : [],
  );
  const typed = statementIn(inputs);
  const afterRun: AfterRun = (data, key) => ({
    ...data,
    elsewhere: ledger.statementOf(key.view, typed) ?? data.elsewhere,
  });
  return warning(openKeys(retired, afterRun), 'of these keys, which were replaced and not moved');
}

/** Returns the labels of the keys that data may still need after the run. */
const openKeys = (keys: readonly Dossier[], afterRun: AfterRun): readonly string[] =>
  keys.flatMap((key) => {
    const data = openDataOf(key);
    return data === null || isDataDone(afterRun(data, key)) ? [] : [shownName(key.view)];
  });

function warning(labels: readonly string[], which: string): readonly string[] {
  if (labels.length === 0) return [];
  return [
    `data may still need ${count(labels.length)} ${which} (${firstNames(labels, NAMED)}); see what is open with: keyferry overview`,
  ];
}
