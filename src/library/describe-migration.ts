/** Lets a program learn what a `migration.yaml` is about, before it calls a session with that file. */
import { readMigration } from '../playbook/migration-file.ts';

/** The fields of a `migration.yaml` that identify the migration, and that `check` needs. */
export interface MigrationDescription {
  /** The name by which the migration finds its own runs in the state directory. */
  readonly migration: string;
  readonly from: string;
  readonly to: string;
  /** The absolute path of the list of objects that stay behind. */
  readonly leave?: string | undefined;
}

/** Checks the file, and opens no device. Throws `file-unreadable` or `playbook-invalid`. */
export function describeMigration(file: string): MigrationDescription {
  const { migration, from, to, leave } = readMigration(file);
  return { migration, from, to, leave };
}
