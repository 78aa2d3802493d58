import { describe, expect, test } from 'vitest';
import { type DeviceKeys, deviations, repeatedArrivals } from '../../../../src/operations/rehearsal/end-state.ts';
import type { KeyRecord } from '../../../../src/primitives/keys/key-record.ts';
import { aRecord } from '../../../support/journal/report-journal.ts';

/** A key whose bytes are `value`. */
function key(label: string, value: string, changes: Partial<KeyRecord> = {}): KeyRecord {
  const record = aRecord(label, changes);
  const fingerprint = { method: 'encrypt-ecb', value } as const;
  return { ...record, locator: { ...record.locator, id: record.id, fingerprint } };
}

const on = (source: readonly KeyRecord[], target: readonly KeyRecord[]): DeviceKeys =>
  new Map([
    ['old', source],
    ['new', target],
  ]);

const [one, two] = [key('one', 'a', { id: '01' }), key('two', 'b', { id: '02' })];
const before = on([one, two], []);
const expected = on([one, two], [one, two]);

describe('a trial', () => {
  test('is right if every key is in its place, with generated keys and ids of its own', () => {
    const generated = (value: string, id: string): DeviceKeys =>
      on([one, two], [one, two, key('successor', value, { id })]);
    expect(deviations(before, generated('x', '77'), generated('y', '88'))).toEqual([]);
    expect(repeatedArrivals(before, expected)).toEqual([]);
  });

  test('has lost a key', () => {
    expect(deviations(before, expected, on([one, two], [one]))).toEqual([
      'the aes-256 secret key two on new is missing or has changed',
    ]);
  });

  test('has doubled a key, whatever the copy is called', () => {
    const after = on([one, two], [one, two, key('copy', 'a', { id: '99' })]);
    expect(repeatedArrivals(before, after)).toEqual(['one and copy on new are the same key']);
    expect(deviations(before, expected, after)).toEqual(['the aes-256 secret key copy on new is not expected there']);
  });

  test('has put another key in the place of the right one', () => {
    expect(deviations(before, expected, on([one, two], [one, key('two', 'z', { id: '02' })]))).toHaveLength(2);
  });

  test('has changed the source', () => {
    const changed = key('two', 'b', { id: '02', attributes: { extractable: false } });
    expect(deviations(before, expected, on([one, changed], [one, two]))).toEqual([
      'the aes-256 secret key two on old is not expected there',
      'the aes-256 secret key two on old is missing or has changed',
    ]);
  });
});
