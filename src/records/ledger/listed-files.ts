/**
 * Knows which files and data keys were encrypted with an old key, and which of them still need it. This file has the
 * lists that runs have read, and `ManifestRows` those of today. Other data can exist anywhere, so an old key counts
 * as needed until somebody says in the input `elsewhere` that nothing else needs it.
 */

import { hash } from 'node:crypto';
import { isAbsolute } from 'node:path';
import type { Cells, CutOver, FileHistory, PlacedResult } from '../../device/built-in/file-states.ts';
import type { FilesAdapter } from '../../device/built-in/files-adapter.ts';
import { formsOfKey, formsOfName } from '../../primitives/keys/key-name.ts';
import type { Locator } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { type Moment, prevailing } from '../order/moment.ts';
import type { PlanHead } from '../plans/model.ts';

/**
 * old: only the old key can read the file. ready: its result lies beside it. in-place: applications read it with the
 * new key.
 */
export type FilePlace = 'old' | 'ready' | 'in-place';

export interface ListedFile {
  readonly path: string;
  /** The list that names the file, or null if it is not known. */
  readonly manifest: string | null;
  readonly place: FilePlace;
  /** Empty if the row names none. */
  readonly algorithm: string;
  /** True if a run has read the row. Its need then lasts until a run reads the list without it. */
  readonly isSeen?: true;
}

/** A row of a list that a run has read. `key` is the name that the row has for its key. */
export interface SeenRow extends Pick<ListedFile, 'path' | 'algorithm'> {
  readonly key: string;
}

export interface OldData {
  readonly files: readonly ListedFile[];
  /** The statement about all other data, or null if nobody has made one. */
  readonly elsewhere: string | null;
}

/** True if all listed files are in place, and somebody has said that nothing else needs the old key. */
export const isDataDone = ({ files, elsewhere }: OldData): boolean =>
  elsewhere !== null && files.every(({ place }) => place === 'in-place');

/** The newest state of a file that was an item of a run. */
export interface FileState extends Moment {
  readonly run: string;
  readonly label: string;
  /** Null for a file from which a key or certificate came. */
  readonly place: FilePlace | null;
  readonly state: 'done' | 'open' | 'failed';
}

/** The key under which a run has put a file: the serial number of its device, and its label or id. */
export interface ResultKey {
  readonly serial: string;
  readonly name: string;
  /** The serial number of the device of the old key. */
  readonly from: string | undefined;
}

interface FileList {
  readonly manifest: string | null;
  /** The rows under each form of a key's name. */
  readonly rows: ReadonlyMap<string, readonly SeenRow[]>;
}

/** A short digest, because a wave can leave 100,000 rows for later. */
const rowMark = (path: string, { key, algorithm, iv }: Cells): string =>
  hash('sha256', JSON.stringify([path, key, algorithm, iv?.toLowerCase()]), 'buffer').toString('latin1', 0, 12);

export class ListedFiles {
  /** The session sets this if a run, a migration or the playbook names files. */
  adapter: FilesAdapter | undefined;
  /** A later run over the same list replaces what earlier runs have read there. */
  readonly #lists = new Map<string, FileList>();
  /** The runs that have written a result for a file, or put it in place, oldest first. */
  readonly #writers = new Map<string, readonly string[]>();
  readonly #states = new Map<string, FileState>();
  /** Maps the path of a file to the key of its newest result. */
  readonly #resultKeys = new Map<string, ResultKey>();
  /** Maps the path of a file to the result that its newest cut-over has put in place. */
  readonly #cutOvers = new Map<string, CutOver | undefined>();
  readonly #unconvertedRows = new Set<string>();
  /** The files whose newest cut-over could not write the new manifest. */
  readonly #withoutNewRow = new Set<string>();
  #byResultKey: ReadonlyMap<string, readonly ListedFile[]> | undefined;
  #byDigest: Map<string, PlacedResult> | undefined;
  #listedPaths: ReadonlySet<string> | undefined;
  /** Maps the paths in journals to those of today, if their project was moved or copied. */
  readonly #moves = new Map<string, string>();

  get states(): Iterable<FileState> {
    return this.#states.values();
  }

