/** Finds the keys among the results of calls, and refuses a rollback that could not delete all of them. */

import type { Outputs } from '../../device/adapter.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isKeyRef, type KeyRef } from '../../primitives/keys/key-record.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { withRetry } from '../calls/retry.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { boundDevice } from '../calls/run-devices.ts';

type Creations = readonly { readonly outputs: Outputs }[];

export const keysIn = (creations: Creations): KeyRef[] =>
  creations.flatMap(({ outputs }) => Object.values(outputs).filter(isKeyRef));

export const secretKeys = (creations: Creations): KeyRef[] =>
  keysIn(creations).filter(({ locator }) => locator.class !== 'public');

/**
 * Rejects if nobody can delete one of the keys. Otherwise, a rollback would delete the certificates and the public key
 * of a private key that stays. Only copies of keys with the same restriction can have it.
 */
export async function requireDeletable(
  run: Pick<RunBasis, 'devices' | 'clock'>,
  { source }: PlanItem,
  creations: Creations,
): Promise<void> {
  if (source.kind !== 'key' || source.record.restrictions?.destroyable === undefined) return;
  for (const key of secretKeys(creations)) {
    const { device } = boundDevice(run.devices, key.device);
    const { restrictions } = await withRetry(run.clock, () => device.read(key, { kcv: false }));
    if (restrictions?.destroyable === undefined) continue;
    throw new KeyferryError('key-not-permitted', `nobody can delete it on ${key.device}, because destroyable is false`);
  }
}
