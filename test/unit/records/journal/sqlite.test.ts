import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import {
  openSqlite,
  sqliteCode,
  stateError,
  withoutExperimentalWarning,
} from '../../../../src/primitives/storage/sqlite.ts';
import { createPrivateFile } from '../../../../src/primitives/storage/write-file.ts';

import { folderOfTest } from '../../../support/runner/test-folders.ts';

describe('SQLite', () => {
  const openFile = async (readOnly = false) => {
    const path = join(folderOfTest(), 'a.db');
    createPrivateFile(path);
    return { path, database: openSqlite({ path, readOnly }) };
  };

  it('stores and returns every kind of value', async () => {
    const { database } = await openFile();
    database.exec('CREATE TABLE things (a, b, c, d)');
    const insert = database.prepare('INSERT INTO things VALUES (?, ?, ?, ?)');
    insert.run(1_795_310_461_467, 'ü', new Uint8Array([1, 2]), null);
    insert.run(2, '', new Uint8Array(), null);
    const select = database.prepare('SELECT * FROM things WHERE a > ? ORDER BY a DESC');
    const row = select.get(5) ?? {};
    expect({ ...row, c: [...(row.c as Uint8Array)] }).toEqual({ a: 1_795_310_461_467, b: 'ü', c: [1, 2], d: null });
    expect(select.get(1e14)).toBeUndefined();
    expect(select.all(0).map(({ b }) => b)).toEqual(['ü', '']);
    expect([...select.iterate(0)].map(({ b }) => b)).toEqual(['ü', '']);
    database.close();
  });

  it.each([
    [
      'SQLITE_CONSTRAINT',
      (exec: (sql: string) => void) => exec('CREATE TABLE t (a PRIMARY KEY); INSERT INTO t VALUES (1), (1)'),
    ],
    ['SQLITE_ERROR', (exec: (sql: string) => void) => exec('SELECT * FROM nothing')],
    [
      'SQLITE_FULL',
      (exec: (sql: string) => void) =>
        exec('PRAGMA max_page_count = 2; CREATE TABLE t (a); INSERT INTO t VALUES (zeroblob(99999))'),
    ],
  ])('names the error %s', async (code, provoke) => {
    const { database } = await openFile();
    const error = thrownBy(() => provoke((sql) => database.exec(sql)));
    expect(sqliteCode(error)).toBe(code);
    database.close();
  });

  it('cannot write if it was opened for reading', async () => {
    const { database } = await openFile(true);
    expect(sqliteCode(thrownBy(() => database.exec('CREATE TABLE t (a)')))).toBe('SQLITE_READONLY');
    database.close();
  });

  it('does not wait for a lock, and names it', async () => {
    const { path, database } = await openFile();
    database.exec('BEGIN EXCLUSIVE');
    const second = openSqlite({ path });
    expect(sqliteCode(thrownBy(() => second.exec('BEGIN EXCLUSIVE')))).toBe('SQLITE_BUSY');
    second.close();
    database.close();
  });

  it('names a file that is not a database', async () => {
    const path = join(folderOfTest(), 'a.db');
    await writeFile(path, 'not a database\n'.repeat(100));
    const database = openSqlite({ path });
    expect(sqliteCode(thrownBy(() => database.exec('SELECT * FROM sqlite_schema')))).toBe('SQLITE_NOTADB');
    database.close();
  });
});

describe('loading SQLite', () => {
  it('hides the warning that SQLite is experimental, and no other warning', async () => {
    const heard: string[] = [];
    const listen = (warning: Error): void => void heard.push(warning.message);
    process.on('warning', listen);
    const { emitWarning } = process;
    const given = withoutExperimentalWarning(() => {
      process.emitWarning('SQLite is an experimental feature and might change at any time', 'ExperimentalWarning');
      process.emitWarning('another feature is experimental', 'ExperimentalWarning');
      process.emitWarning('SQLite is old', 'DeprecationWarning');
      return 7;
    });
    await new Promise((resolve) => setImmediate(resolve));
    process.off('warning', listen);
    expect(given).toBe(7);
    expect(heard).toEqual(['another feature is experimental', 'SQLite is old']);
    expect(process.emitWarning).toBe(emitWarning);
  });
});

describe('the translation of SQLite errors', () => {
  const native = (errcode: number) => Object.assign(new Error('the reason'), { code: 'ERR_SQLITE_ERROR', errcode });
  const failure = { what: 'It could not be written', consequence: 'Something may be lost.', dir: '/' };

  it.each([
    [13, 'disk-full'],
    [778, 'state-unwritable'],
    [1032, 'state-unwritable'],
    [14, 'state-unwritable'],
    [5, 'state-unwritable'],
    [779, 'journal-damaged'],
    [26, 'journal-damaged'],
  ])('turns the result code %i into %s', (code, expected) => {
    const error = stateError(native(code), failure);
    expect(error).toMatchObject({
      code: expected,
      message: 'It could not be written: the reason. Something may be lost.',
    });
  });

  it('reads the numeric codes of Node', () => {
    expect(sqliteCode(Object.assign(new Error(), { code: 'ERR_SQLITE_ERROR', errcode: 778 }))).toBe('SQLITE_IOERR');
    expect(sqliteCode(Object.assign(new Error(), { code: 'ERR_SQLITE_ERROR', errcode: 13 }))).toBe('SQLITE_FULL');
  });

  it.each([
    ['a mistake in a statement', native(1)],
    ['an error of the file system', Object.assign(new Error('full'), { code: 'ENOSPC' })],
    ['an error of keyferry', new KeyferryError('run-held', 'held')],
    ['a value that is not an error', 'text'],
  ])('leaves %s unchanged', (_, error) => {
    expect(stateError(error, failure)).toBe(error);
  });
});

function thrownBy(act: () => void): unknown {
  try {
    act();
  } catch (error) {
    return error;
  }
  throw new Error('nothing was thrown');
}
