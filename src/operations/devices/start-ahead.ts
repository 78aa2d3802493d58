/**
 * Lets the drivers of a migration start their processes while the command still loads its own code, which keeps only
 * one core busy. No device is opened here, and no mistake is reported: the command reads the same files again.
 */

import { inputsOf, readMigration } from '../../playbook/migration-file.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError, orNull } from '../../primitives/errors/or-error.ts';
import type { SessionOptions } from '../caller.ts';
import { readDevices } from '../project/read-devices.ts';
import { driverOf } from '../project/registry.ts';
import { DEFAULT_SESSIONS } from './device-pool.ts';

export type AheadOptions = SessionOptions & { readonly migration: string; readonly concurrency?: number };

/** Ends the processes that `work` has not used. */
export async function withStartAhead<Result>(options: AheadOptions, work: () => Promise<Result>): Promise<Result> {
  const endings = await startAhead(options).catch(operatorError);
  try {
    return await work();
  } finally {
    for (const end of endings instanceof KeyferryError ? [] : endings) end?.();
  }
}

async function startAhead(options: AheadOptions): Promise<readonly ((() => void) | undefined)[]> {
  const migration = orNull(() => readMigration(options.migration));
  if (migration === null) return [];
  // This hides the variables with secrets from the processes.
  const { devices } = await readDevices({ ...options, input: { ...inputsOf(migration), ...options.input } });
  const local = Object.values(devices).filter(
    ({ name, remote }) => remote === undefined && [migration.from, migration.to].includes(name),
  );
  const sessions = Math.max(DEFAULT_SESSIONS, options.concurrency ?? 0);
  return await Promise.all(local.map(async (settings) => (await driverOf(settings)).startAhead?.(settings, sessions)));
}
