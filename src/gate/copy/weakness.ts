/**
 * Says which uses and restrictions a copy or successor lacks. A loss is accepted only if people have named it. A notice
 * in a plan is not consent.
 */

import type { BoundDevice } from '../../device/adapter.ts';
import { conventionsOf } from '../../device/conventions.ts';
import { usersIn } from '../../primitives/keys/allowed-losses.ts';
import { lostUses, neededUses } from '../../primitives/keys/idle-uses.ts';
import { type KeyRecord, USAGE_ATTRIBUTES, type Usage } from '../../primitives/keys/key-record.ts';
import { HIDDEN, isAbility, lackedBy, ruleOf } from '../../primitives/keys/restrictions.ts';
import type { KeyCause } from '../../records/plans/causes.ts';
import { type CopyState, valueIn } from './description.ts';

export type KeyState = Pick<KeyRecord, 'attributes' | 'restrictions' | 'unusableState'>;

/** A use or a restriction that nobody knows counts as lost. */
export async function stateOf(copy: CopyState): Promise<KeyState> {
  const { attributes = {}, unusableState } = valueIn(await copy.uses()) ?? {};
  return { attributes, unusableState, restrictions: valueIn(await copy.restrictions()) ?? {} };
}

/**
 * Returns the uses without which a successor does not do the job of its old key. If the type of the successor has
 * decided its uses, none is essential, and people can consent to each loss.
 */
export async function essentialUses(oldUses: readonly Usage[], successor: CopyState): Promise<readonly Usage[]> {
  const isChosen = valueIn(await successor.hasChosenUses()) !== false;
  return isChosen ? oldUses.filter((use) => use === 'decrypt' || use === 'sign') : [];
}

interface Expected extends Pick<KeyRecord, 'restrictions'> {
  readonly uses: readonly Usage[];
  /** The users who have the old key and lack the copy, by their names in `allow_lost`. */
  readonly lostUsers?: readonly string[];
}

export interface Weakness {
  readonly finding: 'lost-use' | 'lost-restriction';
  /** The end of a sentence about the copy. */
  readonly reason: string;
  /** Set if the copy lacks nothing but these uses and abilities. */
  readonly lost?: readonly string[] | undefined;
  /** Set if the copy lacks a restriction. It has all words that `allow_lost` needs for this copy. */
  readonly cause?: KeyCause;
}

/** The name in `allow_lost` for the quorum and the users of an old key whose cluster cannot show them. */
export const UNREAD_USERS = 'quorum';

/** Returns the end of a sentence about a copy that lacks these uses. */
export function lacking(lost: readonly string[]): string {
  const users = usersIn(lost).map((user) => `the user ${user}`);
  const uses = lost.filter((name) => usersIn([name]).length === 0 && name !== UNREAD_USERS && !isAbility(name));
  const abilities = lost.flatMap((name) => ruleOf(name).ability ?? []);
  const parts = [
    uses.length > 0 && `cannot ${uses.join(', ')}`,
    abilities.length > 0 && `lacks ${abilities.join(' and ')}`,
    users.length > 0 && `is not shared with ${users.join(' and ')}`,
    lost.includes(UNREAD_USERS) && 'may lack the quorum and the users of its old key, which only cloudhsm-cli shows',
  ];
  return parts.filter(Boolean).join(', and ');
}

export const PUBLIC_USES: readonly Usage[] = ['encrypt', 'verify', 'wrap'];

/** Returns the uses that a successor on this device needs. On a token, the public key has some uses of a pair. */
export function usesToInherit(old: KeyRecord, uses: readonly Usage[], { settings }: BoundDevice): readonly Usage[] {
  const ofPublicKey = old.class === 'private' && conventionsOf(settings).isToken ? PUBLIC_USES : [];
  return neededUses(old, uses, 'successor').filter((use) => !ofPublicKey.includes(use));
}

/** Returns the names in `allow_lost` of all that the key lacks. */
export const lossesOf = (key: KeyState, expected: Expected): readonly string[] => [
  ...lackedUses(key, expected),
  ...lackedRestrictions(key, expected),
];

function lackedUses(copy: KeyState, { uses, lostUsers = [], restrictions = {} }: Expected): readonly string[] {
  const abilities = lackedBy(copy.restrictions ?? {}, restrictions).filter(isAbility);
  return [...lostUses(uses, copy.attributes), ...abilities, ...lostUsers];
}

const lackedRestrictions = (copy: KeyState, { restrictions = {} }: Expected): ReturnType<typeof lackedBy> =>
  lackedBy(copy.restrictions ?? {}, restrictions).filter((name) => !isAbility(name));

/** Returns the names in `allowed` that the copy really lacks. */
export function waivedLosses(copy: KeyState, expected: Expected, allowed: readonly string[]): readonly string[] {
  return lossesOf(copy, expected).filter((name) => allowed.includes(name));
}

/** Sorts the accepted losses. `differs` has the names from the playbook, and `allowed` those from people. */
export function byOrigin(
  losses: readonly string[],
  differs: readonly string[],
  allowed: readonly string[],
): { readonly waived: readonly string[]; readonly taken: readonly Usage[] } {
  const taken = USAGE_ATTRIBUTES.filter((use) => losses.includes(use) && differs.includes(use));
  return { taken, waived: losses.filter((name) => allowed.includes(name) || !taken.some((use) => use === name)) };
}

/** Returns the end of a sentence about a copy or successor that lacks these uses. */
export const takenInWords = (taken: readonly Usage[]): string =>
  `${lacking(taken)}, because its playbook has switched that off`;

/**
 * `allowed` lists the uses and restrictions that the copy may lack. If the device of the copy does not report a use,
 * that use counts as lost.
 */
export function weaknessOf(copy: KeyState, expected: Expected, allowed: readonly string[]): Weakness | null {
  if (copy.unusableState !== undefined)
    return { finding: 'lost-use', reason: `cannot be used (${copy.unusableState})` };
  const { restrictions = {} } = expected;
  const lost = lackedUses(copy, expected).filter((name) => !allowed.includes(name));
  const dropped = lackedRestrictions(copy, expected).filter((name) => !allowed.includes(name));
  if (dropped.length === 0) return lost.length > 0 ? { finding: 'lost-use', reason: lacking(lost), lost } : null;
  const cause = { code: 'lacks-input', question: 'lost-restrictions', values: [...lost, ...dropped] } as const;
  if (lost.length > 0) return { finding: 'lost-use', reason: lacking(lost), cause };
  const isUnread = dropped.some((each) => restrictions[each] === HIDDEN || copy.restrictions?.[each] === HIDDEN);
  const names = dropped.join(', ');
  const reason = isUnread
    ? `may lack the restriction ${names}, because a value cannot be read`
    : `lacks the restriction ${names}`;
  return {
    finding: 'lost-restriction',
    reason: `${reason}; to accept that, add ${dropped.join(',')} to the input allow_lost`,
    cause,
  };
}
