/** Holds a new plan to a stored one: it may process only the items that were promised, and only as they were. */
import { isDeepStrictEqual } from 'node:util';
import type { Playbook } from '../../playbook/model.ts';
import { type KeyRecord, locatorDigest, locatorName } from '../../primitives/keys/key-record.ts';
import { SKIP_REASONS } from '../../records/plans/causes.ts';
import type { Plan, PlanItem } from '../../records/plans/model.ts';
import { releaseField } from '../../records/plans/release-field.ts';
import { disagreement, type Terms } from './agreement.ts';
import type { Pin } from './pin.ts';

const APPEARED = { action: 'skip', reason: SKIP_REASONS.appeared, causes: [{ code: 'appeared' }] } as const;
const DROPPED = [{ code: 'dropped' }] as const;

export const nameOf = ({ source }: Pick<PlanItem, 'source'>): string =>
  source.kind === 'key' ? locatorName(source.record.locator) : source.path;

const changed = (how: string): ReturnType<Pin['objection']> => ({
  action: 'block',
  reason: `it has changed since the plan was made: ${how}`,
  causes: DROPPED,
});

export interface Promises {
  readonly plan: Plan;
  /** The items of the plan that may run. */
  readonly promised: readonly PlanItem[];
  readonly mayExpose: boolean;
  /** Maps the keys of the promised items that their migration no longer wants to the reasons. */
  readonly withdrawn?: ReadonlyMap<string, string>;
}

/** The items of a stored plan, arranged for the questions that a pin answers. */
interface SavedItems {
  readonly all: readonly PlanItem[];
  readonly promised: ReadonlySet<PlanItem>;
  readonly withdrawn: Promises['withdrawn'];
  /** The key of an item covers the fingerprint, which is the same as long as the salt is. */
  readonly byKey: ReadonlyMap<string, PlanItem>;
  /** It is filled only when an item with an unknown key appears. */
  byName?: ReadonlyMap<string, PlanItem>;
}

export function pinOf(promises: Promises, playbook: Playbook): Pin {
  const held = { savedItems: savedItemsOf(promises) };
  const { head } = promises.plan;
  return {
    head,
    mayExpose: promises.mayExpose,
    objection: (item) => objectionTo(item, held.savedItems, { head, playbook }),
    promisedKey: ({ key }) => promisedKey(held.savedItems, key),
    sharedRecords: () => sharedRecords(held.savedItems),
    missingFrom: (present) => missingItems(held.savedItems, present),
    release: () => releaseField(held, 'savedItems'),
  };
}

function savedItemsOf({ plan: { items }, promised, withdrawn }: Promises): SavedItems {
  return { all: items, promised: new Set(promised), withdrawn, byKey: new Map(items.map((item) => [item.key, item])) };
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

function promisedKey({ byKey, promised }: SavedItems, key: string): ReturnType<Pin['promisedKey']> {
  const saved = byKey.get(key);
  return saved?.source.kind === 'key' && promised.has(saved) ? saved.source : undefined;
}

function objectionTo(item: PlanItem, savedItems: SavedItems, terms: Terms): ReturnType<Pin['objection']> {
  if (item.action === 'duplicate') return null;
  const withdrawn = savedItems.withdrawn?.get(item.key);
  if (withdrawn !== undefined) return changed(withdrawn);
  if (item.action === 'skip') return null;
  const same = savedItems.byKey.get(item.key);
  if (same !== undefined && item.action === 'block') return null;
  const saved = same ?? namesakeOf(item, savedItems);
  if (saved === undefined) return APPEARED;
  if (same !== undefined && !savedItems.promised.has(same)) return changed(`the plan leaves it out (${same.reason})`);
  const how = disagreement(saved, item, terms);
  return how === null ? null : changed(how);
}

function namesakeOf(item: PlanItem, savedItems: SavedItems): PlanItem | undefined {
  savedItems.byName ??= new Map(savedItems.all.map((each) => [nameOf(each), each]));
  return savedItems.byName.get(nameOf(item));
}

function missingItems({ promised }: SavedItems, present: readonly PlanItem[]): readonly PlanItem[] {
  // The key of an item covers its name, so names are needed only for the items with other keys.
  const keys = new Set(present.map(({ key }) => key));
  const unseen = [...promised].filter(({ key }) => !keys.has(key));
  const found = new Set(unseen.length === 0 ? [] : present.map(nameOf));
  return unseen.filter((item) => !found.has(nameOf(item)));
}
