/**
 * The one comparison of an old key with its copy or successor, in both directions. A plan gives it the new key that it
 * predicts, and the gate gives it the key that it has read.
 */
import { impossibleUses } from '../../primitives/keys/idle-uses.ts';
import { isReadable, type KeyRecord, USAGE_ATTRIBUTES, type Usage, usesIn } from '../../primitives/keys/key-record.ts';
import {
  allowsRawRsa,
  gainedOperations,
  isOperation,
  listedMechanisms,
  mustRefuseRawRsa,
} from '../../primitives/keys/operation-limits.ts';
import {
  HIDDEN,
  isAbility,
  lackedBy,
  RESTRICTION_NAMES,
  type RestrictionName,
  ruleOf,
} from '../../primitives/keys/restrictions.ts';

export type DifferenceEffect = 'can-do-less' | 'can-do-more' | 'none';

export interface KeyDifference {
  /** A use, a protection or a restriction, such as `decrypt`, `sensitive` or `end-date`. */
  readonly attribute: string;
  /** The value of the old key: `true`, `false`, `set`, `none` or `unknown`. */
  readonly from: string;
  /** The value of the new key, in the same words. It is `other` if both keys have a value. */
  readonly to: string;
  readonly effect: DifferenceEffect;
}

export type NewKeyKind = 'copy' | 'successor';

/** The uses are those that the device performs, whatever the attributes of the key say. */
export interface NewProperties extends Pick<KeyRecord, 'attributes' | 'restrictions'> {
  /** Whether the key is on a PKCS#11 token. Absent: its paddings and modes are not compared. */
  readonly isOnToken?: boolean | undefined;
}

/** A use that is absent from the attributes is unknown, so the new key neither needs nor gains it. */
export type OldProperties = NewProperties & Pick<KeyRecord, 'class' | 'type' | 'algorithm'>;

export const compareKeys = (old: OldProperties, next: NewProperties, kind: NewKeyKind): readonly KeyDifference[] => [
  ...useDifferences(old, next),
  ...protectionDifferences(old, next, kind),
  ...restrictionDifferences(old, next),
  ...rawRsaDifferences(old, next),
  ...operationDifferences(old, next),
];

const flipped = (attribute: string, from: boolean, effect: DifferenceEffect): KeyDifference => ({
  attribute,
  from: String(from),
  to: String(!from),
  effect,
});

/** A use that the device of the new key does not report counts as lost. */
function useDifferences(old: OldProperties, { attributes }: NewProperties): readonly KeyDifference[] {
  const differing = USAGE_ATTRIBUTES.filter((use) => old.attributes[use] === (attributes[use] !== true));
  if (differing.length === 0) return [];
  const impossible = impossibleUses(old);
  const effectOf = (use: Usage): DifferenceEffect => {
    if (impossible.includes(use)) return 'none';
    if (old.attributes[use] === true) return 'can-do-less';
    // Whoever can compute a MAC can verify one too.
    return use === 'verify' && old.attributes.sign === true ? 'none' : 'can-do-more';
  };
  return differing.map((use) => flipped(use, old.attributes[use] === true, effectOf(use)));
}

const PROTECTIONS = ['extractable', 'sensitive', 'private'] as const;

/** A successor has new material, which no application has exported or read yet. */
function protectionDifferences(old: NewProperties, next: NewProperties, kind: NewKeyKind): readonly KeyDifference[] {
  const less: DifferenceEffect = kind === 'copy' ? 'can-do-less' : 'none';
  const effects: Readonly<Record<(typeof PROTECTIONS)[number], (from: boolean) => DifferenceEffect>> = {
    extractable: (from) => (from ? less : 'can-do-more'),
    sensitive: (from) => {
      if (!isReadable((from ? next : old).attributes)) return 'none';
      return from ? 'can-do-more' : less;
    },
    // Applications need a login for the new device anyway.
    private: (from) => (from ? 'can-do-more' : 'none'),
  };
  return PROTECTIONS.flatMap((name) => {
    const [from, to] = [old.attributes[name], next.attributes[name]];
    return from === undefined || to === undefined || from === to ? [] : flipped(name, from, effects[name](from));
  });
}

/** An application of the old key can fail on a new key that has one of these. */
const LIMITS: readonly RestrictionName[] = [
  'allowed-mechanisms',
  'always-authenticate',
  'wrap-template',
  'unwrap-template',
  'derive-template',
  'wrap-with-trusted',
  'start-date',
  'end-date',
  'usage-limit',
];

