import { expect, test } from 'vitest';
import { guarded, guardedIfAmbiguous, unguarded } from '../../../../src/primitives/storage/guarded-text.ts';

const VALUES = ['0007', '1e10', '1-2', '3/4', '12:30 pm', '50%', 'Mar-01', 'dec1', 'TRUE', '=1+a', '@home', "'0007"];
const TEXTS = ['pay-01', 'e', 'may', '10b0', "'quoted'", "it's", ''];

test.each(VALUES)('%s gets an apostrophe', (text) => {
  expect(guarded(text)).toBe(`'${text}`);
});

test.each(TEXTS)('"%s" stays as it is', (text) => {
  expect(guarded(text)).toBe(text);
});

test.each([...VALUES, ...TEXTS])('"%s" is read as it was written', (text) => {
  expect([guarded(text), guardedIfAmbiguous(text)].map(unguarded)).toEqual([text, text]);
});
