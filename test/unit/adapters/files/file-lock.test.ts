/** Tests the lock that keeps two runs from working on the same file. */
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { withFileLock, withoutFileLock } from '../../../../src/adapters/files/file-lock.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

const RUNNING = { requireRunning: () => undefined };

function aFile(): { readonly dir: string; readonly path: string } {
  const dir = folderOfTest();
  return { dir, path: join(dir, 'a') };
}

it('only one run at a time works on a file, and no lock remains', async () => {
  const { dir, path } = aFile();
  // A killed run has left its lock.
  writeFileSync(`${path}.reencrypted.keyferry-lock`, '');
  let working = 0;
  const work = async (): Promise<number> => {
    working += 1;
    const now = working;
    await new Promise((resolve) => setImmediate(resolve));
    working -= 1;
    return now;
  };
  const runs = Array.from({ length: 8 }, () => withFileLock(path, RUNNING, work));
  expect(await Promise.all(runs)).toEqual(Array(8).fill(1));
  expect(await withoutFileLock(path, RUNNING, work)).toBe(1);
  expect(readdirSync(dir)).toEqual([]);
});

it('a run that waits for a file can be interrupted, and an error of the work is passed on', async () => {
  const { path } = aFile();
  const stopped = new Error('the run has to stop');
  const stopping = {
    requireRunning: () => {
      throw stopped;
    },
  };
  await withFileLock(path, RUNNING, async () => {
    await expect(withFileLock(path, stopping, async () => 'never')).rejects.toBe(stopped);
  });
  const failure = new Error('of the work');
  await expect(withFileLock(path, RUNNING, () => Promise.reject(failure))).rejects.toBe(failure);
});
