/** An application that logs in as a user of its own can use only the keys that are shared with that user. */
import { conventionsOf } from '../../device/conventions.ts';
import { refOn } from '../../device/proof/material.ts';
import { userLoss } from '../../primitives/keys/allowed-losses.ts';
import type { OldKey } from '../old-key.ts';
import { type CopyState, valueIn } from './description.ts';
import { WITH_SHARING } from './state-on-device.ts';
import { UNREAD_USERS } from './weakness.ts';

/**
 * Returns the users with whom the old key is shared, and who are not known to have its copy or successor, by their
 * names in `allow_lost`. Only two clusters have users that can be compared. If the old cluster cannot show its users,
 * any key may need a quorum of them, which no copy has.
 */
export async function lostUsers({ bound, record }: OldKey, copy: CopyState): Promise<string[]> {
  if (bound.description.hidesUsers) return [UNREAD_USERS];
  if (!conventionsOf(bound.settings).hasUsers) return [];
  const users = await copy.users();
  if (users.state === 'cannot-have') return [];
  const { sharing } = await bound.device.read(refOn(bound, record.locator), WITH_SHARING);
  if (sharing === undefined || sharing.users.length === 0) return [];
  const having = ((await valueIn(users)?.list()) ?? []).map(userLoss);
  return sharing.users.map(userLoss).filter((name) => !having.includes(name));
}
