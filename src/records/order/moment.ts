/**
 * Says which of two records is the later one. Clocks can be wrong, so a record outranks those that its writer had read,
 * whatever their dates. If neither of two records outranks the other, the fact that keeps the key wins.
 */

/** The place of a plan, a check or a session of a run among all records. positions.ts gives them out. */
export interface Position {
  /** Stands for one state directory on one computer. Empty for the records of releases up to 0.7.0. */
  readonly writer: string;
  /** Is greater than the rank of each record that the writer had read. */
  readonly rank: number;
  /** This is the time on the writer's clock, in milliseconds since the epoch. */
  readonly at: number;
  /** Maps each other writer to the rank of its newest record that this writer had read. */
  readonly read: Readonly<Record<string, number>>;
  /** Set if records that the writer had read are dated later than `at`: the first of those dates. */
  readonly laterDate?: number | undefined;
}

export interface Moment {
  /** Milliseconds since the epoch. A date serves only for waiting times, expiry and screens. */
  readonly at: number;
  readonly position: Position;
}

/** The records of releases up to 0.7.0 come first, in the order of their dates. */
export const EARLIER_RELEASE: Position = { writer: '', rank: 0, at: 0, read: {} };

/** The clocks of computers that share a journal may differ by this much. */
export const MAX_CLOCK_SKEW_MS = 3_600_000;

/** Reads a stored position. Without a valid one, a record outranks nothing that has one. */
export function positionIn(value: unknown): Position {
  const { writer, rank, at, read } = Object(value);
  const isValid = typeof writer === 'string' && [rank, at].every(Number.isSafeInteger) && Object(read) === read;
  return isValid ? (value as Position) : EARLIER_RELEASE;
}

/** Leaves out the other fields of a fact. */
export const momentOf = ({ at, position }: Moment): Moment => ({ at, position });

/** A session of a run can last for days, so each of its facts ranks by the time since the session began. */
export const rankOf = ({ at, position }: Moment): number => position.rank + Math.max(0, at - position.at);

/** True if `one` is later than `other`. Every moment is later than none. */
export function outranks(one: Moment | undefined, other: Moment | undefined): boolean {
  if (one === undefined || other === undefined) return one !== undefined;
  const { writer } = other.position;
  if (one.position.writer === writer) return rankOf(one) > rankOf(other);
  return writer === '' || (one.position.read[writer] ?? -1) >= rankOf(other);
}

/** True if `one` is later than `other`, or is the same moment. */
export function isAtLeast(one: Moment | undefined, other: Moment | undefined): boolean {
  if (one === undefined || other === undefined) return other === undefined;
  return one.position.writer === other.position.writer ? rankOf(one) >= rankOf(other) : outranks(one, other);
}

/** Sorts from the oldest to the newest. A record comes after all that it outranks. */
export function byRank(one: Moment, other: Moment): number {
  const hasPosition = ({ position }: Moment): number => Number(position.writer !== '');
  return hasPosition(one) - hasPosition(other) || rankOf(one) - rankOf(other);
}

/** Returns the fact that counts. `keepsKey` decides between the facts of two writers that had not read each other. */
export function prevailing<Fact extends Moment>(
  known: Fact | undefined,
  next: Fact,
  keepsKey?: (fact: Fact) => boolean,
): Fact {
  if (known === undefined || isAtLeast(next, known)) return next;
  return outranks(known, next) || (keepsKey?.(known) === true && !keepsKey(next)) ? known : next;
}

/**
 * True if the date of this moment is known to be wrong: it lies in the future, or before the date of an earlier record.
 * A date that still lies in the future is wrong itself, and so says nothing about a later record.
 */
export function isMisdated({ at, position: { laterDate } }: Moment, now = Date.now()): boolean {
  return at > now + MAX_CLOCK_SKEW_MS || (laterDate !== undefined && at < laterDate && laterDate <= now);
}
