/**
 * Turns sightings into objects. Each object gets an id when it is first seen, and the ledger keeps all facts under that
 * id. A rename changes only which name leads to it. An unchanged name is the same object, unless something contradicts
 * the record. Every computer derives the same objects from the same records, so the ids themselves are not stored.
 */
import { withoutBackupMark } from '../../device/names/backup-mark.ts';
import { ByName } from '../../primitives/keys/by-name.ts';
import { type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import { addTo, groupBy } from '../../primitives/lists-by-key.ts';
import { FactTable, KeyEntry, type KeyView } from '../ledger/entry.ts';
import { type Moment, outranks, rankOf } from '../order/moment.ts';
import type { Names, Rename } from './names.ts';

type KnownKey = Pick<KeyView, 'locator'> & Partial<Pick<KeyView, 'kcv' | 'versions'>>;

export class KeyObjects {
  readonly #names: Names;
  readonly #facts: FactTable;
  /** The first key with each name. */
  readonly #byName = new ByName<KeyEntry>(({ locator }) => withoutBackupMark(locator));
  /** Maps the first key with a name to the other keys that have it. */
  readonly #namesakes = new Map<KeyEntry, KeyEntry[]>();
  /** The objects whose names other keys have taken, by `locatorName`. They may exist under new names. */
  readonly #displaced = new Map<string, KeyEntry[]>();
  /** The renames that lie after the runs which have been read, oldest first. */
  #coming: readonly Rename[] = [];

  constructor(names: Names) {
    this.#names = names;
    this.#facts = new FactTable(names);
  }

  /** Each id is below this number. */
  get size(): number {
    return this.#facts.rows;
  }

  /** Yields the objects that have a name. */
  *named(): Iterable<KeyEntry> {
    yield* this.#byName.values();
    for (const namesakes of this.#namesakes.values()) yield* namesakes;
  }

  /** Yields the objects that have lost their names to other keys, if a run has worked on them. */
  *displaced(): Iterable<KeyEntry> {
    for (const entries of this.#displaced.values()) yield* entries;
  }

  /** Returns all objects that have this name at the same time. */
  withName(locator: Locator): readonly KeyEntry[] {
    const first = this.#byName.get(withoutBackupMark(locator));
    return first === undefined ? [] : [first, ...(this.#namesakes.get(first) ?? [])];
  }

  /** Like `withName`, and first the objects that have lost this name to another key. */
  everNamed(name: Locator): readonly KeyEntry[] {
    return [...(this.#displaced.get(locatorName(name)) ?? []), ...this.withName(name)];
  }

  /** For a key of today. Returns undefined if it is unknown, or if the known object with its name is another key. */
  find({ locator, kcv = null, versions }: KnownKey): KeyEntry | undefined {
    return this.withName(locator).find((entry) => !entry.isOther({ kcv, versions }));
  }

  /** Like `find`, for a key in a record. */
  findAt(key: KnownKey, moment: Moment): KeyEntry | undefined {
    const { kcv = null } = key;
    const { locator, displacedAt } = this.#names.trace({ locator: key.locator, kcv, rank: rankOf(moment) });
    if (displacedAt === undefined) return this.find(locator === key.locator ? key : { ...key, locator });
    return this.everNamed(locator).find((entry) => entry.displacedAt === displacedAt && !entry.isOther({ kcv }));
  }

  /**
   * Returns the object that a record has seen, and gives it an id if it has none. `taken` has the objects with the same
   * name that this record has already seen. Returns undefined for an unknown key whose name another one has now.
   */
  sighted(view: KnownKey, moment: Moment, taken: readonly KeyEntry[] = []): KeyEntry | undefined {
    const { kcv = null, versions } = view;
    const { locator, displacedAt } = this.#names.trace({ locator: view.locator, kcv, rank: rankOf(moment) });
    if (displacedAt !== undefined) return this.findAt(view, moment);
    const free = this.withName(locator).filter((entry) => !taken.includes(entry));
    const entry = free.find((each) => !each.isOther({ kcv, versions }));
    if (entry !== undefined) return entry;
    const [other, ...more] = free;
    if (other === undefined || more.length > 0 || taken.length > 0) return this.#add(locator);
    if (outranks(other.seen, moment)) return undefined;
    this.#displace(other);
    return this.#add(locator);
  }

  /** Call this with the stored renames before the first run is read. */
  expect(renames: readonly Rename[]): void {
    this.#coming = renames;
  }

  /** A run knows each key by the name that it had then, so the names change in step with the runs. */
  advanceTo(rank = Number.POSITIVE_INFINITY): void {
    if ((this.#coming[0]?.at ?? Number.NaN) > rank) return;
    const due = this.#coming.filter(({ at }) => at <= rank);
    this.#coming = this.#coming.slice(due.length);
    for (const renames of groupBy(due, ({ at }) => at).values()) this.rename(renames);
  }

  /** Two keys can have swapped their names, so all objects give up theirs before the first one takes another. */
  rename(renames: readonly Rename[]): void {
    const moves = renames.flatMap((rename) => {
      const entry = rename.isOtherKey ? undefined : this.#subjectOf(rename);
      return entry === undefined ? [] : { entry, rename };
    });
    for (const { entry } of moves) this.#takeName(entry);
    for (const { entry, rename } of moves) {
      for (const other of this.withName(rename.to)) this.#displace(other, rename.at);
      const { serial, id, label } = rename.to;
      entry.locator = { ...entry.locator, serial, id, label };
      if (entry.displacedAt !== undefined) entry.displacedAt = undefined;
      this.#byName.set(entry);
    }
    // An object that no run has seen has no id yet, but it takes its name all the same.
    const moved = new Set(moves.map(({ entry }) => entry));
    for (const rename of renames) {
      const isTaking = !rename.isOtherKey && !rename.joins;
      for (const other of isTaking ? this.withName(rename.to) : [])
        if (!moved.has(other)) this.#displace(other, rename.at);
      this.#names.add(rename);
    }
  }

  #subjectOf({ from, kcv, displacedAt }: Rename): KeyEntry | undefined {
    const isAbout = (entry: KeyEntry): boolean =>
      !entry.isOther({ kcv }) && (displacedAt === undefined || displacedAt === (entry.displacedAt ?? null));
    return this.everNamed(from).find(isAbout);
  }

  #add(locator: Locator): KeyEntry {
    const first = this.#byName.get(withoutBackupMark(locator));
    const entry = new KeyEntry(locator, this.#facts);
    if (first === undefined) this.#byName.set(entry);
    else addTo(this.#namesakes, first, entry);
    return entry;
  }

  #displace(entry: KeyEntry, rank?: number): void {
    this.#takeName(entry);
    entry.displacedAt = rank;
    if (entry.hasWork) addTo(this.#displaced, locatorName(entry.locator), entry);
  }

  #takeName(entry: KeyEntry): void {
    const displaced = this.#displaced.get(locatorName(entry.locator));
    if (displaced?.includes(entry)) displaced.splice(displaced.indexOf(entry), 1);
    const all = this.withName(entry.locator);
    const [first, ...others] = all.filter((each) => each !== entry);
    for (const each of all) this.#namesakes.delete(each);
    if (first === undefined) this.#byName.delete(withoutBackupMark(entry.locator));
    else this.#byName.set(first);
    if (first !== undefined && others.length > 0) this.#namesakes.set(first, others);
  }
}

/** Finds the objects that one record has seen. It gets keys with the same name one after the other. */
export class Sightings {
  readonly #objects: KeyObjects;
  #name = '';
  #taken: { readonly entry: KeyEntry; readonly material: string | undefined }[] = [];

  constructor(objects: KeyObjects) {
    this.#objects = objects;
  }

  /** Returns undefined for a second copy of the same key, and for a key that another one has replaced since. */
  entryOf(view: KeyView, moment: Moment): KeyEntry | undefined {
    const name = locatorName(view.locator);
    if (name !== this.#name) [this.#name, this.#taken] = [name, []];
    const material = view.locator.fingerprint?.value;
    if (material !== undefined && this.#taken.some((key) => key.material === material)) return undefined;
    const taken = this.#taken.map((key) => key.entry);
    const entry = this.#objects.sighted(view, moment, taken);
    if (entry !== undefined) this.#taken.push({ entry, material });
    return entry;
  }
}
