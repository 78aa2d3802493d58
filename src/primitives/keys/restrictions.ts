/**
 * The restrictions of a key beside its uses: properties that forbid something to whoever may use the key. A
 * copy without them is weaker than its source, so no key may lose one unless an operator has allowed it.
 */

/** Named as in playbooks. PKCS#11 has the same names with CKA_ before them, except for the last two. */
export const RESTRICTION_NAMES = [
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
  // On AWS CloudHSM, several users must approve each use or change of such a key.
  'quorum',
  // On a Luna, such a key stops working after this number of uses.
  'usage-limit',
] as const;
export type RestrictionName = (typeof RESTRICTION_NAMES)[number];

/** PKCS#11 has no attribute for a quorum, and a copy with a counter of its own would double a usage limit. */
export const isInheritable = (name: RestrictionName): name is Exclude<RestrictionName, 'quorum' | 'usage-limit'> =>
  name !== 'quorum' && name !== 'usage-limit';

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
