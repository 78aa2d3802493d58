/** The plan and the check each read a listed file once. This file replaces functions of node:fs, so it runs alone. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { basename } from 'node:path';
import { expect, test } from 'vitest';
import { withListedFiles } from '../../support/files/listed-data.ts';

async function readingsDuring(work: () => Promise<unknown>) {
  const { readFileSync } = fs;
  const names: string[] = [];
  fs.readFileSync = ((...[path, options]: Parameters<typeof readFileSync>) => {
    names.push(basename(String(path)));
    return readFileSync(path, options);
  }) as typeof readFileSync;
  syncBuiltinESMExports();
  await work().finally(() => {
    fs.readFileSync = readFileSync;
    syncBuiltinESMExports();
  });
  const count = (name: string) => names.filter((each) => each === name).length;
  return { record: count('a.bin.reencrypted.json'), file: count('a.bin') };
}

test('each phase reads a record and its file once, and the run reads both again', async () => {
  const fixture = await withListedFiles();
  await fixture.migrate(4, '--allow-plaintext');
  expect
    .soft(await readingsDuring(() => fixture.migrate(0, '--cut-over', '--dry-run')))
    .toEqual({ record: 1, file: 1 });
  // The run reads the record to find its devices, under the lock of the file, and for the new manifest.
  expect.soft(await readingsDuring(() => fixture.migrate(0, '--cut-over'))).toEqual({ record: 5, file: 5 });
  expect.soft(await readingsDuring(() => fixture.json(0, 'check'))).toEqual({ record: 1, file: 1 });
  expect.soft(await readingsDuring(() => fixture.migrate(0))).toEqual({ record: 2, file: 2 });
});
