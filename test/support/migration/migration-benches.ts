/**
 * Creates simulated migrations for a test file and deletes them at the end. Also runs the built command line with them.
 */
import { rmSync } from 'node:fs';
import { afterAll } from 'vitest';
import type { CliResult } from '../cli/built-cli.ts';
import { commandsIn } from '../cli/folder-commands.ts';
import { type SimulatedMigration, type SimulatedOptions, simulatedMigration } from './simulated-migration.ts';

/** To be called at the top of a test file. */
export function migrationBenches(): (options: SimulatedOptions) => Promise<SimulatedMigration> {
  const benches: SimulatedMigration[] = [];
  afterAll(() => {
    for (const { dir } of benches) rmSync(dir, { recursive: true, force: true });
  });
  return async (options) => {
    const bench = await simulatedMigration(options);
    benches.push(bench);
    return bench;
  };
}

export const keyferry = ({ dir }: SimulatedMigration, ...args: string[]): Promise<CliResult> =>
  commandsIn(dir).run(...args);

export const runsOf = async (
  bench: SimulatedMigration,
): Promise<readonly { readonly run: string; readonly state: string }[]> =>
  JSON.parse((await keyferry(bench, 'runs', '--json')).stdout).runs;
