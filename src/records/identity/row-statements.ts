/**
 * Binds a statement that names its key, such as the one in a row, to the object that had this name when keyferry first
 * read it. A key that takes the name later inherits nothing. A statement with another text is a new one.
 */
import { createHash } from 'node:crypto';
import { formsOfKey } from '../../primitives/keys/key-name.ts';
import { type KeyRecord, locatorIn, locatorName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { STATE_RECORDS } from '../../primitives/storage/state-records.ts';
import { type FileForm, readLines } from '../ledger/ledger-file.ts';
import { ledgerPath, recordPaths, writeLines } from '../ledger/records.ts';
import { sharedFolder } from '../ledger/shared-folder.ts';
import type { Names } from './names.ts';

const FORMAT = STATE_RECORDS['row-statements'].version;

/** A statement that names its key. */
export interface RowStatement {
  /** The label by which it names the key, or else the id. */
  readonly name: string;
  readonly text: string;
}

type Key = Pick<KeyRecord, 'locator' | 'kcv'>;

/** A line of a file. `row` is a digest of the text and of the name in the row, and `name` is a `locatorName`. */
interface Binding {
  readonly row: string;
  readonly name: string;
  readonly kcv: string | null;
  readonly rank: number;
}

const BINDINGS: FileForm<object, Binding> = {
  isHead: () => true,
  isLine: ({ row, name }) => typeof row === 'string' && typeof name === 'string',
  length: 'counted',
  remedy:
    'Make sure that each statement in the list of keys is true for the key that has its name now, and then delete this file.',
};

const digestOf = ({ name, text }: RowStatement): string =>
  createHash('sha256')
    .update(JSON.stringify([name, text]))
    .digest('base64url')
    .slice(0, 16);

export class RowStatements {
  readonly #names: Names;
  readonly #byRow = new Map<string, Binding[]>();
  readonly #unsaved: Binding[] = [];

  constructor(names: Names) {
    this.#names = names;
  }

  /** Reads the bindings of all computers. `onError` gets the error of each file that cannot be read. */
  async read(home: string, onError: (error: unknown) => undefined): Promise<void> {
    for (const folder of [home, sharedFolder(home)])
      for (const path of await recordPaths(folder, ['row-statements'])) await this.#readFile(path).catch(onError);
  }

  /** False if the statement is bound to other objects of this device, and not to this one. */
  covers(statement: RowStatement, key: Key): boolean {
    const bindings = this.#bindingsOf(statement, key);
    return (
      bindings.length === 0 ||
      bindings.some(({ name, kcv, rank }) => this.#names.isSameObject({ locator: locatorIn(name), kcv, rank }, key))
    );
  }

  has(statement: RowStatement, key: Key): boolean {
    return this.#bindingsOf(statement, key).length > 0;
  }

  /** Call this with all keys of a listing that have a statement in their rows, before the statements count. */
  async bind(home: string, stated: readonly (readonly [RowStatement, Key])[], rank: number): Promise<void> {
    for (const [statement, key] of stated.filter((each) => this.#bindingsOf(...each).length === 0))
      this.#addUnsaved(statement, key, rank);
    const lines = this.#unsaved.splice(0);
    if (lines.length === 0) return;
    const path = ledgerPath(home, 'row-statements', JSON.stringify(lines));
    await writeLines(path, 'The keys of the statements', { format: FORMAT, total: lines.length }, lines);
  }

  /** A check of a release up to 0.7.0 shows for which key a statement has counted, but not by which name. */
  noteEarlierCheck(text: string, key: Key, rank: number): void {
    for (const name of formsOfKey(key.locator))
      if (this.#bindingsOf({ name, text }, key).every((each) => each.rank === rank))
        this.#addUnsaved({ name, text }, key, rank);
  }

  #bindingsOf(statement: RowStatement, { locator }: Key): readonly Binding[] {
    if (this.#byRow.size === 0) return [];
    const serials = this.#names.serialsOf(locator.serial);
    return this.#byRow.get(digestOf(statement))?.filter(({ name }) => serials.includes(locatorIn(name).serial)) ?? [];
  }

  #addUnsaved(statement: RowStatement, { locator, kcv }: Key, rank: number): void {
    const binding = { row: digestOf(statement), name: locatorName(locator), kcv, rank };
    addTo(this.#byRow, binding.row, binding);
    this.#unsaved.push(binding);
  }

  async #readFile(path: string): Promise<void> {
    for await (const binding of readLines(path, BINDINGS)) addTo(this.#byRow, binding.row, binding);
  }
}
