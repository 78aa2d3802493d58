/** Tests how a filter matches the cells of a list, and how it keeps other teams' keys out of sentences. */
import { expect, test } from 'vitest';
import { HiddenNames } from '../../../../src/operations/status/hidden-names.ts';
import { ViewFilter } from '../../../../src/operations/status/view-filter.ts';

const CELLS = ['Payments', ' payments', 'Web', 'Payments; HR', 'Payments, Web', 'Payments, Inc.', 'Bu\u0308ro', ''];
const ROWS = CELLS.map((owner) => ({ owner, wave: '' }));

test.each([
  ['PAYMENTS', ['Payments', ' payments', 'Payments; HR', 'Payments, Web']],
  ['hr', ['Payments; HR']],
  ['Payments,  Inc.', ['Payments, Inc.']],
  ['Payments; HR', ['Payments; HR']],
  ['Büro', ['Bu\u0308ro']],
  ['', ['']],
])('the owner "%s" selects the cells %j', (owner, cells) => {
  const filter = new ViewFilter({ owner }, ROWS);
  expect(ROWS.filter((row) => filter.shows(row)).map((row) => row.owner)).toEqual(cells);
});

test('a part of a name is no owner', () => {
  expect(() => new ViewFilter({ owner: 'Inc.' }, ROWS)).toThrow('No list of keys has "Inc."');
});

test.each([
  ['4 keys (web-1, web-2, pay.main, …) have changed.', '4 keys (…, pay.main, …) have changed.'],
  ['its name finds the copy of "pay" in web-1.csr', 'its name finds the copy of "…" in ….csr'],
  ['web-10 and shared-1 are fine', 'web-10 and shared-1 are fine'],
  ['data may still need 1 key', 'data may still need 1 key'],
  ['The check says about data: see (1)', 'The check says about …: see (…)'],
])('"%s" becomes "%s"', (text, masked) => {
  const hidden = new HiddenNames();
  hidden.add(['pay.main', 'shared-1'], false);
  hidden.add(['web-1', 'web-2', 'pay', 'data', '1', 'shared-1'], true);
  expect(hidden.text(text)).toBe(masked);
});