const valueWord = (value: string | undefined): string => {
  if (value === undefined) return 'none';
  return value === HIDDEN ? 'unknown' : 'set';
};

function restrictionDifferences(old: OldProperties, next: NewProperties): readonly KeyDifference[] {
  const [before, after] = [old.restrictions ?? {}, next.restrictions ?? {}];
  const differs = (name: RestrictionName, effect: DifferenceEffect): KeyDifference => {
    const [from, to] = [valueWord(before[name]), valueWord(after[name])];
    return { attribute: name, from, to: from === 'set' && to === 'set' ? 'other' : to, effect };
  };
  // `readable` repeats the attribute `sensitive`.
  const lacked: readonly RestrictionName[] = lackedBy(after, before).filter((name) => name !== 'readable');
  const added = lackedBy(before, after).filter((name) => after[name] !== HIDDEN && !lacked.includes(name));
  // A token expresses the finer rights of another kind of device as allowed mechanisms.
  const isTranslated = (name: RestrictionName): boolean =>
    name === 'allowed-mechanisms' && (before.capabilities !== undefined || before['oaep-only'] !== undefined);
  return [
    ...lacked.map((name) => differs(name, isAbility(name) ? 'can-do-less' : 'can-do-more')),
    ...added.filter((name) => ruleOf(name).isLocal).map((name) => differs(name, 'can-do-more')),
    ...added.filter((name) => LIMITS.includes(name) && !isTranslated(name)).map((name) => differs(name, 'can-do-less')),
  ];
}

function rawRsaDifferences(old: OldProperties, { isOnToken, restrictions }: NewProperties): readonly KeyDifference[] {
  if (isOnToken !== true || !mustRefuseRawRsa(old) || !allowsRawRsa(restrictions)) return [];
  const to = valueWord(restrictions?.['allowed-mechanisms']);
  return [{ attribute: 'allowed-mechanisms', from: 'set', to: to === 'set' ? 'other' : to, effect: 'can-do-more' }];
}

/** Returns the further paddings and modes of a new key, such as `sign-pkcs`. They need no consent. */
export function operationDifferences(old: OldProperties, next: NewProperties): readonly KeyDifference[] {
  const { isOnToken, attributes, restrictions } = next;
  // Two lists of capabilities are compared as they are. A key service chooses the mode of an AES key itself.
  if (isOnToken === undefined || restrictions?.capabilities !== undefined) return [];
  if (!isOnToken && old.type !== 'rsa') return [];
  const gained = gainedOperations(old, usesIn(attributes), listedMechanisms(restrictions));
  // The restriction `oaep-only` stands for this padding.
  return gained.filter((name) => name !== 'decrypt-pkcs').map((name) => flipped(name, false, 'can-do-more'));
}

export const isUse = (attribute: string): attribute is Usage => USAGE_ATTRIBUTES.some((use) => use === attribute);

export const isRestriction = (attribute: string): attribute is RestrictionName =>
  RESTRICTION_NAMES.some((name) => name === attribute);

/** This word in `allow_lost` accepts a use or an export that the old key refuses. */
export const GAIN_CONSENT = 'purpose';

/** Returns the word in `allow_lost` that accepts the difference, or null if the difference needs no consent. */
export function consentTo({ attribute, effect }: Pick<KeyDifference, 'attribute' | 'effect'>): string | null {
  if (effect === 'none' || isOperation(attribute)) return null;
  if (isRestriction(attribute)) return attribute;
  if (effect === 'can-do-more') return GAIN_CONSENT;
  // A copy that is only locked or sensitive raises no question.
  return isUse(attribute) ? attribute : null;
}

/** Says what a new key can do although its old key cannot, for example `decrypt and be exported`. */
export function gainsInWords(gains: readonly Pick<KeyDifference, 'attribute'>[]): string {
  const verbs: Readonly<Record<string, string>> = {
    extractable: 'be exported',
    sensitive: 'be read',
    private: 'be used without a login',
  };
  return new Intl.ListFormat('en').format(gains.map(({ attribute }) => verbs[attribute] ?? attribute));
}

/** A device in FIPS mode only decrypts with triple DES, and a wrap is an encryption. */
export const withoutEncryption = ({ attributes }: NewProperties): NewProperties['attributes'] => ({
  ...attributes,
  encrypt: false,
  wrap: false,
});
