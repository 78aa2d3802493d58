/**
 * The folder `shared/` of a state directory has the address of its database, and a copy of the records that all
 * computers have put there. A state directory that has never used a database lacks this folder.
 * session/project/exchange-records.ts fills it.
 */

import { existsSync, realpathSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { basename } from 'node:path';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isPerComputer, STATE_RECORDS, stateFolder, statePath } from '../../primitives/storage/state-records.ts';
import { fileError } from '../../primitives/storage/write-file.ts';
import type { RecordVersion } from '../journal/shared-work.ts';

export const INDEX_FORMAT = STATE_RECORDS['shared-index'].version;

export interface SharedIndex {
  readonly versions: readonly RecordVersion[];
  /** Maps the name of each file in `ledger/` to its version. `stamp` changes when the file is written. */
  readonly own: Readonly<Record<string, { readonly digest: string; readonly stamp: string }>>;
}

export const sharedFolder = (home: string): string => stateFolder(home, 'shared-index');
export const isShared = (home: string): boolean => existsSync(sharedFolder(home));
export const indexPath = (home: string): string => statePath(home, 'shared-index');

/** The copies have the layout of a state directory, so records.ts reads them too. */
export const copyPath = (home: string, { name, digest }: Pick<RecordVersion, 'name' | 'digest'>): string =>
  statePath(home, 'shared-copy', `${name.slice(0, name.lastIndexOf('-'))}-${digest}`);

/**
 * True for a check that came along when the state directory was copied. Its computer may still exist and object, so the
 * copy may not take that check back. A state directory that has only moved on its host keeps its checks.
 */
export function isInheritedCheck(home: string, version: RecordVersion): boolean {
  if (!isPerComputer(version.name)) return false;
  return version.host !== hostname() || (existsSync(version.home) && realpathSync(version.home) !== realpathSync(home));
}

/** Rejects with `journal-damaged` or `journal-newer`. */
export async function readIndex(home: string): Promise<SharedIndex> {
  const path = indexPath(home);
  if (!existsSync(path)) return { versions: [], own: {} };
  try {
    const { format, versions, own } = Object(JSON.parse(await readFile(path, 'utf8')));
    if (format > INDEX_FORMAT)
      throw new KeyferryError('journal-newer', `${path} was written by a newer version of keyferry`);
    if (Array.isArray(versions) && own) return { versions, own };
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw fileError(error, `${path} cannot be read`);
  }
  throw new KeyferryError('journal-damaged', `${path} is damaged`, {
    hint: 'Delete this file. The next command with --journal writes it again.',
  });
}

/** Returns the path of a file of the ledger if it exists, and then the paths of its versions from other computers. */
export async function versionsOf(home: string, path: string): Promise<readonly string[]> {
  const { versions, own } = await readIndex(home);
  const name = basename(path);
  const others = versions.filter((each) => each.name === name && !each.isReplaced && each.digest !== own[name]?.digest);
  return [...(existsSync(path) ? [path] : []), ...others.map((version) => copyPath(home, version))];
}
