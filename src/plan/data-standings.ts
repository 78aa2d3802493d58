/**
 * Knows which files and data keys were encrypted with an old key, and which of them still need it. Runs learn this from
 * lists of files. Other data can exist anywhere, so an old key counts as needed until somebody says in the input
 * `elsewhere` that nothing else needs it.
 */
import { formsOfKey, formsOfName } from '../keys/key-name.ts';
import type { Locator } from '../keys/key-record.ts';
import type { PlanHead } from './model.ts';

/**
 * old: only the old key can read the file. ready: its result lies beside it. in-place: applications read it with the
 * new key.
 */
type FilePlace = 'old' | 'ready' | 'in-place';

export interface ListedFile {
  readonly path: string;
  /** The list that names the file, or null if it is not known. */
  readonly manifest: string | null;
  readonly place: FilePlace;
}

export interface OldData {
  readonly files: readonly ListedFile[];
  /** What somebody has said about all other data, or null if nobody has said anything. */
  readonly elsewhere: string | null;
}

/** True if all listed files are in place, and somebody has said that nothing else needs the old key. */
export const isDataDone = ({ files, elsewhere }: OldData): boolean =>
  elsewhere !== null && files.every(({ place }) => place === 'in-place');

interface FileList {
  readonly manifest: string | null;
  /** The paths under each form of a key's name. */
  readonly paths: ReadonlyMap<string, readonly string[]>;
}

interface ItemResult {
  readonly state: string;
  /** True if the run found the key or file as it should be, and did nothing. */
  readonly isFound: boolean;
}

export class DataStandings {
  /** A later run over the same list replaces what earlier runs have read there. */
  readonly #lists = new Map<string, FileList>();
  /** The runs that have written a result for a file, or put it in place, oldest first. */
  readonly #writers = new Map<string, readonly string[]>();
  readonly #places = new Map<string, FilePlace>();

  /** `paths`: the files under each name that the list has for a key. */
  addList({ inputs }: Pick<PlanHead, 'inputs'>, paths: ReadonlyMap<string, readonly string[]>): void {
    const { manifest } = inputs;
    this.#lists.set(JSON.stringify(inputs), {
      manifest: typeof manifest === 'string' ? manifest : null,
      paths: byForm(paths),
    });
  }

  addFile(
    { run, plan }: { readonly run: string; readonly plan: Pick<PlanHead, 'each'> },
    path: string,
    { state, isFound }: ItemResult,
  ): void {
    const others = (this.#writers.get(path) ?? []).filter((writer) => writer !== run);
    this.#writers.set(path, state === 'migrated' ? [...others, run] : others);
    const isCommit = plan.each.some(({ work }) => work === 'commit');
    if (state === 'rolled-back') this.#places.set(path, isCommit ? 'ready' : 'old');
    else if (state === 'migrated') this.#places.set(path, isCommit ? 'in-place' : 'ready');
    else if (isFound && this.#places.get(path) !== 'in-place') this.#places.set(path, isCommit ? 'in-place' : 'ready');
  }

  filesOf(key: Locator): readonly ListedFile[] {
    const forms = formsOfKey(key);
    const files = new Map<string, ListedFile>();
    for (const { manifest, paths } of this.#lists.values())
      for (const path of forms.flatMap((form) => paths.get(form) ?? []))
        files.set(path, { path, manifest, place: this.#places.get(path) ?? 'old' });
    return [...files.values()];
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
