import { expect, test } from 'vitest';
import { textOf } from '../manual/page.ts';
import { PAIRS } from './pairs.ts';

const WORDS: Readonly<Record<string, string>> = { A: 'yes', M: 'input', R: 'no', '-': '–' };

test('the page of tested modules has the results that the matrix expects', () => {
  const rows = textOf('test/modules/README.md')
    .split('\n')
    .map((line) => line.split('|').slice(1, -1))
    .filter((cells) => cells.length === 8)
    .map((cells) => cells.map((cell) => cell.trim().replaceAll('`', '')));
  const expected = PAIRS.map(([source, target, letters, inputs = '']) => [
    source,
    target,
    ...[...letters].map((letter) => WORDS[letter]),
    inputs,
  ]);
  expect(rows.slice(2)).toEqual(expected);
});
