/** Counts the attributes that will differ on the copies of a plan, and puts them into sentences. */

import { type Difference, isHistory } from '../../device/properties/differences.ts';
import { isAbility } from '../../primitives/keys/restrictions.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { MAX_NAMED_KEYS, usesInWords } from '../../records/plans/lost-uses.ts';
import type { CountedDifference } from '../../records/plans/model.ts';

export const lossesByUsage = (differences: readonly Difference[]): readonly Difference[] =>
  differences.filter(({ usage }) => usage !== undefined);

/** Returns the note for an item whose new key gets one usage and so loses uses, or undefined. */
export function lostUseNote(differences: readonly Difference[]): string | undefined {
  const losses = lossesByUsage(differences);
  const [first] = losses;
  return first && `gets the usage ${first.usage} for ever, and will not be able to ${usesInWords(losses)}`;
}

export class DifferenceCounter {
  readonly #counted = new Map<string, CountedDifference>();
  readonly #shared = new Set<string>();

  /** `keyName` is the name of the item for people. */
  add(differences: readonly Difference[], keyName: string): void {
    const allLost = lossesByUsage(differences)
      .map(({ attribute }) => attribute)
      .join();
    for (const { object, attribute, from, reason, shared, usage } of differences) {
      if (shared !== undefined && this.#shared.has(`${shared}/${attribute}`)) continue;
      if (shared !== undefined) this.#shared.add(`${shared}/${attribute}`);
      const one = {
        object,
        attribute,
        from,
        reason,
        count: 1,
        ...(object === 'key' && isAbility(attribute) && { names: [keyName] }),
      };
      this.addCounted(usage === undefined ? one : Object.assign(one, { usage, allLost, names: [keyName] }));
    }
  }

  addCounted(added: CountedDifference): void {
    const { object, attribute, from, reason, allLost, count, names } = added;
    const kind = [object, attribute, from, reason, allLost].join('\n');
    const earlier = this.#counted.get(kind);
    const named = names && { names: [...(earlier?.names ?? []), ...names].slice(0, MAX_NAMED_KEYS) };
    this.#counted.set(kind, Object.assign({}, added, { count: count + (earlier?.count ?? 0) }, named));
  }

  /** The history of keys comes last, because no application depends on it. */
  get counted(): readonly CountedDifference[] {
    return [...this.#counted.values()].sort((a, b) => Number(isHistory(a)) - Number(isHistory(b)));
  }
}

/** Attributes that differ for the same reason on the same number of objects share a sentence. */
export function differenceSentences(differences: readonly CountedDifference[] = []): readonly string[] {
  const groups = groupBy(
    differences,
    ({ object, reason, count, allLost }) => `${object}/${count}/${reason}/${allLost}`,
  );
  return [...groups.values()].flatMap((group) => {
    const [first] = group;
    if (first === undefined) return [];
    const { object, count, reason } = first;
    const values = group.map(({ attribute, from }) => (from === 'set' ? attribute : `${attribute}=${from}`));
    return [
      `${count.toLocaleString('en-US')} ${object}${count === 1 ? '' : 's'} with ${values.join(', ')}: ${reason}.`,
    ];
  });
}
