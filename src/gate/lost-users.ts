/** An application that logs in as a user of its own can use only the keys that are shared with that user. */
import type { BoundDevice } from '../device/adapter.ts';
import { userLoss } from '../keys/allowed-losses.ts';
import type { KeyRef } from '../keys/key-record.ts';
import { refOn } from '../proof/material.ts';
import type { OldKey } from './old-key.ts';

const WITH_SHARING = { kcv: false, sharing: true };

const hasUsers = ({ adapter }: { readonly adapter: string }): boolean => adapter === 'cloudhsm';

/**
 * Returns the users with whom the old key is shared, and who are not known to have its copy or successor, by their
 * names in `allow_lost`. Only two clusters have users that can be compared. If the old cluster cannot show its sharing,
 * its notes say so.
 */
export async function lostUsers(
  { bound, record }: OldKey,
  holder: { readonly adapter: string },
  usersOfCopy: () => Promise<readonly string[]>,
): Promise<string[]> {
  if (!hasUsers(bound.description) || !hasUsers(holder)) return [];
  const { sharing } = await bound.device.read(refOn(bound, record.locator), WITH_SHARING);
  if (sharing === undefined || sharing.users.length === 0) return [];
  const having = (await usersOfCopy()).map(userLoss);
  return sharing.users.map(userLoss).filter((name) => !having.includes(name));
}

/** Returns the users who own or share the key. */
export async function usersOf({ description, device }: BoundDevice, key: KeyRef): Promise<readonly string[]> {
  if (!hasUsers(description)) return [];
  const { owners = [], users = [] } = (await device.read(key, WITH_SHARING)).sharing ?? {};
  return [...owners, ...users];
}
