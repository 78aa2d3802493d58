/**
 * Chooses the state directory and the devices file of a command. The state directory is `--home`, or else lies beside
 * the migration file in use, or else in the current folder. Where that would split the records of a migration, or mix
 * them with those of a rehearsal, keyferry refuses and names the option to add.
 */

import { existsSync, readdirSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { missingMigration } from '../../playbook/migration-file.ts';
import { quotedPath } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import { STATE_KINDS, stateFolder, stateRecord } from '../../primitives/storage/state-records.ts';
import { isMigrationFile, knowsMigration, realPath, USUAL_MIGRATION } from './read-migration.ts';

const USUAL_HOME = '.keyferry';
const USUAL_DEVICES = 'devices.yaml';
/** Releases 0.6.0 and 0.7.0 noted in this file which state directories of other folders they had used. */
const LINKS_FILE = '.keyferry-links';
const HISTORY = STATE_KINDS.filter((kind) => stateRecord(kind).isHistory);

export interface PlaceQuestion {
  /** The current folder, or the one above it that has migration.yaml. */
  readonly folder: string;
  /** These three paths are set only if the command names them. */
  readonly migration?: string | undefined;
  readonly devices?: string | undefined;
  readonly home?: string | undefined;
}

const isSame = (one: string, other: string): boolean => realPath(one) === realPath(other);
const asArgument = (path: string): string => quotedPath(relative('.', path));
const homeOption = (home: string): string => `--home ${asArgument(home)}`;
const refusal = (problem: string, hint: string): KeyferryError =>
  new KeyferryError('usage', `${problem}; nothing was done.`, { hint });

/** Throws if the named migration is no file, because a mistyped path would lead to another state directory. */
export function folderOfMigration(file: string): string {
  if (!existsSync(file)) throw missingMigration(file);
  if (!statSync(file).isDirectory()) return dirname(file);
  throw refusal(
    `${file} is a folder, and not the file of a migration`,
    `Name the file, as in: --migration ${quotedPath(join(file, USUAL_MIGRATION))}`,
  );
}

/** Throws `usage` if both the current folder and that of the migration have a devices file, and none is named. */
export function chooseDevices({ folder, migration, devices, home }: PlaceQuestion): string {
  if (devices !== undefined) return devices;
  const here = join(folder, USUAL_DEVICES);
  const beside = migration === undefined ? here : join(dirname(migration), USUAL_DEVICES);
  if (!existsSync(beside)) return here;
  if (!existsSync(here) || isSame(here, beside)) return beside;
  const ownHome = home === undefined ? ` ${homeOption(join(folder, USUAL_HOME))}` : '';
  throw refusal(
    `Both this folder and that of ${migration} have a devices file`,
    `For the devices of the migration, add -d ${asArgument(beside)}. For those of this folder, add -d ${asArgument(here)}${ownHome}`,
  );
}

/** Rejects with `usage` if the command names no state directory, and another one than the usual may be meant. */
export async function chooseHome(question: PlaceQuestion & { readonly devices: string }): Promise<string> {
  if (question.home !== undefined) return question.home;
  const { folder, devices } = question;
  const usual = join(folder, USUAL_MIGRATION);
  const migration = question.migration ?? (isMigrationFile(usual) ? usual : undefined);
  const home = join(migration === undefined ? folder : folderOfMigration(migration), USUAL_HOME);
  const nearby = [folder, dirname(devices)].map((each) => join(each, USUAL_HOME));

  if (migration === undefined) requireNoLinks(folder);
  else await requireOnlyHome(migration, home, nearby);
  const used = hasHistory(home) ? undefined : nearby.find(hasHistory);
  if (used !== undefined)
    throw refusal(
      `${resolve(used)} has records, but this command would start afresh in ${resolve(home)}`,
      `To go on with those records, add ${homeOption(used)}. If they belong to another job, add ${homeOption(home)}`,
    );
  if (migration !== undefined && !isSame(dirname(migration), folder)) requireOwnDevices(migration, home, devices);
  return home;
}

function requireNoLinks(folder: string): void {
  if (!existsSync(join(folder, LINKS_FILE))) return;
  throw refusal(
    `${LINKS_FILE} shows that commands here have used a state directory in another folder, and this command names none`,
    `Add --migration FILE, or --home with a directory that ${LINKS_FILE} lists. If all those migrations are over, delete that file.`,
  );
}

/** A project can keep its migrations in a subfolder, so the folders above the file count too. */
async function requireOnlyHome(migration: string, home: string, nearby: readonly string[]): Promise<void> {
  const others = [...nearby];
  for (let folder = dirname(resolve(migration)); folder !== dirname(folder); folder = dirname(folder))
    others.push(join(dirname(folder), USUAL_HOME));
  for (const other of others) {
    if (isSame(other, home) || (await knowsMigration(other, migration).catch(operatorError)) !== true) continue;
    const known = `The migration ${migration} has records in ${resolve(other)}`;
    if (!hasHistory(home)) throw refusal(`${known}, which is not beside it`, `Add ${homeOption(other)}`);
    throw refusal(
      `${known}, and ${resolve(home)} has records too`,
      `Choose the directory that has its runs: add ${homeOption(other)} or ${homeOption(home)}`,
    );
  }
}

/** Records about the devices of another project, such as a rehearsal, must not get among those of the migration. */
function requireOwnDevices(migration: string, home: string, devices: string): void {
  const [folder, beside] = [dirname(devices), join(dirname(migration), USUAL_DEVICES)];
  if (!existsSync(devices) || isSame(folder, dirname(migration)) || isSame(devices, beside)) return;
  const other = join(folder, USUAL_HOME);
  if (existsSync(beside) || isMigrationFile(join(folder, USUAL_MIGRATION)) || hasHistory(other))
    throw refusal(
      `${devices} may describe other devices than those of ${migration}, so their records may not belong together`,
      `To keep the records with these devices, as a rehearsal must, add ${homeOption(other)}. To keep them beside the migration, add ${homeOption(home)}`,
    );
}

/** A state directory that cannot be read may have a history. */
function hasHistory(home: string): boolean {
  try {
    const folders = new Set(HISTORY.map((kind) => stateFolder(home, kind)));
    return [...folders].some((folder) => existsSync(folder) && readdirSync(folder).length > 0);
  } catch {
    return true;
  }
}
