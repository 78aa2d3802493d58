/** Adds to each standing the journal's item that caused it. Reports need it to name the key and to give the reason. */
import type { StoredItem } from '../journal/journal.ts';
import { KeyStandings, type RecordedRun, type Standing } from '../plan/key-standings.ts';

export interface ListedStanding extends Omit<Standing, 'itemState'> {
  readonly stored: StoredItem;
}

export class ListedStandings extends KeyStandings {
  readonly #listed: ListedStanding[] = [];

  get listed(): readonly ListedStanding[] {
    return this.#listed;
  }

  /** Like `add`, and keeps the items. */
  async addListed(record: RecordedRun<StoredItem>, isOver: boolean): Promise<void> {
    await this.add(record, isOver, ({ run, work, state, arrival }, stored, index) => {
      this.#listed[index] = { run, work, state, arrival, stored };
    });
  }
}
