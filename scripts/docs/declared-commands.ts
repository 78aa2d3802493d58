/** Reads the declarations of the commands, for the reference of the command line and for the man pages. */
import type { Argument, Command } from 'commander';
import { createProgram } from '../../src/cli/command-line.ts';
import type { Shell } from '../../src/cli/shell.ts';

export function declaredProgram(): Command {
  const silent = { write: () => Promise.resolve(), columns: () => 100 };
  return createProgram({ io: { stdout: silent, stderr: silent }, exitCode: 0 } as unknown as Shell);
}

/** Returns the subcommands that the help lists, without `help` itself. */
export const listedCommands = (command: Command): readonly Command[] =>
  command
    .createHelp()
    .visibleCommands(command)
    .filter((each) => each.name() !== 'help');

export function argumentTerm(argument: Argument): string {
  const name = `${argument.name()}${argument.variadic ? '...' : ''}`;
  return argument.required ? `<${name}>` : `[${name}]`;
}
