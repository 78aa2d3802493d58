import { expect, onTestFinished, test, vi } from 'vitest';
import { count, time, timeInColumn } from '../../../../src/primitives/encoding/quantities.ts';

test.each([0, 7, 999, 1000, 12_345, 100_000, 1_234_567, -999, -1000, 1234.5, 1e21])(
  'the number %d is written as in the USA',
  (value) => {
    expect(count(value)).toBe(value.toLocaleString('en-US'));
  },
);

test('a time is shown in UTC, whatever the zone of the computer is', () => {
  vi.stubEnv('TZ', 'Asia/Tokyo');
  onTestFinished(() => {
    vi.unstubAllEnvs();
  });
  const at = Date.parse('2027-01-06T23:36:37.500Z');
  expect([time(at), timeInColumn(at)]).toEqual(['2027-01-06 23:36:37 UTC', '2027-01-06 23:36:37']);
});
