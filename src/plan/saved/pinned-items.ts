/** Holds a new plan to a saved one: it may process only the items that were promised, and only as they were. */
import { isDeepStrictEqual } from 'node:util';
import type { Step } from '../../playbook/model.ts';
import { type KeyRecord, locatorDigest, locatorName } from '../../primitives/keys/key-record.ts';
import { SKIP_REASONS } from '../../records/plans/causes.ts';
import { newNameInWords, PREPARED_COLUMN, USAGE_COLUMN } from '../../records/plans/key-list.ts';
import { mayExpose, promisedItems, type SavedStage } from '../../records/plans/migration-plan.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { releaseField } from '../../records/plans/release-field.ts';
import { fileDifference, keyDifference, OTHER_KEY } from './compare-inventory.ts';
import type { Pin } from './pin.ts';

const APPEARED = { action: 'skip', reason: SKIP_REASONS.appeared, causes: [{ code: 'appeared' }] } as const;

const nameOf = ({ source }: PlanItem): string =>
  source.kind === 'key' ? locatorName(source.record.locator) : source.path;

const changed = (how: string): Pick<PlanItem, 'action' | 'reason'> => ({
  action: 'block',
  reason: `it has changed since the plan was made: ${how}`,
});

/** The items of a saved stage, arranged for the questions that a pin answers. */
interface SavedItems {
  readonly all: readonly PlanItem[];
  readonly promised: ReadonlySet<PlanItem>;
  /** The key of an item covers the fingerprint, which is the same as long as the salt is. */
  readonly byKey: ReadonlyMap<string, PlanItem>;
  /** The names of all items. They are collected only when an item with an unknown key appears. */
  names?: ReadonlySet<string>;
}

/** `steps` has the steps that the playbook of the stage takes for each item. */
export function pinOf(stage: SavedStage, steps: readonly Step[]): Pin {
  const held = { savedItems: savedItemsOf(stage) };
  return {
    head: stage.plan.head,
    mayExpose: mayExpose(stage),
    objection: (item) => objectionTo(item, held.savedItems, steps),
    keepsId: ({ key }) => hasOldId(held.savedItems, key),
    sharedRecords: () => sharedRecords(held.savedItems),
    missingFrom: (present) => missingItems(held.savedItems, present),
    release: () => releaseField(held, 'savedItems'),
  };
}

function savedItemsOf(stage: SavedStage): SavedItems {
  const all = stage.plan.items;
  return { all, promised: new Set(promisedItems(stage)), byKey: new Map(all.map((item) => [item.key, item])) };
}

function sharedRecords({ byKey }: SavedItems): (record: KeyRecord) => KeyRecord {
  // Two equal keys must not become one object.
  const taken = new Set<KeyRecord>();
  return (record) => {
    const saved = byKey.get(locatorDigest(record.locator))?.source;
    if (saved?.kind !== 'key' || taken.has(saved.record) || !isDeepStrictEqual(saved.record, record)) return record;
    taken.add(saved.record);
    return saved.record;
  };
}

function hasOldId({ byKey, promised }: SavedItems, key: string): boolean {
  const saved = byKey.get(key);
  return saved?.source.kind === 'key' && promised.has(saved) && saved.source.newName?.id === undefined;
}

function objectionTo(item: PlanItem, savedItems: SavedItems, steps: readonly Step[]): ReturnType<Pin['objection']> {
  if (item.action === 'duplicate' || item.action === 'skip') return null;
  const saved = savedItems.byKey.get(item.key);
  if (saved === undefined) {
    savedItems.names ??= new Set(savedItems.all.map(nameOf));
    return savedItems.names.has(nameOf(item)) ? changed(OTHER_KEY) : APPEARED;
  }
  if (item.action === 'block') return null;
  if (!savedItems.promised.has(saved)) return changed(`the plan leaves it out (${saved.reason})`);
  const how = differenceOf(saved.source, item.source, steps);
  return how === null ? null : changed(how);
}

function missingItems({ promised }: SavedItems, present: readonly PlanItem[]): readonly PlanItem[] {
  // The key of an item covers its name, so names are needed only for the items with other keys.
  const keys = new Set(present.map(({ key }) => key));
  const unseen = [...promised].filter(({ key }) => !keys.has(key));
  const found = new Set(unseen.length === 0 ? [] : present.map(nameOf));
  return unseen.filter((item) => !found.has(nameOf(item)));
}

function differenceOf(was: PlanItem['source'], is: PlanItem['source'], steps: readonly Step[]): string | null {
  if (was.kind === 'file' && is.kind === 'file') return fileDifference(was, is);
  if (was.kind !== 'key' || is.kind !== 'key') return 'it is another kind of item';
  if (was.mechanism !== undefined && was.mechanism !== is.mechanism)
    return `it was to be wrapped with ${was.mechanism}, and now needs ${is.mechanism}`;
  if (newNameInWords(was) !== newNameInWords(is)) return `it now ${newNameInWords(is) ?? 'keeps its name'}`;
  if (was.listedUsage !== is.listedUsage) return `its ${USAGE_COLUMN} is now ${is.listedUsage ?? 'empty'}`;
  if (was.preparedKey !== is.preparedKey) return `its ${PREPARED_COLUMN} is now ${is.preparedKey ?? 'empty'}`;
  return keyDifference(was.record, is.record, steps);
}
