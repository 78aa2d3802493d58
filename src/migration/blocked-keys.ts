/**
 * Finds the exportable keys that no route can take. They get no escrow copy, and no task but a decision. The survey
 * does not know the inputs of the migration, so a plan decides about the keys for which the survey has found no route.
 */
import { locatorName } from '../keys/key-record.ts';
import type { Listing } from '../plan-model/key-list.ts';
import { playbookOf } from './playbook-changes.ts';
import { chosenKeys, type OpenMigration } from './progress.ts';
import { planStage } from './stage.ts';
import { lacksChoice } from './stage-tasks.ts';
import type { SurveyedKey } from './survey/survey.ts';

/** Maps the `locatorName` of each such key to the reason from the plan. */
export async function blockedKeys(
  work: OpenMigration,
  keys: readonly SurveyedKey[],
  listed: ReadonlyMap<string, Listing> | null,
): Promise<ReadonlyMap<string, string>> {
  const blocked = new Map<string, string>();
  // No plan takes a key that a file has in an unusable form, so only its record has the reason.
  for (const { record, route, by } of work.from.adapter === 'keystore' ? keys : [])
    if (route === 'decide' && by === undefined && record.reason)
      blocked.set(locatorName(record.locator), record.reason);

  const doubtful = keys.filter(lacksRoute).map(({ record }) => record.locator);
  if (doubtful.length === 0 || work.mover === undefined) return blocked;
  const playbook = await playbookOf(work, 'move', work.mover);
  const { items } = await planStage(work, { name: 'move', playbook, keyList: chosenKeys(doubtful, listed) });
  for (const item of items) {
    const { action, source, reason } = item;
    if (action !== 'block' || source.kind !== 'key' || reason === null) continue;
    // The choice of a usage or a hash is a task of its own.
    if (!lacksChoice(item)) blocked.set(locatorName(source.record.locator), reason);
  }
  return blocked;
}

const lacksRoute = ({ record, route, by }: SurveyedKey): boolean =>
  record.exportable && record.class !== 'public' && route !== 'nothing' && by === undefined;
