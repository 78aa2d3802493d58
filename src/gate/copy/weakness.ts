/**
 * Judges the differences between an old key and its copy or successor. A difference is accepted only if a playbook has
 * asked for it or people have named it. A notice in a plan is not consent.
 */

import {
  compareKeys,
  consentTo,
  gainsInWords,
  isRestriction,
  isUse,
  type KeyDifference,
  type NewKeyKind,
  type NewProperties,
  type OldProperties,
} from '../../device/properties/compare-keys.ts';
import { usersIn } from '../../primitives/keys/allowed-losses.ts';
import { neededUses, ofSuccessor } from '../../primitives/keys/idle-uses.ts';
import { type KeyRecord, USAGE_ATTRIBUTES, type Usage } from '../../primitives/keys/key-record.ts';
import { isAbility, ruleOf } from '../../primitives/keys/restrictions.ts';
import type { KeyCause } from '../../records/plans/causes.ts';
import { type CopyState, valueIn } from './description.ts';

export type KeyState = NewProperties & Pick<KeyRecord, 'unusableState'>;

/** A use or a restriction that nobody knows counts as lost. */
export async function stateOf(copy: CopyState): Promise<KeyState> {
  const { attributes = {}, unusableState } = valueIn(await copy.uses()) ?? {};
  const isOnToken = valueIn(await copy.hasChosenUses());
  return { attributes, unusableState, isOnToken, restrictions: valueIn(await copy.restrictions()) ?? {} };
}

/**
 * Returns the uses without which a successor does not do the job of its old key. If the type of the successor has
 * decided its uses, none is essential, and people can consent to each loss.
 */
export async function essentialUses(
  old: OldProperties,
  oldUses: readonly Usage[],
  successor: CopyState,
): Promise<readonly Usage[]> {
  const isChosen = valueIn(await successor.hasChosenUses()) !== false;
  return isChosen ? neededUses(old, oldUses).filter((use) => use === 'decrypt' || use === 'sign') : [];
}

export interface Expected {
  readonly old: OldProperties;
  readonly kind: NewKeyKind;
  /** True if `old` has only a part of the old key, so that the new key may have other restrictions besides. */
  readonly isPartial?: true;
  /** The users who have the old key and lack the copy, by their names in `allow_lost`. */
  readonly lostUsers?: readonly string[];
}

/**
 * Describes the old key with the `uses` that it has ever had, because a retirement disables them. A key without any
 * known use may have been retired with a state directory that is lost, so nothing shows which uses it refused.
 */
export function expectedOf(record: KeyRecord, uses: readonly Usage[], kind: NewKeyKind): Expected {
  const { class: keyClass, type, algorithm } = record;
  const attributes = { ...record.attributes };
  for (const use of USAGE_ATTRIBUTES) {
    if (uses.includes(use)) attributes[use] = true;
    else if (uses.length === 0) delete attributes[use];
  }
  const restrictions = kind === 'copy' ? record.restrictions : ofSuccessor(record);
  return { old: { class: keyClass, type, algorithm, attributes, restrictions }, kind };
}

/** Asks only that the new key has these uses. */
export const onlyUses = ({ class: keyClass, type, algorithm }: OldProperties, uses: readonly Usage[]): Expected => ({
  old: { class: keyClass, type, algorithm, attributes: Object.fromEntries(uses.map((use) => [use, true])) },
  kind: 'copy',
  isPartial: true,
});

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

/** Returns the differences that need consent, except the gains that the `attributes` of a playbook have asked for. */
function questionsAbout(
  key: KeyState,
  { old, kind, isPartial }: Expected,
  requested: readonly string[] = [],
): readonly KeyDifference[] {
  // Outside a token, the value of every exportable key can be read.
  const isRead = key.attributes.token === undefined && requested.includes('extractable');
  const isRequested = ({ attribute }: KeyDifference): boolean =>
    requested.includes(attribute) || (attribute === 'sensitive' && isRead);
  return compareKeys(old, key, kind).filter(
    (each) => consentTo(each) !== null && !(isGain(each) && isRequested(each)) && !(isPartial && each.from === 'none'),
  );
}

