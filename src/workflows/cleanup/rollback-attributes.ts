/**
 * The part of a rollback that restores attributes. It works on keys and not on items, because several items and the
 * steps that run once can change the same key. A key can get its attributes back although its copy stays.
 */
import { inOrder } from '../../device/in-parallel.ts';
import { NAME_PARTS, type NamePart, searchedAs } from '../../plan/steps/lasting-names.ts';
import { changeInWords, isRenaming } from '../../primitives/keys/attribute-change.ts';
import {
  isKeyRef,
  type Locator,
  labelText,
  locatorDigest,
  locatorName,
  shownName,
} from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { StoredItem } from '../../records/journal/journal.ts';
import { hasKeptItsCopy } from '../../records/ledger/run-facts.ts';
import type { StopSwitch } from '../calls/stop-switch.ts';
import { Suspension } from '../calls/suspension.ts';
import { type ChangedKey, presentName } from '../step/attribute-history.ts';
import {
  judgeRestoration,
  type Restoration,
  type RollbackTerms,
  restoreAttributes,
} from '../step/restore-attributes.ts';
import type { UndoRun } from '../step/undo.ts';
import type { JudgeOptions, RollbackItem } from './rollback-judgement.ts';

type RestoringRun = UndoRun & { readonly concurrency: number; readonly stop: StopSwitch };

/** The journal only grows, so a position stands for the same key in every process. The index -1 is the canary's. */
const indexOf = (position: number): number => -2 - position;

export const hasRenamed = (keys: readonly ChangedKey[]): boolean =>
  keys.some(({ attributes }) => attributes.some(isRenaming));

interface Changes extends Pick<JudgeOptions, 'ownKeys' | 'override'> {
  readonly existingKeys: readonly ChangedKey[];
}

/** `isUndone` says whether the rollback covers the item or the key with this index. */
export async function termsOf(
  run: RestoringRun,
  { existingKeys, ownKeys, override }: Changes,
  isUndone: (index: number) => boolean,
): Promise<RollbackTerms> {
  const [harmless, staying] = [new Map<string, Locator[]>(), new Map<string, Locator[]>()];
  const terms = { harmless, staying, isOverridden: override !== undefined };
  if (!hasRenamed(existingKeys)) return terms;
  const searches = (key: Locator, parts = NAME_PARTS): readonly string[] =>
    parts.flatMap((part) => searchedAs(key, part, run.plan.inputs) ?? []);
  const add = (key: Locator): void => addTo(harmless, key.label, key);
  const keep = (key: Locator, parts = NAME_PARTS): void => {
    for (const search of searches(key, parts)) addTo(staying, search, key);
  };
  for await (const { item } of run.journal.items()) if (item.source.kind === 'key') add(item.source.record.locator);
  for (const { item, name } of createdKeysOf(run)) {
    const changed = ownKeys.get(locatorName(name));
    (item !== null && isUndone(item) ? add : keep)(changed === undefined ? name : presentName(changed));
  }

  // A key that cannot get its own name back stays in the way of the key whose name it has taken.
  const wanted = new Set(existingKeys.flatMap((key) => searches(key.names[0], renamedParts(key))));
  const inTheWay = new Set<{ readonly key: ChangedKey; readonly part: NamePart }>();
  for (const [position, key] of existingKeys.entries()) {
    add(key.names[0]);
    add(presentName(key));
    if (!isUndone(indexOf(position))) keep(presentName(key), renamedParts(key));
    else
      for (const part of renamedParts(key))
        if (searches(presentName(key), [part]).some((search) => wanted.has(search))) inTheWay.add({ key, part });
  }
  for (let before = -1; inTheWay.size !== before; ) {
    before = inTheWay.size;
    const judge = async (entry: { readonly key: ChangedKey; readonly part: NamePart }) =>
      [entry, await judgeRestoration(run, entry.key, terms)] as const;
    for await (const [entry, { changes }] of inOrder([...inTheWay], run.concurrency, judge)) {
      if (changes.some(({ name }) => name === entry.part)) continue;
      keep(presentName(entry.key), [entry.part]);
      inTheWay.delete(entry);
    }
  }
  return terms;
}

const renamedParts = (key: ChangedKey): readonly NamePart[] =>
  NAME_PARTS.filter((part) => key.names[0][part] !== presentName(key)[part]);

