import { expect, test } from 'vitest';
import { whyNoStatement } from '../../../../src/playbook/answers/statement.ts';

test.each([
  ['nothing, says NAME', 'NAME'],
  ['nothing, says $NAME.', 'NAME'],
  ['YOUR_NAME', 'NAME'],
  ['nothing, see TICKET', 'TICKET'],
  ['nothing, says name', 'says name'],
  ['nothing, says ', 'says'],
  ['nothing, says <name>', '<name>'],
  ['[who] has looked', '[who]'],
  ['nothing, says {owner}', '{owner}'],
  ['…', '…'],
  ['nothing, see ...', '...'],
  ['todo: ask Anna', 'todo'],
  ['TBD', 'TBD'],
])('"%s" has a placeholder', (text, placeholder) => {
  expect(whyNoStatement(text)).toBe(`it still has the placeholder "${placeholder}"`);
});

test.each(['', ' \t\n', '\u00a0\u200b', '-', '""'])('%j has no words', (text) => {
  expect(whyNoStatement(text)).toBe('it has no words');
});

test.each(['yes', 'Y', 'TRUE', 'Yes!', 'maybe'])('"%s" does not say that no data is elsewhere', (text) => {
  expect(whyNoStatement(text, 'elsewhere')).toBe('it does not say that the old key can go');
});

test.each([
  'nothing',
  'no other data',
  'nothing, says Anna',
  'nothing, see ticket 4711',
  'NOTHING, SEE TICKET 4711',
  'nothing: the tapes of 2024 are shredded',
  'only the name server, says Anna <anna@example.com> in [CHG-4711]',
  'nothing, says Todorov',
  '没有其他数据',
])('"%s" is a statement', (text) => {
  expect(whyNoStatement(text)).toBeNull();
});
