import { once } from 'node:events';
import { mkdirSync, readdirSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { beforeEach, describe, expect, test } from 'vitest';
import { isLocked, lockForRun, lockOwner, withLock } from '../../../../src/primitives/storage/lock.ts';
import { startJournalProcess } from '../../../support/journal/journal-processes.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

let dir: string;
let path: string;

beforeEach(async () => {
  dir = folderOfTest();
  path = join(dir, 'lock.db');
});

const request = (waitMs: number) => ({ path, waitMs, purpose: 'a test' });

describe('withLock', () => {
  test('runs one task at a time', async () => {
    let inside = 0;
    let most = 0;
    await Promise.all(
      Array.from({ length: 8 }, () =>
        withLock(request(600_000), async () => {
          inside += 1;
          most = Math.max(most, inside);
          await sleep(5);
          inside -= 1;
        }),
      ),
    );
    expect(most).toBe(1);
    expect(isLocked(path)).toBe(false);
  });

  test('releases the lock when the work fails', async () => {
    await expect(withLock(request(0), () => Promise.reject(new Error('no')))).rejects.toThrow('no');
    expect(await withLock(request(0), async () => 'yes')).toBe('yes');
  });

  test('gives up after its time, and the owner keeps the lock', async () => {
    await withLock(request(0), async () => {
      await expect(withLock(request(60), async () => 'no')).rejects.toMatchObject({
        code: 'device-busy',
        message:
          'keyferry has waited more than 0.06 s for a test, because this computer is very busy or another keyferry process is stuck',
      });
      expect(isLocked(path)).toBe(true);
    });
    expect(isLocked(path)).toBe(false);
  });
});

describe('a lock', () => {
  test('counts as free if its file disappears while somebody looks at it', async () => {
    const blink = `const { rmSync, writeFileSync } = require('node:fs');
      const { dir, isOver } = require('node:worker_threads').workerData;
      for (let n = 0; isOver[0] === 0; n += 1) { writeFileSync(dir + '/' + n, ''); rmSync(dir + '/' + n); }`;
    const isOver = new Uint8Array(new SharedArrayBuffer(1));
    const worker = new Worker(blink, { eval: true, workerData: { dir, isOver } });
    await once(worker, 'online');
    const looks = Array.from({ length: 3_000 }, () => readdirSync(dir).map((name) => isLocked(join(dir, name)))).flat();
    isOver[0] = 1;
    await once(worker, 'exit');
    expect(looks).not.toContain(true);
  });

  test('is not lost when its owner refers to it no longer and memory is collected', async () => {
    const owner = startJournalProcess('forget', dir);
    expect(await owner.line(1)).toBe('collected');
    expect(isLocked(path)).toBe(true);
    owner.signal('SIGKILL');
    await owner.ended();
    expect(isLocked(path)).toBe(false);
  });

  test('cannot be taken twice through another name of the file', async () => {
    const link = join(folderOfTest(), 'link');
    symlinkSync(dir, link);
    const lock = await lockForRun(path, 'a-run');
    // The refused attempt must not cost the owner its lock (POSIX drops locks when any descriptor is closed).
    for (const _ of [1, 2]) expect(await lockForRun(join(link, 'lock.db'), 'another')).toBeNull();
    lock?.release();
    lock?.release();
  });

  test.each(['', 'x', '{"pid":1,"started":"1"}', 'not a database\n'.repeat(1000), '\0'.repeat(8192)])(
    'is given where its file is damaged or of an older version, to one process only (%#)',
    async (text) => {
      writeFileSync(path, text);
      expect(isLocked(path)).toBe(false);
      const owner = startJournalProcess('hold', dir);
      expect(await owner.line(1)).toBe('ready');
      // SQLite does not read a locked file, so damage while the lock is held changes nothing.
      writeFileSync(path, text);
      expect(await lockForRun(path, 'a-run')).toBeNull();
      expect(isLocked(path)).toBe(true);
      owner.signal('SIGKILL');
      await owner.ended();
      expect(isLocked(path)).toBe(false);
      expect(await withLock(request(0), async () => 'mine')).toBe('mine');
    },
  );

  test('is refused if the folder is missing or the file cannot be created', async () => {
    const missing = lockForRun(join(dir, 'missing', 'lock.db'), 'a-run');
    await expect(missing).rejects.toMatchObject({ code: 'state-unwritable' });
    mkdirSync(path);
    for (const _ of [1, 2]) await expect(lockForRun(path, 'a-run')).rejects.toMatchObject({ code: 'state-unwritable' });
  });
});

describe('the lock of a run', () => {
  test('names its owner in a private file until its release', async () => {
    const lock = await lockForRun(path, 'a-run');
    expect(await lockOwner(path)).toMatchObject({ pid: process.pid, run: 'a-run' });
    for (const file of readdirSync(dir)) expect(statSync(join(dir, file)).mode & 0o777).toBe(0o600);
    expect(await lockForRun(path, 'another')).toBeNull();
    lock?.release();
    expect(readdirSync(dir)).toEqual(['lock.db']);
    const next = await lockForRun(path, 'next');
    lock?.release();
    expect(await lockOwner(path)).toMatchObject({ run: 'next' });
    next?.release();
  });

  test.each(['', '{"pid":', '[]', 'null', '{"pid":"x","host":1}'])(
    'does not depend on the text that names the owner (%j)',
    async (text) => {
      writeFileSync(`${path}.owner`, text);
      const lock = await lockForRun(path, 'a-run');
      writeFileSync(`${path}.owner`, text);
      expect(await lockForRun(path, 'another')).toBeNull();
      expect(await lockOwner(path)).toBeNull();
      lock?.release();
    },
  );

  test('does not name an earlier owner that was killed', async () => {
    const killed = startJournalProcess('hold', dir);
    await killed.line(1);
    expect(await lockOwner(path)).toMatchObject({ pid: killed.pid });
    killed.signal('SIGKILL');
    await killed.ended();
    expect(await lockOwner(path)).toBeNull();
  });
});
