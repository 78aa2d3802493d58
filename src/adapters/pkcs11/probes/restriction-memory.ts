/**
 * Remembers which restrictions a token has not given to a new key, so that the next plan blocks such keys before
 * anything happens. A test with a temporary key cannot show this on every device: some keep an attribute in memory, but
 * not on the token.
 */

import type { KeyClass } from '../../../primitives/keys/key-record.ts';
import type { RestrictionName } from '../../../primitives/keys/restrictions.ts';
import { appendLines, linesOf } from '../../../primitives/storage/line-file.ts';
import { statePath } from '../../../primitives/storage/state-records.ts';
import type { TokenInfo } from '../module/cryptoki.ts';

export class RestrictionMemory {
  /** null: nothing is stored, and the memory ends with the connection. */
  readonly #path: string | null;
  readonly #token: string;
  readonly #lost: Set<string>;

  /** `home`: absolute path of the state directory. After an update of its firmware, a token counts as a new one. */
  constructor(home: string | undefined, { serial, model, firmware }: TokenInfo) {
    this.#path = home === undefined ? null : statePath(home, 'lost-restrictions');
    this.#token = JSON.stringify([serial, model, firmware]);
    this.#lost = new Set(this.#path === null ? [] : linesOf(this.#path));
  }

  hasLost(keyClass: KeyClass, name: RestrictionName): boolean {
    return this.#lost.has(this.#line(keyClass, name));
  }

  /** Throws `file-unwritable` or a similar KeyferryError if the state directory cannot be written. */
  add(keyClass: KeyClass, name: RestrictionName): void {
    const line = this.#line(keyClass, name);
    if (this.#lost.has(line)) return;
    this.#lost.add(line);
    if (this.#path !== null) appendLines(this.#path, [line]);
  }

  #line(keyClass: KeyClass, name: RestrictionName): string {
    return `${this.#token} ${keyClass} ${name}`;
  }
}
