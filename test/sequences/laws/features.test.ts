/** Shows that the rows cover the table of features, and that the table covers migration.yaml. */
import { describe, expect, it } from 'vitest';
import { MIGRATION } from '../../../src/playbook/migration-file.ts';
import { coveringArray } from './covering-array.ts';
import { EXCUSED_FIELDS, FEATURE_OF_FIELD, FEATURES, isPossible, ROWS, type Row, SEED } from './features.ts';

const CELLS = Object.entries(FEATURES).flatMap(([name, values]) =>
  values.map((value) => ({ name: name as keyof Row, value })),
);

describe('the table of features', () => {
  it('has or excuses every field of migration.yaml', () => {
    const known = [...Object.keys(FEATURE_OF_FIELD), ...Object.keys(EXCUSED_FIELDS)];
    expect(known.sort()).toEqual(Object.keys(MIGRATION.fields).sort());
  });

  // The list is written by hand, so that a new constraint cannot take pairs away unnoticed.
  it('lets every pair of values meet in a row, except those that cannot exist', () => {
    const missing: string[] = [];
    for (const [index, first] of CELLS.entries())
      for (const second of CELLS.slice(index).filter(({ name }) => name !== first.name))
        if (!ROWS.some((row) => row[first.name] === first.value && row[second.name] === second.value))
          missing.push(`${first.name} ${first.value}, ${second.name} ${second.value}`);
    expect(missing).toEqual([
      'source pkcs11, working logged',
      'source cloudhsm, working unmodifiable',
      'source cloudhsm, working logged',
      'source cloudhsm, certificates stored',
      'source cloudhsm, certificates folder',
      'source cloudhsm, certificates two',
      'source yubihsm, working unmodifiable',
      'source yubihsm, certificates two',
      'source vault, working unmodifiable',
      'source vault, working logged',
      'source vault, certificates two',
      'source vault, data true',
      'target pkcs11, copies expiring',
      'target pkcs11, certificates folder',
      'target cloudhsm, copies expiring',
      'target cloudhsm, certificates stored',
      'target yubihsm, copies expiring',
      'target yubihsm, certificates folder',
      'target vault, copies expiring',
      'target vault, certificates folder',
      'target kms, copies exportable',
      'target kms, certificates stored',
      'kinds non-exportable, copies expiring',
      'kinds secret, certificates stored',
      'kinds secret, certificates folder',
      'kinds secret, certificates two',
      'working logged, certificates two',
      'copies expiring, certificates stored',
      'list false, waves true',
      'list false, newNames true',
      'approval false, plan signed',
      'approval true, plan saved',
    ]);
  });

  it('gives only possible rows, and the same rows for the same seed', () => {
    expect(ROWS.filter(isPossible)).toEqual(coveringArray(FEATURES, isPossible, SEED));
  });
});
