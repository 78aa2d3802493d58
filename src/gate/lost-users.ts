/** An application that logs in as a user of its own can use only the keys that are shared with that user. */
import type { BoundDevice } from '../device/adapter.ts';
import { userLoss } from '../keys/allowed-losses.ts';
import type { KeyRef } from '../keys/key-record.ts';
import { refOn } from '../proof/material.ts';
import type { OldKey } from './old-key.ts';

/**
 * Returns the users with whom the old key is shared, and who are not known to have its copy or successor, by their
 * names in `allow_lost`. Only two clusters have users that can be compared. If the old cluster cannot show its sharing,
 * its notes say so.
 */
export async function lostUsers({ bound, record }: OldKey, holder: BoundDevice, copy: KeyRef): Promise<string[]> {
  if ([bound, holder].some(({ description }) => description.adapter !== 'cloudhsm')) return [];
  const options = { kcv: false, sharing: true };
  const { sharing } = await bound.device.read(refOn(bound, record.locator), options);
  if (sharing === undefined || sharing.users.length === 0) return [];
  const { owners = [], users = [] } = (await holder.device.read(copy, options)).sharing ?? {};
  const having = [...owners, ...users].map(userLoss);
  return sharing.users.map(userLoss).filter((name) => !having.includes(name));
}
