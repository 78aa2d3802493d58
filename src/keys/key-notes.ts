/** Sums up the notes about many keys, so that each sentence stands once. */

const MAX_NOTES = 8;
const EXAMPLES = 3;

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
  get sentences(): readonly string[] {
    const groups = [...this.#groups].sort(([, one], [, other]) => other.count - one.count);
    const sentences = groups.slice(0, MAX_NOTES).map(([note, { count, labels }]) => {
      const amount = `${count.toLocaleString('en')} ${this.#noun}${count === 1 ? '' : 's'}`;
      return `${amount} (${labels.join(', ')}${count > labels.length ? ', …' : ''}): ${note.replace(/\.$/, '')}.`;
    });
    const more = groups.length - sentences.length;
    return more === 0 ? sentences : [...sentences, `Notes that are not shown here: ${more}. The plan lists them all.`];
  }
}
