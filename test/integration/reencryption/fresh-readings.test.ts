/** Plans share their readings of manifests and files. Whatever changes a file or clears a key must read them again. */

import { rmSync, statSync, symlinkSync, utimesSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, test } from 'vitest';
import { readManifest } from '../../../src/adapters/files/manifest.ts';
import { openSession } from '../../../src/index.ts';
import { KeptHistory } from '../../../src/operations/project/kept-history.ts';
import { ledgerIn } from '../../../src/operations/project/read-ledger.ts';
import { FileNames } from '../../../src/primitives/storage/file-names.ts';
import { editFile, encryptFile, MANIFEST, readFile, withListedFiles } from '../../support/files/listed-data.ts';
import { MigrationFixture } from '../../support/migration/migration-fixture.ts';

test('the cut-over keeps a file that is written after its plan, with the same size and time', async () => {
  const fixture = await withListedFiles();
  const at = (name: string): string => join(fixture.dir, name);
  utimesSync(at('data/a.bin'), 1, 1);
  await fixture.migrate(4, '--allow-plaintext');
  let written: Buffer | undefined;
  const confirm = async (): Promise<boolean> => {
    encryptFile(fixture, 'a.bin');
    utimesSync(at('data/a.bin'), 1, 1);
    written = readFile(fixture, 'data/a.bin');
    return true;
  };
  const session = await openSession({ devices: at('devices.yaml'), home: at('.keyferry') });
  const { state } = await session.migrate(at('migration.yaml'), { cutOver: true, confirm });
  expect(state).not.toBe('done');
  expect(readFile(fixture, 'data/a.bin')).toEqual(written);
  expect(statSync(at('data/a.bin.reencrypted')).isFile()).toBe(true);
  await fixture.json(5, 'check');
});

test('the ledger follows a listed link again before each guarded step', async () => {
  const fixture = await withListedFiles();
  const link = join(fixture.dir, 'data/current');
  symlinkSync('a.bin', link);
  editFile(fixture, MANIFEST, 'a.bin', 'current');
  const ledger = await ledgerIn(join(fixture.dir, '.keyferry'));
  const listed = (): string => basename(ledger.migrations[0]?.manifest?.pathOf({ written: 'current' }) ?? '');
  expect(listed()).toBe('a.bin');
  rmSync(link);
  symlinkSync('b.bin', link);
  await ledger.project.refresh();
  expect(listed()).toBe('b.bin');
});

test('a manifest has other rows after an edit, and after a file has got the name of a comment', () => {
  const fixture = new MigrationFixture();
  const paths = () => readManifest(join(fixture.dir, 'list.csv')).rows.map(({ values }) => values.path);
  for (const name of ['a', 'b']) {
    fixture.write('list.csv', `path,key\n${name},old\n`);
    expect(paths()).toEqual([name]);
  }
  fixture.write('list.csv', 'path,key\n# 1,old\n');
  expect(paths()).toEqual([]);
  fixture.write('# 1', '');
  expect(paths()).toEqual(['# 1']);
});

test('a command keeps its ledger only until somebody writes a run, a record or a list', async () => {
  const fixture = await withListedFiles();
  const history = new KeptHistory();
  const read = () => ledgerIn(join(fixture.dir, '.keyferry'), { history });
  const changes = [
    () => fixture.json(5, 'check'),
    () => editFile(fixture, MANIFEST, /^b.*\n/m, ''),
    () => fixture.json(0, 'run', 'replace-keys', '-i', 'prefix=archive-', '--yes'),
  ];
  for (const change of changes) {
    const ledger = await read();
    expect((await read()) === ledger).toBe(true);
    await change();
    expect((await read()) === ledger).toBe(false);
  }
});

test('links are followed also in a folder that is listed because it has many files', () => {
  const fixture = new MigrationFixture();
  symlinkSync('.', join(fixture.dir, 'here'));
  symlinkSync('admin1.pem', join(fixture.dir, 'link'));
  const names = new FileNames();
  for (let visit = 0; visit < 150; visit += 1)
    for (const name of ['admin1.pem', 'link'])
      expect(names.realPath(join(fixture.dir, 'here', name))).toBe(join(fixture.dir, 'admin1.pem'));
});
