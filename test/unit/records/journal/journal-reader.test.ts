import { expect, it } from 'vitest';
import type { SqliteDatabase, SqliteStatement } from '../../../../src/primitives/storage/sqlite.ts';
import { readEntries } from '../../../../src/records/journal/sqlite/journal-reader.ts';

it('prepares one statement for the entries of all items', () => {
  let prepared = 0;
  const statement: Pick<SqliteStatement, 'all'> = { all: () => [] };
  const database = {
    prepare: () => {
      prepared += 1;
      return statement;
    },
  } as unknown as SqliteDatabase;
  for (let item = 0; item < 50; item += 1)
    expect([...readEntries({ database, run: 'r', dir: '/' }, { kinds: ['outcome'], item })]).toEqual([]);
  expect(prepared).toBe(1);
});
