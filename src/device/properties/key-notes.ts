/** Sums up the notes about many keys, so that each sentence stands once. */

const MAX_NOTES = 8;
const EXAMPLES = 3;

export interface CountedNote {
  /** The note as a plan shows it, with its count and some labels. */
  readonly sentence: string;
  readonly note: string;
  readonly count: number;
  /** The first of these keys. */
  readonly names: readonly string[];
}

export class KeyNotes {
  readonly #noun: string;
  readonly #groups = new Map<string, { count: number; readonly labels: string[] }>();

  constructor(noun = 'key') {
    this.#noun = noun;
  }

  add(label: string, notes: readonly string[]): void {
    for (const note of notes) {
      const group = this.#groups.get(note) ?? { count: 0, labels: [] };
      this.#groups.set(note, group);
      group.count += 1;
      if (group.labels.length < EXAMPLES) group.labels.push(label);
    }
  }

  /** The most frequent notes come first, for example `4 keys (a, b, c, …): its auto_rotate_period does not travel.` */
  get counted(): readonly CountedNote[] {
    const groups = [...this.#groups].sort(([, one], [, other]) => other.count - one.count);
    return groups.slice(0, MAX_NOTES).map(([text, { count, labels }]) => {
      const amount = `${count.toLocaleString('en')} ${this.#noun}${count === 1 ? '' : 's'}`;
      const note = `${text.replace(/\.$/, '')}.`;
      return {
        sentence: `${amount} (${labels.join(', ')}${count > labels.length ? ', …' : ''}): ${note}`,
        note,
        count,
        names: labels,
      };
    });
  }

  /** Has a sentence if `counted` leaves notes out. */
  get rest(): readonly string[] {
    const more = this.#groups.size - MAX_NOTES;
    return more <= 0 ? [] : [`Notes that are not shown here: ${more}. The plan lists them all.`];
  }

  get sentences(): readonly string[] {
    return [...this.counted.map(({ sentence }) => sentence), ...this.rest];
  }
}
