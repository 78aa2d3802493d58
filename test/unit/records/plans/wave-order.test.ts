import { expect, test } from 'vitest';
import { inWaveOrder } from '../../../../src/records/plans/wave-order.ts';

test.each([
  ['2,1,pilot', 'pilot,1,2'],
  ['rest,10,wave 9,Pilot,hr', 'Pilot,wave 9,10,rest,hr'],
  ['1,pilot-2,pilots,pilot-1', 'pilot-1,pilot-2,1,pilots'],
  ['2027-10,2028-01,2027-9', '2027-9,2027-10,2028-01'],
  ['1b,2,1a', '1a,1b,2'],
])('the waves %s are due in the order %s', (given, due) => {
  expect(inWaveOrder(given.split(',')).join(',')).toBe(due);
});
