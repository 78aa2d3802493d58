/**
 * Decides which searches of a module may overlap. The proxy Caml Crush 1.0.12 keeps one list of results for all
 * sessions. If a call of C_FindObjects leaves handles in that list, another search receives them or discards them, and
 * no call fails. The proxy reports the names of the module behind it, so every module gets this protection.
 */
import { CKA } from '../module/constants.ts';
import type { Attribute, Handle } from '../module/cryptoki.ts';
import { Turns } from '../module/turns.ts';

/** The number of handles that one call of C_FindObjects asks for. */
export const FIND_AT_ONCE = 1000;

const IDENTIFYING: ReadonlySet<number> = new Set([CKA.LABEL, CKA.ID, CKA.MODULUS, CKA.EC_POINT]);

type Search = () => Promise<Handle[]>;

/**
 * A lookup searches for one key, so its first call of C_FindObjects normally leaves nothing behind. Lookups overlap,
 * because a run can make one for each key. Every other search runs alone.
 */
export class SearchTurns {
  readonly #turns = new Turns<'lookup' | symbol>();
  readonly #lookups = new Set<Promise<Handle[]>>();
  /** Counts the lookups that may have left handles behind: they failed, or very many objects have the same name. */
  #untidyLookups = 0;

  /** May call `search` twice. */
  async take(template: readonly Attribute[], limit: number, search: Search): Promise<Handle[]> {
    const namesKey = template.some(({ type, value }) => IDENTIFYING.has(type) && value.length > 0);
    if (namesKey && limit >= FIND_AT_ONCE) {
      const untidyBefore = this.#untidyLookups;
      const handles = await this.#turns.take('lookup', () => this.#lookUp(search));
      // A lookup that is still running may yet turn out to have left handles behind.
      await Promise.allSettled(this.#lookups);
      if (this.#untidyLookups === untidyBefore) return handles;
    }
    return await this.#turns.take(Symbol('alone'), search);
  }

  async #lookUp(search: Search): Promise<Handle[]> {
    const lookup = search();
    this.#lookups.add(lookup);
    try {
      const handles = await lookup;
      if (handles.length >= FIND_AT_ONCE) this.#untidyLookups += 1;
      return handles;
    } catch (error) {
      this.#untidyLookups += 1;
      throw error;
    } finally {
      this.#lookups.delete(lookup);
    }
  }
}
