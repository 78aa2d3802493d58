/**
 * The properties of a key, beside its uses, that its copy must have too. Most of them forbid something, and some are
 * abilities. No key may lose one unless an operator has named it in `allow_lost`.
 */

/** PKCS#11 has the same names with CKA_ before them. */
export const ATTRIBUTE_RESTRICTIONS = [
  'allowed-mechanisms',
  'always-authenticate',
  'wrap-template',
  'unwrap-template',
  'derive-template',
  'wrap-with-trusted',
  'copyable',
  'destroyable',
  'start-date',
  'end-date',
  // Devices set the attributes in this order. Nobody can set another one after this one.
  'modifiable',
] as const;
export type AttributeRestriction = (typeof ATTRIBUTE_RESTRICTIONS)[number];

interface Rule {
  /**
   * Set for an ability, which a later copy can still get from the old key. Its loss does not block the key, and only
   * keeps the old key. The text follows "lacks". Absent: a copy without the property would be weaker from the start.
   */
  readonly ability?: string;
  /** Says what a restriction forbids, if its name does not. */
  readonly meaning?: string;
  /** True for an ability about which the plan asks first, because nobody can add it to a copy that exists. */
  readonly isAsked?: true;
  /** True if the value is a list with `, ` between its items, and the copy may have more of them. */
  readonly isList?: true;
  /** True if the property means nothing on a device whose keys do not have it. */
  readonly isLocal?: true;
  /** True if the property belongs to the material, so that no successor needs it. */
  readonly isOfMaterial?: true;
  /** True if the property limits how a key wraps other keys of its device, which no key of a service can do. */
  readonly isOfWrapping?: true;
}

const RULES = {
  quorum: {},
  // A copy with a counter of its own would double the limit.
  'usage-limit': {},
  purpose: { meaning: 'the key may be used for nothing else' },
  'oaep-only': { meaning: 'the key refuses to decrypt PKCS#1 v1.5' },
  'min-encryption-version': { meaning: 'older versions of the key protect no new data', isOfMaterial: true },
  'min-decryption-version': {
    meaning: 'the version is withdrawn, and neither decrypts nor verifies',
    isOfMaterial: true,
  },
  'key-policy': { meaning: 'the key policy denies something, or shuts out IAM policies', isList: true },
  readable: { ability: 'a value that applications can read', isAsked: true, isOfMaterial: true },
  domains: { ability: 'a domain of the old key', isList: true, isLocal: true },
  capabilities: { ability: 'a capability of the old key', isList: true, isLocal: true },
  delegation: { meaning: 'the key wraps only keys with certain capabilities', isOfWrapping: true },
  hmac: { ability: 'the separate HMAC key that Vault uses for hmac/NAME' },
  convergent: { ability: 'convergent encryption' },
  'auto-rotation': { ability: 'automatic rotation' },
  'multi-region': { ability: 'replicas in other Regions' },
  permissions: { ability: 'a permission that the key policy or a grant gives', isList: true },
  trusted: { ability: 'the mark CKA_TRUSTED, which only a security officer can set' },
  'unknown-properties': { ability: 'a property that keyferry does not know', isList: true },
} as const satisfies Readonly<Record<string, Rule>>;

/** The words for `allow_lost`. */
export type RestrictionName = AttributeRestriction | keyof typeof RULES;
export const RESTRICTION_NAMES: readonly RestrictionName[] = [
  ...ATTRIBUTE_RESTRICTIONS,
  ...(Object.keys(RULES) as RestrictionName[]),
];

export const ruleOf = (name: string): Rule => (RULES as Readonly<Record<string, Rule>>)[name] ?? {};

export const isAbility = (name: string): boolean => ruleOf(name).ability !== undefined;

/** Returns words for `allow_lost` as a list for people, in which each ability is explained. */
export const explainedLosses = (names: readonly string[]): string =>
  names.map((name) => (isAbility(name) ? `${name} (${ruleOf(name).ability})` : name)).join(', ');

/** True if the plan blocks a key whose copy would lack the property. */
export const isBlocking = (name: RestrictionName): boolean => !isAbility(name) || ruleOf(name).isAsked === true;

export const isInheritable = (name: RestrictionName): name is AttributeRestriction => !(name in RULES);

/** The settings that a copy in another Vault gets after its material, each with the stage that sets it. */
export const LATER_SETTINGS: { readonly [name in RestrictionName]?: 'limits' | 'rotation' } = {
  'min-decryption-version': 'limits',
  'min-encryption-version': 'limits',
  'auto-rotation': 'rotation',
};

/** True for a version that its owner has withdrawn, while the later versions of its key go on working. */
export const isWithdrawn = ({ restrictions }: { readonly restrictions?: Restrictions | undefined }): boolean =>
  restrictions?.['min-decryption-version'] !== undefined;

export const UNSPENT_USES =
  'keyferry uses a key with a usage limit only if allow_lost names usage-limit, or if its device has capabilities: { use-limited-keys: true }';

/**
 * The values as text: `false`, `2027-12-31`, CKM_… numbers such as `0x43, 0x45`, or the bytes of a template in hex.
 * Contains only values that differ from the default of PKCS#11.
 */
export type Restrictions = { readonly [name in RestrictionName]?: string };

/** Stands in place of a value that cannot be read. The key may have the restriction, and no copy can get it. */
export const HIDDEN = 'not shown';

export const namesOf = (values: Restrictions): readonly RestrictionName[] =>
  RESTRICTION_NAMES.filter((name) => values[name] !== undefined);

/** Returns the restrictions without those that `isLeftOut` names. */
export const withoutRestrictions = (
  restrictions: Restrictions,
  isLeftOut: (name: RestrictionName) => boolean,
): Restrictions =>
  Object.fromEntries(Object.entries(restrictions).filter(([name]) => !isLeftOut(name as RestrictionName)));

/** Names the properties that the copy lacks. Two values that cannot be read are not known to be equal. */
export function lackedBy(copy: Restrictions, old: Restrictions): readonly RestrictionName[] {
  return namesOf(old).filter((name) => {
    const [value = HIDDEN, copied, { isList, isLocal }] = [old[name], copy[name], ruleOf(name)];
    if (copied === undefined) return !isLocal;
    if (value === HIDDEN) return true;
    return isList ? value.split(', ').some((item) => !copied.split(', ').includes(item)) : copied !== value;
  });
}
