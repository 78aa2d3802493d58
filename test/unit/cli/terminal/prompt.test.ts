import { setImmediate } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { choose, confirm } from '../../../../src/cli/terminal/prompt.ts';
import { createStyles } from '../../../../src/cli/terminal/styles.ts';
import { failureJson, failureText } from '../../../../src/cli/views/failure-view.ts';
import { aTerminal, type TestTerminal } from '../../../support/cli/terminal-input.ts';

async function untilAsked(terminal: TestTerminal): Promise<void> {
  while (terminal.asked() === '') await setImmediate();
}

describe('confirm', () => {
  test.each(['y\n', 'Y\n', 'yes\n', ' yes \n'])('accepts %j as yes', async (typed) => {
    const terminal = aTerminal();
    const answer = confirm(terminal.io, 'Move 3 keys?');
    await untilAsked(terminal);
    terminal.type(typed);
    await expect(answer).resolves.toBeUndefined();
    expect(terminal.asked()).toBe('Move 3 keys? [y/N] ');
  });

  test.each(['\n', 'n\n', 'yeah\n', 'j\n'])('does not accept %j as yes', async (typed) => {
    const terminal = aTerminal();
    const answer = confirm(terminal.io, 'Move 3 keys?');
    await untilAsked(terminal);
    terminal.type(typed);
    await expect(answer).rejects.toMatchObject({ code: 'confirmation-required', exitCode: 2 });
  });

  test('ends with a plain line after a no, which is still an error in JSON', async () => {
    const terminal = aTerminal();
    const answer = confirm(terminal.io, 'Move 3 keys?').catch((error: unknown) => error);
    await untilAsked(terminal);
    terminal.type('n\n');
    const error = await answer;
    expect(failureText(error, createStyles(false))).toBe('The answer was not yes; nothing was changed.');
    expect(JSON.parse(failureJson(error)).error.code).toBe('confirmation-required');
  });

  test('accepts Enter as yes if only simulators change, but not the end of the input', async () => {
    const terminal = aTerminal();
    const answer = confirm(terminal.io, 'Move 3 keys?', { isEnterYes: true });
    await untilAsked(terminal);
    terminal.type('\n');
    await expect(answer).resolves.toBeUndefined();
    expect(terminal.asked()).toBe('Move 3 keys? [Y/n] ');
    for (const typed of ['n\n', 'j\n', null]) {
      const other = aTerminal();
      const refusal = confirm(other.io, 'Move 3 keys?', { isEnterYes: true });
      await untilAsked(other);
      if (typed === null) other.end();
      else other.type(typed);
      await expect(refusal).rejects.toMatchObject({ code: 'confirmation-required' });
    }
  });

  test('ignores Enter if it was typed before the question, but not a typed answer', async () => {
    const terminal = aTerminal();
    terminal.type('\n\n');
    const answer = confirm(terminal.io, 'Move 3 keys?', { isEnterYes: true });
    await untilAsked(terminal);
    terminal.type('n\n');
    await expect(answer).rejects.toMatchObject({ code: 'confirmation-required' });
    const other = aTerminal();
    other.type('\ny\n');
    await expect(confirm(other.io, 'Move 3 keys?')).resolves.toBeUndefined();
  });

  test('fails without a question if there is no terminal', async () => {
    const terminal = aTerminal({ isTerminal: false });
    await expect(confirm(terminal.io, 'Move 3 keys?')).rejects.toMatchObject({ code: 'confirmation-required' });
    expect(terminal.asked()).toBe('');
  });
});

test.each([
  ['\n', 'first'],
  [' 2 \n', 'second'],
  ['0\n', null],
  ['3\n', null],
  ['second\n', null],
  [null, null],
])('choose understands %j as %j', async (typed, title) => {
  const terminal = aTerminal();
  const answer = choose(terminal.io, 'Which one?', [{ title: 'first' }, { title: 'second' }]);
  await untilAsked(terminal);
  if (typed === null) terminal.end();
  else terminal.type(typed);
  if (title === null) await expect(answer).rejects.toMatchObject({ code: 'usage' });
  else expect(await answer).toEqual({ title });
  expect(terminal.asked()).toBe('Which one?\n  1  first\n  2  second\nNumber [1]: ');
});
