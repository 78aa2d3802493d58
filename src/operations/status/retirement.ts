/** Decides which step of the retirement an old key needs next, and when the waiting time before step 3 ends. */

import { DAY_MS } from '../../gate/waiting-time.ts';
import { DECRYPTING, ENCRYPTING, type Usage } from '../../primitives/keys/key-record.ts';
import { isOff, type KeyEntry, type KeyView } from '../../records/ledger/entry.ts';
import type { SwitchOff } from '../../records/ledger/facts.ts';
import { outOfService } from '../../records/ledger/out-of-service.ts';
import { isAtLeast, outranks } from '../../records/order/moment.ts';

export type RetirementStep = 1 | 2 | 3;

/** Goes by the ledger alone. */
export function nextStepOf(entry: KeyEntry): RetirementStep {
  const isUnseen = entry.seen === undefined && !entry.isSwitchedOff;
  return isUnseen ? 1 : nextStepOfSeen({ locator: entry.locator, uses: usesNow(entry) }, entry);
}

/** For a key that cannot be switched off. Step 1 has nothing to do for it. */
export const nextStepOfWorking = (entry: KeyEntry | undefined): RetirementStep => (entry?.isStatedUnused ? 3 : 2);

/** For a key whose uses are known. `entry` has the facts about it, if there are any. */
export function nextStepOfSeen(
  { locator, uses }: Pick<KeyView, 'locator' | 'uses'>,
  entry: KeyEntry | undefined,
): RetirementStep {
  // A private key that decrypts has a public key that encrypts, and only step 1 looks at that key.
  const hasEncryptingHalf = locator.class === 'private' && (uses.includes('decrypt') || uses.includes('unwrap'));
  if (encrypts(uses) || (hasEncryptingHalf && (!entry?.isSwitchedOff || hasLeftPublicKeyOn(entry)))) return 1;
  return uses.length === 0 && isWaiting(entry) ? 3 : 2;
}

/**
 * Returns the number of steps whose switch-off still holds. A key can get its uses back without a rollback, for example
 * when its device is restored from a backup.
 */
export function stepsInForce(entry: KeyEntry): 0 | 1 | 2 {
  if (!entry.isSwitchedOff) return 0;
  const uses = usesNow(entry);
  if (encrypts(uses) || (uses.length > 0 && hasLeftPublicKeyOn(entry))) return 0;
  return uses.length === 0 && isWaiting(entry) ? 2 : 1;
}

const isWaiting = (entry: KeyEntry | undefined): boolean => outOfService(entry)?.isMisdated === false;

export const encrypts = (uses: readonly Usage[]): boolean => uses.some((use) => ENCRYPTING.includes(use));

/** True if step 1 has left out a public key, has stopped before it, has failed on it, or was rolled back. */
export function hasLeftPublicKeyOn({ publicKeys = [], missedPublicKeys = [] }: KeyEntry): boolean {
  if (missedPublicKeys.length > 0) return true;
  return publicKeys.some((key) => !isOff(key.encryption) && encrypts(usesNow(key)));
}

/** The newer one of a sighting and a run counts, so a use that people have switched off by hand needs no step. */
function usesNow({ encryption, decryption, uses, lastUses, seen }: KeyEntry): readonly Usage[] {
  const among = (group: readonly Usage[], step: SwitchOff | undefined): readonly Usage[] => {
    const isNewer = step !== undefined && (isOff(step) ? isAtLeast(step, seen) : !outranks(seen, step));
    if (isNewer && isOff(step)) return [];
    return (isNewer ? uses : lastUses).filter((use) => group.includes(use));
  };
  return [...among(ENCRYPTING, encryption), ...among(DECRYPTING, decryption)];
}

/**
 * Returns when the last of these keys may be destroyed, in milliseconds since the epoch. Returns undefined if none has
 * passed step 2, or if the number of days is unknown. The playbook of step 3 checks each key itself.
 */
export function endOfWaitingTime(keys: Iterable<KeyEntry>, days: number | undefined): number | undefined {
  let since: number | undefined;
  for (const key of keys) {
    const isRetired = key.destroyed === undefined && (key.isStatedUnused || stepsInForce(key) === 2);
    const at = isRetired ? outOfService(key)?.at : undefined;
    if (at !== undefined) since = Math.max(since ?? at, at);
  }
  return since === undefined || days === undefined ? undefined : since + days * DAY_MS;
}
