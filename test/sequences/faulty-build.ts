/**
 * Loads a copy of the built keyferry in which some text is replaced, so that `src` needs no switch for a protection.
 */
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { supportProgram } from '../support/runner/support-program.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';
import type { CommandLine } from './fixture.ts';

/** `file` is a path in dist/, and must contain `text` exactly once. */
export type Replacement = readonly [file: string, text: string, replacement: string];

/** Only inside of a test. */
export async function faultyBuild(replacements: readonly Replacement[]): Promise<CommandLine> {
  const parent = folderOfTest();
  // Node.js loads the files below a folder with this name without a transformation (see vitest.config.ts).
  const root = join(parent, 'dist');
  mkdirSync(root);
  for (const name of ['node_modules', 'package.json', 'playbooks'])
    symlinkSync(join(REPOSITORY, name), join(root, name));
  cpSync(join(REPOSITORY, 'dist'), join(root, 'src'), { recursive: true });
  for (const [file, text, replacement] of replacements) {
    const path = join(root, 'src', file);
    const parts = readFileSync(path, 'utf8').split(text);
    expect(parts.length - 1, `the number of times that ${file} contains: ${text}`).toBe(1);
    writeFileSync(path, parts.join(replacement));
  }
  const program = join(root, 'test/support/cli/cli-in-process.js');
  for (const name of ['cli/cli-in-process', 'cli/sample-prefix'])
    cpSync(supportProgram(name), join(root, `test/support/${name}.js`));
  return ((await import(program)) as { readonly runCli: CommandLine }).runCli;
}
