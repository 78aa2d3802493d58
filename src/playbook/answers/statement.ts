/**
 * Keys are destroyed on the word of people, and keyferry does not interpret prose. So a statement counts in two forms
 * only, and no text of a person may still have the placeholder of a suggested command or an example.
 */

const PLACEHOLDERS: readonly RegExp[] = [
  // In lower case, these are ordinary words.
  /(?<!\p{L})(?:NAME|WHO|WHY|REASON|TEXT|VALUE|STATEMENT|DATE|TICKET(?![\s#:-]*\d))(?!\p{L})/u,
  /(?<!\p{L})(?:todo|tb[cd]|fixme|xxx+|placeholder|change[ _-]?me|your[ _-]name)(?!\p{L})/iu,
  // Brackets with digits or an address are left alone: "Operations <admin1@example.com>", "[CHG-4711]".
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
 * Returns null if the text can come from a person. Otherwise returns the reason, as a part of a sentence. `subject` is
 * the name of the input that takes the text. Only `whyNoAnswer` says whether it lets a key go.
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

/** The first one is the usual answer. */
export const FIXED_ANSWERS = {
  elsewhere: ['none', 'nothing', 'expendable'],
  'trust-statement': ['confirmed'],
  unused: ['confirmed'],
} as const;

export type StatementKind = keyof typeof FIXED_ANSWERS;

const MONTH =
  '(?:jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:t(?:ember)?)?|oct(?:ober)?|nov(?:ember)?|dec(?:ember)?)';
const DAY = String.raw`\d{1,2}(?:st|nd|rd|th)?`;
const YEAR = String.raw`(?:\d\d){1,2}`;
const DATES = [
  String.raw`\d{4}[-/.]\d{1,2}[-/.]\d{1,2}`,
  String.raw`\d{1,2}[-/.] ?\d{1,2}[-/.] ?${YEAR}`,
  `${DAY}[-. ]+${MONTH}[-., ]+${YEAR}`,
  `${MONTH}[. ]+${DAY}[, ]+${YEAR}`,
];
/** A question can open twice on one day. */
const TIME = String.raw`(?:[ T]\d{1,2}:\d\d(?::\d\d)?(?:Z| UTC)?)?`;
const WORD_AND_DATE = new RegExp(
  String.raw`^(\p{L}+)(?:[ ,:(–-]+(?:as of |on )?(?:${DATES.join('|')})${TIME}\)?)?\.?$`,
  'iu',
);

/** "The runbook says to ask" names nobody who vouches, so a mark of punctuation must end the claim. */
const CLAIM_AND_NAME = /^(.*?[\p{L}\p{N}].*?) ?(?:[,;(–—]| -) ?says [^?]*[\p{L}\p{N}][^?]*$/iu;

const onOneLine = (text: string): string => text.trim().replaceAll(/\s+/g, ' ');

export function isFixedAnswer(text: string, kind: string): boolean {
  const word = WORD_AND_DATE.exec(onOneLine(text))?.[1]?.toLowerCase();
  return FIXED_ANSWERS[kind as StatementKind]?.some((each) => each === word) === true;
}

/** Returns null if the text is a fixed answer, or a sentence that names who vouches for it. */
export function whyNoAnswer(text: string, kind: string): string | null {
  const subject = kind === 'trust-statement' ? 'trust' : kind;
  const refusal = whyNoStatement(text, subject);
  if (refusal !== null || isFixedAnswer(text, kind)) return refusal;
  const claim = CLAIM_AND_NAME.exec(onOneLine(text))?.[1];
  // "None, says the PKI team" answers the question who still trusts a key.
  if (claim !== undefined) return /^none$/i.test(claim) ? null : whyNoStatement(claim, subject);
  const words = kind === 'elsewhere' ? '"none" or "expendable"' : '"confirmed"';
  return `it is not ${words}, and does not end in ", says" and a name`;
}
