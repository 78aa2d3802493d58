import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Locator } from '../../../../src/primitives/keys/key-record.ts';
import {
  arrivalsColumn,
  type Column,
  markColumn,
  outcomesColumn,
  plainColumn,
} from '../../../../src/records/ledger/fact-columns.ts';
import type { Witness } from '../../../../src/records/ledger/facts.ts';

const key: Locator = { serial: 'S1', class: 'secret', type: 'aes', id: '0a', label: '61', fingerprint: null };
const witness = (run: string): Witness => ({ run, salt: run, devices: [], differs: [], isWeak: false });
const dated = { by: fc.constantFrom(witness('01'), witness('02')), at: fc.constantFrom(0, 1000, 1.8e12) };

/** Most values are the usual one, so that facts often differ in a single field. */
const mostly = <const Value>(usual: Value, ...others: Value[]): fc.Arbitrary<Value> =>
  fc.oneof({ arbitrary: fc.constant(usual), weight: 8 }, fc.constantFrom(...others));

const usual = { method: 'digest', value: 'aa' };
const others = [
  { ...usual, method: 'mac' },
  { ...usual, value: 'bb' },
  { ...usual, sample: 'cc' },
];
const locator = fc.record({
  serial: fc.constantFrom('T1', 'T2'),
  class: mostly('secret', 'private'),
  type: mostly('aes', 'des3'),
  id: mostly('0a', '0b'),
  label: mostly('61', '62'),
  fingerprint: mostly<object | null>(usual, null, ...others),
  uniqueId: mostly(undefined, 'ff'),
});
const arrival = fc.record({
  ...dated,
  kind: mostly('copy', 'successor'),
  locator,
  source: mostly<object | null>(usual, null, ...others),
  isCompared: fc.boolean(),
  state: mostly('holds', 'lost'),
});
const outcome = fc.record({ ...dated, item: fc.string(), state: mostly('done', 'open'), reason: mostly(null, 'why') });
const mark = fc.record({ ...dated, fingerprint: mostly<object>(usual, ...others) });
const statement = fc.record(
  { ...dated, text: mostly('no', null), migration: mostly('a', 'b') },
  { requiredKeys: ['by', 'at'] },
);
const orNone = (fact: fc.Arbitrary<object>) => fc.option(fact, { nil: undefined });

test.each<[string, () => Column<unknown>, fc.Arbitrary<unknown>, unknown]>([
  ['arrivals', arrivalsColumn, fc.array(arrival, { maxLength: 3 }), []],
  ['outcomes', outcomesColumn, fc.array(outcome, { maxLength: 3 }), []],
  ['marks', markColumn, orNone(mark), undefined],
  ['other facts', plainColumn, orNone(statement), undefined],
])('a column of %s returns what each row got last', (_, newColumn, values, empty) => {
  const rows = [0, 1, 2, 5000];
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.constantFrom(...rows), values)), (writes) => {
      const column = newColumn();
      for (const [row, value] of writes) column.set(row, key, value);
      const last = new Map(writes);
      expect(rows.map((row) => column.get(row, key))).toEqual(rows.map((row) => last.get(row) ?? empty));
    }),
  );
});
