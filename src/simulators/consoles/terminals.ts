/** Runs a console with lines from a person at a terminal or from a script. */

import { createInterface, type Interface } from 'node:readline';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Console, Terminal } from './console.ts';

/** Supplies the lines of a console. `read` resolves with null when there are no more. */
export interface LineSource {
  read(prompt: string): Promise<string | null>;
}

export interface ConsoleRun {
  /** True if at least one line was not a valid command. */
  readonly wasMisused: boolean;
}

/** Shows the prompt, reads a line and runs it, until the operator leaves or the input ends. */
export async function runConsole(console: Console, terminal: Terminal, lines: LineSource): Promise<ConsoleRun> {
  let wasMisused = false;
  try {
    while (true) {
      await terminal.flush();
      const line = await lines.read(console.prompt());
      if (line === null) break;
      const end = await console.run(line);
      if (end === 'misused') wasMisused = true;
      if (end === 'over') break;
    }
  } finally {
    await console.close();
    await terminal.flush();
  }
  return { wasMisused };
}

export interface InteractiveOptions {
  readonly input: NodeJS.ReadStream;
  readonly output: NodeJS.WriteStream;
  write(text: string): Promise<void>;
  note(text: string): Promise<void>;
  /** Reads a line without showing it. */
  readSecret(question: string): Promise<string | null>;
  /** Called when the operator presses Ctrl-C at the prompt. */
  interrupt(): void;
}

export interface Interactive {
  readonly terminal: Terminal;
  lines(console: Pick<Console, 'masked' | 'names'>): LineSource;
  close(): void;
}

/**
 * Creates a console at a terminal, with history and completion of command names. Passwords are not shown, and lines
 * with passwords are not added to the history.
 */
export function createInteractive(options: InteractiveOptions): Interactive {
  let pending = '';
  const notes: string[] = [];
  let history: string[] = [];
  let reading: Interface | null = null;

  const flush = async (): Promise<void> => {
    const text = pending;
    pending = '';
    if (text !== '') await options.write(text);
    for (const note of notes.splice(0)) await options.note(note);
  };
  /**
   * Opens a new readline interface for every line. Between two lines, the input can then be used to read a password.
   */
  const readLine = async (question: string, console?: Pick<Console, 'masked' | 'names'>): Promise<string | null> => {
    await flush();
    const names = console?.names ?? [];
    const lines = createInterface({
      input: options.input,
      output: options.output,
      terminal: true,
      history: console === undefined ? [] : [...history],
      historySize: console === undefined ? 0 : 500,
      completer: (line: string): [string[], string] => [names.filter((name) => name.startsWith(line)), line],
    });
    reading = lines;
    lines.once('SIGINT', () => {
      lines.close();
      options.interrupt();
    });
    const line = await new Promise<string | null>((resolve) => {
      lines.once('close', () => resolve(null));
      lines.question(question, resolve);
    });
    lines.close();
    reading = null;
    if (console !== undefined && line !== null && line.trim() !== '' && console.masked(line) === line) {
      history = [line, ...history.filter((earlier) => earlier !== line)];
    }
    return line;
  };
  return {
    terminal: {
      line: (text = '') => {
        pending += `${text}\n`;
      },
      note: (text) => void notes.push(text),
      ask: (question) => readLine(question),
      askSecret: async (question) => {
        await flush();
        return await options.readSecret(question);
      },
      flush,
    },
    lines: (console) => ({ read: (prompt) => readLine(prompt, console) }),
    close: () => reading?.close(),
  };
}

/** `<name> := value` assigns a value. */
const GIVEN = /^<([^<>]+)>\s*:=\s*(.*)$/;
/** `<name> = findKey …` runs the command and assigns the one key handle in its output. */
const LOOKED_UP = /^<([^<>]+)>\s*=\s*(.+)$/;
/** Key handles in the output of findKey, of commands that create keys, and of `cmu list`. */
const HANDLES = [/matched from start index 0::\d+\n([\d, ]+)$/gm, /Key Handle: (\d+)/g, /^handle=(\d+)\t/gm] as const;

const handlesIn = (text: string): string[] =>
  HANDLES.flatMap((pattern) => [...text.matchAll(pattern)].flatMap((match) => (match[1] ?? '').split(',')))
    .map((handle) => handle.trim())
    .filter((handle) => handle !== '');

const hint = 'The script stopped there. The commands above were carried out, the later ones were not.';

/**
 * The placeholders of a script, such as `<wrapping key>`. A line whose placeholder has no value is never run, so that
 * no command uses a wrong handle.
 */
