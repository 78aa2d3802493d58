/** The plan and the check each read a listed file once. This file replaces functions of node:fs, so it runs alone. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { basename } from 'node:path';
import { expect, test, vi } from 'vitest';
import { OLD_KEY, withListedFiles } from '../../support/files/listed-data.ts';

async function readingsDuring(work: () => Promise<unknown>) {
  const spies = { record: vi.spyOn(fs, 'readFileSync'), file: vi.spyOn(fs, 'openSync') };
  syncBuiltinESMExports();
  try {
    await work();
    const count = (kind: keyof typeof spies, name: string) =>
      spies[kind].mock.calls.filter(([path]) => basename(String(path)) === name).length;
    return { record: count('record', 'a.bin.reencrypted.json'), file: count('file', 'a.bin') };
  } finally {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  }
}

test('each phase reads a record and its file once, and the run reads both again', async () => {
  const fixture = await withListedFiles();
  await fixture.migrate(4, '--allow-plaintext');
  const { stdout } = await fixture.keyferry('check', '--explain', OLD_KEY);
  expect(stdout).toContain('unconfirmed:');
  expect
    .soft(await readingsDuring(() => fixture.migrate(0, '--cut-over', '--dry-run')))
    .toEqual({ record: 1, file: 1 });
  // The run reads the record under the lock of the file, and for the new manifest. It also opens the file to copy
  // its rights, and compares it once more before it replaces it.
  expect.soft(await readingsDuring(() => fixture.migrate(0, '--cut-over'))).toEqual({ record: 4, file: 6 });
  expect.soft(await readingsDuring(() => fixture.json(0, 'check'))).toEqual({ record: 1, file: 1 });
  expect.soft(await readingsDuring(() => fixture.migrate(0))).toEqual({ record: 2, file: 2 });
});
