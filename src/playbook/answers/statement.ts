/**
 * Tells the statement of a person, such as "no other data needs these keys", from the placeholder that stands for it in
 * a suggested command or an example. Keys are destroyed on the word of such statements.
 */

const PLACEHOLDERS: readonly RegExp[] = [
  // In lower case, these are ordinary words.
  /(?<!\p{L})(?:NAME|WHO|WHY|REASON|TEXT|VALUE|STATEMENT|DATE|TICKET(?![\s#:-]*\d))(?!\p{L})/u,
  /(?<!\p{L})(?:todo|tbd|fixme|xxx+|placeholder|change[ _-]?me|your[ _-]name)(?!\p{L})/iu,
  // Brackets with digits or an address are left alone: "Anna <anna@example.com>", "[CHG-4711]".
  /<[\p{L} _-]*>|\[[\p{L} _-]*\]|\{[\p{L} _-]*\}/u,
  /\.{3}|…|\?{3}|_{3}/,
  // A shell leaves this of "says $WHO" if the variable is not set.
  /\bsays(?: name)?(?=[\s.]*$)|^\s*name\s*$/i,
];

/** People and spreadsheets write such words into the rows of the keys that are not cleared. */
const STILL_OPEN =
  /^\W*(?:not yet|pending|waiting|in progress)\b|^\W*(?:open|unknown|unclear|later)\W*$|^#[A-Z/0]+[!?]?$/i;
/** Under `elsewhere`, these words mean that no other data exists. */
const DENIAL = /^\W*(?:no|n|false|0|none|null|n\/?a)\W*$/i;
/** Under `elsewhere`, these words can mean that other data exists. */
const ADMISSION = /^\W*(?:yes|y|true|maybe)\W*$/i;

/**
 * Returns null if the text can be the statement of a person. Otherwise returns the reason, as a part of a sentence.
 * `subject` is the name of the input that takes such a statement.
 */
export function whyNoStatement(text: string, subject = ''): string | null {
  if (['trust', 'elsewhere', 'unused'].includes(subject) && STILL_OPEN.test(text))
    return 'it says that the question is still open';
  if (subject === 'elsewhere' ? ADMISSION.test(text) : ['trust', 'unused'].includes(subject) && DENIAL.test(text))
    return 'it does not say that the old key can go';
  for (const pattern of PLACEHOLDERS) {
    const [placeholder] = pattern.exec(text) ?? [];
    if (placeholder !== undefined) return `it still has the placeholder "${placeholder.trim()}"`;
  }
  return /[\p{L}\p{N}]/u.test(text) ? null : 'it has no words';
}
