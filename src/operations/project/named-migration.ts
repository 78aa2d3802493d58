/** Finds the state directory and the devices file of a migration that a command names from another folder. */

import { existsSync, readdirSync, realpathSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { operatorError } from '../../primitives/errors/or-error.ts';
import { STATE_KINDS, stateFolder, stateRecord } from '../../primitives/storage/state-records.ts';
import { knowsMigration } from './read-migration.ts';

const HISTORY = STATE_KINDS.filter((kind) => stateRecord(kind).isHistory);

export interface UsualPlaces {
  /** The default of the state directory, which is in the working folder. */
  readonly home: string;
  readonly devices: string;
  /** False if `devices` is only the default. */
  readonly hasDevices: boolean;
}

export const realPath = (path: string): string => (existsSync(path) ? realpathSync(path) : resolve(path));

/** A state directory that cannot be read may have a history. */
export function hasHistory(home: string): boolean {
  try {
    const folders = new Set(HISTORY.map((kind) => stateFolder(home, kind)));
    return [...folders].some((folder) => existsSync(folder) && readdirSync(folder).length > 0);
  } catch {
    return true;
  }
}

export const isInWorkingFolder = (file: string): boolean => realPath(dirname(file)) === realPath('.');

/** Returns a state directory other than `home` in which the migration has a history, or undefined. */
export async function otherHomeOf(file: string, { home, devices }: UsualPlaces): Promise<string | undefined> {
  const isOther = (path: string): boolean => realPath(path) !== realPath(home) && hasHistory(path);
  const beside = join(dirname(file), basename(home));
  if (isOther(beside)) return beside;
  // A project can keep its migrations in a subfolder.
  const folders = [dirname(devices)];
  for (let folder = dirname(resolve(file)); folder !== dirname(folder); folder = dirname(folder))
    folders.push(dirname(folder));
  for (const path of folders.map((folder) => join(folder, basename(home))).filter(isOther))
    if ((await knowsMigration(path, file).catch(operatorError)) === true) return path;
  return undefined;
}

/** A working folder with a history keeps it. `notice` is set if a second state directory exists, or may arise. */
export async function homeOfMigration(
  file: string,
  usual: UsualPlaces,
): Promise<{ readonly home: string; readonly notice?: string }> {
  const { home, devices, hasDevices } = usual;
  const other = await otherHomeOf(file, usual);
  const hasOwnDevices = !hasDevices && existsSync(devices);
  // Records about other devices, such as those of a rehearsal, must not get into the state directory of the migration.
  const hasOtherDevices = hasOwnDevices && other !== undefined && existsSync(join(dirname(other), devices));
  if (hasHistory(home) || hasOtherDevices)
    return other === undefined ? { home } : { home, notice: secondHomeNotice(home, other, '--home') };
  if (other !== undefined) return { home: other };
  if (!existsSync(devices) || !isInWorkingFolder(devices)) return { home: join(dirname(file), home) };
  const notice = `The state directory of ${file} is ${resolve(home)}. In another folder, name it with --home.`;
  return { home, notice };
}

export const secondHomeNotice = (home: string, other: string, option: string): string =>
  `The state directory ${resolve(home)} is used, but ${resolve(other)} has records of the migration's folder. Neither knows the keys of the other. Name the right one with ${option}.`;
