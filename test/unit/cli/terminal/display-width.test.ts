import { describe, expect, test } from 'vitest';
import {
  displayWidth,
  escapeControls,
  laidOut,
  truncate,
  wrapLines,
} from '../../../../src/cli/terminal/display-width.ts';

describe('displayWidth', () => {
  test.each([
    ['', 0],
    ['payments-1', 10],
    ['é', 1],
    ['e\u0301', 1],
    ['密钥', 4],
    ['ｆｕｌｌ', 8],
    ['한', 2],
    ['🔑', 2],
    ['👩‍💻', 2],
    ['🇨🇭', 2],
    ['\u200b', 0],
  ])('%j takes %i cells', (text, cells) => {
    expect(displayWidth(text)).toBe(cells);
  });
});

describe('truncate', () => {
  test('does not change text that fits', () => {
    expect(truncate('密钥', 4)).toBe('密钥');
  });

  test('never splits a wide character', () => {
    expect(truncate('密钥密钥', 4)).toBe('密…');
    expect(displayWidth(truncate('密钥密钥', 4))).toBeLessThanOrEqual(4);
  });

  test('never separates a combining mark from its letter', () => {
    expect(truncate('e\u0301e\u0301e\u0301', 2)).toBe('e\u0301…');
  });

  test('returns empty text for a width of 0', () => {
    expect(truncate('abc', 0)).toBe('');
  });
});

test('long text wraps at spaces, but a command stays on one line', () => {
  const text = 'Error: no run\n  Next: If you mean the latest run: keyferry rollback 20261221 --yes';
  expect(laidOut(text, 40).split('\n')).toEqual([
    'Error: no run',
    '  Next: If you mean the latest run:',
    '      keyferry rollback 20261221 --yes',
  ]);
  expect(laidOut(text, null)).toBe(text);
});

test.each([
  '  quorum token-sign generate --service user --token /home/admin1/quorum/user.token',
  '  user create --username auditor --role crypto-user --approval /home/admin1/quorum/user.token.approved',
  '  key share --filter key-reference=0x1c --username admin2 --role crypto-user',
])('a command of cloudhsm-cli stays on one line: %s', (line) => {
  expect(laidOut(line, 40)).toBe(line);
});

describe('escapeControls', () => {
  test.each([
    ['\u001b[31mred', '\\x1b[31mred'],
    ['a\r\nb\tc', 'a\\x0d\\x0ab\\x09c'],
    ['\u009b2J', '\\x9b2J'],
    ['\u007f', '\\x7f'],
    ['safe\u202etxt.exe', 'safe\\u{202e}txt.exe'],
    ['\ud800', '\\u{d800}'],
    ['pay\u200bments', 'pay\\u{200b}ments'],
  ])('shows %j as %s', (text, shown) => {
    expect(escapeControls(text)).toBe(shown);
  });

  test('does not change letters of any script', () => {
    expect(escapeControls('Schlüssel 密钥 مفتاح 🔑')).toBe('Schlüssel 密钥 مفتاح 🔑');
  });
});

test('a note about keyferry is folded like any other sentence, and a command is not', () => {
  expect(wrapLines('Note: keyferry cannot see these keys.', 22)).toEqual(['Note: keyferry cannot', 'see these keys.']);
  expect(wrapLines('Next: keyferry resume latest', 22)).toEqual(['Next:', 'keyferry resume latest']);
});

test('a command in the middle of a text keeps its line and its full stop, and the rest is wrapped', () => {
  expect(
    wrapLines('To go on, run: keyferry migrate --cut-over --home state. Then start the applications again.', 30),
  ).toEqual(['To go on, run:', 'keyferry migrate --cut-over --home state.', 'Then start the applications', 'again.']);
});
