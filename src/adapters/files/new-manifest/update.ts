/**
 * Brings a new manifest up to date while applications may write it. The slow proofs come first. If the manifest has
 * changed meanwhile, it is read again, and only the changed rows are proven again. After the replacement, one more
 * reading finds what an application has written in the last moment.
 */
import { lstatSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { FilesConnection } from '../../../device/built-in/connection.ts';
import type { Cells } from '../../../device/built-in/file-states.ts';
import { namesAndMore } from '../../../primitives/encoding/wording.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { orError } from '../../../primitives/errors/or-error.ts';
import { reasonIn } from '../../../primitives/errors/problems.ts';
import { removeFile } from '../../../primitives/storage/write-file.ts';
import { copyRightsAt } from '../access-rights.ts';
import { writeArtifact } from '../artifact.ts';
import { attempt, failure } from '../key-file.ts';
import {
  type CurrentRows,
  currentRows,
  lacksNeededRow,
  type ManifestFile,
  mistakeInNewRows,
  type RowProofs,
} from '../listed/current-rows.ts';
import { changedManifest, type Manifest, manifestFrom, readManifest } from '../manifest.ts';
import {
  createManifest,
  isSameContent,
  type KeptVersion,
  keptFolder,
  markAsRead,
  releaseVersion,
  removeLeftovers,
  replaceManifest,
} from './kept-versions.ts';
import { cellsText, doubtAbout, isEnded, type ManifestReading, readWithVersions } from './reading.ts';
import { writersOf } from './system-calls.ts';

/** The number of files that a notice names. */
const NAMED_FILES = 10;

/** After so many attempts, keyferry no longer waits for the disk between its reading and the replacement. */
const CALM_ATTEMPTS = 3;

/** keyferry gives up after so many further attempts, or when these have taken so long. */
const MAX_HURRIED_ATTEMPTS = 100;
const MAX_HURRIED_MS = 60_000;

/** An application gets about three seconds to finish a write that keyferry has seen half-way. */
const PAUSE_MS = 100;
const MAX_PAUSES = 30;

/** Returns the end of a sentence about a file in the place of the new manifest. */
export function whyForeign({ path, bytes }: ManifestReading): string {
  const error = bytes && orError(() => manifestFrom(bytes, path));
  const cause = error instanceof KeyferryError ? ` (${reasonIn(error)})` : '';
  return `already exists and cannot be read as a manifest${cause}`;
}

/** Says why writing the manifest would destroy something, as the end of a sentence about it. Otherwise null. */
export async function obstacleIn(reading: ManifestReading, old: string): Promise<string | null> {
  const { path, manifest } = reading;
  if (manifest === null) return null;
  if (manifest === 'foreign') return whyForeign(reading);
  const list = path === old ? manifest : readManifest(old);
  const mistake = await mistakeInNewRows({ path: old, manifest: list }, { path, manifest });
  return mistake && `has a row that keyferry cannot read and would lose (${mistake})`;
}

const contentOf = (list: Manifest, { rows, changes }: CurrentRows): Buffer =>
  Buffer.from(changedManifest({ ...list, rows }, changes));

export class ManifestUpdate {
  readonly #connection: FilesConnection;
  readonly #old: string;
  readonly #file: string;
  readonly #proofs: RowProofs = new Map();
  /** The cells of each row at the first reading. */
  #firstRows: ReadonlySet<string> | undefined;
  #isWritten = false;
  #isHurried = false;
  #hasLostRights = false;

  /** A playbook may write the manifest in its own place, so `old` and `file` can be the same. */
  constructor(connection: FilesConnection, old: string, file: string) {
    this.#connection = connection;
    this.#old = old;
    this.#file = file;
  }

  /** Returns the path of the manifest that describes the files: the new one, or the old one if no row has changed. */
  async perform(): Promise<string> {
    try {
      return await this.#attempts();
    } catch (error) {
      // The first error says what is wrong with the folder.
      await removeLeftovers(this.#file).catch(() => undefined);
      throw error;
    }
  }

  async #attempts(): Promise<string> {
    let path: string | null = null;
    for (let count = 0; path === null && count < CALM_ATTEMPTS; count += 1) path = await this.#attempt();
    this.#isHurried = true;
    const end = performance.now() + MAX_HURRIED_MS;
    for (let count = 0; path === null && count < MAX_HURRIED_ATTEMPTS && performance.now() < end; count += 1)
      path = await this.#attempt();
    if (path !== null) return path;
    throw failure(
      `applications wrote ${this.#file} during each attempt to replace it; nothing of theirs is lost, but they must pause while keyferry writes it`,
    );
  }

  /** Returns null if an application has written meanwhile. */
  async #attempt(): Promise<string | null> {
    const reading = await this.#completeReading();
    const list = this.#listIn(reading);
    const current = await this.#prove(list, reading);
    const content = this.#contentFor(list, current, reading);
    const last = await attempt(this.#file, 'write', () => this.#write(reading, content, current));
    return last && (await this.#finish(last, current));
  }

  async #completeReading(): Promise<ManifestReading> {
    for (let pauses = 0; ; pauses += 1) {
      const reading = readWithVersions(this.#file);
      const obstacle = await obstacleIn(reading, this.#old);
      if (obstacle === null && !(await this.#isHalfWritten(reading))) return reading;
      if (pauses === MAX_PAUSES)
        return await this.#writeBeside(obstacle ?? 'seems incomplete, and a program has it open for writing');
      await sleep(PAUSE_MS);
    }
  }

  async #isHalfWritten(reading: ManifestReading): Promise<boolean> {
    const earlier = earlierIn(reading);
    if (reading.bytes === null || earlier === null) return false;
    const isShort = !isEnded(reading.bytes) || (await lacksNeededRow(this.#listIn(reading), earlier));
    return isShort && (await writersOf(this.#file)) === 'some';
  }

  /** The obstacle has appeared since the plan. The results are committed, so their IVs go to another path. */
  async #writeBeside(obstacle: string): Promise<never> {
    const list = { path: this.#old, manifest: readManifest(this.#old) };
    const current = await currentRows(list, null, this.#connection);
    const path = current.changes.size === 0 ? this.#old : `${this.#file}.${this.#connection.writtenFiles.run}`;
    if (path !== this.#old) await writeArtifact({ path, bytes: contentOf(list.manifest, current), replace: true });
    this.#nameUnproven(current);
    throw failure(`${this.#file} ${obstacle}, so it was left as it is; the keys and IVs of the files are in ${path}`);
  }

  #listIn({ manifest }: ManifestReading): ManifestFile {
    const isOwnPlace = this.#file === this.#old && manifest !== null && manifest !== 'foreign';
    return { path: this.#old, manifest: isOwnPlace ? manifest : readManifest(this.#old) };
  }

  #prove(list: ManifestFile, reading: ManifestReading): Promise<CurrentRows> {
    this.#firstRows ??= new Set(rowsIn(reading).map(({ values }) => cellsText(values)));
    const first = this.#firstRows;
    const { devices, names, wasListedAs } = this.#connection;
    const isRecent = (cells: Cells): boolean => !first.has(cellsText(cells));
    return currentRows(list, earlierIn(reading, list), { devices, names, wasListedAs, isRecent, proofs: this.#proofs });
  }

  /** Returns what the file must hold, or null if the old manifest is right and the new one must go. */
  #contentFor(list: ManifestFile, current: CurrentRows, reading: ManifestReading): Buffer | null {
    if (current.changes.size === 0 && this.#file !== this.#old) return null;
    if (current.changes.size === 0 && reading.bytes !== null) return reading.bytes;
    const content = contentOf(list.manifest, current);
    // An application may save the same rows in another form. A further replacement would only race with its next write.
    const isAsGood = this.#isWritten && hasSameRows(manifestFrom(content, this.#file).rows, rowsIn(reading));
    return isAsGood ? (reading.bytes ?? content) : content;
  }

  /** Returns a reading that shows the manifest as it must be, or null if an application has written meanwhile. */
  async #write(
    reading: ManifestReading,
    content: Buffer | null,
    current: CurrentRows,
  ): Promise<ManifestReading | null> {
    const { bytes: read, versions } = reading;
    const isChanged = !isSameContent(read, content);
    if (isChanged && !(await this.#replace(reading, content, current))) return null;
    this.#isWritten ||= isChanged;
    for (const version of versions) if (version.doubt === null) await markAsRead(version, this.#rightsOf(version.path));
    // A program that was just opening the replaced version has it open after this pause.
    if (isChanged && read !== null) await sleep(PAUSE_MS);
    const last = readWithVersions(this.#file);
    // The rows of a version in doubt stay late, because such a version is never marked as read.
    const isMerged =
      last.lateRows.size === 0 || hasSameRows([...last.lateRows.values()], [...reading.lateRows.values()]);
    // An application may have saved an outdated copy over the new version.
    return isMerged && (!isChanged || isSameContent(last.bytes, content)) ? last : null;
  }

  async #replace(reading: ManifestReading, written: Buffer | null, { corrected }: CurrentRows): Promise<boolean> {
    const { bytes: read, versions } = reading;
    const file = this.#file;
    if (read === null) {
      const former = versions.findLast(({ isInterrupted }) => isInterrupted);
      return written === null || (await createManifest(file, written, former && this.#rightsOf(former.path)));
    }
    if (written === null && lstatSync(file).isSymbolicLink()) {
      // The file behind the link stays, so nothing is lost.
      await removeFile(file);
      return true;
    }
    return await replaceManifest(
      file,
      { read, written, corrected },
      { finish: this.#rightsOf(file), isHurried: this.#isHurried },
    );
  }

  /** Applications read and write the manifest. If its rights cannot be kept, they still need their IVs. */
  #rightsOf(model: string): (temporary: string) => Promise<void> {
    return (temporary) =>
      copyRightsAt(model, temporary).catch((error: unknown) => {
        if (!(error instanceof KeyferryError)) throw error;
        this.#hasLostRights = true;
      });
  }

  async #finish(last: ManifestReading, current: CurrentRows): Promise<string> {
    const { notice } = this.#connection;
    const file = this.#file;
    const doubt = await doubtAbout(last);
    const isKept = await attempt(keptFolder(file), 'clear', () => releaseVersions(last));
    if (this.#hasLostRights && last.bytes !== null)
      notice(`${file} could not keep its owner or its rights. Set them again, so that the applications can use it.`);
    if (doubt !== null) throw failure(doubt);
    if (isKept)
      notice(
        `Replaced versions of ${file} stay in ${keptFolder(file)}, because an application may still write there or need one of their IVs. check reads them too.`,
      );
    if (current.changes.size === 0) return this.#old;
    notice(`The new keys, algorithms and IVs of the files are in ${file}`);
    this.#nameUnproven(current);
    return file;
  }

  #nameUnproven({ unproven }: CurrentRows): void {
    if (unproven.length === 0) return;
    this.#connection.notice(
      `Check the rows of these files. They keep the key and IV from an earlier commit, which keyferry could not prove again: ${namesAndMore(unproven, NAMED_FILES)}`,
    );
  }
}

/** Returns true if a version must stay. */
async function releaseVersions({ path, versions, lateRows }: ManifestReading): Promise<boolean> {
  let isKept = false;
  for (const version of versions) {
    const isNeeded = version.doubt !== null || version.corrections.size > 0 || (lateRows.size > 0 && !isRead(version));
    if (isNeeded || !(await releaseVersion(version))) isKept = true;
  }
  await removeLeftovers(path);
  return isKept;
}

const isRead = ({ bytes, replacement }: KeptVersion): boolean => replacement?.read.equals(bytes) === true;

const rowsIn = ({ manifest }: ManifestReading): Manifest['rows'] =>
  manifest === null || manifest === 'foreign' ? [] : manifest.rows;

/** Returns the manifest as it would be if the late rows had been written in time. The last row of a file counts. */
function earlierIn(reading: ManifestReading, list?: ManifestFile): ManifestFile | null {
  const { path, manifest, lateRows } = reading;
  const form = manifest ?? (lateRows.size > 0 ? list?.manifest : undefined);
  if (form === undefined || form === 'foreign') return null;
  return { path, manifest: { ...form, rows: [...rowsIn(reading), ...lateRows.values()] } };
}

function hasSameRows(one: Manifest['rows'], other: Manifest['rows']): boolean {
  const textOf = (rows: Manifest['rows']): string =>
    rows
      .map(
        ({ values, others = {} }) =>
          cellsText(values) + JSON.stringify(Object.entries(others).filter(([, cell]) => cell)),
      )
      .sort()
      .join('\n');
  return textOf(one) === textOf(other);
}
