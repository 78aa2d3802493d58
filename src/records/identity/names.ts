/**
 * Answers "which key does this old label mean?". A name is something that an object has had for some time. It includes
 * the serial number, so a key also gets a new name when its device is restored on other hardware.
 *
 * | who has the old name | how it finds its key |
 * |---|---|
 * | a record, which has a rank (see records/order) | `presentName` follows the renames since that rank |
 * | a statement, which was bound to a record | `isSameObject`, for which an equal name is not enough |
 * | a row of a list or a manifest, which has no rank | `underFormerNames`, unless another key has taken the name |
 * | a demand, such as a listed file or an objection | `allNames`, for which a hint is enough |
 *
 * gate/names/renamed-keys.ts proves each rename by the material, and objects.ts gives each object its id.
 */
import type { NamesOfKeys } from '../../device/built-in/file-record.ts';
import { formsOfKey } from '../../primitives/keys/key-name.ts';
import { isOtherKcv, type KeyRecord, type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';

export interface Rename {
  /** Both locators have no fingerprint. */
  readonly from: Locator;
  readonly to: Locator;
  /** Tells the key from another one that has taken its former name. */
  readonly kcv: string | null;
  /** A rank. The records before it have the former name. */
  readonly at: number;
  /** The rank of the newest rename that its writer had read. Releases up to 0.7.0 have not recorded that. */
  readonly after?: number | undefined;
  /**
   * The rank of the rename by which another key has taken the former name before this key gave its proof, or null if
   * none has. Those releases lack it too.
   */
  readonly displacedAt?: number | null | undefined;
  /** Set if earlier records under the new name are about this very key, which had a provisional id in them. */
  readonly joins?: true | undefined;
  /** Set if `from` and `to` are one name, under which a check has found other material. */
  readonly isOtherKey?: true | undefined;
}

/** A key as a record has it. */
export interface Sighting extends Pick<KeyRecord, 'locator' | 'kcv'> {
  readonly rank: number;
}

/** `displacedAt` is set if another key has taken the name since, so that nobody knows the present one. */
export interface Trace {
  readonly locator: Locator;
  readonly displacedAt?: number;
}

type Hint = Readonly<Record<'key' | 'recorded', Locator>>;
type Named = Pick<Locator, 'id' | 'label'> & { readonly serial?: string };

const NONE: readonly never[] = [];

/** A row of a manifest has no class, so a secret key and a private key compete for its name. */
function partsOf({ serial, class: keyClass, label, id }: Locator): Readonly<Record<'label' | 'id', string>> {
  const place = `${serial}/${keyClass === 'private' ? 'secret' : keyClass}`;
  return { label: `${place}/label ${label}`, id: `${place}/id ${id}` };
}

export class Names implements NamesOfKeys {
  /** Oldest first. */
  readonly renames: Rename[] = [];
  readonly #byFormerName = new Map<string, Rename[]>();
  readonly #byNewName = new Map<string, Rename[]>();
  /** Maps a name to the rank at which a check has last found other material under it. */
  readonly #replacedAt = new Map<string, number>();
  /** Maps each label and id that a key has given up to true if a key has it now. */
  readonly #isTaken = new Map<string, boolean>();
  /** Maps the name of a key to the recorded name to which only a hint connects it. */
  readonly #hints = new Map<string, Hint>();
  /** Maps the name of each renamed key that a check has left behind to the reason in its row. */
  readonly leftBehind = new Map<string, string>();
  /** Maps a serial number to those under which the keys of that device were recorded before. */
  readonly #formerSerials = new Map<string, readonly string[]>();

  /** Renames must be added from the oldest to the newest. */
  add(rename: Rename): void {
    const { from, to } = rename;
    if (rename.isOtherKey) {
      this.#replacedAt.set(locatorName(from), rename.at);
      return;
    }
    this.renames.push(rename);
    addTo(this.#byFormerName, locatorName(from), rename);
    addTo(this.#byNewName, locatorName(to), rename);
    this.#vacate(from, to);
    const known = this.serialsOf(to.serial);
    if (!known.includes(from.serial))
      this.#formerSerials.set(to.serial, [...new Set([...known, ...this.serialsOf(from.serial)])].slice(1));
  }

  /** The rank of the newest rename, or 0. */
  get newestAt(): number {
    return this.renames.at(-1)?.at ?? 0;
  }

  /** Returns this serial number, and then those that the device has had before it was restored. */
  serialsOf(serial: string): readonly string[] {
    return [serial, ...(this.#formerSerials.get(serial) ?? NONE)];
  }

  /** Returns the name of today for the key that had this name at this rank. The fingerprint stays. */
  presentName(locator: Locator, rank: number): Locator {
    return this.trace({ locator, kcv: null, rank }).locator;
  }

  trace({ locator, kcv, rank }: Sighting): Trace {
    if (this.renames.length === 0) return { locator };
    const name = locatorName(locator);
    const takenAt = this.#byNewName.get(name)?.find(({ at, joins }) => at > rank && !joins)?.at;
    const isOwn = ({ at, displacedAt }: Rename): boolean =>
      displacedAt === null ? at <= (takenAt ?? at) : (displacedAt ?? takenAt) === takenAt;
    const next = this.#byFormerName
      .get(name)
      ?.find((each) => each.at > rank && !isOtherKcv(each.kcv, kcv) && isOwn(each));
    if (next === undefined) return takenAt === undefined ? { locator } : { locator, displacedAt: takenAt };
    const { serial, id, label } = next.to;
    return this.trace({ locator: { ...locator, serial, id, label }, kcv, rank: next.at });
  }

  /** True if the record is about this very object, and not about another one that has had its name. */
  isSameObject(recorded: Sighting, key: Pick<KeyRecord, 'locator' | 'kcv'>): boolean {
    const { locator, displacedAt } = this.trace(recorded);
    if (displacedAt !== undefined || isOtherKcv(recorded.kcv, key.kcv)) return false;
    const isReplaced = (name: Locator): boolean => (this.#replacedAt.get(locatorName(name)) ?? 0) > recorded.rank;
    return (
      locatorName(locator) === locatorName(key.locator) && ![locator, ...this.formerNames(locator)].some(isReplaced)
    );
  }

  /** Returns the earlier names of the key that has this name today, newest first. */
  formerNames(key: Locator, before = Number.POSITIVE_INFINITY): readonly Locator[] {
    if (this.renames.length === 0) return NONE;
    const name = locatorName(key);
    const arrival = this.#byNewName.get(name)?.findLast(({ at }) => at < before);
    if (arrival === undefined) return NONE;
    const hasLeft = this.#byFormerName
      .get(name)
      ?.some(({ at, displacedAt }) => at > arrival.at && at < before && typeof displacedAt !== 'number');
    return hasLeft ? NONE : [arrival.from, ...this.formerNames(arrival.from, arrival.displacedAt ?? arrival.at)];
  }

  /** Returns the key under the label and the id with which it was first recorded. */
  firstName(key: Locator): Locator {
    const { id, label } = this.formerNames(key).at(-1) ?? key;
    return { ...key, id, label };
  }

  /** Returns the name of a key, its former names, and those of a key that it may be. */
  allNames(key: Locator): readonly Locator[] {
    const hinted = this.hintedName(key);
    return [key, ...this.formerNames(key), ...(hinted === undefined ? NONE : [hinted, ...this.formerNames(hinted)])];
  }

  /** Returns the key under each former serial number of its device. A key without facts has no such rename. */
  underFormerSerials(key: Locator): readonly Locator[] {
    return this.#formerSerials.get(key.serial)?.map((serial) => ({ ...key, serial })) ?? NONE;
  }

  /** Returns the key under each former name by which a row still means it. A taken label or id means the other key. */
  underFormerNames<Key extends Named>(named: Key): readonly Key[] {
    // Only the locator of a key has a serial number.
    if (this.#isTaken.size === 0 || named.serial === undefined) return NONE;
    const key = named as Key & Locator;
    const isFree = (former: Locator): boolean => {
      const parts = partsOf({ ...former, serial: key.serial });
      return (['label', 'id'] as const).every(
        (part) => former[part] === key[part] || former[part] === '' || this.#isTaken.get(parts[part]) !== true,
      );
    };
    return this.allNames(key)
      .slice(1)
      .filter(isFree)
      .map(({ id, label }) => ({ ...named, id, label }));
  }

  /** Like `formsOfKey`, and with the forms of those former names. */
  formsOf(key: Named): readonly string[] {
    const former = this.underFormerNames(key);
    return former.length === 0 ? formsOfKey(key) : [...new Set([key, ...former].flatMap(formsOfKey))];
  }

  /** Notes a key that exists today, or that had this name when keyferry destroyed it. */
  notePresent(key: Locator): void {
    if (this.#isTaken.size === 0) return;
    for (const part of Object.values(partsOf(key))) if (this.#isTaken.has(part)) this.#isTaken.set(part, true);
  }

  #vacate(former: Locator, { serial }: Locator): void {
    for (const part of Object.values(partsOf({ ...former, serial }))) this.#isTaken.set(part, false);
  }

  /** Replaces the hints about the keys of a device. If a key comes twice, its first hint counts. */
  setHints(serial: string, hints: readonly Hint[]): void {
    for (const [name, { key }] of this.#hints) if (key.serial === serial) this.#hints.delete(name);
    for (const hint of hints.toReversed()) {
      this.#hints.set(locatorName(hint.key), hint);
      this.#vacate(hint.recorded, hint.key);
    }
  }

  /** Returns the recorded name that this key may have had, although it cannot prove that. */
  hintedName(key: Locator): Locator | undefined {
    return this.#hints.size === 0 ? undefined : this.#hints.get(locatorName(key))?.recorded;
  }

  /** The `locatorName` of each recorded key to which a hint leads. */
  get doubted(): ReadonlySet<string> {
    return new Set([...this.#hints.values()].map(({ recorded }) => locatorName(recorded)));
  }

  /** The keys that have got a new name, or may have. A key can come more than once. */
  get keys(): readonly Locator[] {
    return [...this.renames.map(({ to }) => to), ...[...this.#hints.values()].map(({ key }) => key)];
  }
}
