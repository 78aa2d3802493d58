/**
 * Creates an operator's folder with simulated clusters and the packaged playbooks. Keys are read from the simulators'
 * state files, without the adapters and the engine.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type CliResult, REPOSITORY } from '../cli/built-cli.ts';
import { commandsIn } from '../cli/folder-commands.ts';
import { fixtureAt, keysOn, type SeenKey } from '../engine/engine-fixture.ts';
import type { SimulatedKey } from '../migration/simulated-migration.ts';
import { folderOfTest } from '../runner/test-folders.ts';

export interface PlaintextFixture {
  readonly dir: string;
  run(...args: string[]): Promise<CliResult>;
  /** What `keys --json` shows: a process of its own. */
  keys(device: string): Promise<SimulatedKey[]>;
  /** What lies in the device's state files, bytes included. */
  seen(device: string): SeenKey[];
  /** Writes a file as a key custodian would, readable by the owner only. */
  keyFile(name: string, bytes: Uint8Array | string): string;
}

export const shipped = (playbook: string): string => join(REPOSITORY, 'playbooks', `${playbook}.yaml`);

/** Only inside of a test. `devices`: name → more settings, as YAML flow pairs. */
export function plaintextFixture(devices: Readonly<Record<string, string>>): PlaintextFixture {
  const dir = folderOfTest();
  const lines = Object.entries(devices).map(
    ([name, more]) => `  ${name}: { adapter: cloudhsm, driver: simulated, state: state/${name}${more} }`,
  );
  writeFileSync(join(dir, 'devices.yaml'), ['devices:', ...lines, ''].join('\n'), { mode: 0o600 });
  mkdirSync(join(dir, 'keys'), { mode: 0o700 });
  const { run, json } = commandsIn(dir);
  return {
    dir,
    run,
    keys: async (device) =>
      (await json<{ keys: SimulatedKey[] }>(0, 'keys', device, '--home', join(dir, 'looking'))).keys,
    seen: (device) => keysOn({ ...fixtureAt(dir), state: () => join(dir, 'state', device) }, 'cluster'),
    keyFile: (name, bytes) => {
      const path = join(dir, 'keys', name);
      writeFileSync(path, bytes, { mode: 0o600 });
      return path;
    },
  };
}

/** Label, id, type and bytes: what has to be the same on both sides. */
export const materials = (keys: readonly SeenKey[], prefix = ''): string[] =>
  keys
    .filter(({ label }) => label.startsWith(prefix))
    .map(({ label, id, material }) => `${label}/${id}/${material}`)
    .sort();
