/** Remembers how far a command has read the records of each writer, and gives positions to the records it writes. */
import { createHash } from 'node:crypto';
import { realpathSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import { EARLIER_RELEASE, MAX_CLOCK_SKEW_MS, type Moment, type Position, rankOf } from './moment.ts';

export class Positions {
  readonly #home: string | undefined;
  #writer: string | undefined;
  /** Maps each writer to the highest rank that is known of it. */
  readonly #read = new Map<string, number>();
  /** Maps each writer to how far its ranks are ahead of its clock. */
  readonly #leads = new Map<string, number>();
  readonly #dates = new Set<number>();
  #noted: Position | undefined;

  /** Without a state directory, the positions belong to a writer that has no records. */
  constructor(home?: string) {
    this.#home = home;
  }

  /** Call this for each record that the command has read. */
  note(moment: Moment): void {
    const { position } = moment;
    const { writer, rank, at, read, laterDate } = position;
    this.#raise(writer, rankOf(moment));
    // The thousands of facts of one session come one after the other.
    if (position === this.#noted) return;
    this.#noted = position;
    for (const [other, highest] of Object.entries(read)) this.#raise(other, highest);
    this.#leads.set(writer, Math.max(this.#leads.get(writer) ?? 0, rank - at));
    if (laterDate !== undefined) this.#dates.add(laterDate);
  }

  /** Like `note`, for the last moment of a record. Its date shows whether a later record has a slow clock. */
  noteRecord(moment: Moment): void {
    this.note(moment);
    this.#dates.add(moment.at);
  }

  /**
   * Returns a moment that outranks all that is noted. Its rank follows the clock as far as it can. So commands that run
   * side by side keep their order, and a state directory that is restored in place does not repeat a rank.
   */
  next(): Moment {
    const [at, writer] = [Date.now(), this.#ownWriter()];
    const rank = Math.max(at + (this.#leads.get(writer) ?? 0), ...[...this.#read.values()].map((each) => each + 1));
    const read = Object.fromEntries([...this.#read].filter(([other]) => other !== writer && other !== ''));
    const laterDate = this.#dateAfter(at);
    const moment = { at, position: { writer, rank, at, read, ...(laterDate !== undefined && { laterDate }) } };
    this.note(moment);
    return moment;
  }

  /** For a run of a release up to 0.7.0, which has begun at this date. Runs are read in the order of their start. */
  ofEarlierRun(at: number): Position {
    const laterDate = this.#dateAfter(at);
    return laterDate === undefined ? EARLIER_RELEASE : { ...EARLIER_RELEASE, laterDate };
  }

  #dateAfter(at: number): number | undefined {
    const later = [...this.#dates].filter((date) => date > at + MAX_CLOCK_SKEW_MS);
    return later.length === 0 ? undefined : Math.min(...later);
  }

  #raise(writer: string, rank: number): void {
    if (rank > (this.#read.get(writer) ?? -1)) this.#read.set(writer, rank);
  }

  /** A copied or restored folder has another path or inode, so it is another writer. */
  #ownWriter(): string {
    if (this.#writer !== undefined) return this.#writer;
    const home = this.#home ?? '';
    const folder = statSync(home, { throwIfNoEntry: false });
    if (folder === undefined) return 'none';
    const place = JSON.stringify([hostname(), realpathSync(home), folder.ino]);
    this.#writer = createHash('sha256').update(place).digest('hex').slice(0, 12);
    return this.#writer;
  }
}
