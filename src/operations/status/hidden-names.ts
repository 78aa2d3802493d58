/**
 * Takes the names of other teams' keys out of sentences. A filter leaves out whole rows, but the notes of a check and
 * the reason in a row that is shown can still name any key.
 */

import type { Decision } from '../../records/plans/decision.ts';

const MASK = '…';
const NAME_CHARACTER = /[\p{L}\p{N}_-]/u;
/** Such a label, for example `data` or `1`, can also be an ordinary part of a sentence. */
const ORDINARY = /^(?:[A-Z]?[a-z ]+|\d+)$/;
const LIKE_A_NAME = { before: /["(]$/, after: /^(?:[",):]| is ")/ };

export class HiddenNames {
  /** Maps a name to true if only hidden objects have it. */
  readonly #isHidden = new Map<string, boolean>();
  /** The lengths of all names, longest first. */
  #lengths: readonly number[] | undefined;
  /** Thousands of rows have the same reason. */
  #last = { text: '', masked: '' };

  add(names: Iterable<string>, isHidden: boolean): void {
    for (const name of names) if (name !== '') this.#isHidden.set(name, isHidden && (this.#isHidden.get(name) ?? true));
    this.#lengths = undefined;
  }

  /** For a text that is nothing but a name. */
  name(name: string): string {
    return this.#isHidden.get(name) ? MASK : name;
  }

  decision(decision: Decision): Decision {
    const { value, reason } = decision;
    return { ...decision, value: this.text(value), reason: reason && this.text(reason) };
  }

  text(text: string): string {
    if (text === this.#last.text) return this.#last.masked;
    let masked = '';
    for (let at = 0; at < text.length; ) {
      const name = this.#nameAt(text, at) ?? '';
      masked += name === '' ? text.charAt(at) : this.name(name);
      at += name.length || 1;
    }
    this.#last = { text, masked: masked === text ? text : masked.replace(/…(?:, …)+/g, MASK) };
    return this.#last.masked;
  }

  /** The longest name counts, because the label of a hidden key can be the beginning of one that is shown. */
  #nameAt(text: string, at: number): string | undefined {
    if (NAME_CHARACTER.test(text.charAt(at - 1))) return undefined;
    this.#lengths ??= [...new Set([...this.#isHidden.keys()].map(({ length }) => length))].sort((a, b) => b - a);
    for (const length of this.#lengths) {
      const end = at + length;
      if (end > text.length || NAME_CHARACTER.test(text.charAt(end))) continue;
      const name = text.slice(at, end);
      if (!this.#isHidden.has(name)) continue;
      const isName = LIKE_A_NAME.before.test(text.charAt(at - 1)) || LIKE_A_NAME.after.test(text.slice(end, end + 5));
      if (isName || !ORDINARY.test(name)) return name;
    }
    return undefined;
  }
}
