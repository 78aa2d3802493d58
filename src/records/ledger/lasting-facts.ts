/** Finds what the counts of a run would hide: the keys that it has destroyed, and its uncompared copies. */
import { quantity } from '../../primitives/encoding/quantities.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import type { Journal, StoredItem } from '../journal/journal.ts';
import { factLines } from '../plans/facts.ts';
import { itemName, type PlanHead } from '../plans/model.ts';
import { workOf } from '../plans/work.ts';

/** Each list has the names of keys. */
export interface LastingFacts {
  readonly destroyed: readonly string[];
  readonly uncompared: readonly string[];
}

type Run = Pick<Journal, 'entries'> & { readonly plan: PlanHead };

export interface Destructions {
  /** The indexes of the items whose own keys are destroyed. */
  readonly items: ReadonlySet<number>;
  /** The names of all other destroyed keys, without those that the run has created for its own work. */
  readonly others: readonly string[];
}

/** A playbook that only destroys its items counts them as its work, so they are not among the results. */
export function destructionsOf({ plan, entries }: Run): Destructions {
  const lines = [...plan.prepare, ...plan.each, ...(plan.afterEach ?? []), ...plan.finally].filter(
    ({ deletes }) => deletes === 'other' || (deletes === 'source' && workOf(plan).kind !== 'destroy'),
  );
  const [items, others] = [new Set<number>(), [] as string[]];
  if (lines.length === 0) return { items, others };
  const names = new Map<string, string | undefined>();
  for (const { entry } of entries({ kinds: ['intent', 'outcome'], steps: lines.map(({ id }) => id) })) {
    if (entry.kind !== 'intent' && entry.kind !== 'outcome') continue;
    const { item, step } = entry.call;
    if (entry.kind === 'intent') names.set(`${item}/${step}`, entry.destroys);
    else if (entry.result !== 'applied') continue;
    else if (item !== null && lines.some(({ id, deletes }) => id === step && deletes === 'source')) items.add(item);
    else others.push(...[names.get(`${item}/${step}`) ?? []].flat());
  }
  return { items, others };
}

export const isDestroyed = ({ item }: StoredItem, { items }: Destructions): boolean =>
  item.source.kind === 'key' && items.has(item.index);

/** A renewal creates no key, and its service accepts only the material that the key has had before. */
export function makesCopies({ each }: Pick<PlanHead, 'each'>): boolean {
  const imports = factLines(each, 'service-copy').filter((line) =>
    each.slice(0, each.indexOf(line) + 1).some(({ effect, device }) => effect === 'create' && device === line.device),
  );
  return factLines(each, 'copy').length + imports.length > 0;
}

/** For the items of a plan that makes copies. A public key needs no comparison. */
export function isUncompared({ state, item: { source }, verification }: StoredItem): boolean {
  if (state !== 'migrated' || source.kind !== 'key' || verification?.result === 'same') return false;
  return source.record.class === 'secret' || source.record.class === 'private';
}

/** `mayBeUncompared` is false if the caller has seen the comparison of every copy, which saves reading the items. */
export async function lastingFactsOf(run: Run & Pick<Journal, 'items'>, mayBeUncompared = true): Promise<LastingFacts> {
  const destructions = destructionsOf(run);
  const facts = { destroyed: [...destructions.others], uncompared: [] as string[] };
  const isCopying = mayBeUncompared && makesCopies(run.plan);
  if (!isCopying && destructions.items.size === 0) return facts;
  for await (const stored of run.items()) {
    if (isDestroyed(stored, destructions)) facts.destroyed.push(itemName(stored.item));
    if (isCopying && isUncompared(stored)) facts.uncompared.push(itemName(stored.item));
  }
  return facts;
}

/** Returns phrases such as `3 keys destroyed (pay-0001, …)`. Each names at most `limit` keys. */
export function lastingPhrases({ destroyed = [], uncompared = [] }: Partial<LastingFacts>, limit: number): string[] {
  const phrases: string[] = [];
  if (destroyed.length > 0)
    phrases.push(`${quantity(destroyed.length, 'key')} destroyed (${firstNames(destroyed, limit)})`);
  if (uncompared.length > 0)
    phrases.push(`${quantity(uncompared.length, 'copy', 'copies')} not compared (${firstNames(uncompared, limit)})`);
  return phrases;
}

/** Gives a finished item the reason that says what lasts of it. Its journal has no reason for such an item. */
export function withLastingReason(stored: StoredItem, plan: PlanHead, destructions: Destructions): StoredItem {
  const parts = [
    ...(isDestroyed(stored, destructions) ? ['the run has destroyed the source key'] : []),
    ...(isUncompared(stored) && makesCopies(plan) ? ['the run has not compared the copy with its source'] : []),
  ];
  return parts.length === 0 ? stored : { ...stored, reason: [stored.reason ?? [], parts].flat().join('; ') };
}
