/**
 * Says which uses and restrictions a copy or successor lacks. A loss is accepted only if people have named it. A notice
 * in a plan is not consent.
 */
import { usersIn } from '../../keys/allowed-losses.ts';
import type { KeyRecord, Usage } from '../../keys/key-record.ts';
import { HIDDEN, namesOf } from '../../keys/restrictions.ts';

interface Expected extends Pick<KeyRecord, 'restrictions'> {
  readonly uses: readonly Usage[];
  /** The users who have the old key and lack the copy, by their names in `allow_lost`. */
  readonly lostUsers?: readonly string[];
}

export interface Weakness {
  readonly finding: 'lost-use' | 'lost-restriction';
  /** The end of a sentence about the copy. */
  readonly reason: string;
  /** Set if the copy lacks nothing but these uses. */
  readonly lost?: readonly string[] | undefined;
}

/** Returns the end of a sentence about a copy that lacks these uses. */
export function lacking(lost: readonly string[]): string {
  const users = usersIn(lost).map((user) => `the user ${user}`);
  const uses = lost.filter((name) => usersIn([name]).length === 0);
  const parts = [
    uses.length > 0 && `cannot ${uses.join(', ')}`,
    users.length > 0 && `is not shared with ${users.join(' and ')}`,
  ];
  return parts.filter(Boolean).join(', and ');
}

function lackedUses(copy: KeyRecord, { uses, lostUsers = [] }: Expected): readonly string[] {
  return [...uses.filter((use) => copy.attributes[use] !== true), ...lostUsers];
}

/** Two values that cannot be read are not known to be equal. */
function lackedRestrictions(copy: KeyRecord, { restrictions = {} }: Expected): ReturnType<typeof namesOf> {
  return namesOf(restrictions).filter(
    (each) => restrictions[each] === HIDDEN || copy.restrictions?.[each] !== restrictions[each],
  );
}

/** Returns the names in `allowed` that the copy really lacks. */
export function waivedLosses(copy: KeyRecord, expected: Expected, allowed: readonly string[]): readonly string[] {
  return [...lackedUses(copy, expected), ...lackedRestrictions(copy, expected)].filter((name) =>
    allowed.includes(name),
  );
}

/**
 * `allowed` lists the uses and restrictions that the copy may lack. If the device of the copy does not report a use,
 * that use counts as lost.
 */
export function weaknessOf(copy: KeyRecord, expected: Expected, allowed: readonly string[]): Weakness | null {
  if (copy.unusableState !== undefined)
    return { finding: 'lost-use', reason: `cannot be used (${copy.unusableState})` };
  const { restrictions = {} } = expected;
  const lost = lackedUses(copy, expected).filter((name) => !allowed.includes(name));
  const dropped = lackedRestrictions(copy, expected).filter((name) => !allowed.includes(name));
  if (lost.length > 0)
    return { finding: 'lost-use', reason: lacking(lost), lost: dropped.length === 0 ? lost : undefined };
  if (dropped.length === 0) return null;
  const isUnread = dropped.some((each) => restrictions[each] === HIDDEN || copy.restrictions?.[each] === HIDDEN);
  const names = dropped.join(', ');
  const reason = isUnread
    ? `may lack the restriction ${names}, because a value cannot be read`
    : `lacks the restriction ${names}`;
  // Nobody can add a quorum to an existing key.
  const advice = dropped.includes('quorum') ? '; to accept that, add quorum to the input allow_lost' : '';
  return { finding: 'lost-restriction', reason: reason + advice };
}
