/**
 * The keys of a parcel, by file and by name. The certificates or attributes of a key can change while its material
 * stays. Then the key gets another file, a revision: `NAME.2.wrap` after `NAME.wrap`. No file is overwritten, and the
 * newest intact revision stands for the key.
 */

import { ByName } from '../../primitives/keys/by-name.ts';
import { type KeyRecord, type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { KEY_FILE } from './contents.ts';

/** A key in the parcel. */
export interface Packed {
  readonly file: string;
  /** SHA-256 of the file as keyferry wrote it. Empty if the file is lost or cannot be read. */
  readonly sha256: string;
  readonly record: KeyRecord;
  /** Why nobody may unpack the file, or null. The end of a sentence about the key. */
  readonly problem: string | null;
  /** True if reading the file has failed, so that nothing is known about it. */
  readonly isUnread?: true;
}

const REVISION = /\.([1-9]\d{0,8})\.wrap$/;

/** The first file of a key is revision 1. */
export const revisionOf = (file: string): number => Number(REVISION.exec(file)?.[1] ?? 1);

const firstFileOf = (file: string): string => file.replace(REVISION, KEY_FILE);

export class KeyIndex {
  readonly #byFile = new Map<string, Packed>();
  /** No list is empty. */
  readonly #byName = new ByName<readonly Packed[]>(([first]) => (first as Packed).record.locator);
  /** Maps the first file of a key to its later revisions. */
  readonly #later = new Map<string, Packed[]>();
  readonly #unread = new Set<string>();
  /** Made only when a public key has another name than its private key. */
  #pairs: ReadonlyMap<string | undefined, Packed> | undefined;

  constructor(entries: Iterable<Packed> = []) {
    for (const packed of entries) this.add(packed);
  }

  add(packed: Packed): void {
    this.delete(packed.file);
    this.#byFile.set(packed.file, packed);
    if (packed.isUnread) this.#unread.add(packed.file);
    this.#byName.set(this.namesakes(packed.record.locator).concat(packed));
    if (revisionOf(packed.file) > 1) addTo(this.#later, firstFileOf(packed.file), packed);
  }

  delete(file: string): void {
    this.#pairs = undefined;
    const packed = this.#byFile.get(file);
    if (packed === undefined) return;
    const without = (list: readonly Packed[] = []): Packed[] => list.filter((each) => each !== packed);
    this.#byFile.delete(file);
    this.#unread.delete(file);
    const namesakes = without(this.namesakes(packed.record.locator));
    if (namesakes.length === 0) this.#byName.delete(packed.record.locator);
    else this.#byName.set(namesakes);
    if (revisionOf(file) > 1) this.#later.set(firstFileOf(file), without(this.#later.get(firstFileOf(file))));
  }

  in(file: string): Packed | undefined {
    return this.#byFile.get(file);
  }

  /** Returns the file of a private key with this value of a fingerprint, under any name. */
  pairWith(value: string): Packed | undefined {
    if (this.#pairs === undefined) {
      const pairs = [...this.#byFile.values()].filter(({ record }) => record.class === 'private');
      this.#pairs = new Map(pairs.map((packed) => [packed.record.locator.fingerprint?.value, packed]));
    }
    return this.#pairs.get(value);
  }

  /** All files, except those that a later revision has replaced. */
  current(): readonly Packed[] {
    return [...this.#byFile.values()].filter((packed) => !this.isReplaced(packed));
  }

  /** The files that exist, but whose bytes could not be read. */
  unread(): readonly string[] {
    return [...this.#unread];
  }

  /** The files with this name, also the replaced ones. Two carriers can bring the same key twice. */
  namesakes(locator: Locator): readonly Packed[] {
    return this.#byName.get(locator) ?? [];
  }

  /** The revisions that come after this file, oldest first. They may be damaged or lost. */
  after(file: string): readonly Packed[] {
    return (this.#later.get(firstFileOf(file)) ?? [])
      .filter((each) => revisionOf(each.file) > revisionOf(file))
      .sort((one, other) => revisionOf(one.file) - revisionOf(other.file));
  }

  /** A file name alone never hides an intact file of another key. */
  isReplaced(packed: Packed): boolean {
    return this.after(packed.file).some(
      (later) => later.problem === null && (packed.problem !== null || identityOf(later) === identityOf(packed)),
    );
  }

  /** Returns the file for the next state of a key. A newest revision that is damaged or lost is written again. */
  nextRevision({ file }: Packed): string {
    const newest = this.after(file).at(-1);
    if (newest !== undefined && newest.problem !== null) return newest.file;
    return `${firstFileOf(file).slice(0, -KEY_FILE.length)}.${revisionOf(newest?.file ?? file) + 1}${KEY_FILE}`;
  }
}

const identityOf = ({ record: { locator } }: Packed): string =>
  JSON.stringify([locatorName(locator), locator.fingerprint]);
