/**
 * A device recognises a copy by its fingerprint. If one of the two devices has no fingerprint of a key, only keyferry
 * can compare the keys, with a challenge between them. It does this for the keys that have the name of the source key.
 */
import type { BoundDevice } from '../../../../src/device/adapter.ts';
import { isKeyRef, type KeyRef } from '../../../../src/keys/key-record.ts';
import type { Step } from '../../../../src/playbook/model.ts';
import { crossCompare, needsChallenge } from './material.ts';

type Devices = ReadonlyMap<string, BoundDevice>;

/** Returns the source key if the step copies a key that only a challenge can compare. */
export function challengedSource(step: Step, args: Readonly<Record<string, unknown>>, devices: Devices): KeyRef | null {
  const like = step.spec.role?.kind === 'unwrap' && step.spec.effect === 'create' ? args[step.spec.role.like] : null;
  if (!isKeyRef(like) || !devices.has(like.device)) return null;
  return needsChallenge(like.locator, devices.get(like.device), devices.get(step.target)) ? like : null;
}

/** Other actions may bring more than one key, so the comparison of one key does not show that their work is done. */
export const bringsOneKey = ({ action }: Step): boolean => action === 'unwrap-key';

/** False also if nothing can compare the keys. */
export async function isCopyOf(source: KeyRef, copy: KeyRef, devices: Devices): Promise<boolean> {
  const [from, to] = [devices.get(source.device), devices.get(copy.device)];
  if (from === undefined || to === undefined || copy.locator.type !== source.locator.type) return false;
  return (await crossCompare({ bound: from, key: source }, { bound: to, key: copy }))?.isSame === true;
}
