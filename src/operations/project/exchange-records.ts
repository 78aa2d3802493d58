/**
 * Exchanges the records that state-records.ts marks as shared with the database. Each side gets the versions that it
 * lacks, so the same steps take over local records, finish an interrupted exchange, and refill a restored database.
 */

import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rm, stat } from 'node:fs/promises';
import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { linesOf } from '../../primitives/storage/line-file.ts';
import { withLock } from '../../primitives/storage/lock.ts';
import {
  isPerComputer,
  ledgerKindOf,
  SHARED_ANSWERS,
  STATE_RECORDS,
  stateFolder,
  statePath,
} from '../../primitives/storage/state-records.ts';
import { fileError, writeWholeFile } from '../../primitives/storage/write-file.ts';
import { Database } from '../../records/journal/postgres/database.ts';
import { SharedRecords } from '../../records/journal/postgres/shared-records.ts';
import type { RecordVersion } from '../../records/journal/shared-work.ts';
import { wholeLines } from '../../records/ledger/ledger-file.ts';
import {
  copyPath,
  INDEX_FORMAT,
  indexPath,
  isInheritedCheck,
  readIndex,
  type SharedIndex,
  sharedFolder,
} from '../../records/ledger/shared-folder.ts';

const LOCK_WAIT_MS = 120_000;

const addressPath = (home: string): string => statePath(home, 'database-address');

async function addressOf(home: string): Promise<string | undefined> {
  return existsSync(addressPath(home)) ? (await readFile(addressPath(home), 'utf8')).trim() : undefined;
}

/** Later commands exchange their records with this database, even if they do not name it. */
export async function rememberDatabase(home: string, address: string): Promise<void> {
  try {
    await mkdir(sharedFolder(home), { recursive: true, mode: 0o700 });
    if ((await addressOf(home)) !== address) await writeWholeFile(addressPath(home), `${address}\n`);
  } catch (error) {
    throw fileError(error, `The address of the database cannot be recorded in ${home}`);
  }
}

/** Rejects with `journal-unreachable` if the database cannot be used. With `waits`, it waits as long as a run does. */
export async function exchangeRecords(home: string, { waits = false } = {}): Promise<void> {
  const lock = { path: statePath(home, 'exchange-lock'), waitMs: LOCK_WAIT_MS, purpose: 'the shared records' };
  const address = await addressOf(home);
  const database = address === undefined ? undefined : new Database(address);
  const exchange = (): Promise<void> =>
    withLock(lock, async () => {
      const copies = new RecordCopies(home, await readIndex(home));
      await copies.addOwnFiles();
      if (database !== undefined) await copies.exchangeWith(new SharedRecords(database));
    });
  try {
    await (waits && database !== undefined ? database.withRetry(exchange) : exchange());
  } catch (error) {
    if (!(error instanceof KeyferryError) || error.code !== 'journal-unreachable')
      throw fileError(error, `The shared records in ${sharedFolder(home)} cannot be used`);
    const usual = `Repeat the command when the database is back. If it is given up, delete ${addressPath(home)}.`;
    throw new KeyferryError(error.code, `${error.message} So the computers may not know each other's findings.`, {
      scope: 'run',
      hint: error.scope === 'transient' ? usual : `${error.hint} ${usual}`,
    });
  } finally {
    await database?.close();
  }
}

const ownPath = (home: string, name: string): string =>
  name === SHARED_ANSWERS ? statePath(home, 'parcel-answers') : stateFolder(home, 'check', name);

/** Returns a record as the database holds it, or null if it is damaged. Each answer becomes a JSON text. */
async function ownContent(home: string, name: string): Promise<Buffer | null> {
  const path = ownPath(home, name);
  if (name !== SHARED_ANSWERS) return wholeLines(await readFile(path));
  const values = [{ format: STATE_RECORDS.check.version }, ...linesOf(path)];
  return Buffer.from(values.map((value) => `${JSON.stringify(value)}\n`).join(''));
}

/** Maps the name of each exchanged record to a text that changes when the file is written. */
async function stampsOf(home: string): Promise<ReadonlyMap<string, string>> {
  const folder = stateFolder(home, 'check');
  const stamps = new Map<string, string>();
  try {
    const names = existsSync(folder) ? await readdir(folder) : [];
    if (existsSync(ownPath(home, SHARED_ANSWERS))) names.push(SHARED_ANSWERS);
    for (const name of names) {
      if (ledgerKindOf(name) === undefined) continue;
      const { ino, size, ctimeMs } = await stat(ownPath(home, name));
      stamps.set(name, `${ino} ${size} ${ctimeMs}`);
    }
  } catch (error) {
    throw fileError(error, `${folder} cannot be read`);
  }
  return stamps;
}

export const stampOfLedger = async (home: string): Promise<string> => [...(await stampsOf(home))].join();

const hashOf = (content: Uint8Array): Buffer => createHash('sha256').update(content).digest();

