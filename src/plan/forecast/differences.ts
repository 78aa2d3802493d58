/** Counts the attributes that will differ on the copies of a plan, and puts them into sentences. */

import { type Difference, isHistory } from '../../keys/differences.ts';
import { groupBy } from '../../lists-by-key.ts';
import type { CountedDifference } from '../../plan-model/model.ts';

export class DifferenceCounter {
  readonly #counted = new Map<string, CountedDifference>();
  readonly #shared = new Set<string>();

  add(differences: readonly Difference[]): void {
    for (const { object, attribute, from, reason, shared } of differences) {
      const name = [object, attribute, from, reason].join('\n');
      if (shared !== undefined && this.#shared.has(`${shared}/${attribute}`)) continue;
      if (shared !== undefined) this.#shared.add(`${shared}/${attribute}`);
      const count = (this.#counted.get(name)?.count ?? 0) + 1;
      this.#counted.set(name, { object, attribute, from, reason, count });
    }
  }

  /** The history of keys comes last, because no application depends on it. */
  get counted(): readonly CountedDifference[] {
    return [...this.#counted.values()].sort((a, b) => Number(isHistory(a)) - Number(isHistory(b)));
  }
}

/** Attributes that differ for the same reason on the same number of objects share a sentence. */
export function differenceSentences(differences: readonly CountedDifference[] = []): readonly string[] {
  const groups = groupBy(differences, ({ object, reason, count }) => `${object}/${count}/${reason}`);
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