export class ScriptBlanks {
  /** Null: the placeholder is declared but has no value. */
  readonly #values = new Map<string, string | null>();
  #looking: { readonly name: string; text: string } | null = null;

  /** Receives the output of the console, which may contain a handle. */
  receiveOutput(text: string): void {
    if (this.#looking !== null) this.#looking.text += text;
  }

  /** Called after each command. Throws `key-not-found` or `key-ambiguous` if a lookup did not show exactly one key. */
  readLookup(): void {
    const lookup = this.#looking;
    if (lookup === null) return;
    this.#looking = null;
    const handles = handlesIn(lookup.text);
    const [handle] = handles;
    if (handle === undefined)
      throw new KeyferryError('key-not-found', `No key was shown for <${lookup.name}>.`, { hint });
    if (handles.length > 1) {
      const message = `${handles.length} keys were shown for <${lookup.name}>: ${handles.join(', ')}.`;
      throw new KeyferryError('key-ambiguous', message, { hint });
    }
    this.#values.set(lookup.name, handle);
  }

  /**
   * Returns the command of a line, or null if the line only assigns a value. Throws `usage` if a placeholder has no
   * value.
   */
  command(line: string): string | null {
    const [, assignedName, value = ''] = GIVEN.exec(line) ?? [];
    if (assignedName !== undefined) {
      this.#values.set(assignedName, value.trim() === '' ? null : value.trim());
      return null;
    }
    const [, lookupName, lookup = ''] = LOOKED_UP.exec(line) ?? [];
    const text = this.fill(lookupName === undefined ? line : lookup);
    if (lookupName !== undefined) {
      this.#values.set(lookupName, null);
      this.#looking = { name: lookupName, text: '' };
    }
    return text;
  }

  /** Replaces the placeholders by their values. Throws `usage` if a placeholder has no value. */
  fill(line: string): string {
    return line.replaceAll(/<([^<>]+)>/g, (whole, name: string) => {
      const value = this.#values.get(name);
      // The script did not declare this name, so the text is not a placeholder.
      if (value === undefined) return whole;
      if (value !== null) return value;
      throw new KeyferryError('usage', `The script has no value for <${name}>.`, {
        hint: `Write it after "<${name}> :=" in the script. ${hint}`,
      });
    });
  }
}

export interface ScriptOptions {
  readonly text: string;
  write(text: string): Promise<void>;
  note(text: string): Promise<void>;
}

export interface Script {
  readonly terminal: Terminal;
  /** Returns the commands of the script. `console.masked` hides their passwords before they are shown. */
  lines(console: Pick<Console, 'masked'>): LineSource;
}

/**
 * Creates a console that reads from a script. Each line is a command or the answer to a question of the previous
 * command. Empty lines and lines that begin with # are ignored between commands. The input is shown as on a terminal,
 * so that the output reads like a transcript. Passwords are hidden.
 */
export function createScript(options: ScriptOptions): Script {
  const rest = options.text.split(/\r?\n/);
  if (rest.at(-1) === '') rest.pop();
  const blanks = new ScriptBlanks();
  let pending = '';
  const notes: string[] = [];
  const flush = async (): Promise<void> => {
    const text = pending;
    pending = '';
    if (text !== '') await options.write(text);
    for (const note of notes.splice(0)) await options.note(note);
  };
  const show = async (
    question: string,
    line: string | null,
    shown: (line: string) => string,
  ): Promise<string | null> => {
    pending += `${question}${line === null ? '' : shown(line)}\n`;
    await flush();
    return line;
  };
  const answer = async (question: string, shown: (line: string) => string): Promise<string | null> => {
    const line = rest.shift();
    return await show(question, line === undefined ? null : blanks.fill(line), shown);
  };
  return {
    terminal: {
      line: (text = '') => {
        pending += `${text}\n`;
        blanks.receiveOutput(`${text}\n`);
      },
      note: (text) => void notes.push(text),
      ask: (question) => answer(question, (line) => line),
      askSecret: (question) => answer(question, () => ''),
      flush,
    },
    lines: (console) => ({
      read: async (prompt) => {
        blanks.readLookup();
        for (let line = rest.shift(); line !== undefined; line = rest.shift()) {
          const command = /^\s*(?:#|$)/.test(line) ? null : blanks.command(line);
          if (command !== null) return await show(prompt, command, (text) => console.masked(text));
        }
        return null;
      },
    }),
  };
}
