/**
 * Reads a new manifest together with its kept versions. This is the one place that decides whether such a version holds
 * something new. The cut-over, the states of the files and the gate all go by its answer.
 */

import type { ManifestRow } from '../../../device/built-in/described-files.ts';
import type { Cells } from '../../../device/built-in/file-states.ts';
import { quotedPath } from '../../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { FileNames, listedPath } from '../../../primitives/storage/file-names.ts';
import { systemReason, unreadableFile } from '../../../primitives/storage/read-file.ts';
import { FoundFile } from '../listed/found-file.ts';
import { type Manifest, manifestFrom } from '../manifest.ts';
import { bytesIfThere, type CorrectedRow, type KeptVersion, keptFolder, keptVersions } from './kept-versions.ts';

/** Maps the real path of each file to its last row. */
type Rows = ReadonlyMap<string, ManifestRow>;

export interface JudgedVersion extends KeptVersion {
  /** Says what only a person can decide about this version, and how to go on. */
  readonly doubt: string | null;
  /** The corrections that still stand in the manifest, by the real paths of their files. */
  readonly corrections: ReadonlyMap<string, CorrectedRow>;
}

export interface ManifestReading {
  readonly path: string;
  /** Null if there is no such file. */
  readonly bytes: Buffer | null;
  /** `foreign` means that writing a manifest there would destroy something else. */
  readonly manifest: Manifest | 'foreign' | null;
  readonly versions: readonly JudgedVersion[];
  /** The rows that applications have written only into a kept version. They belong into the manifest. */
  readonly lateRows: Rows;
  /** The rows that were changed both in a kept version and in the manifest. Nothing shows which change came last. */
  readonly disputedRows: Rows;
}

/** Throws `file-unreadable`. */
export function readWithVersions(path: string): ManifestReading {
  const bytes = bytesOf(path);
  const kept = versionsOf(path);
  const manifest = bytes === 'foreign' ? bytes : manifestIn(path, bytes, kept);
  const merge = new Merge(path, manifest === 'foreign' ? null : manifest);
  const versions = kept.map((version) => merge.add(version));
  const { lateRows, disputedRows } = merge;
  return { path, bytes: bytes === 'foreign' ? null : bytes, manifest, versions, lateRows, disputedRows };
}

function bytesOf(path: string): Buffer | 'foreign' | null {
  try {
    return bytesIfThere(path);
  } catch (cause) {
    if (['EISDIR', 'not a regular file'].includes(systemReason(cause))) return 'foreign';
    throw unreadableFile(path, 'The manifest', cause);
  }
}

function versionsOf(path: string): readonly KeptVersion[] {
  try {
    return keptVersions(path);
  } catch (cause) {
    throw unreadableFile(keptFolder(path), 'A replaced manifest in', cause);
  }
}

/** Returns null if the bytes are no manifest. */
function parsed(bytes: Buffer, path: string): Manifest | null {
  try {
    const manifest = manifestFrom(bytes, path);
    const isList = manifest.rows.length === 0 || manifest.rows.some(({ values }) => values.path !== undefined);
    return isList ? manifest : null;
  } catch (error) {
    if (error instanceof KeyferryError) return null;
    throw error;
  }
}

function manifestIn(path: string, bytes: Buffer | null, kept: readonly KeptVersion[]): ManifestReading['manifest'] {
  const interrupted = kept.findLast(({ isInterrupted }) => isInterrupted);
  const former = interrupted && parsed(interrupted.bytes, path);
  if (!former) return bytes && (parsed(bytes, path) ?? 'foreign');
  // After an interrupted replacement, the manifest is missing or unfinished, or has only rows that were appended.
  const draft = interrupted.replacement?.written ?? Buffer.alloc(0);
  if (bytes === null || (bytes.length < draft.length && draft.subarray(0, bytes.length).equals(bytes)))
    return { ...former, rows: [] };
  return parsed(bytes, path) ?? parsed(Buffer.concat([Buffer.from(`${former.heading}\n`), bytes]), path) ?? 'foreign';
}

/** Returns a text that is equal for equal cells, in any order. */
export const cellsText = (cells: Cells): string => JSON.stringify(Object.entries(cells).sort());

/** The key, the IV and the digest of a file belong together. Each column of the application stands alone. */
const encryptionOf = ({ values }: ManifestRow): string => cellsText({ ...values, path: '' });
const ownCellOf =
  (name: string) =>
  ({ others }: ManifestRow): string =>
    JSON.stringify(others?.[name] ?? '');

interface RowVersions {
  readonly kept: ManifestRow;
  readonly current: ManifestRow;
  /** The row as keyferry has read it in the kept version, and as it has written it in the place of that version. */
  readonly read: ManifestRow | undefined;
  readonly written: ManifestRow | undefined;
}

/** Returns the current row if the kept one adds nothing to it, and null if applications have changed a part of both. */
function mergedRow({ kept, current, read, written }: RowVersions): ManifestRow | null {
  const judge = (partOf: (row: ManifestRow) => string): 'known' | 'late' | 'disputed' => {
    const isIn = (rows: readonly (ManifestRow | undefined)[], row: ManifestRow): boolean =>
      rows.some((each) => each !== undefined && partOf(each) === partOf(row));
    if (isIn([read, current], kept)) return 'known';
    return isIn([read, written], current) ? 'late' : 'disputed';
  };
  const encryption = judge(encryptionOf);
  // A person may have copied the kept row, and added a digest to it.
  const isCopied = Object.entries(kept.values).every(([name, cell]) => current.values[name] === cell);
  if (encryption === 'disputed' && !isCopied) return null;
  let row = encryption === 'late' ? { ...current, values: kept.values } : current;
  for (const [name, cell] of Object.entries(kept.others ?? {})) {
    const verdict = judge(ownCellOf(name));
    if (verdict === 'disputed') return null;
    if (verdict === 'late') row = { ...row, others: { ...row.others, [name]: cell } };
  }
  return row;
}

