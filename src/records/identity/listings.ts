/**
 * Knows which objects a device has shown together. Those are never one object, even if their material is equal. Only
 * the newest inventory and the newest check are kept, so their names are saved before a listing without some of them
 * takes their place.
 */
import { createHash } from 'node:crypto';
import { basename } from 'node:path';
import { operatorError } from '../../primitives/errors/or-error.ts';
import { isOtherKcv, type KeyRecord, type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { ledgerKindOf, STATE_RECORDS } from '../../primitives/storage/state-records.ts';
import { pathExists } from '../../primitives/storage/write-file.ts';
import { type FileForm, readLines } from '../ledger/ledger-file.ts';
import {
  ledgerPath,
  type RecordHead,
  type RecordLine,
  readRecord,
  recordPaths,
  type StoredRecord,
  writeLines,
  writeRecord,
} from '../ledger/records.ts';
import { sharedFolder } from '../ledger/shared-folder.ts';

type Key = Pick<KeyRecord, 'locator' | 'kcv'>;

/** `name` is a `locatorName`. */
interface ListedName {
  readonly name: string;
  readonly kcv: string | null;
}

const LISTING: FileForm<object, ListedName> = {
  isHead: () => true,
  isLine: ({ name }) => typeof name === 'string',
  length: 'counted',
  remedy:
    'Restore this file from a backup. Without one, make sure that no deleted key had a duplicate under another name, and then delete it.',
};

/** An object under each name that it has had. */
export interface NamedObject {
  readonly names: readonly Locator[];
  readonly kcv: string | null;
}

/** Writes an inventory or a check. `keys` are the keys among its lines. */
export async function replaceListing(
  home: string,
  head: RecordHead,
  { keys, lines }: { readonly keys: readonly Key[]; readonly lines: Iterable<RecordLine> },
): Promise<void> {
  const hash = createHash('sha256');
  for (const { locator } of keys) hash.update(`${locatorName(locator)}\n`);
  const namesDigest = hash.digest('hex').slice(0, 16);
  const path = ledgerPath(home, head.kind, head.device.serial);
  // The commands that read the ledger report a damaged record.
  const earlier = (await pathExists(path)) ? await readRecord(path).catch(operatorError) : undefined;
  if (earlier !== undefined && !(earlier instanceof Error) && earlier.head.namesDigest !== namesDigest)
    await keepNames(home, earlier, new Set(keys.map(({ locator }) => locatorName(locator))));
  await writeRecord(home, { ...head, namesDigest }, lines);
}

async function keepNames(home: string, earlier: StoredRecord, present: ReadonlySet<string>): Promise<void> {
  const listed: ListedName[] = [];
  const hash = createHash('sha256');
  try {
    for await (const each of namesOf(earlier)) {
      listed.push(each);
      hash.update(`${each.name} ${each.kcv}\n`);
    }
  } catch (error) {
    operatorError(error);
  }
  if (listed.every(({ name }) => present.has(name))) return;
  const head = { format: STATE_RECORDS.listing.version, total: listed.length };
  await writeLines(ledgerPath(home, 'listing', hash.digest('hex')), 'The names of the keys', head, listed);
}

async function* namesOf(record: StoredRecord): AsyncIterable<ListedName> {
  for await (const line of record.lines())
    if ('key' in line) yield { name: locatorName(line.key.locator), kcv: line.key.kcv ?? null };
}

/** Maps each of the wanted names that the file has to the key check values of its keys. */
async function kcvsIn(path: string, wanted: ReadonlySet<string>): Promise<ReadonlyMap<string, (string | null)[]>> {
  const isListing = ledgerKindOf(basename(path)) === 'listing';
  const kcvs = new Map<string, (string | null)[]>();
  for await (const { name, kcv = null } of isListing ? readLines(path, LISTING) : namesOf(await readRecord(path)))
    if (wanted.has(name)) addTo(kcvs, name, kcv);
  return kcvs;
}

/**
 * Says for each pair whether a listing of any computer has shown both of its objects. `onError` gets the error of each
 * file that cannot be read. Without it, the first such error is thrown.
 */
export async function seenTogether(
  home: string,
  pairs: readonly (readonly [NamedObject, NamedObject])[],
  onError?: (error: unknown) => undefined,
): Promise<readonly boolean[]> {
  const wanted = new Set(pairs.flat().flatMap(({ names }) => names.map(locatorName)));
  const answers = pairs.map(() => false);
  for (const folder of [home, sharedFolder(home)])
    for (const path of await recordPaths(folder, ['listing', 'inventory', 'check'])) {
      const kcvs = await kcvsIn(path, wanted).catch(onError);
      const shown = ({ names, kcv }: NamedObject): readonly string[] =>
        names.map(locatorName).filter((name) => kcvs?.get(name)?.some((each) => !isOtherKcv(each, kcv)));
      for (const [at, [one, other]] of pairs.entries())
        answers[at] ||= shown(one).some((name) => shown(other).some((each) => each !== name));
    }
  return answers;
}