function* createdKeysOf({ journal, playbook }: RestoringRun): Iterable<{ item: number | null; name: Locator }> {
  const steps = [...playbook.prepare, ...playbook.each, ...playbook.afterEach, ...playbook.finally];
  const creating = new Set(steps.flatMap(({ id, spec }) => (spec.effect === 'create' ? id : [])));
  for (const { entry } of journal.entries({ kinds: ['outcome'] }))
    if (entry.kind === 'outcome' && entry.result === 'applied' && creating.has(entry.call.step))
      for (const { locator } of Object.values(entry.outputs ?? {}).filter(isKeyRef))
        yield { item: entry.call.item, name: locator };
}

/** Only reads. A key has two rows if some of its attributes are restored and others stay. */
export function planRestorations(
  run: RestoringRun,
  keys: readonly ChangedKey[],
  terms: RollbackTerms,
): AsyncIterable<{ readonly restoration: Restoration; readonly rows: readonly RollbackItem[] }> {
  return inOrder(keys.entries(), run.concurrency, async ([position, changed]) => {
    const restoration = await judgeRestoration(run, changed, terms);
    const [locator] = changed.names;
    const label = labelText(locator.label) ?? locator.label;
    const name = label === '' ? shownName({ locator }) : undefined;
    const row = { index: indexOf(position), key: locatorDigest(locator), label, name, isRestoration: true } as const;
    const objects = restoration.changes.map(({ history, ...change }) => ({
      device: history.step.target,
      object: `set ${changeInWords(change)} again`,
    }));
    const overridden = restoration.overridden.length === 0 ? {} : { overridden: restoration.overridden.join('; ') };
    const rows: RollbackItem[] = objects.length === 0 ? [] : [{ ...row, objects, stays: null, ...overridden }];
    if (restoration.stays.length > 0) rows.push({ ...row, objects: [], stays: restoration.stays.join('; ') });
    return { restoration, rows };
  });
}

/** Maps each item that has changed attributes to the reasons why some of them are still changed. */
export async function restoreAgreed(
  run: RestoringRun,
  keys: readonly ChangedKey[],
  { agreedItems, ...terms }: RollbackTerms & { readonly agreedItems: ReadonlySet<number> },
): Promise<ReadonlyMap<number | null, readonly string[]>> {
  const problems = new Map<number | null, string[]>();
  const restore = async ([position, changed]: [number, ChangedKey]): Promise<void> => {
    if (run.stop.isInterrupted) return;
    const judged = await judgeRestoration(run, changed, terms);
    const isAgreed = agreedItems.has(indexOf(position));
    const isClean = await restoreAttributes(run, isAgreed ? judged : { ...judged, changes: [] });
    const isRestored = isClean && (isAgreed || judged.changes.length === 0);
    if (!problems.has(changed.item)) problems.set(changed.item, []);
    for (const reason of judged.stays) addTo(problems, changed.item, reason);
    if (!isRestored) addTo(problems, changed.item, 'an attribute has not got its earlier value back');
  };
  for await (const _ of inOrder(keys.entries(), run.concurrency, restore))
    if (run.stop.isInterrupted) throw new Suspension('stopped', null);
  return problems;
}

/** Records the end of an item for which the run has only changed attributes. */
export async function endChangedItem(run: UndoRun, stored: StoredItem, problems: readonly string[]): Promise<void> {
  const { journal, plan } = run;
  const { state, target, verification, error, item } = stored;
  if (state !== 'migrated') return;
  // The ledger takes the copy of a rolled-back item for deleted, unless the run has only completed that copy.
  const entries = journal.entries.bind(journal);
  const isUndone =
    problems.length === 0 &&
    (target === null || hasKeptItsCopy({ plan, entries }, { ...stored, state: 'rolled-back' }));
  const restored = 'its attributes are as before the run';
  const end = isUndone
    ? ({ state: 'rolled-back', reason: `rolled back: ${restored}`, target: null, verification: null } as const)
    : {
        state,
        reason: problems.length === 0 ? restored : `not rolled back: ${problems.join('; ')}`,
        target,
        verification,
      };
  await journal.append({ kind: 'item', item: item.index, error, ...end });
}