class Merge {
  readonly lateRows = new Map<string, ManifestRow>();
  readonly disputedRows = new Map<string, ManifestRow>();
  readonly #path: string;
  readonly #manifest: Manifest | null;
  readonly #names = new FileNames();
  #rows: Rows | undefined;

  constructor(path: string, manifest: Manifest | null) {
    this.#path = path;
    this.#manifest = manifest;
  }

  /** Call this for each version, oldest first. */
  add(version: KeptVersion): JudgedVersion {
    const { bytes, replacement, isInterrupted } = version;
    const isDraft = replacement?.written?.equals(bytes) === true;
    const isRead = replacement?.read.equals(bytes) === true && !isInterrupted;
    return { ...version, doubt: isDraft || isRead ? null : this.#merge(version), corrections: this.#standing(version) };
  }

  #merge({ path, bytes, replacement, isInterrupted }: KeptVersion): string | null {
    const kept = parsed(bytes, this.#path);
    const before = replacement && parsed(replacement.read, this.#path);
    const unreadable = (detail: string): string =>
      `${path} is a replaced version of ${this.#path}, and a program has written something into it that keyferry cannot read${detail}; ${wayOn(path, this.#path)}`;
    if (kept === null) return unreadable('');
    const known = new Set(before?.rows.map(({ text }) => text));
    const wrong = kept.rows.find(({ problem, text }) => problem !== null && !known.has(text));
    if (wrong !== undefined) return unreadable(` (${wrong.problem})`);

    const [read, written] = [this.#rowsOf(before), this.#rowsIn(replacement?.written)];
    const last = isEnded(bytes) ? undefined : kept.rows.at(-1);
    let disputed: string | undefined;
    for (const [file, row] of this.#rowsOf(kept)) {
      const [current, former] = [this.#currentRow(file), read.get(file)];
      const isCutOff = row === last && (row.values.iv ?? '').length < (former?.values.iv ?? '').length;
      if (isCutOff) return unreadable(' (its last row is cut off)');
      if (current === undefined) {
        if (isInterrupted || former?.text !== row.text) this.lateRows.set(file, row);
        continue;
      }
      const merged = mergedRow({ kept: row, current, read: former, written: written.get(file) });
      if (merged === null) {
        this.disputedRows.set(file, row);
        disputed ??= row.values.path;
      } else if (merged !== current) this.lateRows.set(file, merged);
    }
    if (disputed === undefined) return null;
    return `the row of ${disputed} was changed both in ${this.#path} and in its replaced version ${path}; ${wayOn(path, this.#path)}`;
  }

  /** A correction stands until somebody gives the row another IV. */
  #standing({ replacement }: KeptVersion): ReadonlyMap<string, CorrectedRow> {
    const standing = new Map<string, CorrectedRow>();
    if (replacement === null || replacement.corrected.length === 0) return standing;
    const written = this.#rowsIn(replacement.written);
    const ivOf = (row: ManifestRow | undefined): string => `${row?.values.iv} ${row?.values.aad}`.toLowerCase();
    for (const row of replacement.corrected) {
      const file = listedPath(this.#path, row.path, this.#names);
      if (ivOf(this.#currentRow(file)) === ivOf(written.get(file))) standing.set(file, row);
    }
    return standing;
  }

  #currentRow(file: string): ManifestRow | undefined {
    this.#rows ??= this.#rowsOf(this.#manifest);
    return this.lateRows.get(file) ?? this.#rows.get(file);
  }

  #rowsIn(bytes: Buffer | null | undefined): Rows {
    return this.#rowsOf(bytes ? parsed(bytes, this.#path) : null);
  }

  #rowsOf(manifest: Manifest | null): Rows {
    const rows = (manifest?.rows ?? []).filter(({ problem }) => problem === null);
    return new Map(rows.map((row) => [listedPath(this.#path, row.values.path ?? '', this.#names), row]));
  }
}

/** UTF-16 has a zero byte beside its line end. */
export const isEnded = (bytes: Buffer): boolean => /[\r\n]\0?$/.test(bytes.subarray(-2).toString('latin1'));

const wayOn = (version: string, manifest: string): string =>
  `restart the programs that have it open, copy the rows with which they read their files into ${manifest}, and then type: rm ${quotedPath(version)}`;

/** Returns the first thing about the kept versions that only a person can decide, with the way on, or null. */
export async function doubtAbout({ path: manifest, versions }: ManifestReading): Promise<string | null> {
  for (const { path, doubt, corrections } of versions) {
    if (doubt !== null) return doubt;
    for (const [file, { path: name, sha256 }] of corrections) {
      const found = new FoundFile(file);
      if (found.isThere && (await found.digest()) !== sha256)
        return `${name} has been written since keyferry corrected its row in ${manifest}, so the IV in the replaced version ${path} may be the right one; ${wayOn(path, manifest)}`;
    }
  }
  return null;
}
