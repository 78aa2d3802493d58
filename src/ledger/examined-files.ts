/**
 * Says whether a check looks at the files on which the objection of another computer rests. Computers can have the
 * project in different folders, so a file is found by its path, or by its place in the project.
 */
import { createHash } from 'node:crypto';
import { closeSync, existsSync, fstatSync, readSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname, relative, resolve } from 'node:path';
import { openRegularFile } from '../storage/read-file.ts';
import type { Ledger } from './ledger.ts';

/** The files that a check has had before it. All paths are absolute. */
export interface CheckedFiles {
  /** The folder of the project. */
  readonly folder: string;
  /** The listed files that were not in place yet. A row can name the wrong key, so each may need any key. */
  readonly open: readonly string[];
  /** The migrations and manifests that could not be read. Nobody knows which files they name. */
  readonly unreadable: readonly string[];
  /** Maps each open file, and each file that a finding names, to a digest of its size and its first bytes. */
  readonly marks: Readonly<Record<string, string | undefined>>;
}

const MARKED_BYTES = 65_536;

/** Returns undefined for a file that cannot be read. The gate reports such a file. */
function markOf(path: string): string | undefined {
  let file: number | undefined;
  try {
    file = openRegularFile(path);
    const block = Buffer.allocUnsafe(MARKED_BYTES);
    const length = readSync(file, block);
    return createHash('sha256')
      .update(`${fstatSync(file).size} `)
      .update(block.subarray(0, length))
      .digest('base64url')
      .slice(0, 16);
  } catch {
    return undefined;
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

/** The files that a check of one device examines on this computer. */
export class ExaminedFiles {
  readonly #ledger: Ledger;
  readonly #folder: string;
  readonly #listed: Set<string>;
  readonly #unreadable: string[];
  readonly #missed = new Map<CheckedFiles, string | undefined>();

  constructor(ledger: Ledger, home: string, serial: string) {
    const migrations = ledger.migrationsOf(serial);
    this.#ledger = ledger;
    this.#folder = dirname(resolve(migrations[0]?.file ?? home));
    this.#listed = new Set(ledger.files.all().keys());
    this.#unreadable = migrations.flatMap(({ file, problem }) => (problem === undefined ? [] : resolve(file)));

    const manifests = ledger.manifestsOf(serial);
    const newPaths = manifests.map(({ path }) => `${path}.new`).filter((path) => existsSync(path));
    for (const manifest of [
      ...manifests,
      ...newPaths.flatMap((path) => ledger.files.adapter?.manifestRows(path) ?? []),
    ]) {
      if (manifest.problem !== null) this.#unreadable.push(manifest.path);
      for (const rows of manifest.byName.values()) for (const row of rows) this.#listed.add(manifest.pathOf(row));
    }
  }

  /** `named` are the files that the findings of this check name. */
  describe(named: ReadonlySet<string>): CheckedFiles {
    const open = [...this.#listed].filter((path) => this.#ledger.files.placeOf(path) !== 'in-place');
    return {
      folder: this.#folder,
      open,
      unreadable: this.#unreadable,
      marks: Object.fromEntries([...open, ...named].map((path) => [path, markOf(path)])),
    };
  }

  /** Returns a file of the other check that is not examined here. `named` is the file that its finding names. */
  missed(theirs: CheckedFiles, host: string, named: string | undefined): string | undefined {
    if (named !== undefined && !this.#hasSame(named, theirs, host)) return named;
    if (!this.#missed.has(theirs)) {
      const unexamined = theirs.open.find((path) => !this.#hasSame(path, theirs, host));
      this.#missed.set(theirs, theirs.unreadable[0] ?? unexamined);
    }
    return this.#missed.get(theirs);
  }

  #placesOf(path: string, { folder }: CheckedFiles): readonly string[] {
    return [path, resolve(this.#folder, relative(folder, path))].filter((place) => this.#listed.has(place));
  }

  /** An application may have written the file only on the other computer. A cut-over keeps the former content. */
  #hasSame(path: string, theirs: CheckedFiles, host: string): boolean {
    const mark = theirs.marks[path];
    return this.#placesOf(path, theirs).some((place) => {
      if (mark === undefined || (place === path && host === hostname())) return true;
      return markOf(place) === mark || markOf(`${place}.original`) === mark;
    });
  }
}
