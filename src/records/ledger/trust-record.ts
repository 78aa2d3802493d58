/**
 * Remembers the old key and the successor for which each statement about trust has first counted. Its author has given
 * that successor to the verifiers, and says nothing about another one. A statement with another text is a new one.
 *
 * The record is one file to which lines are only added, so each key costs one short write. The records of the other
 * computers of a database count too, so no computer can bind a statement to other keys than an earlier one has.
 */

import { appendFile, readFile, truncate } from 'node:fs/promises';
import { dirname } from 'node:path';
import { addTo } from '../../primitives/lists-by-key.ts';
import { withLock } from '../../primitives/storage/lock.ts';
import { STATE_RECORDS } from '../../primitives/storage/state-records.ts';
import { fileError, pathExists } from '../../primitives/storage/write-file.ts';
import { type FileForm, readLines } from './ledger-file.ts';
import { createLedgerFolder, ledgerPath, writeLines } from './records.ts';
import { versionsOf } from './shared-folder.ts';

const FORMAT = STATE_RECORDS.statement.version;
const WHAT = 'The record of the statements about trust';
const LOCK_WAIT_MS = 60_000;

export interface Said {
  readonly text: string;
  /** The label or id under which the statement names its key. A statement from the command line has none. */
  readonly name?: string | undefined;
}

interface Identity {
  /** The SHA-256 of the public key, or null if it could not be read. */
  readonly publicKey: string | null;
  /** Decides only without a public key. For a successor, this is the run that has generated or adopted it. */
  readonly name: string;
}

export type TrustedKeys = Readonly<Record<'old' | 'successor', Identity>>;

type Line = Said & TrustedKeys;

function isSame(one: Identity, other: Identity): boolean {
  return one.publicKey === null || other.publicKey === null
    ? one.name === other.name
    : one.publicKey === other.publicKey;
}

/** The name in a statement can pass to another key, and a statement can name the same key in another way. */
function subjectsOf({ text, name, old }: Line): readonly string[] {
  const subjects = [`key ${old.name} ${text}`];
  if (name !== undefined) subjects.push(`name ${JSON.stringify(name)} ${text}`);
  return subjects;
}

const TRUST: FileForm<object, Line> = {
  isHead: (head) => Object.keys(head).join() === 'format',
  isLine: ({ old, successor }) => Boolean(old && successor),
  length: 'growing',
  remedy: 'Make sure that each statement about trust is true for the present successor, and then delete this file.',
};

export class TrustRecord {
  readonly #path: string;
  /** Maps each subject to the keys of its first line, and to the write of that line. */
  readonly #first = new Map<string, TrustedKeys & { readonly written?: Promise<void> | undefined }>();
  /** Maps each subject to its lines on other computers. */
  readonly #elsewhere = new Map<string, TrustedKeys[]>();

  private constructor(home: string) {
    this.#path = ledgerPath(home, 'statement', 'trust');
  }

  static async open(home: string): Promise<TrustRecord> {
    const record = new TrustRecord(home);
    await createLedgerFolder(dirname(record.#path), WHAT);
    const lock = {
      path: ledgerPath(home, 'statement-lock', 'trust'),
      waitMs: LOCK_WAIT_MS,
      purpose: 'the record of trust',
    };
    await withLock(lock, () => record.#read());
    for (const path of await versionsOf(home, record.#path))
      for await (const line of path === record.#path ? [] : readLines(path, TRUST))
        for (const subject of subjectsOf(line)) addTo(record.#elsewhere, subject, line);
    return record;
  }

  /** Returns false if the statement has counted for other keys. Otherwise returns true once these keys are on disk. */
  async bind({ text, name }: Said, { old, successor }: TrustedKeys): Promise<boolean> {
    const line = { text, name, old, successor };
    const subjects = subjectsOf(line);
    const earlier = subjects.flatMap((subject) => this.#first.get(subject) ?? []);
    const all = [...earlier, ...subjects.flatMap((subject) => this.#elsewhere.get(subject) ?? [])];
    if (!all.every((first) => isSame(first.old, old) && isSame(first.successor, successor))) return false;
    if (earlier.length < subjects.length) this.#add(line, this.#append(line));
    await Promise.all(subjects.map((subject) => this.#first.get(subject)?.written));
    return true;
  }

  #add(line: Line, written?: Promise<void>): void {
    const keys = { old: line.old, successor: line.successor, written };
    for (const subject of subjectsOf(line)) if (!this.#first.has(subject)) this.#first.set(subject, keys);
  }

  async #append(line: Line): Promise<void> {
    await appendFile(this.#path, `${JSON.stringify(line)}\n`, { flush: true, mode: 0o600 }).catch((error: unknown) => {
      throw fileError(error, `${WHAT} cannot be written to ${this.#path}`);
    });
  }

  async #read(): Promise<void> {
    const path = this.#path;
    if (!(await pathExists(path))) return await writeLines(path, WHAT, { format: FORMAT }, []);
    for await (const line of readLines(path, TRUST)) this.#add(line);
    // A crash or a full disk can cut off the last line. Its statement has not counted then.
    const bytes = await readFile(path);
    const end = bytes.lastIndexOf('\n') + 1;
    if (end < bytes.length) await truncate(path, end);
  }
}
