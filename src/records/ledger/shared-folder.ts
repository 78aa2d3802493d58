/**
 * The folder `shared/` of a state directory has the address of its database, and a copy of the records that all
 * computers have put there. A state directory that has never used a database lacks this folder.
 * operations/project/exchange-records.ts fills it.
 */

import { existsSync, realpathSync } from 'node:fs';
import { hostname } from 'node:os';
import { basename } from 'node:path';
import { operatorError } from '../../primitives/errors/or-error.ts';
import { isPerComputer, STATE_RECORDS, stateFolder, statePath } from '../../primitives/storage/state-records.ts';
import type { RecordVersion } from '../journal/shared-work.ts';
import { type FileForm, readWhole } from './ledger-file.ts';

export const INDEX_FORMAT = STATE_RECORDS['shared-index'].version;

export interface SharedIndex {
  readonly versions: readonly RecordVersion[];
  /** Maps the name of each file in `ledger/` to its version. `stamp` changes when the file is written. */
  readonly own: Readonly<Record<string, { readonly digest: string; readonly stamp: string }>>;
}

const INDEX: FileForm<SharedIndex, never> = {
  version: INDEX_FORMAT,
  isHead: ({ versions, own }) => Array.isArray(versions) && Boolean(own),
  isLine: () => false,
  length: 'uncounted',
  remedy: 'Delete this file. The next command with --journal writes it again.',
};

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
  const { versions, own } = (await readWhole(path, INDEX)).head;
  return { versions, own };
}

/** Returns the path of a file of the ledger if it exists, and then the paths of its versions from other computers. */
export async function versionsOf(home: string, path: string): Promise<readonly string[]> {
  const { versions, own } = await readIndex(home);
  const name = basename(path);
  const others = versions.filter((each) => each.name === name && !each.isReplaced && each.digest !== own[name]?.digest);
  return [...(existsSync(path) ? [path] : []), ...others.map((version) => copyPath(home, version))];
}

/** Returns the name that a file, or the copy of one of its versions, has in the folder `ledger/`. */
export async function ledgerNameOf(home: string, path: string): Promise<string> {
  // other-computers.ts reports a damaged index, and the gate then blocks.
  const index = await readIndex(home).catch(operatorError);
  const version = index instanceof Error ? undefined : index.versions.find((each) => copyPath(home, each) === path);
  return version?.name ?? basename(path);
}
