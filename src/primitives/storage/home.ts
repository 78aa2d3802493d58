/**
 * The state directory, `./.keyferry` by default. state-records.ts lists what it holds. keyferry refuses a state
 * directory that other users can change, because a run trusts its journal.
 */

import { existsSync, type Stats, statSync } from 'node:fs';
import { readdir, realpath, rm, stat } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { nearest } from '../schema/nearest.ts';
import { syncToDisk } from './disk-sync.ts';
import { assertLocalDisk, type Statfs } from './local-disk.ts';
import { isRunId, NEW_RUN_ID } from './run-id.ts';
import { nameInRun, stateFolder } from './state-records.ts';
import { createPrivateFolder, fileError, pathExists } from './write-file.ts';

/** A folder is a run only if it contains this file. journal/sqlite/new-journal.ts creates the file in one step. */
const JOURNAL = nameInRun('journal');
/** A process that starts a run has created its journal after this time. */
const START_MS = 3_600_000;

export interface Home {
  /** Absolute path without symbolic links. */
  readonly path: string;
  /** Creates the folder of a new run and returns its path. */
  createRun(run: string): Promise<string>;
  /** Deletes the records of runs, and the folders of runs that were killed before they had a journal. */
  deleteRuns(runs: readonly string[]): Promise<void>;
  /** Returns the runs that have a journal, oldest first. */
  listRuns(): Promise<readonly string[]>;
  /**
   * Returns the folder in which the running processes of this state directory say what they use. Creates it if
   * necessary.
   */
  claimsDir(): Promise<string>;
  /** Returns the path of the run's folder. Rejects with `run-unknown` and suggests the most similar run. */
  runDir(run: string): Promise<string>;
}

export interface HomeOptions {
  readonly statfs?: Statfs;
  readonly identity?: Identity;
}

/** Creates the folder if necessary. Rejects with `state-unsafe`, `state-network`, `state-unwritable` or `disk-full`. */
export async function openHome(path: string, options: HomeOptions = {}): Promise<Home> {
  const what = `The state directory ${path} cannot be used`;
  try {
    const home = await makeHome(resolve(path));
    assertTrustedFolder(home, options.identity);
    await assertLocalDisk(home, options.statfs);
    const runs = stateFolder(home, 'journal');
    await makeFolder(runs);
    assertTrustedFolder(runs, options.identity);
    return new HomeFolder(home, runs);
  } catch (error) {
    throw fileError(error, what);
  }
}

async function makeHome(path: string): Promise<string> {
  if (!existsSync(path)) await makeFolders(dirname(path));
  await makeFolder(path);
  return realpath(path);
}

/**
 * This function does not use the option `recursive` of mkdir. With that option, Node.js retries forever if the file
 * system returns ENOENT for another reason, as /proc does (seen with 20.20).
 */
async function makeFolders(path: string): Promise<void> {
  if (await pathExists(path)) return;
  await makeFolders(dirname(path));
  await makeFolder(path);
}

