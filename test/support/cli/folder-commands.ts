/** Runs the commands of a fixture in its folder, inside the test process, and checks their exit codes. */
import { expect } from 'vitest';
import type { CliOptions } from './built-cli.ts';
import { runCli, type Said } from './cli-in-process.ts';

export interface FolderCommands {
  /** Accepts every exit code. */
  run(...args: readonly string[]): Promise<Said>;
  /** Fails with the command and its output if it ends with another exit code. */
  exitsWith(code: number, ...args: readonly string[]): Promise<Said>;
  /** Calls `exitsWith` with `--json`. Returns the result, or the error of a command that has no result. */
  json<Result = Record<string, unknown>>(code: number, ...args: readonly string[]): Promise<Result>;
}

export function commandsIn(cwd: string, env: CliOptions['env'] = {}): FolderCommands {
  return commandsThrough((...args) => runCli(args, { cwd, env }));
}

/** This is for a fixture that adds something to each of its commands. */
export function commandsThrough(run: FolderCommands['run']): FolderCommands {
  const exitsWith: FolderCommands['exitsWith'] = async (code, ...args) => {
    const result = await run(...args);
    expect(result.code, `keyferry ${args.join(' ')}\n${result.stdout}${result.stderr}`).toBe(code);
    return result;
  };
  const json: FolderCommands['json'] = async (code, ...args) => {
    const { stdout, stderr } = await exitsWith(code, ...args, '--json');
    return JSON.parse(stdout || (stderr.trimEnd().split('\n').at(-1) ?? ''));
  };
  return { run, exitsWith, json };
}