  get runs(): ReadonlySet<string> {
    return new Set([...this.#states.values()].map(({ run }) => run));
  }

  /** Replaces the earlier reading of the same list. So an empty list removes all needs of the earlier list. */
  addList(inputs: PlanHead['inputs'], seen: readonly SeenRow[]): void {
    const { manifest } = inputs;
    // The conversion and the cut-over read one manifest, but have different inputs.
    const name = typeof manifest === 'string' && isAbsolute(manifest) ? manifest : JSON.stringify(inputs);
    const rows = new Map<string, SeenRow[]>();
    for (const row of seen) for (const form of formsOfName(row.key)) addTo(rows, form, row);
    // The list that was read last comes last, so its row counts if several lists name a file.
    this.#lists.delete(name);
    this.#lists.set(name, { manifest: typeof manifest === 'string' ? manifest : null, rows });
    this.#listedPaths = undefined;
  }

  /** Returns the rows that runs have last read in this manifest. A row can come twice. */
  seenIn(manifest: string): readonly SeenRow[] {
    const lists = [...this.#lists.values()].filter((list) => list.manifest === manifest);
    return lists.flatMap(({ rows }) => [...rows.values()].flat());
  }

  /** The paths of the manifests that runs have read. */
  get manifests(): readonly string[] {
    return [...this.#lists.values()].flatMap(({ manifest }) => manifest ?? []);
  }

  hasRead(manifest: string): boolean {
    return [...this.#lists.values()].some((list) => list.manifest === manifest);
  }

  noteMove(stored: string, path: string): void {
    this.#moves.set(stored, path);
  }

  /** Returns where the file is today that has this path in a journal or a check. */
  pathOf(stored: string): string {
    return this.#moves.get(stored) ?? stored;
  }

  stateOf(path: string): FileState | undefined {
    return this.#states.get(this.pathOf(path));
  }

  placeOf(path: string): FilePlace {
    return this.#states.get(path)?.place ?? 'old';
  }

  note(path: string, state: FileState): void {
    this.#states.set(
      path,
      prevailing(this.#states.get(path), state, (each) => each.state !== 'done'),
    );
  }

  noteWriter(path: string, run: string): void {
    this.#writers.set(path, [...(this.#writers.get(path) ?? []), run]);
  }

  noteResult(path: string, key: ResultKey): void {
    this.#resultKeys.set(path, key);
  }

  /** Returns the serial number that the old device had at the newest conversion of this file. */
  sourceOfResult(path: string): string | undefined {
    return this.#resultKeys.get(path)?.from;
  }

  noteCutOver(path: string, result: CutOver | undefined): void {
    this.#cutOvers.set(path, result);
    this.#byDigest = undefined;
  }

  /** True if a known run has put this result in place. A journal without the digest counts for each result. */
  knowsCutOver(path: string, digest: string): boolean {
    return this.#cutOvers.has(path) && (this.#cutOvers.get(path)?.digest ?? digest) === digest;
  }

  noteNewRow(path: string, isWritten: boolean): void {
    if (isWritten) this.#withoutNewRow.delete(path);
    else this.#withoutNewRow.add(path);
  }

  /** True if a run has put the file in place, and has not failed to write the new manifest. */
  hasFinishedCutOver(path: string): boolean {
    return this.placeOf(path) === 'in-place' && !this.#withoutNewRow.has(path);
  }

  /** Says what runs have done with the files of this old device. A cut-over that was rolled back does not count. */
  historyOf(serial: string): Pick<FileHistory, 'cutOverFrom' | 'resultsInPlace' | 'wasListedAs'> {
    return {
      resultsInPlace: () => this.resultsInPlace(),
      wasListedAs: (path, cells) => this.wasListedAs(path, cells),
      cutOverFrom: (path, key) => {
        const result = this.#resultKeys.get(path);
        if (result?.from !== serial || this.placeOf(path) !== 'in-place') return undefined;
        const isNextRotation = result.serial === serial && result.name === key;
        return isNextRotation ? undefined : (this.#cutOvers.get(path) ?? {});
      },
    };
  }

  resultsInPlace(): ReadonlyMap<string, PlacedResult> {
    if (this.#byDigest !== undefined) return this.#byDigest;
    this.#byDigest = new Map();
    for (const [path, result] of this.#cutOvers)
      if (result?.digest !== undefined) this.#byDigest.set(result.digest, { path, iv: result.iv });
    return this.#byDigest;
  }

  wasListedAs(path: string, cells: Cells): boolean {
    return this.#unconvertedRows.has(rowMark(path, cells));
  }

  noteUnconverted(path: string, cells: Cells): void {
    this.#unconvertedRows.add(rowMark(path, cells));
  }

  /** True if a run has converted the file, and a list still names it under any key. */
  hasListedResult(path: string): boolean {
    if (!this.#writers.has(path)) return false;
    this.#listedPaths ??= new Set(this.all().keys());
    return this.#listedPaths.has(path);
  }

  /**
   * Returns the listed files that runs have put in place under this key. Their place is `old`, because only this key
   * reads them. Ask only after all runs are added.
   */
  under(key: Locator): readonly ListedFile[] {
    if (this.#resultKeys.size === 0) return [];
    this.#byResultKey ??= this.#groupByResultKey();
    return formsOfKey(key).flatMap((form) => this.#byResultKey?.get(`${key.serial} ${form}`) ?? []);
  }

  #groupByResultKey(): ReadonlyMap<string, readonly ListedFile[]> {
    const groups = new Map<string, ListedFile[]>();
    for (const file of this.all().values()) {
      const key = this.#resultKeys.get(file.path);
      if (key === undefined || file.place !== 'in-place') continue;
      for (const form of formsOfName(key.name)) addTo(groups, `${key.serial} ${form}`, { ...file, place: 'old' });
    }
    return groups;
  }

  /** The files that the newest lists name as encrypted with this key, by its label or by its id in hex. */
  of(key: Locator): readonly ListedFile[] {
    if (this.#lists.size === 0) return [];
    const forms = formsOfKey(key);
    const files = new Map<string, ListedFile>();
    for (const { manifest, rows } of this.#lists.values())
      for (const { path, algorithm } of forms.flatMap((form) => rows.get(form) ?? []))
        files.set(path, { path, manifest, algorithm, place: this.placeOf(path), isSeen: true });
    return [...files.values()];
  }

  /** Returns the files of all lists by their paths. */
  all(): Map<string, ListedFile> {
    const files = new Map<string, ListedFile>();
    for (const { manifest, rows } of this.#lists.values())
      for (const { path, algorithm } of [...rows.values()].flat())
        files.set(path, { path, manifest, algorithm, place: this.placeOf(path), isSeen: true });
    return files;
  }

  /** True if any run has read a list of files. */
  get hasLists(): boolean {
    return this.#lists.size > 0;
  }

  /**
   * The runs that have encrypted one of these files again, or put the result in place. Newest first, which is the order
   * to roll them back.
   */
  writersOf(paths: readonly string[]): readonly string[] {
    return [...new Set(paths.flatMap((path) => this.#writers.get(path) ?? []))].sort().reverse();
  }
}
