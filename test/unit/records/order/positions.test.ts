import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import {
  byRank,
  EARLIER_RELEASE,
  isMisdated,
  type Moment,
  outranks,
  positionIn,
  prevailing,
} from '../../../../src/records/order/moment.ts';
import { Positions } from '../../../../src/records/order/positions.ts';
import { setClock } from '../../../support/migration/set-clock.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const DAY = 86_400_000;

/** A command in this state directory reads these records, and writes one on a clock that is `days` ahead. */
function write(home: string, days: number, ...read: readonly Moment[]): Moment {
  setClock(days);
  const positions = new Positions(home);
  for (const moment of read) positions.noteRecord(moment);
  return positions.next();
}

test.each([-365, 0, 365])('a record outranks what its writer had read on a clock %i days ahead', (days) => {
  const [here, there] = [temporaryFolder(), temporaryFolder()];
  const first = write(here, days);
  const endOfRun = { ...first, at: first.at + DAY };
  for (const home of [here, there]) {
    const second = write(home, 0, endOfRun);
    expect([outranks(second, endOfRun), outranks(endOfRun, second)]).toEqual([true, false]);
    expect(outranks(write(here, -1, second), first)).toBe(true);
  }
});

test('a record does not outrank what another writer has added to a run since', () => {
  const run = write(temporaryFolder(), 0);
  const check = write(temporaryFolder(), 2, { ...run, at: run.at + 1000 });
  expect([1000, 1001].map((ms) => outranks(check, { ...run, at: run.at + ms }))).toEqual([true, false]);
});

test('a copied folder is another writer, and the fact that keeps the key wins between the two', () => {
  const [home, copy] = [temporaryFolder(), join(temporaryFolder(), 'copy')];
  const common = write(home, 0);
  cpSync(home, copy, { recursive: true });
  const [lost, holds] = [
    { ...write(home, 1, common), keepsKey: true },
    { ...write(copy, 2, common), keepsKey: false },
  ];
  const keepsKey = (fact: typeof lost): boolean => fact.keepsKey;
  expect([prevailing(lost, holds, keepsKey), prevailing(holds, lost, keepsKey)]).toEqual([lost, lost]);
  const later = { ...write(copy, 0, lost, holds), keepsKey: false };
  expect(prevailing(lost, later, keepsKey)).toBe(later);
});

test('the records of earlier releases come first, in the order of their dates', () => {
  const earlier = (days: number): Moment => ({ at: Date.now() + days * DAY, position: positionIn(undefined) });
  const [past, future] = [earlier(-1), earlier(365)];
  const present = write(temporaryFolder(), 0);
  expect([present, future, past].sort(byRank)).toEqual([past, future, present]);
  expect(outranks(present, future)).toBe(true);
});

test.each([null, 'first', { writer: 'a', rank: 1e300, at: 0, read: {} }, { writer: 'a', rank: 1, at: 0 }])(
  'the stored position %j is none',
  (value) => expect(positionIn(value)).toBe(EARLIER_RELEASE),
);

test('a date is wrong in the future, and before an earlier record whose date has come', () => {
  const [home, today] = [temporaryFolder(), Date.now()];
  const step = write(home, 0, write(home, 10, write(home, 365)));
  expect([-1, 1, 9, 11].map((days) => isMisdated(step, today + days * DAY))).toEqual([true, false, false, true]);
});
