/** The output that views write to: results go to stdout, messages to stderr. */

import { withCarriedOptions } from '../../primitives/encoding/shell-word.ts';
import { escapeControls, laidOut } from './display-width.ts';
import type { Io } from './io.ts';
import { commandName, withOptions } from './printed-commands.ts';
import type { Styles } from './styles.ts';

export interface Screen {
  /** Writes sentences to stdout. On a terminal, long lines are broken at spaces. */
  result(text: string): Promise<void>;
  /** Writes one line of JSON to stdout. */
  json(value: unknown): Promise<void>;
  /** Writes text to stdout as it is, without adding a line end. */
  text(part: string): Promise<void>;
  /** Like `result`, but writes to stderr. */
  note(text: string): Promise<void>;
  /**
   * Writes the suggestion to run a keyferry command next to stdout. Adds the options that it needs, as the operator
   * gave them. `purpose` says what the command does, if there are several.
   */
  next(command: string, purpose?: string): Promise<void>;
  /** Completes the commands in the cell of a table. `result` and `note` do this by themselves. */
  withOptions(text: string): string;
  /** Styles of stdout. */
  readonly styles: Styles;
  /** Width of the terminal in characters, or null. */
  readonly width: number | null;
  /** Styles of stderr. */
  readonly noteStyles: Styles;
}

/**
 * Lines are collected up to this many characters before they are written, because a system call for each of a million
 * lines is slow.
 */
const BLOCK = 16_384;

/** `carried` is `CommonOptions.carried`. The default is that of the command line. */
export function createScreen(io: Io, carried = io.carried ?? ''): Screen {
  return {
    next(command, purpose) {
      const inputs = /^(resume|retry)\b/.test(command) ? (io.secretInputs ?? '') : '';
      const start = io.stdout.styles.cyan(purpose === undefined ? 'Next:' : `To ${purpose}:`);
      return io.stdout.write(
        `  ${start} ${commandName(io)} ${withCarriedOptions(command + escapeControls(inputs), escapeControls(carried))}\n`,
      );
    },
    result: (text) => io.stdout.write(`${laidOut(withOptions(text, io), io.stdout.columns())}\n`),
    json: (value) => io.stdout.write(`${JSON.stringify(value)}\n`),
    text: (part) => io.stdout.write(part),
    note: (text) => io.stderr.write(`${laidOut(withOptions(text, io), io.stderr.columns())}\n`),
    withOptions: (text) => withOptions(text, io),
    styles: io.stdout.styles,
    width: io.stdout.columns(),
    noteStyles: io.stderr.styles,
  };
}

/** Writes tables and data to stdout. Their lines are never broken. */
export async function resultLines(screen: Screen, lines: AsyncIterable<string> | Iterable<string>): Promise<void> {
  let pending: string[] = [];
  let size = 0;
  for await (const line of lines) {
    pending.push(line);
    size += line.length;
    if (size < BLOCK) continue;
    await screen.text(`${pending.join('\n')}\n`);
    pending = [];
    size = 0;
  }
  if (pending.length > 0) await screen.text(`${pending.join('\n')}\n`);
}
