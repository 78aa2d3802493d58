import { expect, test } from 'vitest';
import { count } from '../../../src/encoding/quantities.ts';

test.each([0, 7, 999, 1000, 12_345, 100_000, 1_234_567, -999, -1000, 1234.5, 1e21])(
  'the number %d is written as in the USA',
  (value) => {
    expect(count(value)).toBe(value.toLocaleString('en-US'));
  },
);
