/** Finds the folder of the migration for a command that is typed in that folder, or below it. */

import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { type Migration, readMigration } from '../../playbook/migration-file.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { orError } from '../../primitives/errors/or-error.ts';
import { stateFolder } from '../../primitives/storage/state-records.ts';
import { requireTrustworthy } from '../../primitives/storage/trusted-file.ts';
import type { SessionOptions } from '../caller.ts';
import { isMigrationFile, USUAL_MIGRATION } from './read-migration.ts';

/**
 * Returns the relative path of the nearest folder with migration.yaml. A folder with devices or runs of its own ends
 * the search, so that a command in a rehearsal never reaches the real devices above it.
 */
export function findProject(
  names: { readonly devices: string; readonly home: string },
  { isOnlyHere }: { readonly isOnlyHere: boolean },
): string | undefined {
  for (let folder = '.'; ; folder = join(folder, '..')) {
    const file = join(folder, USUAL_MIGRATION);
    if (isMigrationFile(file)) {
      // Another user may have put the file into a shared folder, such as /tmp.
      if (folder !== '.') requireTrustworthy(file, { isSecret: false });
      return folder;
    }
    const isOwn = isOnlyHere || existsSync(join(folder, names.devices)) || hasRecords(join(folder, names.home));
    if (isOwn || resolve(folder) === resolve(folder, '..')) return undefined;
  }
}

/** A command that has only looked for runs leaves an empty state directory. One that cannot be read may have runs. */
function hasRecords(home: string): boolean {
  try {
    const runs = stateFolder(home, 'journal');
    return (
      existsSync(home) && readdirSync(home).some((name) => name !== basename(runs) || readdirSync(runs).length > 0)
    );
  } catch {
    return true;
  }
}

/** Without a migration, the project is the folder with the devices and the runs, or else the working folder. */
export function placeOfProject({ migrationFile, folder, devices, home }: SessionOptions) {
  const own = migrationFile === undefined ? folder : dirname(migrationFile);
  return { folder: resolve(own ?? (dirname(devices) === dirname(home) ? dirname(home) : '.')), home: resolve(home) };
}

/** For commands that also work without a migration. Returns undefined if the folder has none that can be read. */
export function usualMigration({ folder, namedMigration }: SessionOptions): Migration | undefined {
  if (folder === undefined) return undefined;
  const migration = orError(() => readMigration(namedMigration ?? join(folder, USUAL_MIGRATION)));
  return migration instanceof KeyferryError ? undefined : migration;
}
