/**
 * Finds the keys that a run has left out although its playbook asks for all of them, with `complete` in its policy. A
 * backup does so. With `not-empty`, a playbook asks for at least one.
 */

import type { Playbook } from '../../playbook/model.ts';
import { shippedRow } from '../../playbook/shipped.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { type Counts, isAlreadyThere, type StoredItem } from '../../records/journal/journal.ts';
import { hasCause, splitWarnings } from '../../records/plans/causes.ts';
import { pinnedDocument } from '../../records/plans/digest.ts';
import { itemName, type PlanHead } from '../../records/plans/model.ts';
import { fillsExistingKeys, maintainsMaterial, nounOf, verbsOf } from '../../records/plans/work.ts';

type RecordedItem = Pick<StoredItem, 'item' | 'state' | 'reason'>;
type Plan = Partial<Pick<PlanHead, 'document'>>;

const hasPolicy = (playbook: unknown, name: 'complete' | 'not-empty'): boolean =>
  (playbook as { readonly policy?: Readonly<Record<string, unknown>> | null } | null)?.policy?.[name] === true;

/** True if the playbook sets `complete: true` in its policy. A key that the run leaves out then counts as missed. */
export const asksForAll = ({ document = null }: Plan): boolean => hasPolicy(pinnedDocument({ document }), 'complete');

/** A key that was there already is not missed. */
export const missedCount = (plan: Plan, skippedBy: Readonly<Record<'cannotLeave' | 'leftOut', number>>): number =>
  asksForAll(plan) ? skippedBy.cannotLeave + skippedBy.leftOut : 0;

export const isMissed = (plan: Plan, stored: RecordedItem): boolean =>
  stored.state === 'skipped' && !isAlreadyThere(stored) && asksForAll(plan);

/** Returns the first missed keys, at most `limit`. `skipped`: all items that the run has skipped. */
export async function missedKeys<Item extends RecordedItem>(
  plan: Plan,
  skipped: AsyncIterable<Item>,
  limit: number,
): Promise<readonly Item[]> {
  const missed: Item[] = [];
  if (limit === 0 || !asksForAll(plan)) return missed;
  for await (const stored of skipped) if (isMissed(plan, stored) && missed.push(stored) === limit) break;
  return missed;
}

/** Returns a sentence for each key that a finished renewal has left to expire. `skipped`: all its skipped items. */
export async function unrenewedKeys(plan: PlanHead, skipped: AsyncIterable<RecordedItem>): Promise<readonly string[]> {
  if (!maintainsMaterial(plan) || !fillsExistingKeys(plan)) return [];
  const sentences = [...splitWarnings(plan, 'unrenewed')[0]];
  // The plan could not know that somebody would disable a key during the run.
  for await (const stored of skipped)
    if (stored.item.action === 'move' && !isAlreadyThere(stored))
      sentences.push(`${itemName(stored.item)} is not renewed: ${stored.reason}`);
  return sentences;
}

/**
 * A shipped playbook, or an edited copy of one, has not met its purpose if it has neither done an item nor found one
 * done. Nor has any other playbook, if its plan has also blocked items. Returns the sentence that says so. A migration
 * judges its stages itself.
 */
export function idleRunSentences(
  plan: Pick<PlanHead, 'playbook' | 'each' | 'migration' | 'inventory' | 'summary'>,
  { total, skipped }: Pick<Counts, 'total' | 'skipped'>,
  alreadyThere: number,
): readonly string[] {
  const row = shippedRow(plan.playbook);
  const needsWork = row !== undefined || plan.summary.block > 0;
  if (!needsWork || plan.migration !== undefined || plan.each.length === 0) return [];
  // The one key that the run was to delete is proven to be absent.
  if (skipped < total || alreadyThere > 0 || plan.inventory?.lacksNamedKey) return [];
  const none = `No ${nounOf(plan)} was ${verbsOf(plan).not}, because the playbook`;
  if (total === 0) return [`${none} selects none. Check the inputs and the devices.`];
  return row?.answersSkips ? [] : [`${none} has skipped all that it selects. keyferry status --items shows why.`];
}

/** The end of a run names this many skipped keys, and counts the others. */
const MAX_NAMED = 10;

/**
 * Some shipped playbooks have not met their purpose while they skip a single key. Returns a sentence for each such key.
 * A key does not count if it was done before, if `--skip-blocked` has left it out, or if it is newer than a saved plan.
 * A migration judges its stages itself. `skipped`: all items that the run has skipped.
 */
export async function skippedKeySentences(
  plan: Pick<PlanHead, 'playbook' | 'migration'>,
  skipped: AsyncIterable<RecordedItem>,
): Promise<readonly string[]> {
  const needs = shippedRow(plan.playbook)?.needs;
  if (needs === undefined || plan.migration !== undefined) return [];
  const sentences: string[] = [];
  let unnamed = 0;
  for await (const stored of skipped) {
    const { item, reason } = stored;
    if (isAlreadyThere(stored) || item.action === 'block' || hasCause(item, 'appeared')) continue;
    if (needs === 'exportable-keys' && item.source.kind === 'key' && !item.source.record.exportable) continue;
    if (sentences.length < MAX_NAMED) sentences.push(`${itemName(item)} was skipped: ${reason}`);
    else unnamed += 1;
  }
  if (unnamed === 0) return sentences;
  return [...sentences, `The run skipped ${quantity(unnamed, 'more key')}. keyferry status --items shows why.`];
}

/** Returns why a plan must not run at all. A run that asks for all keys names those that it leaves out, and fails. */
export function emptyPlanBlocks({ document }: Playbook, plan: Pick<PlanHead, 'summary' | 'each'>): readonly string[] {
  const { total, move, duplicate } = plan.summary;
  if (!hasPolicy(document, 'not-empty') || move + duplicate > 0) return [];
  const [noun, { will }] = [nounOf(plan), verbsOf(plan)];
  if (total === 0) return [`no ${noun} was found, so none would ${will}; check the inputs and the devices file`];
  return hasPolicy(document, 'complete')
    ? []
    : [`no ${noun} would ${will}, and none is there already; keyferry plan shows the reason for each`];
}
