/** Tests the two ways to use a console: with a script, and with a person at the terminal. */
import { PassThrough } from 'node:stream';
import { describe, expect, test } from 'vitest';
import { strikeOut, wordsOf } from '../../../../src/simulators/consoles/command-line.ts';
import type { Console } from '../../../../src/simulators/consoles/console.ts';

import { createInteractive, createScript, runConsole } from '../../../../src/simulators/consoles/terminals.ts';

/** Asks on `ask`, is not understood on `bad`, leaves on `quit`. */
class Parrot implements Console {
  readonly names = ['ask', 'hush', 'quit'];
  readonly heard: string[] = [];
  isClosed = false;
  terminal: {
    ask(question: string): Promise<string | null>;
    askSecret(question: string): Promise<string | null>;
  } | null = null;
  prompt(): string {
    return '> ';
  }
  masked(line: string): string {
    return line.replace(/^(login).*/, '$1 ********');
  }
  async run(line: string): Promise<'done' | 'misused' | 'over'> {
    this.heard.push(line);
    if (line === 'ask') this.heard.push(`answer ${await this.terminal?.ask('sure?')}`);
    if (line === 'hush') this.heard.push(`secret ${await this.terminal?.askSecret('word:')}`);
    return line === 'bad' ? 'misused' : line === 'quit' ? 'over' : 'done';
  }
  async close(): Promise<void> {
    this.isClosed = true;
  }
}

async function play(text: string): Promise<{ parrot: Parrot; shown: string; wasMisused: boolean }> {
  let shown = '';
  const script = createScript({
    text,
    write: async (more) => {
      shown += more;
    },
    note: async () => undefined,
  });
  const parrot = new Parrot();
  parrot.terminal = script.terminal;
  const { wasMisused } = await runConsole(parrot, script.terminal, script.lines(parrot));
  return { parrot, shown, wasMisused };
}

describe('a script', () => {
  test('contains answers after their command, and comments and empty lines between commands', async () => {
    const { parrot, shown } = await play('# first\n\nask\ny\r\nhush\nsesame\nlogin secret\n');
    expect(parrot.heard).toEqual(['ask', 'answer y', 'hush', 'secret sesame', 'login secret']);
    expect(shown).toBe('> ask\nsure?y\n> hush\nword:\n> login ********\n');
    expect(parrot.isClosed).toBe(true);
  });

  test('can contain an empty line as an answer, but its end is no answer', async () => {
    expect((await play('ask\n\nask\n')).parrot.heard).toEqual(['ask', 'answer ', 'ask', 'answer null']);
  });

  test('continues after a refused line, and remembers it', async () => {
    const { parrot, wasMisused } = await play('bad\nask\nn\nquit\nnever\n');
    expect(wasMisused).toBe(true);
    expect(parrot.heard).toEqual(['bad', 'ask', 'answer n', 'quit']);
  });
});

describe('a terminal', () => {
  test('keeps passwords and answers out of its history', async () => {
    const input = Object.assign(new PassThrough(), { isTTY: true, setRawMode: () => input });
    const output = Object.assign(new PassThrough(), { isTTY: true, columns: 80 });
    let shown = '';
    output.on('data', (chunk: Buffer) => {
      shown += chunk.toString();
    });
    const fixture = createInteractive({
      input: input as unknown as NodeJS.ReadStream,
      output: output as unknown as NodeJS.WriteStream,
      write: async (text) => void output.write(text),
      note: async () => undefined,
      readSecret: async () => 'typed',
      interrupt: () => undefined,
    });
    const parrot = new Parrot();
    parrot.terminal = fixture.terminal;
    const UP = '\u001b[A';
    const prompts = (): number => shown.split('> ').length - 1;
    const over = runConsole(parrot, fixture.terminal, fixture.lines(parrot));
    const typeAt = async (text: string, wait: () => boolean): Promise<void> => {
      while (!wait()) await new Promise((resolve) => setTimeout(resolve, 5));
      input.write(text);
    };
    await typeAt('first\r', () => prompts() >= 1);
    await typeAt('login secret\r', () => parrot.heard.length === 1);
    await typeAt('ask\r', () => parrot.heard.length === 2);
    await typeAt('yes-i-am\r', () => shown.includes('sure?'));
    await typeAt(`${UP}\r`, () => parrot.heard.length === 4);
    await typeAt('yes\r', () => shown.split('sure?').length > 2);
    await typeAt('quit\r', () => parrot.heard.length === 6);
    await over;
    expect(parrot.heard).toEqual(['first', 'login secret', 'ask', 'answer yes-i-am', 'ask', 'answer yes', 'quit']);
  });
});

describe('words of a command line', () => {
  test('are separated by white space and kept together by quotes', () => {
    expect(wordsOf(`a  "b c" 'd"e' f"g h"`)).toEqual(['a', 'b c', 'd"e', 'fg h']);
    expect(wordsOf('   ')).toEqual([]);
    expect(() => wordsOf('a "b')).toThrow('closing quote');
  });

  test('are hidden by their position', () => {
    expect(strikeOut('a b c', () => [1, 9])).toBe('a ******** c');
    expect(strikeOut('a b c', () => [])).toBe('a b c');
    expect(strikeOut('a "b c', () => [])).toBe('a ********');
  });
});
