/**
 * A plan can wait for days, in a file or in a journal. The planner then plans its items again, so that each of its
 * rules holds however a run begins. Only the items on which both plans agree run.
 */

import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type KeyRecord, locatorName } from '../../primitives/keys/key-record.ts';
import { type KeyList, type Listing, listingJson } from '../../records/plans/key-list.ts';
import { type Plan, type PlanHead, type PlanItem, summaryOf } from '../../records/plans/model.ts';
import { workOf } from '../../records/plans/work.ts';
import { planFindings } from '../plan-findings.ts';
import { findCandidates, planItems } from '../plan-items.ts';
import type { MakePlanOptions } from '../plan-options.ts';
import { beginPlanning } from '../planning.ts';
import { keepsNames } from '../selection/listed-keys.ts';
import {
  disagreement,
  fileDifference,
  isOtherKey,
  keyDifference,
  objectDifference,
  orderDifference,
} from './agreement.ts';
import { type ArrivedCopy, copiesOnTarget } from './arrived-copies.ts';
import type { Pin } from './pin.ts';
import { nameOf, pinOf } from './pinned-items.ts';

/**
 * An item does not run if the two plans disagree about it, or if its work has been done meanwhile. `isWithdrawn`: its
 * migration no longer wants it, so no plan was needed. `isSameObject`: the second plan has found the object unchanged.
 */
export type Objection =
  | { readonly reason: string; readonly isWithdrawn?: true; readonly isSameObject?: boolean }
  | { readonly copy: ArrivedCopy };

/** Has the indexes of the items in the stored plan. */
export type Objections = ReadonlyMap<number, Objection>;

/** The caller's part of the options. The stored plan gives the rest. */
export type Surroundings = Omit<MakePlanOptions, 'fingerprint' | 'approvers' | 'keyList'>;

type ListingOf = (item: PlanItem) => Listing;

/** Returns the options with which the planner makes the second plan for these items. */
export function secondPlanOptions(
  { head, items }: Plan,
  { playbook }: Pick<Surroundings, 'playbook'>,
  listingOf: ListingOf = storedListing,
): Pick<MakePlanOptions, 'pin' | 'keyList' | 'migration' | 'override' | 'fingerprint' | 'approvers' | 'skipsTrials'> {
  const own = pinOf({ plan: { head, items }, promised: items, mayExpose: head.exposesPlaintext }, playbook);
  // The stored plan is the one that runs, so `objectionsTo` compares the two.
  const pin: Pin = { ...own, objection: () => null };
  const found = (item: PlanItem) =>
    [nameOf(item), keepsNames(playbook) ? { ...listingOf(item), newName: undefined } : listingOf(item)] as const;
  const keyList: KeyList | undefined =
    playbook.over?.kind === 'keys' ? { found: new Map(items.map(found)) } : undefined;
  const { migration, override, fingerprinted: fingerprint, approvers } = head;
  return { pin, keyList, migration, override, fingerprint, approvers, skipsTrials: true };
}

const NO_LISTING: Listing = {};

export function storedListing({ source }: PlanItem): Listing {
  const isListed = source.kind === 'key' && (source.newName ?? source.wave ?? source.columns) !== undefined;
  return isListed ? listingJson(source) : NO_LISTING;
}

/** Plans these items of a run again, and reads no other key. None of them has been begun. */
export async function planAgain(first: Plan, surroundings: Surroundings, listingOf?: ListingOf): Promise<Objections> {
  const options = { ...surroundings, ...secondPlanOptions(first, surroundings, listingOf), isRunning: true };
  const { context } = await beginPlanning(options);
  const copies = new Map<string, ArrivedCopy>();
  const limits = { ...options, only: first.items, onDuplicate: copies.set.bind(copies) };
  const { items, present = [] } = await planItems(context, options.onProgress, options.keyList, limits);
  return await objectionsTo(first, { items, copies, present }, surroundings);
}

/**
 * The planner would take the changes of a begun item for foreign ones. So no step is previewed for these items, and
 * only what people have ordered counts.
 */
export async function reviewBegun(first: Plan, surroundings: Surroundings, listingOf: ListingOf): Promise<Objections> {
  const { playbook } = surroundings;
  // Half a successor can make the planner choose another id.
  const withId = (item: PlanItem): Listing => {
    const [listing, id] = [listingOf(item), storedListing(item).newName?.id];
    return id === undefined ? listing : { ...listing, newName: { ...listing.newName, id: listing.newName?.id ?? id } };
  };
  const options = { ...surroundings, ...secondPlanOptions(first, surroundings, withId) };
  const { context } = await beginPlanning(options);
  const { candidates } = await findCandidates(context, options.keyList, { ...options, only: first.items });
  const byName = new Map(candidates.map((candidate) => [nameOf(candidate), candidate]));
  const isConverting = playbook.each.some(({ spec }) => spec.establishes === 'result');
  const whyDropped = (item: PlanItem): string | null => {
    const [was, second] = [item.source, byName.get(nameOf(item))];
    if (second === undefined) return isConverting ? whyMissing(item, undefined, playbook) : null;
    if (second.problem !== undefined || second.skip !== undefined) return null;
    const is = second.source;
    // A conversion leaves its original as it is.
    const written = isConverting && was.kind === 'file' && is.kind === 'file' ? fileDifference(was, is) : null;
    return written ?? orderDifference(was, is, { head: first.head, playbook });
  };
  const objections = new Map<number, Objection>();
  for (const item of first.items) {
    const reason = whyDropped(item);
    if (reason !== null) objections.set(item.index, { reason });
  }
  return objections;
}

