/** Counts the differences between the old and the new keys of a plan. */

import type { Difference } from '../../device/properties/differences.ts';
import { effectOf } from '../../records/plans/difference-sentences.ts';
import { isLostUse, MAX_NAMED_KEYS, usesInWords } from '../../records/plans/lost-uses.ts';
import type { CountedDifference } from '../../records/plans/model.ts';

/** Returns the note for an item whose new key gets one usage and so loses uses, or undefined. */
export function lostUseNote(differences: readonly Difference[]): string | undefined {
  const losses = differences.filter((each) => each.usage !== undefined && isLostUse(each));
  const [first] = losses;
  return first && `gets the usage ${first.usage} for ever, and will not be able to ${usesInWords(losses)}`;
}

const ORDER: readonly Difference['effect'][] = ['can-do-more', 'can-do-less', 'none'];

export class DifferenceCounter {
  readonly #counted = new Map<string, CountedDifference>();
  readonly #shared = new Set<string>();

  /** `keyName` is the name of the item for people. */
  add(differences: readonly Difference[], keyName: string): void {
    for (const { object, attribute, from, to, effect, reason, isRequested, shared, usage } of differences) {
      if (shared !== undefined && this.#shared.has(`${shared}/${attribute}`)) continue;
      if (shared !== undefined) this.#shared.add(`${shared}/${attribute}`);
      const one = { object, attribute, from, to, effect, reason, count: 1 };
      if (effect !== 'none') {
        const alike = differences.filter((each) => each.reason === reason && each.effect === effect);
        const allLost = alike.map((each) => each.attribute).join();
        Object.assign(one, { allLost, names: [keyName] }, isRequested && { isRequested }, usage && { usage });
      }
      this.addCounted(one);
    }
  }

  addCounted(added: CountedDifference): void {
    const { object, attribute, from, effect, reason, allLost, count, names } = added;
    const kind = [object, attribute, from, effect, reason, allLost].join('\n');
    const earlier = this.#counted.get(kind);
    const named = names && { names: [...(earlier?.names ?? []), ...names].slice(0, MAX_NAMED_KEYS) };
    this.#counted.set(kind, Object.assign({}, added, { count: count + (earlier?.count ?? 0) }, named));
  }

  /** Gains come first, and the differences without an effect last. */
  get counted(): readonly CountedDifference[] {
    return [...this.#counted.values()].sort((a, b) => ORDER.indexOf(effectOf(a)) - ORDER.indexOf(effectOf(b)));
  }
}