const isGain = ({ attribute, effect }: KeyDifference): boolean => effect === 'can-do-more' && !isRestriction(attribute);

const wordsFor = (differences: readonly KeyDifference[]): readonly string[] => [
  ...new Set(differences.flatMap((each) => consentTo(each) ?? [])),
];

/** These words accept differences. `differs` has those from the playbook, and `allowed` those from people. */
export interface Consent {
  readonly differs?: readonly string[] | undefined;
  readonly allowed?: readonly string[] | undefined;
}

/** Returns the words in `allow_lost` that the differences of the key need. */
export const lossesOf = (key: KeyState, expected: Expected, consent: Consent = {}): readonly string[] => [
  ...wordsFor(questionsAbout(key, expected, consent.differs)),
  ...(expected.lostUsers ?? []),
];

const accepts = ({ differs = [], allowed = [] }: Consent, word: string | null): boolean =>
  word !== null && (differs.includes(word) || allowed.includes(word));

/** Returns the words of the consent that the key really needs. */
export function waivedLosses(key: KeyState, expected: Expected, consent: Consent): readonly string[] {
  const isUnreadable = expected.old.restrictions?.readable !== undefined && key.restrictions?.readable === undefined;
  return [...lossesOf(key, expected, consent), ...(isUnreadable ? ['readable'] : [])].filter((word) =>
    accepts(consent, word),
  );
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
  `${lacking(taken)}, because its playbook has disabled that`;

export function weaknessOf(key: KeyState, expected: Expected, consent: Consent): Weakness | null {
  if (key.unusableState !== undefined) return { finding: 'lost-use', reason: `cannot be used (${key.unusableState})` };
  const open = questionsAbout(key, expected, consent.differs).filter((each) => !accepts(consent, consentTo(each)));
  const isLoss = ({ attribute, effect }: KeyDifference): boolean =>
    effect === 'can-do-less' && (isUse(attribute) || isAbility(attribute));
  const users = (expected.lostUsers ?? []).filter((name) => !accepts(consent, name));
  const lost = [...wordsFor(open.filter(isLoss)), ...users];
  const others = open.filter((each) => !isLoss(each));
  if (others.length === 0) return lost.length > 0 ? { finding: 'lost-use', reason: lacking(lost), lost } : null;
  const words = wordsFor(others);
  const cause = { code: 'lacks-input', question: 'lost-restrictions', values: [...lost, ...words] } as const;
  if (lost.length > 0) return { finding: 'lost-use', reason: lacking(lost), cause };
  return {
    finding: 'lost-restriction',
    reason: `${limitsInWords(others)}; to accept that, add ${words.join(',')} to the input allow_lost`,
    cause,
  };
}

/** Returns the end of a sentence about a new key that has other limits than its old key. */
function limitsInWords(differences: readonly KeyDifference[]): string {
  const named = (fits: (each: KeyDifference) => boolean): string =>
    differences.flatMap((each) => (isRestriction(each.attribute) && fits(each) ? each.attribute : [])).join(', ');
  const dropped = named(({ attribute, effect }) => effect === 'can-do-more' && !isAbility(attribute));
  const widened = named(({ attribute }) => isAbility(attribute));
  const added = named(({ effect }) => effect === 'can-do-less');
  const gains = differences.filter(isGain);
  const isUnread = differences.some(({ from, to }) => from === 'unknown' || to === 'unknown');
  return [
    dropped &&
      (isUnread
        ? `may lack the restriction ${dropped}, because a value cannot be read`
        : `lacks the restriction ${dropped}`),
    widened && `has more ${widened} than its old key`,
    added && `has the restriction ${added}, which its old key lacks`,
    gains.length > 0 && `can ${gainsInWords(gains)}, which its old key cannot`,
  ]
    .filter(Boolean)
    .join(', and ');
}
