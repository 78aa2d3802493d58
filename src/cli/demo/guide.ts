/** Prints the demo: numbered steps, the commands that a person would type, and their results. */

import { escapeControls, laidOut } from '../terminal/display-width.ts';
import type { Io } from '../terminal/io.ts';
import { commandName } from '../terminal/printed-commands.ts';
import type { Styles } from '../terminal/styles.ts';

/** Sentences are broken at this width, also in a pipe and on a wider terminal. */
const MAX_COLUMNS = 100;
const INDENT = '   ';

export class Guide {
  readonly styles: Styles;
  readonly #io: Io;
  readonly #isSilent: () => boolean;
  #number = 0;

  constructor(io: Io, isSilent: () => boolean) {
    this.styles = io.stdout.styles;
    this.#io = io;
    this.#isSilent = isSilent;
  }

  /** Prints sentences at the left margin. */
  async line(text: string): Promise<void> {
    const columns = Math.min(this.#io.stdout.columns() ?? MAX_COLUMNS, MAX_COLUMNS);
    await this.#write(laidOut(text, columns));
  }

  async step(title: string): Promise<void> {
    this.#number += 1;
    await this.line(`\n${this.styles.bold(this.styles.cyan(`${this.#number}. ${title}`))}`);
  }

  /** Prints a line for the shell. It is never broken, so that people can copy it. */
  async command(text: string): Promise<void> {
    await this.#write(`${INDENT}${this.styles.dim('$')} ${this.styles.bold(escapeControls(text))}`);
  }

  /** Prints a command of keyferry, with the name under which people start keyferry here. */
  async keyferry(words: string): Promise<void> {
    await this.command(`${commandName(this.#io)} ${words}`);
  }

  /** Prints the results of the last command. */
  async say(...lines: readonly string[]): Promise<void> {
    for (const text of lines) await this.line(`${INDENT}${text}`);
  }

  async #write(text: string): Promise<void> {
    if (!this.#isSilent()) await this.#io.stdout.write(`${text}\n`);
  }
}
