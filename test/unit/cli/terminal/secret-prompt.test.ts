import { setImmediate } from 'node:timers/promises';
import { inspect } from 'node:util';
import { describe, expect, test } from 'vitest';
import { createInterrupts } from '../../../../src/cli/terminal/interrupts.ts';
import { promptSecret } from '../../../../src/cli/terminal/secret-prompt.ts';
import { Interruption } from '../../../../src/primitives/errors/interruption.ts';
import { aTerminal } from '../../../support/cli/terminal-input.ts';

const interrupts = () => createInterrupts(() => undefined);

describe('promptSecret', () => {
  async function typed(text: string): Promise<{ readonly secret: string; readonly asked: string }> {
    const terminal = aTerminal();
    const answer = promptSecret(terminal.io, interrupts(), 'PIN of classic');
    await setImmediate();
    terminal.type(text);
    const secret = await answer;
    expect(terminal.rawModes).toEqual([true, false]);
    return { secret: secret.reveal(), asked: terminal.asked() };
  }

  test('explains how to give a PIN or an input without a terminal', async () => {
    const terminal = aTerminal({ isTerminal: false });
    await expect(promptSecret(terminal.io, interrupts(), 'password')).rejects.toMatchObject({
      code: 'secret-unavailable',
      hint: expect.stringMatching(/devices file.*-i NAME=env:VAR/),
    });
    expect(terminal.asked()).toBe('');
  });

  test('does not echo the secret', async () => {
    expect(await typed('1234\r')).toEqual({ secret: '1234', asked: 'PIN of classic: \n' });
  });

  test.each([
    ['deletes a character on backspace', '12\u007f34\r', '134'],
    ['deletes a whole emoji on backspace', 'a🔑\u007fb\r', 'ab'],
    ['starts again on Ctrl-U', 'wrong\u0015right\r', 'right'],
    ['ignores arrow keys', '1\u001b[D2\r', '12'],
    ['reads only the first line', 'one\ntwo\n', 'one'],
  ])('%s', async (_name, text, secret) => {
    expect((await typed(text)).secret).toBe(secret);
  });

  test('returns a secret that hides its value when it is printed', async () => {
    const terminal = aTerminal();
    const answer = promptSecret(terminal.io, interrupts(), 'PIN');
    await setImmediate();
    terminal.type('1234\r');
    expect(inspect(await answer)).not.toContain('1234');
  });

  test('refuses an empty answer', async () => {
    await expect(typed('\r')).rejects.toMatchObject({ code: 'secret-unavailable' });
  });

  test('ends with an interruption on Ctrl-C, and enables the echo again', async () => {
    const terminal = aTerminal();
    const signals = interrupts();
    const answer = promptSecret(terminal.io, signals, 'PIN');
    await setImmediate();
    terminal.type('12\u0003');
    await expect(answer).rejects.toBeInstanceOf(Interruption);
    await expect(signals.interrupted).rejects.toBeInstanceOf(Interruption);
    expect(terminal.rawModes).toEqual([true, false]);
  });

  test('fails without a question if there is no terminal', async () => {
    const terminal = aTerminal({ isTerminal: false });
    await expect(promptSecret(terminal.io, interrupts(), 'PIN')).rejects.toMatchObject({ code: 'secret-unavailable' });
    expect(terminal.asked()).toBe('');
  });
});
