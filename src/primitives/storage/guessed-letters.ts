/**
 * Decides whether a name from a list that was read as Windows-1252 can be trusted. In another code page, the same bytes
 * are other letters. So such a name counts only if no other object could be meant.
 */

export const GUESS_NOTE = 'the file is not UTF-8, so keyferry reads it as Windows-1252';
export const SAVE_AS_UTF8 = 'save the list as "CSV UTF-8"';

const OUTSIDE_ASCII = /[\u0080-\uffff]+/g;

/** For a cell of a list whose encoding is a guess. */
export const hasGuessedLetter = (text: string): boolean => text.search(OUTSIDE_ASCII) >= 0;

/** Code pages agree on ASCII, and some of them need two bytes for a letter. */
const certainPart = (text: string): string => text.normalize().replaceAll(OUTSIDE_ASCII, '\0');

export interface GuessedName {
  readonly name: string;
  /** For example `keys.csv:12`. */
  readonly place: string;
  /** True if the row has something else that identifies its object. */
  readonly isCertain?: boolean;
}

export class GuessedNames {
  readonly #names = new Set<string>();
  readonly #byCertainPart = new Map<string, GuessedName>();

  constructor(listed: Iterable<GuessedName>) {
    for (const each of listed) {
      if (!hasGuessedLetter(each.name)) continue;
      this.#names.add(each.name.normalize());
      if (each.isCertain !== true) this.#byCertainPart.set(certainPart(each.name), each);
    }
  }

  /** Returns a sentence if the list does not name this existing object, but one of its rows could mean it. */
  doubtAbout(existing: string): string | null {
    if (this.#names.size === 0 || this.#names.has(existing.normalize())) return null;
    const row = this.#byCertainPart.get(certainPart(existing));
    if (row === undefined) return null;
    return `${row.place}: the file is not UTF-8, so "${row.name}" could also mean "${existing}"; ${SAVE_AS_UTF8}`;
  }
}
