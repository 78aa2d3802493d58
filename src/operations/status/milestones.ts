/** Counts how far the objects of a migration have come. */
import type { AssessedKey } from '../../gate/assessment/assessed-key.ts';
import type { Places } from '../../gate/assessment/places.ts';

/** The number of objects that have reached each milestone. An object also counts for those that it has passed. */
export type Milestones = Readonly<
  Record<'arrived' | 'finished' | 'decryptOnly' | 'switchedOff' | 'statedUnused' | 'destroyed', number>
>;

export function milestonesOf(places: Places): Milestones {
  const copied = places.objects.filter(({ place }) => place === 'moved').length;
  const arrived = places.keys.filter(
    (key) => key.arrival !== null && key.place !== 'needsAttention' && !key.isDiscardedTwin,
  );
  // A key that was destroyed on a statement has never been disabled.
  const wasOff = (key: AssessedKey): boolean => key.isDestroyed && !key.retirement.isStatedUnused;
  const countOf = (isMeant: (key: AssessedKey) => boolean): number => places.keys.filter(isMeant).length;
  return {
    arrived: arrived.length + copied,
    // The place does not show what was still open when a key was destroyed or left behind.
    finished: arrived.filter(({ finding }) => finding === undefined).length + copied,
    decryptOnly: countOf((key) => wasOff(key) || key.retirement.stepsInForce > 0),
    switchedOff: countOf((key) => wasOff(key) || key.retirement.stepsInForce === 2),
    statedUnused: countOf(({ retirement }) => retirement.isStatedUnused),
    destroyed: countOf(({ isDestroyed }) => isDestroyed),
  };
}
