/**
 * Knows under which other names keys have been seen. A name includes the serial number of the device, so a key has also
 * been renamed if its device was restored on other hardware. gate/renamed-keys.ts proves each rename by the material.
 */
import { formsOfKey } from './key-name.ts';
import { type Locator, locatorName } from './key-record.ts';
import { recogniseKey } from './recognise-key.ts';

export interface Rename {
  /** Both locators have no fingerprint. */
  readonly from: Locator;
  readonly to: Locator;
  /** Tells the key from another one that has taken its former name. */
  readonly kcv: string | null;
  /** Milliseconds since the epoch. Facts from before this time have the former name. */
  readonly at: number;
}

const NONE: readonly never[] = [];

/** A row of a manifest has no class, so a secret key and a private key compete for its name. */
function partsOf({ serial, class: keyClass, label, id }: Locator): Readonly<Record<'label' | 'id', string>> {
  const place = `${serial}/${keyClass === 'private' ? 'secret' : keyClass}`;
  return { label: `${place}/label ${label}`, id: `${place}/id ${id}` };
}

export const isAbout = ({ from, kcv }: Rename, key: Pick<Rename, 'kcv'>): boolean =>
  recogniseKey({ locator: from, kcv }, { locator: from, kcv: key.kcv }) !== 'other';

export class Renames {
  /** Oldest first. */
  readonly all: Rename[] = [];
  readonly #byFormerName = new Map<string, Rename[]>();
  readonly #byNewName = new Map<string, Rename[]>();
  /** Maps each label and id that a key has given up to true if a key has it now. */
  readonly #isTaken = new Map<string, boolean>();

  /** Maps the name of a key to the recorded name to which only a hint connects it. */
  readonly #hinted = new Map<string, Readonly<Record<'key' | 'recorded', Locator>>>();

  /** Renames must be added from the oldest to the newest. */
  add(rename: Rename): void {
    this.all.push(rename);
    const [from, to] = [locatorName(rename.from), locatorName(rename.to)];
    this.#byFormerName.set(from, [...(this.#byFormerName.get(from) ?? []), rename]);
    this.#byNewName.set(to, [...(this.#byNewName.get(to) ?? []), rename]);
    this.#vacate(rename.from, rename.to);
  }

  #vacate(former: Locator, { serial }: Locator): void {
    for (const part of Object.values(partsOf({ ...former, serial }))) this.#isTaken.set(part, false);
  }

  /** Replaces the hints about the keys of a device. If a key comes twice, its first hint counts. */
  setHints(serial: string, hints: readonly Readonly<Record<'key' | 'recorded', Locator>>[]): void {
    for (const [name, { key }] of this.#hinted) if (key.serial === serial) this.#hinted.delete(name);
    for (const hint of hints.toReversed()) {
      this.#hinted.set(locatorName(hint.key), hint);
      this.#vacate(hint.recorded, hint.key);
    }
  }

  /** Returns the recorded name that this key may have had, although it cannot prove that. */
  hintedName(key: Locator): Locator | undefined {
    return this.#hinted.size === 0 ? undefined : this.#hinted.get(locatorName(key))?.recorded;
  }

  /** Returns the former names of the key, and the names of a key that it may be. */
  possibleNames(key: Locator): readonly Locator[] {
    const hinted = this.hintedName(key);
    return hinted === undefined
      ? this.formerNames(key)
      : [...this.formerNames(key), hinted, ...this.formerNames(hinted)];
  }

  /** The `locatorName` of each recorded key to which a hint leads. */
  get doubted(): ReadonlySet<string> {
    return new Set([...this.#hinted.values()].map(({ recorded }) => locatorName(recorded)));
  }

  /** The keys that have got a new name, or may have. A key can come more than once. */
  get keys(): readonly Locator[] {
    return [...this.all.map(({ to }) => to), ...[...this.#hinted.values()].map(({ key }) => key)];
  }

  get serials(): ReadonlySet<string> {
    const keys = [...this.all.map(({ from }) => from), ...this.keys];
    return new Set(keys.map(({ serial }) => serial));
  }

  get newestAt(): number {
    return this.all.at(-1)?.at ?? 0;
  }

  /** Returns the name of today for the key that had this name at the time `at`. The fingerprint stays. */
  presentName(key: Locator, at: number, kcv: string | null = null): Locator {
    if (this.all.length === 0) return key;
    const next = this.#byFormerName.get(locatorName(key))?.find((each) => each.at > at && isAbout(each, { kcv }));
    if (next === undefined) return key;
    const { serial, id, label } = next.to;
    return this.presentName({ ...key, serial, id, label }, next.at, kcv);
  }

  /** Returns the earlier names of the key that has this name today, newest first. */
  formerNames(key: Locator, before = Number.POSITIVE_INFINITY): readonly Locator[] {
    if (this.all.length === 0) return NONE;
    const name = locatorName(key);
    const arrival = this.#byNewName.get(name)?.findLast(({ at }) => at < before);
    if (arrival === undefined) return NONE;
    const hasLeft = this.#byFormerName.get(name)?.some(({ at }) => at > arrival.at && at < before);
    return hasLeft ? NONE : [arrival.from, ...this.formerNames(arrival.from, arrival.at)];
  }

  /** Like `possibleNames`, without a label or id that another key has now. A row with that name means that key. */
  freeFormerNames(key: Locator): readonly Locator[] {
    return this.possibleNames(key).filter((former) => {
      const parts = partsOf({ ...former, serial: key.serial });
      return (['label', 'id'] as const).every(
        (part) => former[part] === key[part] || former[part] === '' || this.#isTaken.get(parts[part]) !== true,
      );
    });
  }

  /** Notes a key that exists today. */
  notePresent(key: Locator): void {
    if (this.#isTaken.size === 0) return;
    for (const part of Object.values(partsOf(key))) if (this.#isTaken.has(part)) this.#isTaken.set(part, true);
  }
}

/**
 * Lists and the records beside files are read in many places that have no ledger. So the newest ledger of the process
 * leaves the renames of each of its devices here, under the serial number of the device.
 */
const BY_DEVICE = new Map<string, Renames>();

export function publishRenames(renames: Renames, serials: Iterable<string>): void {
  for (const serial of serials) BY_DEVICE.delete(serial);
  for (const serial of renames.serials) BY_DEVICE.set(serial, renames);
}

export const renamesOn = (serial: string | undefined): Renames | undefined => BY_DEVICE.get(serial ?? '');

/** Returns the key under the name with which it was first recorded. */
export function firstNameOf(key: Locator): Locator {
  const { id, label } = renamesOn(key.serial)?.formerNames(key).at(-1) ?? key;
  return { ...key, id, label };
}

type Named = Pick<Locator, 'id' | 'label'> & { readonly serial?: string };

/** Returns the key under each former name by which a row of a list still means it. */
export function underFormerNames<Key extends Named>(key: Key): readonly Key[] {
  // Only the locator of a key has a serial number.
  const former = renamesOn(key.serial)?.freeFormerNames(key as Key & Locator);
  return former?.map(({ id, label }) => ({ ...key, id, label })) ?? NONE;
}

/** Like `formsOfKey`, and with the forms of those former names. */
export function formsOfAllNames(key: Named): readonly string[] {
  const former = underFormerNames(key);
  return former.length === 0 ? formsOfKey(key) : [...new Set([key, ...former].flatMap(formsOfKey))];
}
