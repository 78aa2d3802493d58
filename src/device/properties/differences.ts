/** Describes attributes that will have another value on a copy than on its source. Plans count and show them. */
import { type KeyRecord, kebabName } from '../../primitives/keys/key-record.ts';
import { HISTORY_TRAITS, TRAIT_NAMES, type TraitName, type Traits, UNKNOWN } from '../../primitives/keys/traits.ts';

export interface Difference {
  /** `key` is a secret key or a private key. */
  readonly object: 'key' | 'public key' | 'certificate' | 'data object';
  /** For example `sensitive`. PKCS#11 has the same name with CKA_ before it. */
  readonly attribute: string;
  /** The value on the source: `true`, `false`, `set` or `unknown`. */
  readonly from: string;
  /** Says why the copy differs and how to avoid that, as a sentence without its full stop. */
  readonly reason: string;
  /** Identifies an object that several keys take along, such as the certificate of an issuer. It counts once. */
  readonly shared?: string;
  /** For a use that is lost because the new key has only one usage: that usage. Plans name such keys. */
  readonly usage?: string;
}

export const traitDifference = (
  object: Difference['object'],
  traits: Traits,
  attribute: TraitName,
  reason: string,
): Difference => {
  const value = traits[attribute] ?? UNKNOWN;
  return { object, attribute, from: ['true', 'false', UNKNOWN].includes(value) ? value : 'set', reason };
};

const HISTORY = 'The new device records that it has not generated the key itself';
const HISTORY_ATTRIBUTES: readonly string[] = [...HISTORY_TRAITS, 'always-sensitive', 'never-extractable'];
export const isHistory = ({ attribute }: Difference): boolean => HISTORY_ATTRIBUTES.includes(attribute);

/** True for a difference that every import has, whatever the key and the playbook are. */
export const isOfEveryImport = (difference: Difference): boolean =>
  isHistory(difference) || difference.attribute === 'unique-id';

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
    ...flags.map((name) => keyDifference(kebabName(name), true, HISTORY)),
    ...ids.map((name) => keyDifference(name, 'set', 'Each device gives its objects unique ids of its own')),
    ...TRAIT_NAMES.flatMap((name) => {
      const reason = traits[name] === undefined ? null : whyNeverCopied(name, traits[name]);
      return reason === null ? [] : [traitDifference('key', traits, name, reason)];
    }),
  ];
}

export const keyDifference = (attribute: string, from: boolean | string, reason: string): Difference => ({
  object: 'key',
  attribute,
  from: String(from),
  reason,
});

/**
 * The differences of a copy on a device or service that does not know the attributes of PKCS#11. `isService`: the key
 * can never be exported from there.
 */
export function foreignDifferences(record: KeyRecord, place: string, isService: boolean): readonly Difference[] {
  const { attributes, traits = {} } = record;
  const lacking = `${place} has no such attribute`;
  return [
    ...(isService && attributes.extractable === true
      ? [keyDifference('extractable', true, `${place} never exports the key`)]
      : []),
    ...(attributes.sensitive === false ? [keyDifference('sensitive', false, `${place} never shows the value`)] : []),
    ...(attributes.private === false ? [keyDifference('private', false, `${place} always needs a login`)] : []),
    ...TRAIT_NAMES.filter((name) => traits[name] !== undefined && whyNeverCopied(name, traits[name]) === null).map(
      (name) => traitDifference('key', traits, name, lacking),
    ),
    ...unavoidableDifferences(record),
  ];
}
