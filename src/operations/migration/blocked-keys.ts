/**
 * The survey knows neither the inputs of the migration nor its list. So plans with both decide about the exportable
 * keys for which the survey has found no route. A key that no route can take gets no escrow copy, and no task but a
 * decision.
 */

import { type ROUTES, routesBetween } from '../../playbook/shipped.ts';
import { type KeyRecord, locatorName } from '../../primitives/keys/key-record.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { keyIdInCell } from '../../records/ledger/prepared-keys.ts';
import { type Listing, preparedCellIn } from '../../records/plans/key-list.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { editedCopies } from '../project/named-playbook.ts';
import { playbookOf } from './playbook-changes.ts';
import { chosenKeys, listingOf, type OpenMigration } from './progress.ts';
import { planStage } from './stage.ts';
import { lacksChoice } from './stage-tasks.ts';
import type { SurveyedKey } from './survey/survey.ts';

/** Both maps have the `locatorName` of the keys. */
export interface LateRoutes {
  /** The playbook that moves the key, or that explains best why it cannot move. */
  readonly playbooks: ReadonlyMap<string, string>;
  /** The reason from the plan, for each key that no route can take. */
  readonly blocked: ReadonlyMap<string, string>;
}

export async function lateRoutes(
  work: OpenMigration,
  keys: readonly SurveyedKey[],
  { listed, ledger }: { readonly listed: ReadonlyMap<string, Listing> | null; readonly ledger: Ledger },
): Promise<LateRoutes> {
  const [playbooks, blocked] = [new Map<string, string>(), new Map<string, string>()];
  // No plan takes a key that a file has in an unusable form, so only its record has the reason.
  for (const { record, route, by } of work.from.adapter === 'keystore' ? keys : [])
    if (route === 'decide' && by === undefined && record.reason)
      blocked.set(locatorName(record.locator), record.reason);

  const isRedirected = ({ record, route }: SurveyedKey): boolean =>
    work.to.adapter === 'kms' && route === 'nothing' && awaitsKmsKey(record, listingOf(record.locator, listed), ledger);
  let open = keys.filter((key) => lacksRoute(key) || isRedirected(key)).map(({ record }) => record.locator);
  const exposed = new Set<string>();
  for (const { name, exposes } of open.length === 0 ? [] : await routesToTry(work)) {
    if (open.length === 0) break;
    const playbook = await playbookOf(work, 'move', name);
    const { items } = await planStage(work, { name: 'move', playbook, keyList: chosenKeys(open, listed) });
    const routed = new Set<string>();
    for (const item of items) {
      if (item.source.kind !== 'key') continue;
      const key = locatorName(item.source.record.locator);
      const isRouted = item.action === 'move' || item.action === 'duplicate';
      if (item.action === 'block' && exposes !== undefined) exposed.add(key);
      // The general playbook would blame the mechanism for a key that can only move in plaintext.
      if (!isRouted && (exposed.has(key) ? exposes === undefined : name !== work.mover)) continue;
      if (isRouted) routed.add(key);
      playbooks.set(key, name);
      if (isBlocked(item)) blocked.set(key, item.reason ?? '');
      else if (isRouted) blocked.delete(key);
    }
    open = open.filter((locator) => !routed.has(locatorName(locator)));
  }
  return { playbooks, blocked };
}

/**
 * The general playbook takes every key that another one takes, except those that need plaintext. As in the survey, an
 * edited copy comes first, because it may ask for approvals.
 */
async function routesToTry({ from, to, mover, migration, options }: OpenMigration): Promise<typeof ROUTES> {
  const routes = mover === undefined ? [] : routesBetween(from, to);
  const general = routes.filter(({ name }) => name === mover);
  if (migration.playbooks?.move !== undefined || to.adapter !== 'kms') return general;
  const edited: (typeof ROUTES)[number][] = [];
  for (const route of routes) if ((await editedCopies(route.name, options)).length > 0) edited.push(route);
  return [...new Set([...edited, ...general, ...routes.filter(({ exposes }) => exposes !== undefined)])];
}

/** The choice of a usage or a hash is a task of its own. */
const isBlocked = (item: PlanItem): boolean => item.action === 'block' && item.reason !== null && !lacksChoice(item);

const lacksRoute = ({ record, route, by }: SurveyedKey): boolean =>
  record.exportable && record.class !== 'public' && route !== 'nothing' && by === undefined;

/** True if the row names a prepared key that is not known to have this key. */
function awaitsKmsKey(record: KeyRecord, listing: Listing, ledger: Ledger): boolean {
  const cell = preparedCellIn(listing);
  if (cell === undefined || record.class === 'public' || !record.exportable) return false;
  const entry = ledger.find(record);
  return entry?.arrival === undefined || keyIdInCell(cell, entry) !== entry.arrival.locator.id;
}
