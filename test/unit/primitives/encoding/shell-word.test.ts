import { expect, test } from 'vitest';
import { quoted, withCarriedOptions } from '../../../../src/primitives/encoding/shell-word.ts';

test('a suggested command repeats the options of the last one', () => {
  expect(withCarriedOptions('check', ' -m a.yaml --home h')).toBe('check -m a.yaml --home h');
});

test.each(['a.yaml', "the team's file.yaml"])('one that names another migration leaves out %s', (file) => {
  expect(withCarriedOptions('check -m b.yaml', ` -m ${quoted(file)} --home h`)).toBe('check -m b.yaml --home h');
});