async function makeFolder(path: string): Promise<void> {
  if (existsSync(path)) return;
  try {
    await createPrivateFolder(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
}

class HomeFolder implements Home {
  readonly path: string;
  readonly #runs: string;

  constructor(path: string, runs: string) {
    this.path = path;
    this.#runs = runs;
  }

  async createRun(run: string): Promise<string> {
    if (!isRunId(run)) throw new Error(`not a name for a run: ${JSON.stringify(run)}`);
    const dir = join(this.#runs, run);
    try {
      await createPrivateFolder(dir);
      await syncToDisk(this.#runs);
    } catch (error) {
      throw fileError(error, `The folder of run ${run} could not be created`);
    }
    return dir;
  }

  async deleteRuns(runs: readonly string[]): Promise<void> {
    for (const run of runs) {
      const dir = join(this.#runs, run);
      // Without its journal, a folder is no run. So if this process is killed, no run lacks some of its files.
      await rm(join(dir, JOURNAL), { force: true });
      await rm(dir, { recursive: true, force: true });
    }
    const remaining = new Set(await this.listRuns());
    for (const name of await readdir(this.#runs)) {
      const dir = join(this.#runs, name);
      if (remaining.has(name) || !NEW_RUN_ID.test(name) || (await stat(dir)).mtimeMs > Date.now() - START_MS) continue;
      await rm(dir, { recursive: true, force: true });
    }
  }

  async claimsDir(): Promise<string> {
    const dir = stateFolder(this.path, 'claim');
    try {
      await makeFolder(dir);
    } catch (error) {
      throw fileError(error, `The list of running processes in ${this.path} cannot be used`);
    }
    return dir;
  }

  async listRuns(): Promise<readonly string[]> {
    try {
      const entries = await readdir(this.#runs, { withFileTypes: true });
      const names = entries.filter((entry) => entry.isDirectory() && isRunId(entry.name)).map((entry) => entry.name);
      const hasJournal = await Promise.all(names.map((name) => pathExists(join(this.#runs, name, JOURNAL))));
      return names.filter((_, index) => hasJournal[index]).sort();
    } catch (error) {
      throw fileError(error, `The runs in ${this.path} could not be listed`);
    }
  }

  async runDir(run: string): Promise<string> {
    const dir = join(this.#runs, run);
    if (isRunId(run) && (await pathExists(dir))) return dir;
    const similar = nearest(run, await this.listRuns());
    throw new KeyferryError(
      'run-unknown',
      `There is no run ${JSON.stringify(run)} in ${this.path}.`,
      similar === undefined ? {} : { hint: `Did you mean ${similar}? List the runs with: keyferry runs` },
    );
  }
}

/** Mode bits. In a folder with the sticky bit, such as /tmp, users can rename only their own files. */
const GROUP_WRITE = 0o020;
const OTHERS_WRITE = 0o002;
const STICKY = 0o1000;

export interface Identity {
  readonly uid: number;
  readonly gid: number;
}

/** Returns undefined if the platform has no user ids. */
export function ownIdentity(): Identity | undefined {
  const uid = process.getuid?.();
  const gid = process.getgid?.();
  return uid === undefined || gid === undefined ? undefined : { uid, gid };
}

/**
 * Throws `state-unsafe` if other users can change the folder, or rename a folder above it. `path` must not
 * contain symbolic links. A command checks this before each journal that it reads, and the thread pool would cost more
 * than the calls themselves.
 */
function assertTrustedFolder(path: string, identity: Identity | undefined = ownIdentity()): void {
  if (identity === undefined) return;
  const folder = statSync(path);
  if (folder.uid !== identity.uid) {
    throw unsafe(
      `${path} belongs to another user (uid ${folder.uid})`,
      'To continue the work of that user, run keyferry as that user, or take the folder over with chown -R. For other work, name a folder of your own with --home.',
    );
  }
  if ((folder.mode & (GROUP_WRITE | OTHERS_WRITE)) !== 0) {
    throw unsafe(`${path} can be written by others (mode ${modeOf(folder)})`);
  }
  for (let ancestor = dirname(path), below = path; ancestor !== below; below = ancestor, ancestor = dirname(ancestor)) {
    const above = statSync(ancestor);
    if (othersCanRename(above, identity)) {
      throw unsafe(
        `${ancestor}, a folder above ${path}, can be written by others (mode ${modeOf(above)})`,
        `Remove the write permission (chmod go-w ${ancestor}), or name another folder with --home.`,
      );
    }
  }
}

/**
 * True if other users can rename files in this folder. The user's own group is trusted, because with the umask 002 this
 * group can write to every folder that the user creates.
 */
function othersCanRename(folder: Stats, { gid }: Identity): boolean {
  if ((folder.mode & STICKY) !== 0) return false;
  return (folder.mode & OTHERS_WRITE) !== 0 || ((folder.mode & GROUP_WRITE) !== 0 && folder.gid !== gid);
}

const modeOf = (folder: Stats): string => (folder.mode & 0o7777).toString(8).padStart(4, '0');

function unsafe(what: string, hint?: string): KeyferryError {
  return new KeyferryError('state-unsafe', `${what}. Nothing was started.`, { hint });
}
