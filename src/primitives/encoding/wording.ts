/** Writes capitals and lists of names in the same way in all messages, screens and pages. */

export const capitalised = (text: string): string => `${text.charAt(0).toUpperCase()}${text.slice(1)}`;

/** For example `a, b, c, …`. Use it in a sentence that also gives the total. */
export const firstNames = (names: readonly string[], limit: number): string =>
  `${names.slice(0, limit).join(', ')}${names.length > limit ? ', …' : ''}`;

/** For example `a, b, c and 4 more`. */
export const namesAndMore = (names: readonly string[], limit: number): string =>
  `${names.slice(0, limit).join(', ')}${names.length > limit ? ` and ${names.length - limit} more` : ''}`;

/** The first use of a locale is slow, and every command loads this file. */
let collator: Intl.Collator | undefined;

/** Sorts `key-2` before `key-10`. */
export function compareNames(one: string, other: string): number {
  collator ??= new Intl.Collator('en', { numeric: true });
  return collator.compare(one, other);
}
