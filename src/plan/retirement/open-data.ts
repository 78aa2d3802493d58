/**
 * Warns in plans that data may still need keys that were replaced. Their successors cannot read it, because they are
 * new keys.
 */

import type { Playbook } from '../../playbook/model.ts';
import { count, quantity } from '../../primitives/encoding/quantities.ts';
import { firstNames, namesAndMore } from '../../primitives/encoding/wording.ts';
import { canReadData, type KeyRecord, shownName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { KeyEntry } from '../../records/ledger/entry.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { isDataDone, type OldData } from '../../records/ledger/listed-files.ts';
import { statementIn } from '../../records/ledger/run-facts.ts';
import { statementOf } from '../../records/plans/key-list.ts';
import type { PlanHead, PlanItem } from '../../records/plans/model.ts';
import { deletesSource } from '../steps/routes.ts';

/** The warning names at most this many keys. */
const NAMED = 3;

interface PlannedWork {
  readonly playbook: Pick<Playbook, 'each'> & Partial<Pick<Playbook, 'afterEach'>>;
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
    return data === null || isDataDone(afterRun(data)) ? [] : [shownName(key)];
  });

function warning(labels: readonly string[], which: string): readonly string[] {
  if (labels.length === 0) return [];
  return [
    `data may still need ${count(labels.length)} ${which} (${firstNames(labels, NAMED)}); see what is open with: keyferry overview`,
  ];
}

/** People must look at each of these keys, so the warning names many. */
const NAMED_LATE_KEYS = 100;

/** Names the keys that a plan destroys on the word of a statement that is older than they are. */
export async function lateKeyWarnings(
  { playbook, inputs, items }: PlannedWork,
  ledger: Ledger,
): Promise<readonly string[]> {
  if (![...playbook.each, ...(playbook.afterEach ?? [])].some(deletesSource)) return [];
  const byStatement = new Map<string, KeyRecord[]>();
  for (const { action, source } of items) {
    // The statement in a row is about that very key.
    if (action !== 'move' || source.kind !== 'key' || statementOf(source) !== undefined) continue;
    const entry = ledger.find(source.record);
    if (entry === undefined || !canReadData(entry.locator.class, entry.everUses)) continue;
    if (entry.arrival?.kind !== 'successor' && !entry.hasOtherFormat) continue;
    const statement = statementIn(inputs) ?? ledger.statementOf(entry);
    if (statement !== null) addTo(byStatement, statement, source.record);
  }
  const warnings: string[] = [];
  for (const [statement, keys] of byStatement) {
    const late = await ledger.project.keysSince({ serial: keys[0]?.locator.serial ?? '', statement }, keys);
    if (late.length === 0) continue;
    warnings.push(
      `${quantity(late.length, 'key')} appeared after keyferry had first read the statement "elsewhere": ${namesAndMore(late.map(shownName), NAMED_LATE_KEYS)}. No other key reads the data of such a key, so make sure that the statement is true for it.`,
    );
  }
  return warnings;
}
