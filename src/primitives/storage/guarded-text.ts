/**
 * A spreadsheet that opens a CSV file takes some texts for formulas, numbers, dates or truth values, and saves them in
 * another form. An apostrophe in front keeps them as they are.
 */

/** The words that numbers, dates and times can have in English. */
const PART_OF_VALUE =
  /^(?:e|t|[ap]m?|jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:t|tember)?|oct(?:ober)?|(?:nov|dec)(?:ember)?)$/i;

export function looksLikeValue(text: string): boolean {
  if (/^(?:true|false)$/i.test(text)) return true;
  return /\d/.test(text) && (text.match(/\p{L}+/gu) ?? []).every((word) => PART_OF_VALUE.test(word));
}

/** A text that has apostrophes of its own gets one more, so that `unguarded` restores every text. */
function needsGuard(text: string): boolean {
  const bare = text.replace(/^'+/, '');
  return /^[=+\-@]/.test(bare) || looksLikeValue(bare);
}

export const guarded = (text: string): string => (needsGuard(text) ? `'${text}` : text);

/** For the text cell of a workbook, which no spreadsheet changes. */
export const guardedIfAmbiguous = (text: string): string => (text.startsWith("'") ? guarded(text) : text);

export const unguarded = (text: string): string => (text.startsWith("'") && needsGuard(text) ? text.slice(1) : text);
