/**
 * Says whether a check looks at the files on which the objection of another computer rests. Computers can have the
 * project in different folders, so a file is found by its path, or by its place in the project.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { dirname, relative, resolve } from 'node:path';
import type { FileStates } from '../../device/built-in/file-states.ts';
import { readRegularFile } from '../../primitives/storage/read-file.ts';
import type { Ledger } from './ledger.ts';

/** The files that a check has had before it. All paths are absolute. */
export interface CheckedFiles {
  /** The folder of the project. */
  readonly folder: string;
  /** The listed files that were not in place yet. A row can name the wrong key, so each may need any key. */
  readonly open: readonly string[];
  /** The migrations and manifests that could not be read. Nobody knows which files they name. */
  readonly unreadable: readonly string[];
  /** Maps each open file, and each file that a finding names, to its SHA-256 in hex. Unread files are absent. */
  readonly marks: Readonly<Record<string, string | undefined>>;
}

/** Releases up to 0.6.1 have stored a short digest of the size and of this many bytes. */
const EARLIER_MARK_BYTES = 65_536;

/** Returns undefined unless such a mark covers the whole file. */
function earlierMarkOf(path: string): string | undefined {
  const content = readRegularFile(path, EARLIER_MARK_BYTES);
  if (content.length > EARLIER_MARK_BYTES) return undefined;
  return createHash('sha256').update(`${content.length} `).update(content).digest('base64url').slice(0, 16);
}

/** The gate reports a file that cannot be read. */
async function ifReadable<Value>(read: () => Value | Promise<Value>): Promise<Value | undefined> {
  try {
    return await read();
  } catch {
    return undefined;
  }
}

/** The files that a check of one device examines on this computer. */
export class ExaminedFiles {
  readonly #ledger: Ledger;
  readonly #owner: FileStates | undefined;
  readonly #folder: string;
  readonly #listed: Set<string>;
  readonly #unreadable: string[];
  readonly #missed = new Map<CheckedFiles, Promise<string | undefined>>();

  constructor(ledger: Ledger, home: string, serial: string) {
    const migrations = ledger.migrationsOf(serial);
    this.#ledger = ledger;
    this.#owner = ledger.files.adapter?.newOwner('each-time', ledger.names);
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
  async describe(named: ReadonlySet<string>): Promise<CheckedFiles> {
    const open = [...this.#listed].filter((path) => this.#ledger.files.placeOf(path) !== 'in-place');
    const marks: Record<string, string | undefined> = {};
    for (const path of new Set([...open, ...named])) marks[path] = await this.#digestOf(path);
    return { folder: this.#folder, open, unreadable: this.#unreadable, marks };
  }

  /** Returns a file of the other check that is not examined here. `named` is the file that its finding names. */
  async missed(theirs: CheckedFiles, named: string | undefined): Promise<string | undefined> {
    if (named !== undefined && !(await this.#hasSame(named, theirs))) return named;
    const missed = this.#missed.get(theirs) ?? this.#firstMissed(theirs);
    this.#missed.set(theirs, missed);
    return await missed;
  }

  async #firstMissed(theirs: CheckedFiles): Promise<string | undefined> {
    if (theirs.unreadable.length > 0) return theirs.unreadable[0];
    for (const path of theirs.open) if (!(await this.#hasSame(path, theirs))) return path;
    return undefined;
  }

  async #digestOf(path: string): Promise<string | undefined> {
    return (await ifReadable(() => this.#owner?.digestOf(path))) ?? undefined;
  }

  #placesOf(path: string, { folder }: CheckedFiles): readonly string[] {
    return [path, resolve(this.#folder, relative(folder, path))].filter((place) => this.#listed.has(place));
  }

  /**
   * An application may have written the file only on the other computer, and two computers can have one host name. So
   * only the whole content shows that two files are equal. A cut-over keeps the former content, and records its digest.
   */
  async #hasSame(path: string, theirs: CheckedFiles): Promise<boolean> {
    const mark = theirs.marks[path];
    if (mark === undefined) return false;
    for (const place of this.#placesOf(path, theirs)) {
      if ((await ifReadable(() => this.#owner?.recordOf(place)))?.original.sha256 === mark) return true;
      for (const version of [place, `${place}.original`])
        if ((await this.#digestOf(version)) === mark || (await ifReadable(() => earlierMarkOf(version))) === mark)
          return true;
    }
    return false;
  }
}
