/** Shares the keys of a new CloudHSM cluster with the users of the old keys. */
import { usersIn } from '../../../primitives/keys/allowed-losses.ts';
import type { Locator } from '../../../primitives/keys/key-record.ts';
import { addTo } from '../../../primitives/lists-by-key.ts';
import type { CheckedObject } from '../check/check-device.ts';
import { chosenKeys } from '../progress.ts';
import type { Work } from '../work.ts';
import { playbookOf } from './playbook-changes.ts';
import type { Stage } from './stage.ts';

/** The keys come from a check, so that a key is shared only if it is proven to be the copy or the successor. */
export function keysOfUsers(objects: readonly CheckedObject[]): ReadonlyMap<string, readonly Locator[]> {
  const keys = new Map<string, Locator[]>();
  for (const { lost = [], unshared } of objects.map(({ result }) => result)) {
    if (unshared !== undefined) for (const user of usersIn(lost)) addTo(keys, user, unshared);
  }
  return keys;
}

export async function sharingStage(work: Work, user: string, keys: readonly Locator[]): Promise<Stage> {
  const playbook = await playbookOf(work, 'share');
  const note = `The old keys are shared with the crypto user ${user}, so this stage shares the new keys with that user.`;
  return { name: 'share', playbook, keyList: chosenKeys(keys, null), input: { user }, note };
}

/** Returns one stage for each user. */
export const sharingStages = (work: Work, objects: readonly CheckedObject[]): Promise<readonly Stage[]> =>
  Promise.all([...keysOfUsers(objects)].map(([user, keys]) => sharingStage(work, user, keys)));
