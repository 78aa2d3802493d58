/**
 * A PKCS#11 device accepts several keys with one label and id, and an application then gets any of them. So a copy is
 * of no use if a key from elsewhere has its name. Keys that share a name on the old device may go on sharing it.
 */
import type { BoundDevice } from '../device/adapter.ts';
import { conventionsOf } from '../device/conventions.ts';
import { FINGERPRINT_METHODS } from '../keys/fingerprint.ts';
import type { Locator } from '../keys/key-record.ts';
import type { GateContext } from './context.ts';

export interface NameQuestion {
  readonly old: Locator;
  /** The name of its copy or successor. */
  readonly name: Locator;
  /** False for a plan, which asks before the key moves. */
  readonly hasArrived: boolean;
}

export const canShareName = ({ settings }: BoundDevice, { label, id }: Locator): boolean =>
  conventionsOf(settings).isToken === true && (label !== '' || id !== '');

/** True if the new device has a key with this name that is not known to come from the old key or its namesakes. */
export async function hasForeignNamesake(
  { old, name, hasArrived }: NameQuestion,
  { indexes, ledger, options: { salt } }: GateContext,
): Promise<boolean> {
  const [from, to] = [indexes.get(old.serial), indexes.get(name.serial)];
  if (from === undefined || to === undefined) return false;
  if (!canShareName(to.bound, name)) return false;
  if (hasArrived && !(await to.isRepeated(name))) return false;
  const knows = ({ description }: BoundDevice) => description.capabilities.fingerprints;
  const methods = FINGERPRINT_METHODS.filter(
    (each) => knows(from.bound).includes(each) && knows(to.bound).includes(each),
  );
  const sources = await from.fingerprintsNamed(old, { salt, methods });
  const present = await to.fingerprintsNamed(name, { salt, methods });
  const known = new Set(sources);
  if (present.every((value) => value !== null && known.has(value))) return false;
  // Successors, and the copies of keys that are switched off or destroyed, are known only from their runs.
  const recorded = ledger
    .namesakesOf(old)
    .filter(({ arrivals }) => arrivals.some(({ state, locator }) => state === 'holds' && isSameName(locator, name)));
  return present.length > (hasArrived ? recorded.length : Math.min(recorded.length, sources.length - 1));
}

const isSameName = (one: Locator, other: Locator): boolean =>
  one.serial === other.serial && one.label === other.label && one.id === other.id;
