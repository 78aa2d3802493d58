/**
 * Earlier releases recorded an item as `migrated` whenever none of its steps had failed, even if its work was left out.
 * These entries stay as they are. But if the journal proves that the work is missing, every reader sees a skipped item.
 */

import type { ItemState } from '../journal/entry.ts';
import type { Counts, SkippedBy, StoredItem } from '../journal/journal.ts';
import { readingJournal } from '../journal/sqlite/journal-errors.ts';
import type { JournalFile } from '../journal/sqlite/journal-reader.ts';
import { KIND_CODES, STATE_CODES } from '../journal/sqlite/schema.ts';
import { factLines } from '../plans/facts.ts';
import type { PlanHead } from '../plans/model.ts';
import { workSteps } from '../plans/work.ts';

const REASON = 'an earlier release recorded it as done, but none of the steps that do its work has run';

type ReadItems = (states: readonly ItemState[] | undefined) => AsyncIterable<StoredItem>;

export class UnworkedItems {
  /** Maps the index of each item to the group of skipped items in which it counts. */
  readonly #items: Map<number, keyof SkippedBy>;

  constructor(file: JournalFile, plan: unknown) {
    this.#items = findUnworked(file, (plan as Partial<PlanHead> | null)?.each ?? []);
  }

  /** Call this when the item gets a new state, for example from a rollback. */
  forget(index: number): void {
    this.#items.delete(index);
  }

  counts(stored: Counts): Counts {
    const { size } = this.#items;
    return size === 0 ? stored : { ...stored, migrated: stored.migrated - size, skipped: stored.skipped + size };
  }

  skippedBy(stored: SkippedBy): SkippedBy {
    const corrected = { ...stored };
    for (const group of this.#items.values()) corrected[group] += 1;
    return corrected;
  }

  items(states: readonly ItemState[] | undefined, read: ReadItems): AsyncIterable<StoredItem> {
    return this.#items.size === 0 ? read(states) : this.#corrected(states, read);
  }

  async *#corrected(states: readonly ItemState[] | undefined, read: ReadItems): AsyncIterable<StoredItem> {
    for await (const stored of read(states?.includes('skipped') ? [...states, 'migrated'] : states)) {
      const isUnworked = stored.state === 'migrated' && this.#items.has(stored.item.index);
      const item: StoredItem = isUnworked ? { ...stored, state: 'skipped', reason: REASON } : stored;
      if (states === undefined || states.includes(item.state)) yield item;
    }
  }
}

/**
 * A step that changes something writes an intent, or it finds its result, which then is the target of the item. A trial
 * only reads, but it leaves its comparison. Other reading steps leave no trace, so nothing proves their absence.
 */
function findUnworked({ database, run, dir }: JournalFile, each: PlanHead['each']): Map<number, keyof SkippedBy> {
  const work = workSteps({ each }, each);
  const trials = factLines(work, 'trial');
  if (work.length === 0 || work.some((line) => line.effect === 'read' && !trials.includes(line))) return new Map();

  // The search in the JSON text is exact, because quotes within a value are escaped.
  const query = `SELECT s.idx, (SELECT instr(line, '"exportable":false') FROM items WHERE idx = s.idx) AS kept
    FROM states s JOIN entries e ON e.seq = s.seq
    WHERE s.state = ${STATE_CODES.migrated} AND instr(e.payload, '"target":null') > 0
      ${trials.length === 0 ? '' : `AND instr(e.payload, '"verification":null') > 0`}
      AND NOT EXISTS (
        SELECT 1 FROM entries c WHERE c.item = s.idx AND c.item >= 0 AND c.kind = ${KIND_CODES.intent}
          AND (${work.map(() => 'instr(c.payload, ?) > 0').join(' OR ')}))`;
  const steps = work.map(({ id }) => `"step":${JSON.stringify(id)}`);
  const rows = readingJournal(run, dir, () => database.prepare(query).all(...steps));
  return new Map(rows.map(({ idx, kept }) => [Number(idx), Number(kept) > 0 ? 'cannotLeave' : 'leftOut']));
}
