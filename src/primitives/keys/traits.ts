/**
 * Traits are the attributes of PKCS#11 v2.40 that keyferry has no other place for, such as CKA_SUBJECT. Unlike a use or
 * a restriction, a trait that a copy cannot get does not block its object. The plan names it as a difference.
 */

/** Named as in plans. PKCS#11 has the same names with CKA_ before them. */
export const TRAIT_NAMES = [
  'private',
  'trusted',
  'local',
  'key-gen-mechanism',
  'encrypt',
  'verify',
  'wrap',
  'derive',
  'sign-recover',
  'verify-recover',
  'subject',
  'issuer',
  'serial-number',
  'public-key-info',
  'certificate-category',
  'url',
  'hash-of-subject-public-key',
  'hash-of-issuer-public-key',
  'name-hash-algorithm',
  'java-midp-security-domain',
  'object-id',
  'allowed-mechanisms',
  'wrap-template',
  'start-date',
  'end-date',
  'copyable',
  'destroyable',
  // SoftHSM refuses attributes that follow this one in a template.
  'modifiable',
] as const;
export type TraitName = (typeof TRAIT_NAMES)[number];

/**
 * The values are `true`, `false`, the bytes of the attribute in hex, or UNKNOWN. Empty values are left out, and so are
 * values that the standard gives to every new object.
 */
export type Traits = { readonly [name in TraitName]?: string };

/** Stands in place of a value that the device keeps failing to read. */
export const UNKNOWN = 'unknown';

/** The traits that say how a key came to its device. No copy gets them. */
export const HISTORY_TRAITS: readonly TraitName[] = ['local', 'key-gen-mechanism'];

/** One word for a line of a file, for example `private=false,subject=3000`. Leaves out the history. */
export const traitsText = (traits: Traits = {}): string =>
  TRAIT_NAMES.filter((name) => traits[name] !== undefined && !HISTORY_TRAITS.includes(name))
    .map((name) => `${name}=${traits[name]}`)
    .join(',');

/** Returns undefined if `traitsText` has not written the text. */
export function traitsFrom(text: string): Traits | undefined {
  const entries = text === '' ? [] : text.split(',').map((entry) => entry.split('='));
  const isValid = ([name, value = '', more]: readonly string[]): boolean =>
    TRAIT_NAMES.some((each) => each === name) &&
    more === undefined &&
    (['true', 'false', UNKNOWN].includes(value) || (value.length % 2 === 0 && /^[0-9a-f]+$/.test(value)));
  return entries.every(isValid) ? Object.fromEntries(entries) : undefined;
}