/** Says why a new plan would refuse the steps that run once. Call this only before the run has changed anything. */
export async function blocksOfSteps(
  { head }: Pick<Plan, 'head'>,
  surroundings: Surroundings,
): Promise<readonly string[]> {
  const { context } = await beginPlanning({ ...surroundings, ...secondPlanOptions({ head, items: [] }, surroundings) });
  return (await planFindings(context, head.approvers, false)).blocks;
}

interface SecondPlan {
  readonly items: readonly PlanItem[];
  /** Has the copy of each duplicate, by the key of its item. */
  readonly copies: ReadonlyMap<string, ArrivedCopy>;
  /** The keys that the planner has read, also those that the playbook does not select. */
  readonly present: readonly KeyRecord[];
}

/** `first` has only the items that are to run. */
export async function objectionsTo(
  first: Plan,
  { items, copies, present }: SecondPlan,
  surroundings: Pick<Surroundings, 'playbook' | 'devices' | 'ledger'>,
): Promise<Objections> {
  const { playbook } = surroundings;
  const terms = { head: first.head, playbook };
  const identityOf = (item: PlanItem): string => (item.source.kind === 'key' ? item.key : item.source.path);
  const seconds = new Map(items.map((item) => [identityOf(item), item]));
  let byName: ReadonlyMap<string, KeyRecord> | undefined;
  const objections = new Map<number, Objection>();
  const changedKeys: PlanItem[] = [];
  for (const item of first.items) {
    const { source, index } = item;
    const second = seconds.get(identityOf(item));
    const reason = second && disagreement(item, second, terms);
    if (reason === null) continue;
    byName ??= new Map(present.map((record) => [locatorName(record.locator), record]));
    const now = second?.source.kind === 'key' ? second.source.record : byName.get(nameOf(item));
    const isReplaced = source.kind === 'key' && now !== undefined && isOtherKey(source.record, now);
    const copy = second === undefined || isReplaced ? undefined : copies.get(second.key);
    const hasChanged = second === undefined || objectDifference(item, second, playbook.each) !== null;
    objections.set(
      index,
      copy === undefined
        ? { reason: reason ?? whyMissing(item, now, playbook), isSameObject: !hasChanged }
        : objectionFor(copy),
    );
    if (source.kind === 'key' && hasChanged && !isReplaced && copy === undefined && !item.isUnproven)
      changedKeys.push(item);
  }
  // A key may have changed after it has moved, for example because it was retired. Its copy is still good.
  for (const [index, copy] of await copiesOfChanged(first.head, changedKeys, surroundings))
    objections.set(index, objectionFor(copy));
  return objections;
}

const UNKNOWN_SUCCESSOR =
  'a key that may be its successor has appeared on the target, and only a new plan can adopt it';

/** Nobody has seen an adoption in the stored plan. */
const objectionFor = (copy: ArrivedCopy): Objection => (copy.isAdopted ? { reason: UNKNOWN_SUCCESSOR } : { copy });

/** The previews of some steps fail for a key that is gone. Nothing shows a copy of that key then, so it is dropped. */
async function copiesOfChanged(
  head: PlanHead,
  items: readonly PlanItem[],
  surroundings: Parameters<typeof copiesOnTarget>[2],
): Promise<readonly (readonly [index: number, copy: ArrivedCopy])[]> {
  if (items.length === 0) return [];
  try {
    return [...(await copiesOnTarget(head, items, surroundings))];
  } catch (error) {
    if (!(error instanceof KeyferryError) || error.scope !== 'item') throw error;
    if (items.length === 1) return [];
    const half = Math.ceil(items.length / 2);
    const front = await copiesOfChanged(head, items.slice(0, half), surroundings);
    return [...front, ...(await copiesOfChanged(head, items.slice(half), surroundings))];
  }
}

/** `namesake` is the key that has the name of the item now. */
function whyMissing({ source }: PlanItem, namesake: KeyRecord | undefined, { each }: Surroundings['playbook']): string {
  if (source.kind === 'file')
    return source.row === undefined ? 'the file no longer exists' : 'the manifest no longer lists it';
  if (namesake === undefined) return 'it is no longer on the device';
  return keyDifference(source.record, namesake, each) ?? 'it has lost the key usages by which keyferry recognises it';
}

/** Returns what is left of a stored plan, to show it. The run itself gets the plan as it was reviewed. */
export function remainingPlan(plan: Plan, objections: Objections): Plan {
  if (objections.size === 0) return plan;
  const { head } = plan;
  const done = workOf(head).kind === 'move' ? 'already on the target' : 'done since the plan was made';
  const items = plan.items.map((item): PlanItem => {
    const objection = objections.get(item.index);
    if (objection === undefined) return item;
    if ('copy' in objection) return { ...item, action: 'duplicate', reason: done };
    return { ...item, action: 'skip', reason: `changed since the plan was made: ${objection.reason}` };
  });
  const summary = summaryOf(items);
  const estimateSeconds = Math.ceil((head.estimateSeconds * summary.move) / Math.max(1, head.summary.move));
  return { head: { ...head, summary, estimateSeconds }, items };
}
