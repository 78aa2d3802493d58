/** Adds a reason to each difference that a plan foresees between an object and its copy or successor. */
import { type KeyAttributes, type KeyRecord, kebabName } from '../../primitives/keys/key-record.ts';
import { isAbility, ruleOf } from '../../primitives/keys/restrictions.ts';
import { HISTORY_TRAITS, TRAIT_NAMES, type TraitName, type Traits, UNKNOWN } from '../../primitives/keys/traits.ts';
import {
  compareKeys,
  type DifferenceEffect,
  isRestriction,
  isUse,
  type KeyDifference,
  type NewKeyKind,
  type NewProperties,
  type OldProperties,
  operationDifferences,
} from './compare-keys.ts';

export interface Difference extends KeyDifference {
  /** `key` is a secret key or a private key. */
  readonly object: 'key' | 'public key' | 'certificate' | 'data object';
  /** Says why the new object differs and how to avoid that, as a sentence without its full stop. */
  readonly reason: string;
  /** True if the playbook, an input or a decision asks for the new value. Nobody needs to consent then. */
  readonly isRequested?: true;
  /** Identifies an object that several keys take along, such as the certificate of an issuer. It counts once. */
  readonly shared?: string;
  /** For a use that differs because the new key has only one usage: that usage. */
  readonly usage?: string;
}

/** A copy or a successor, as a plan predicts it. */
export interface PlannedKey extends NewProperties {
  readonly kind: NewKeyKind;
  /** The name of its device. */
  readonly device: string;
  /** The argument `attributes` of the step. */
  readonly requested?: Readonly<Record<string, boolean | undefined>> | undefined;
  /** Set if the key has only this usage, which nobody can change. */
  readonly usage?: string | undefined;
  /** Replaces the usual reason for some attributes. */
  readonly reasons?: Readonly<Record<string, string | undefined>> | undefined;
}

/** Compares the restrictions only if the planned key has that field. */
export function plannedDifferences(old: OldProperties, planned: PlannedKey): readonly Difference[] {
  const { kind, requested = {}, usage, reasons = {} } = planned;
  const compared = planned.restrictions === undefined ? Object.assign({}, old, { restrictions: {} }) : old;
  return compareKeys(compared, planned, kind).map((difference) => {
    const { attribute, to } = difference;
    const isRequested = String(requested[attribute]) === to;
    const reason = reasons[attribute] ?? usualReason(difference, old, planned, isRequested);
    const isOfUsage = usage !== undefined && isUse(attribute) && difference.effect !== 'none';
    return Object.assign(
      { object: 'key', reason } as const,
      difference,
      isRequested && ({ isRequested } as const),
      isOfUsage && { usage },
    );
  });
}

/** Shows the paddings and modes that the old key refuses, and that the device cannot withhold from the new key. */
export function plannedOperations(old: OldProperties, next: NewProperties, device: string): readonly Difference[] {
  const reason = `${device} cannot withhold this ${old.type === 'rsa' ? 'padding' : 'mode'}`;
  return operationDifferences(old, next).map((each) => ({ object: 'key', reason, ...each }));
}

const PROTECTED: Readonly<Record<string, string>> = {
  extractable: 'Nobody can ever export the new key',
  sensitive: 'Nobody can read the value of the new key',
  private: 'Applications see the new key only after a login',
};

function usualReason(
  { attribute, to, effect }: KeyDifference,
  { restrictions = {} }: OldProperties,
  { device, usage }: PlannedKey,
  isRequested: boolean,
): string {
  if (isRestriction(attribute)) {
    const { isList, isLocal } = ruleOf(attribute);
    // A copy lacks only some items of a local list.
    const which = isList && !isLocal ? ` (${restrictions[attribute]})` : '';
    if (isAbility(attribute) || effect === 'can-do-less')
      return `The old key is needed until allow_lost names ${attribute}${which}`;
    return `${device} cannot give the new key this restriction, and allow_lost accepts that`;
  }
  if (!isUse(attribute) && effect !== 'can-do-more') return PROTECTED[attribute] ?? '';
  if (isRequested) return `The playbook or a decision sets it to ${to}`;
  if (!isUse(attribute)) return `On ${device}, the value of an exportable key can be read`;
  if (effect === 'none') return 'This use makes no difference for such a key';
  if (usage !== undefined) return `A KMS key has one usage for ever, in this case ${usage}`;
  return `On ${device}, the type of a key decides its key usages`;
}