/** Two computers can bring the same check from a copied folder. Each gets a version, and replaces only its own. */
function digestOf({ name, host, home }: Pick<RecordVersion, 'name' | 'host' | 'home'>, hash: Buffer): string {
  const origin = isPerComputer(name) ? [name, host, home] : [name];
  return createHash('sha256').update(JSON.stringify(origin)).update(hash).digest('hex').slice(0, 16);
}

class RecordCopies {
  readonly #home: string;
  readonly #versions: Map<string, RecordVersion>;
  readonly #own: Record<string, SharedIndex['own'][string]> = {};
  #saved: SharedIndex;

  constructor(home: string, index: SharedIndex) {
    this.#home = home;
    this.#saved = index;
    this.#versions = new Map(index.versions.map((version) => [version.digest, version]));
  }

  /** The last version of a deleted or damaged file stays in force, as if another computer had written it. */
  async addOwnFiles(): Promise<void> {
    await mkdir(stateFolder(this.#home, 'shared-copy'), { recursive: true, mode: 0o700 });
    for (const [name, stamp] of await stampsOf(this.#home)) await this.#addOwnFile(name, stamp);
    await this.#save();
  }

  async #addOwnFile(name: string, stamp: string): Promise<void> {
    const earlier = this.#saved.own[name];
    if (earlier?.stamp === stamp && this.#hasCopy({ name, digest: earlier.digest })) {
      this.#own[name] = earlier;
      return;
    }
    const content = await ownContent(this.#home, name);
    if (content === null) return;
    const hash = hashOf(content);
    const origin = { name, host: hostname(), home: resolve(this.#home) };
    const fitting = [...this.#versions.values()].filter(
      (each) => each.name === name && each.digest === digestOf(each, hash),
    );
    const known = fitting.find(({ digest }) => digest === earlier?.digest) ?? fitting[0];
    const version = known ?? { digest: digestOf(origin, hash), ...origin, isReplaced: false };
    this.#own[name] = { digest: version.digest, stamp };
    if (!version.isReplaced) await this.#addCopy(version, content);
    // A known version was restored from a backup, and must not replace a newer one.
    const previous = known === undefined ? this.#versions.get(earlier?.digest ?? '') : undefined;
    if (previous !== undefined && !isInheritedCheck(this.#home, previous))
      this.#versions.set(previous.digest, { ...previous, isReplaced: true });
  }

  async exchangeWith(database: SharedRecords): Promise<void> {
    let listed = await database.list();
    while (!(await this.#fetch(listed, database))) listed = await database.list();
    await this.#save();

    const stored = new Map(listed.map(({ digest, isReplaced }) => [digest, isReplaced]));
    const unsent = [...this.#versions.values()].filter(({ digest, isReplaced }) => stored.get(digest) !== isReplaced);
    // A version leaves the database only after its successor has arrived.
    for (const version of unsent.filter(({ isReplaced }) => !isReplaced))
      await database.write(version, requireIntact(version, await readFile(copyPath(this.#home, version))));
    for (const version of unsent.filter(({ isReplaced }) => isReplaced)) await database.write(version, null);
  }

  /** Returns false if the list is outdated, because another computer has replaced one of these versions since. */
  async #fetch(listed: readonly RecordVersion[], database: SharedRecords): Promise<boolean> {
    for (const version of listed) {
      const known = this.#versions.get(version.digest);
      if (version.isReplaced) this.#versions.set(version.digest, { ...(known ?? version), isReplaced: true });
      if (version.isReplaced || (known !== undefined && (known.isReplaced || this.#hasCopy(known)))) continue;
      const content = await database.read(version);
      if (content === null) return false;
      await this.#addCopy(version, requireIntact(version, content));
    }
    return true;
  }

  #hasCopy(version: Pick<RecordVersion, 'name' | 'digest'>): boolean {
    return existsSync(copyPath(this.#home, version));
  }

  async #addCopy(version: RecordVersion, content: Uint8Array): Promise<void> {
    if (!this.#hasCopy(version)) await writeWholeFile(copyPath(this.#home, version), content);
    this.#versions.set(version.digest, version);
  }

  /** Also deletes the copies of replaced versions. */
  async #save(): Promise<void> {
    const index = { versions: [...this.#versions.values()], own: { ...this.#own } };
    if (isDeepStrictEqual(index, this.#saved)) return;
    await writeWholeFile(indexPath(this.#home), `${JSON.stringify({ format: INDEX_FORMAT, ...index })}\n`);
    for (const version of this.#saved.versions)
      if (!version.isReplaced && this.#versions.get(version.digest)?.isReplaced)
        await rm(copyPath(this.#home, version), { force: true });
    this.#saved = index;
  }
}

function requireIntact({ name, digest, host, home }: RecordVersion, content: Uint8Array): Uint8Array {
  if (ledgerKindOf(name) !== undefined && digestOf({ name, host, home }, hashOf(content)) === digest) return content;
  throw new KeyferryError('journal-damaged', `The shared record ${digest} from ${host}:${home} is damaged.`, {
    hint: 'Delete its row from the table keyferry.records. Then run a command with --journal on that computer.',
  });
}
