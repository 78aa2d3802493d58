/** Tests the lock that keeps two runs from working on the same file. */
import { execFileSync } from 'node:child_process';
import { linkSync, readdirSync, writeFileSync } from 'node:fs';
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

function isLockedForOthers(path: string): boolean {
  const module = new URL('../../../../dist/primitives/storage/lock.js', import.meta.url);
  const program = `import("${module}").then(({ tryLock }) => process.stdout.write(String(tryLock(process.argv[1]))))`;
  return String(execFileSync(process.execPath, ['-e', program, `${path}.reencrypted.keyferry-lock`])) === 'null';
}

it('a file that shares a lock stays locked for other processes after the first file is finished', async () => {
  const { dir, path } = aFile();
  const other = join(dir, 'b');
  let second: Promise<readonly boolean[]> | undefined;
  const first: Promise<void> = withFileLock(path, RUNNING, async () => {
    second = withFileLock(other, RUNNING, () => first.then(() => [path, other].map(isLockedForOthers)));
  });
  await first;
  expect(await second).toEqual([false, true]);
});

it('the linked locks of a killed run hold up no file', async () => {
  const { dir, path } = aFile();
  writeFileSync(`${path}.reencrypted.keyferry-lock`, '');
  linkSync(`${path}.reencrypted.keyferry-lock`, join(dir, 'b.reencrypted.keyferry-lock'));
  await Promise.all(['a', 'b', 'c'].map((name) => withFileLock(join(dir, name), RUNNING, async () => name)));
  expect(readdirSync(dir)).toEqual([]);
});