/** Applications notice these traits of a public key or a certificate. The others are hints, or protect nothing. */
const isNoticed = (attribute: TraitName): boolean => isUse(attribute) || attribute === 'trusted';

export const traitDifference = (
  object: Difference['object'],
  traits: Traits,
  attribute: TraitName,
  reason: string,
  effect: DifferenceEffect = isNoticed(attribute) ? 'can-do-less' : 'none',
): Difference => {
  const value = traits[attribute] ?? UNKNOWN;
  const isFlag = value === 'true' || value === 'false';
  const from = isFlag || value === UNKNOWN ? value : 'set';
  return { object, attribute, from, to: isFlag ? String(value === 'false') : 'none', effect, reason };
};

const HISTORY = 'The new device records that it has not generated the key itself';
const HISTORY_ATTRIBUTES: readonly string[] = [...HISTORY_TRAITS, 'always-sensitive', 'never-extractable'];

/** True for a difference that every import has, whatever the key and the playbook are. */
export const isOfEveryImport = ({ attribute }: Pick<Difference, 'attribute'>): boolean =>
  HISTORY_ATTRIBUTES.includes(attribute) || attribute === 'unique-id';

/** The `attribute` of a successor that reads and writes only the ciphertext of its service. */
export const OWN_FORMAT = 'format';

/** The `attribute` of a new HMAC key that computes only one hash. */
export const FIXED_HASH = 'hash';

/** The end of a sentence about a mark of trust that a copy lacks. */
export const UNTRUSTED = 'the old device is needed until allow_lost names trusted';

const OFFICER = `The security officer of the new device must mark the copy as trusted, or ${UNTRUSTED}`;

/** Returns why no PKCS#11 device can give the trait to a copy, or null if one can. */
export function whyNeverCopied(name: TraitName, value: string): string | null {
  if (HISTORY_TRAITS.includes(name)) return HISTORY;
  if (value === UNKNOWN) return 'The old device keeps failing to read the value, so the copy gets the default';
  if (name === 'trusted') return OFFICER;
  return name === 'destroyable' ? 'The copy can be deleted, so that a rollback is possible' : null;
}

/** The differences that every copy of this secret or private key has, on any device. */
export function unavoidableDifferences({ attributes, locator, traits = {} }: KeyRecord): readonly Difference[] {
  const flags = (['local', 'alwaysSensitive', 'neverExtractable'] as const).filter((name) => attributes[name] === true);
  const ids = locator.uniqueId === undefined || attributes.token === undefined ? [] : ['unique-id'];
  return [
    ...flags.map((name) => ({ ...settingDifference(kebabName(name), HISTORY, 'none'), from: 'true', to: 'false' })),
    ...ids.map((name) => settingDifference(name, 'Each device gives its objects unique ids of its own', 'none')),
    ...TRAIT_NAMES.flatMap((name) => {
      const reason = traits[name] === undefined ? null : whyNeverCopied(name, traits[name]);
      return reason === null ? [] : [traitDifference('key', traits, name, reason)];
    }),
  ];
}

/** For a setting that no record of a key has, such as the format of its ciphertexts. */
export const settingDifference = (
  attribute: string,
  reason: string,
  effect: DifferenceEffect = 'can-do-less',
): Difference => ({ object: 'key', attribute, from: 'set', to: 'other', effect, reason });

/** A key outside a PKCS#11 token always needs a login, and no attribute shows its value. */
export const PROTECTED_ELSEWHERE: KeyAttributes = { private: true, sensitive: true };

/** The traits that a copy lacks on a device or service that does not know the attributes of PKCS#11. */
export function foreignTraits(record: KeyRecord, place: string): readonly Difference[] {
  const { traits = {} } = record;
  return [
    ...TRAIT_NAMES.filter((name) => traits[name] !== undefined && whyNeverCopied(name, traits[name]) === null).map(
      (name) => traitDifference('key', traits, name, `${place} has no such attribute`),
    ),
    ...unavoidableDifferences(record),
  ];
}
