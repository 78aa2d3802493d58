/** Finds the listed files of a device that no key has decrypted yet. Only their rows say which key they are under. */
import { FINISHED, type FileReading } from '../../device/built-in/file-record.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { lacksIntegrityCheck } from '../../primitives/formats/encrypted-data/data-key.ts';
import type { KeyEntry } from '../../records/ledger/entry.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { ListedFile } from '../../records/ledger/listed-files.ts';
import type { OwnedContext } from './file-context.ts';

export interface UnconvertedFile {
  readonly file: ListedFile;
  /** The key that its row names, if the ledger knows that key. */
  readonly named?: KeyEntry;
  /** True if neither the file nor its record is there. */
  readonly isMissing?: boolean;
  /** True if the file was cut over, and only its missing record could show that the key was right. */
  readonly lacksRecord?: boolean;
}

export async function* unconvertedFiles(serial: string, context: OwnedContext): AsyncIterable<UnconvertedFile> {
  for (const listed of listedOn(serial, context.ledger)) {
    const seen = await context.owner.observe(listed.file.path).catch(falseIfUnreadable);
    if (seen !== false && isMissing(seen)) yield { ...listed, isMissing: true };
    else if (seen === false || !(await wasDecrypted(listed.file, seen, context).catch(falseIfUnreadable))) yield listed;
    else if (seen.latest === null && (await mayBeWrong(listed.file, context))) yield { ...listed, lacksRecord: true };
  }
}

async function mayBeWrong(file: ListedFile, { owner }: OwnedContext): Promise<boolean> {
  if (owner.rowsOf(file.path, file.manifest).some(({ values }) => values.sha256 !== undefined)) return false;
  return lacksIntegrityCheck(file.algorithm) || (await owner.formOf(file)).algorithms.some(lacksIntegrityCheck);
}

/** A share that is not mounted looks like a deletion. Only a record without its file shows that the file is gone. */
export const isMissing = ({ isThere, latest }: FileReading): boolean => !isThere && latest === null;

export function falseIfUnreadable(error: unknown): false {
  if (error instanceof KeyferryError && error.code === 'file-unreadable') return false;
  throw error;
}

export function listedOn(serial: string, ledger: Ledger): Iterable<UnconvertedFile> {
  const files = new Map<string, UnconvertedFile>();
  for (const manifest of ledger.manifestsOf(serial))
    for (const row of [...manifest.byName.values()].flat()) {
      const path = manifest.pathOf(row);
      const place = ledger.files.placeOf(path);
      files.set(path, { file: { path, manifest: manifest.path, algorithm: row.algorithm, place } });
    }
  for (const named of ledger.keys())
    if (named.locator.serial === serial && named.locator.class !== 'public')
      for (const file of ledger.filesOf(named)) files.set(file.path, { file, named });
  return files.values();
}

async function wasDecrypted({ manifest }: ListedFile, seen: FileReading, context: OwnedContext): Promise<boolean> {
  const { owner, readers = [] } = context;
  if (seen.latest === null) return await isUnchangedSinceCutOver(seen, context);
  const state = await owner.stateOf(seen, { manifest, devices: new Map([...readers, ...context.devices]) });
  if (state.objection !== null) return false;
  return !seen.isThere || seen.isOriginal || Object.hasOwn(FINISHED, state.name);
}

/** People can delete a record after the cut-over, and an application can then write the file with any key. */
async function isUnchangedSinceCutOver({ path }: FileReading, { ledger, owner }: OwnedContext): Promise<boolean> {
  if (ledger.files.placeOf(path) !== 'in-place') return false;
  const digest = await owner.digestOf(path);
  return digest !== null && ledger.files.resultsInPlace().has(digest);
}
