/** Says for each state of a listed file which key reads it when another key goes. Copies come later. */
import { requireFiles } from '../../device/built-in/built-ins.ts';
import { type FileReading, hasRecordedName, type ReencryptionRecord } from '../../device/built-in/file-record.ts';
import type { FileHistory } from '../../device/built-in/file-states.ts';
import type { Locator } from '../../primitives/keys/key-record.ts';
import type { ListedFile } from '../../records/ledger/listed-files.ts';
import { adviceFor, adviceForResult, lateWrite, wayToOldFile, whyMissing } from './file-advice.ts';
import type { OwnedContext } from './file-context.ts';
import { isMissing } from './unconverted-files.ts';

/** A file has a key that reads it, or a cause for which it needs none, or it needs the key that is about to go. */
export type Reading =
  | { readonly reader: Locator; readonly isConfirmed?: boolean }
  | { readonly sampled: Locator }
  | { readonly cause: 'deleted' | 'under-a-namesake' }
  | { readonly reason: string };

export interface FirstLook {
  readonly file: ListedFile;
  readonly first: Reading;
  /** True if no copy of the key can change the answer. */
  readonly isFinal: boolean;
}

export async function firstLook(
  file: ListedFile,
  key: Locator,
  context: OwnedContext,
  history: FileHistory,
): Promise<FirstLook> {
  const seen = await context.owner.observe(file.path);
  const original = await requireFiles(context.ledger.files.adapter).changedOriginal(seen, key, context.ledger.names);
  if (original !== null) return { file, first: { reason: lateWrite(file.path, original) }, isFinal: true };
  const first = await readingWithout(file, seen, key, context, history);
  if (!('reader' in first && lacksNewRow(file, seen, key, context))) return { file, first, isFinal: 'cause' in first };
  const reason = `${file.manifest}.new does not have its new key and IV; run migrate --cut-over, which writes them`;
  return { file, first: { reason }, isFinal: true };
}

const isOfMigration = ({ manifest }: ListedFile, { serial }: Locator, { ledger }: OwnedContext): boolean =>
  ledger.manifestsOf(serial).some(({ path }) => path === manifest);

/** Applications do not read the records, so without that row they cannot decrypt the file. */
function lacksNewRow(file: ListedFile, seen: FileReading, key: Locator, context: OwnedContext): boolean {
  const { state, record } = seen.current;
  if (state !== 'committed' || record.original.key.serial !== key.serial) return false;
  if (file.manifest === null || !context.owner.isNewRowBehind(seen, file.manifest)) return false;
  return isOfMigration(file, key, context) && !context.ledger.consentsOf(key.serial).some((each) => each.hasOwnCutOver);
}

/** Looks in the record of the file for another key than `key`, and tries that key on its device. */
export async function readingWithout(
  file: ListedFile,
  seen: FileReading,
  key: Locator,
  { ledger, owner, readers = new Map(), devices: open }: OwnedContext,
  history?: FileHistory,
): Promise<Reading> {
  const devices = new Map([...readers, ...open]);
  const context = { ledger, owner, devices };
  const { record } = seen.current;
  if (record !== null && (await requireFiles(ledger.files.adapter).isResultKey(file.path, record, key, devices))) {
    if (seen.isOriginal) return await readingOfOriginal(file, record, context);
    // `NAME.original` is no substitute, because applications read only the file that is in place.
    const advice = adviceForResult(file, key, ledger) ?? adviceFor(file, key, context);
    return { reason: `it is encrypted with this key; ${advice}` };
  }
  // Another key has the name of the lost new key, and the unchanged result cannot need it.
  if (seen.current.state !== 'none' && hasRecordedName(seen.current.record.result, key))
    return { cause: 'under-a-namesake' };

  const state = await owner.stateOf(seen, { manifest: file.manifest, devices, key, history });
  if ('reason' in state) return { reason: state.reason };
  if (state.objection !== null) return { reason: state.objection };
  if (isMissing(seen)) return { reason: whyMissing(file) };
  if (record === null) return { reason: `it has not been re-encrypted; ${adviceFor(file, key, context)}` };
  switch (state.name) {
    case 'unconverted':
      return { reason: `its result is not complete; ${adviceFor(file, key, context)}` };
    case 'converted': {
      const command = isOfMigration(file, key, context) ? 'migrate --cut-over' : 'commit-data';
      return { reason: `its result is not in its place yet; run ${command} first` };
    }
    case 'in-place':
      return await readingOfResult(file, seen, record, context);
    case 'rewritten':
      return { reader: record.result.key };
    case 'old-again': {
      const what = seen.isOriginal
        ? 'it has its old content again'
        : 'it was written with the old key after its commit';
      const first = seen.hasOriginal ? `move ${file.path}.original away, and then ` : '';
      return { reason: `${what}; ${first}run reencrypt-data and commit-data again` };
    }
    case 'moved-on':
      return await readingAfterLaterMigration(file, seen, record, context);
    case 'deleted':
      return { cause: 'deleted' };
  }
}

async function readingOfOriginal(
  { path }: ListedFile,
  record: ReencryptionRecord,
  { ledger, devices }: OwnedContext,
): Promise<Reading> {
  if (await requireFiles(ledger.files.adapter).readsOriginal(path, record, devices))
    return { reader: record.original.key };
  return {
    reason:
      'its result is encrypted with this key, and no open device reads the old file; cut over, or roll back the run that wrote the result',
  };
}

async function readingOfResult(
  { manifest }: ListedFile,
  seen: FileReading,
  record: ReencryptionRecord,
  { ledger, devices, owner }: OwnedContext,
): Promise<Reading> {
  const reason = await owner.whyUnreadable(seen, devices);
  if (reason === null)
    return { reader: record.result.key, isConfirmed: await owner.isConfirmed(seen, record, { manifest, devices }) };
  const commit = ledger.files.writersOf([seen.path]).slice(0, 1);
  return {
    reason: `${reason}; if that key is lost for good, ${wayToOldFile(seen, commit, ledger)}`,
  };
}

/** A later migration has taken over the file, so one of the keys of that migration must read it. */
async function readingAfterLaterMigration(
  file: ListedFile,
  { isOriginal }: FileReading,
  record: ReencryptionRecord,
  context: OwnedContext,
): Promise<Reading> {
  const adapter = requireFiles(context.ledger.files.adapter);
  if (isOriginal) {
    if (await adapter.readsOriginal(file.path, record, context.devices)) return { reader: record.original.key };
  } else if (await isReadByNewKey(file, context)) return { reader: record.result.key };
  return {
    reason:
      'a later migration has converted it again, and no open device reads it; add the new device of that migration to the devices file, or run the check of that migration for the reason',
  };
}

export async function isReadByNewKey(
  { path, manifest }: ListedFile,
  { owner, devices }: OwnedContext,
): Promise<boolean> {
  const seen = await owner.observe(path);
  if (seen.current.state !== 'none') return (await owner.whyUnreadable(seen, devices)) === null;
  return (await owner.stateOf(seen, { manifest, devices })).name === 'rewritten';
}
