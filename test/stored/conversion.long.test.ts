import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { openSqlite } from '../../src/primitives/storage/sqlite.ts';
import { startCli } from '../support/cli/built-cli.ts';
import { openSample } from '../support/repository/stored-sample.ts';

test('a process does not convert a simulated device while another one does, and says so after ten seconds', async () => {
  const { dir } = await openSample('b476b39f/finished');
  const state = join(dir, 'simulated/classic');
  const lock = openSqlite({ path: join(state, 'conversion.lock') });
  lock.exec('BEGIN EXCLUSIVE');
  const before = await readdir(state);
  const { code, stderr } = await startCli(['keys', 'classic'], { cwd: dir }).result;
  expect({ code, stderr }).toEqual({ code: 7, stderr: expect.stringContaining(`Another process uses ${state}`) });
  expect(await readdir(state)).toEqual(before);

  lock.close();
  const { stdout } = await startCli(['keys', 'classic'], { cwd: dir }).result;
  expect(stdout).toContain('payments-0003');
});
