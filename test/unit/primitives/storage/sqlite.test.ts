/** Tests how databases are opened on a disk that cannot be written. */
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openSqlite, opensFileAddresses } from '../../../../src/primitives/storage/sqlite.ts';

test('a database in WAL mode is read from a read-only folder without new files', () => {
  const dir = mkdtempSync(join(tmpdir(), 'keyferry sqlite-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const path = join(dir, 'a?b#c.db');
  writeFileSync(path, '');
  const writing = openSqlite({ path });
  writing.exec('PRAGMA journal_mode = WAL; CREATE TABLE t (n INTEGER); INSERT INTO t VALUES (7)');
  writing.close();
  const reading = openSqlite({ path, readOnly: true, canWrite: () => false });
  expect(reading.prepare('SELECT n FROM t').get()).toMatchObject({ n: 7 });
  expect(readdirSync(dir)).toEqual(['a?b#c.db']);
  reading.close();
});

test('every connection asks macOS for a full sync', () => {
  const database = openSqlite({ path: ':memory:' });
  expect(database.prepare('PRAGMA fullfsync').get()).toMatchObject({ fullfsync: 1 });
  database.close();
});

test('the SQLite of Node.js counts only in the versions that open file: addresses', () => {
  const versions = ['20.19.0', '22.13.0', '22.14.0', '22.15.0', '23.9.0', '23.10.0', '24.0.0'];
  expect(versions.filter(opensFileAddresses)).toEqual(['22.15.0', '23.10.0', '24.0.0']);
});
