import { expect, test } from 'vitest';
import { whyNoAnswer, whyNoStatement } from '../../../../src/playbook/answers/statement.ts';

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
  ['todo: ask Operations', 'todo'],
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
  'nothing, says Operations',
  'nothing, see ticket 4711',
  'NOTHING, SEE TICKET 4711',
  'nothing: the tapes of 2024 are shredded',
  'only the name server, says Operations <admin1@example.com> in [CHG-4711]',
  'nothing, says Todorov',
  '没有其他数据',
])('"%s" can come from a person', (text) => {
  expect(whyNoStatement(text)).toBeNull();
});

test.each([
  ['elsewhere', ['none', 'Nothing.', 'EXPENDABLE', 'none 2027-01-10', 'none, 10.01.2027', 'none (1/10/27)']],
  ['elsewhere', ['none as of 10 January 2027', 'none Jan 10, 2027', 'none 10-Jan-27', 'none 2027-01-10 14:05:09']],
  ['elsewhere', ['The tapes are shredded, says the Payments team', 'No tapes (says HR)', 'none,\nsays HR in CHG-1']],
  ['trust-statement', ['confirmed', 'Confirmed 2027-01-10', 'none, says the PKI team']],
  ['unused', ['confirmed', 'All have stopped; says the web team']],
])('under %s, these texts count: %j', (kind, texts) => {
  expect(texts.filter((text) => whyNoAnswer(text, kind) !== null)).toEqual([]);
});

test.each([
  ['elsewhere', ['TBC', "don't know", 'ask the owner', 'Yes, the tape backups', 'none, except the tapes', 'none?']],
  ['elsewhere', ['confirmed', 'no', 'n/a', 'none until 2031', 'none 2031', 'the runbook says to ask', 'says HR']],
  ['elsewhere', ['not yet, says HR', 'unknown, says HR', 'yes, says HR', 'TBC, says HR', 'none, says NAME']],
  ['elsewhere', ['none, says who?', 'none, says']],
  ['trust-statement', ['none', 'expendable', 'yes', 'not confirmed', 'no, says the PKI team']],
  ['unused', ['nothing', 'confirmed for some', 'pending, says the web team']],
])('under %s, these texts leave the question open: %j', (kind, texts) => {
  expect(texts.filter((text) => whyNoAnswer(text, kind) === null)).toEqual([]);
});
