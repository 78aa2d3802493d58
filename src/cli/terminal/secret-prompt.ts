/** Asks for a secret on the terminal, without echo. */

import { Interruption } from '../../primitives/errors/interruption.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { Secret } from '../../primitives/keys/secret.ts';
import type { Interrupts } from './interrupts.ts';
import type { Io } from './io.ts';
import { canAsk } from './prompt.ts';

const BACKSPACE = new Set(['\u007f', '\b']);
const CTRL_C = '\u0003';
const CTRL_D = '\u0004';
const CTRL_U = '\u0015';
const ENDING = new Set(['\r', '\n', CTRL_D]);
// Sequences from cursor and function keys are removed from the typed text.
// biome-ignore lint/suspicious/noControlCharactersInRegex: an escape sequence begins with a control character
const ESCAPE_SEQUENCE = /\u001b(\[[0-9;]*[A-Za-z~])?/g;

/**
 * Reads one line without echo. Rejects with `secret-unavailable` if there is no terminal or the line is empty, and with
 * Interruption after a signal.
 */
export async function promptSecret(io: Io, interrupts: Interrupts, label: string): Promise<Secret> {
  if (!canAsk(io)) {
    throw new KeyferryError('secret-unavailable', `${label} must be typed, and there is no terminal.`, {
      hint:
        'For a device, write { env: … }, { file: … } or { command: … } into the devices file. ' +
        'For an input of a playbook, pass -i NAME=env:VAR or -i NAME=file:PATH.',
    });
  }
  await io.stderr.write(`${label}: `);
  const { stdin } = io;
  stdin.setRawMode(true);
  stdin.setEncoding('utf8');
  stdin.resume();
  try {
    const typed = await new Promise<string>((resolve, reject) => {
      let text = '';
      // For signals from outside. Ctrl-C on this terminal arrives as a character, because the terminal is in raw mode.
      const release = interrupts.onInterrupt(async () => {
        letGo();
        reject(new Interruption());
      });
      const letGo = (): void => {
        release();
        stdin.off('data', take);
        stdin.off('end', end);
      };
      const end = (): void => {
        letGo();
        resolve(text);
      };
      const take = (chunk: string | Buffer): void => {
        for (const character of String(chunk).replace(ESCAPE_SEQUENCE, '')) {
          if (character === CTRL_C) {
            letGo();
            reject(new Interruption());
            interrupts.signal();
            return;
          }
          if (ENDING.has(character)) {
            end();
            return;
          }
          if (BACKSPACE.has(character)) text = [...text].slice(0, -1).join('');
          else if (character === CTRL_U) text = '';
          else text += character;
        }
      };
      stdin.on('data', take);
      stdin.on('end', end);
    });
    if (typed === '') {
      const hint = 'Run the command again, and type the secret.';
      throw new KeyferryError('secret-unavailable', `${label}: nothing was typed.`, { hint });
    }
    return new Secret(typed);
  } finally {
    stdin.setRawMode(false);
    stdin.pause();
    await io.stderr.write('\n');
  }
}
