/** Writes numbers and lists of names in the same way in all messages, screens and pages. */

export const count = (value: number): string => value.toLocaleString('en-US');

export const quantity = (value: number, singular: string, plural = `${singular}s`): string =>
  `${count(value)} ${value === 1 ? singular : plural}`;

export const capitalised = (text: string): string => `${text.charAt(0).toUpperCase()}${text.slice(1)}`;

/** For example `a, b, c, …`. Use it in a sentence that also gives the total. */
export const firstNames = (names: readonly string[], limit: number): string =>
  `${names.slice(0, limit).join(', ')}${names.length > limit ? ', …' : ''}`;

/** For example `a, b, c and 4 more`. */
export const namesAndMore = (names: readonly string[], limit: number): string =>
  `${names.slice(0, limit).join(', ')}${names.length > limit ? ` and ${names.length - limit} more` : ''}`;
