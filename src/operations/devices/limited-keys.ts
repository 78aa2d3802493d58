/** Says whether the operator lets keyferry use the keys of an old device that have a usage limit. */
import { resolve } from 'node:path';
import { inputsOf, readMigration } from '../../playbook/migration-file.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { orError } from '../../primitives/errors/or-error.ts';
import { lossesIn } from '../../primitives/keys/allowed-losses.ts';
import type { SessionOptions } from '../caller.ts';
import { isMigrationFile, USUAL_MIGRATION } from '../project/read-migration.ts';

/** The losses that a command or its playbook accepts for the keys of one device. */
export interface AcceptedLosses {
  readonly device: string | undefined;
  readonly names: readonly string[];
}

export function mayUseLimitedKeys(device: string, options: SessionOptions, accepted?: AcceptedLosses): boolean {
  if (accepted?.device === device && accepted.names.includes('usage-limit')) return true;
  const path = options.migrationFile ?? resolve(options.folder ?? '.', USUAL_MIGRATION);
  if (!isMigrationFile(path)) return false;
  const migration = orError(() => readMigration(path));
  if (migration instanceof KeyferryError || migration.from !== device) return false;
  const inputs = { ...inputsOf(migration), ...options.migrationInputs };
  return lossesIn(inputs.allow_lost).includes('usage-limit');
}
