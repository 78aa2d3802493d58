import { expect, test } from 'vitest';
import { type KeyListOptions, keyList, type ListedKey } from '../../../../src/operations/report/key-list.ts';

const COLUMNS = ['Label', 'Type'];
/** The texts of the list, without its markup. */
function textOf(listed: readonly ListedKey[], options: KeyListOptions = {}): readonly string[] {
  const list = keyList(COLUMNS, listed, options);
  return (list === '' ? '' : list.text).split(/<[^>]*>|\n/).filter((text) => text !== '');
}
const key = (group: string, label: string): ListedKey => ({ group, cells: [label, 'aes-256'] });

test('prints a shared reason once, above its keys in the order of their numbers', () => {
  const listed = [key('not extractable', 'key-10'), key('blocked', 'a'), key('not extractable', 'key-9'), key('', 'b')];
  expect(textOf(listed).filter((text) => text !== 'aes-256')).toEqual([
    ...COLUMNS,
    'b',
    '2 keys: not extractable',
    'key-9',
    'key-10',
    '1 key: blocked',
    'a',
  ]);
});

test('says how many keys are missing in a list that is cut', () => {
  const listed = [key('x', 'a'), key('x', 'b'), key('y', 'c')];
  const cut = textOf(listed, { limit: 1, total: 5 });
  expect(cut).toContain('2 keys: x');
  expect(cut).not.toContain('1 key: y');
  expect(cut.at(-1)).toBe('… and 4 more keys in the full list.');
  expect(keyList(COLUMNS, [])).toBe('');
});
