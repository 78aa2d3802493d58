/**
 * Knows which files and data keys were encrypted with an old key, and which of them still need it. Runs learn this from
 * lists of files. Other data can exist anywhere, so an old key counts as needed until somebody says in the input
 * `elsewhere` that nothing else needs it.
 */
import { formsOfKey, formsOfName } from '../keys/key-name.ts';
import type { Locator } from '../keys/key-record.ts';
import type { PlanHead } from '../plan-model/model.ts';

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
export interface FileState {
  readonly run: string;
  /** Milliseconds since the epoch. */
  readonly at: number;
  readonly label: string;
  /** Null for a file from which a key or certificate came. */
  readonly place: FilePlace | null;
  readonly state: 'done' | 'open' | 'failed';
}

interface FileList {
  readonly manifest: string | null;
  /** The paths under each form of a key's name. */
  readonly paths: ReadonlyMap<string, readonly string[]>;
}

export class ListedFiles {
  /** A later run over the same list replaces what earlier runs have read there. */
  readonly #lists = new Map<string, FileList>();
  /** The runs that have written a result for a file, or put it in place, oldest first. */
  readonly #writers = new Map<string, readonly string[]>();
  readonly #states = new Map<string, FileState>();

  get states(): Iterable<FileState> {
    return this.#states.values();
  }

  get runs(): ReadonlySet<string> {
    return new Set([...this.#states.values()].map(({ run }) => run));
  }

  /** `paths`: the files under each name that the list has for a key. */
  addList({ inputs }: Pick<PlanHead, 'inputs'>, paths: ReadonlyMap<string, readonly string[]>): void {
    const { manifest } = inputs;
    this.#lists.set(JSON.stringify(inputs), {
      manifest: typeof manifest === 'string' ? manifest : null,
      paths: byForm(paths),
    });
  }

  stateOf(path: string): FileState | undefined {
    return this.#states.get(path);
  }

  note(path: string, state: FileState): void {
    if ((this.#states.get(path)?.at ?? 0) <= state.at) this.#states.set(path, state);
  }

  noteWriter(path: string, run: string): void {
    this.#writers.set(path, [...(this.#writers.get(path) ?? []), run]);
  }

  /** The files that the newest lists name as encrypted with this key, by its label or by its id in hex. */
  of(key: Locator): readonly ListedFile[] {
    if (this.#lists.size === 0) return [];
    const forms = formsOfKey(key);
    const files = new Map<string, ListedFile>();
    for (const { manifest, paths } of this.#lists.values())
      for (const path of forms.flatMap((form) => paths.get(form) ?? []))
        files.set(path, { path, manifest, place: this.#states.get(path)?.place ?? 'old' });
    return [...files.values()];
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

/** Takes the paths under each name that a list has for a key. */
function byForm(list: ReadonlyMap<string, readonly string[]>): ReadonlyMap<string, readonly string[]> {
  const paths = new Map<string, readonly string[]>();
  for (const [name, named] of list)
    for (const form of formsOfName(name)) paths.set(form, [...(paths.get(form) ?? []), ...named]);
  return paths;
}
