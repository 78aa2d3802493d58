/** Opens what an earlier release has stored, on a copy that is deleted after the test. See test/stored/README.md. */
import { chmod, cp, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import type { Said } from '../cli/cli-in-process.ts';
import { commandsIn, type FolderCommands } from '../cli/folder-commands.ts';
import { folderOfTest } from '../runner/test-folders.ts';

const SAMPLES = fileURLToPath(new URL('../../stored/samples/', import.meta.url));

interface ListedKey {
  readonly label: string;
  readonly id: string;
  readonly class: string;
  readonly kcv: string | null;
  readonly attributes: Readonly<Record<string, boolean>>;
}

export interface StoredSample {
  readonly dir: string;
  /** Runs a command in the folder. It must end with exit code 0, and its output must match. */
  expect(output: RegExp, ...args: readonly string[]): Promise<void>;
  run(...args: readonly string[]): Promise<Said>;
  /** Runs a command with `--json`, and returns its result. It must end with exit code 0. */
  json(...args: readonly string[]): Promise<Readonly<Record<string, unknown>>>;
  keys(device: string): Promise<readonly ListedKey[]>;
  /** The label, class, id and KCV of each key, sorted. A copy has the same as its source. */
  keyNames(device: string): Promise<readonly string[]>;
  /** Runs the commands in a folder of the sample. */
  within(folder: string): StoredSample;
}

/** The result of a run that has ended without a failure and has left nothing behind. */
export const done = (migrated: number, skipped = 0) => ({
  state: 'done',
  summary: { total: migrated + skipped, migrated, skipped, failed: 0 },
  leftovers: [],
});

interface Item {
  readonly label: string;
  readonly [field: string]: unknown;
}

/** Returns the result of a command, and its items by their labels. Some commands print a line for each item. */
export async function itemsOf({ exitsWith }: FolderCommands, code: number, ...args: readonly string[]) {
  const { stdout } = await exitsWith(code, ...args, '--json');
  const lines = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const result = lines.at(-1);
  const items: readonly Item[] = [...lines, ...(result.items ?? []), ...(result.keys ?? [])];
  return { result, items: Object.fromEntries(items.map((item) => [item.label, item])) };
}

/** Only inside of a test. `name` is a folder in test/stored/samples. */
export async function openSample(name: string, env: Readonly<Record<string, string>> = {}): Promise<StoredSample> {
  const dir = folderOfTest();
  await cp(join(SAMPLES, name), dir, { recursive: true });
  // git does not store permissions, and keyferry refuses folders that others can write to.
  for (const entry of await readdir(dir, { recursive: true, withFileTypes: true }))
    await chmod(join(entry.parentPath, entry.name), entry.isDirectory() ? 0o700 : 0o600);
  return sampleIn(dir, env);
}

function sampleIn(dir: string, env: Readonly<Record<string, string>>): StoredSample {
  const { run, exitsWith } = commandsIn(dir, env);
  const json: StoredSample['json'] = async (...args) => (await exitsWith(0, ...args, '--json')).json;
  const keys = async (device: string) => (await json('keys', device)).keys as readonly ListedKey[];
  return {
    dir,
    run,
    json,
    keys,
    keyNames: async (device) =>
      (await keys(device)).map((key) => [key.label, key.class, key.id, key.kcv].join('/')).sort(),
    within: (folder) => sampleIn(join(dir, folder), env),
    expect: async (output, ...args) => {
      const { stdout, stderr } = await exitsWith(0, ...args);
      expect(stdout + stderr).toMatch(output);
    },
  };
}
