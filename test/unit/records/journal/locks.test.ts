import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { lockRun } from '../../../../src/records/journal/run-lock.ts';
import { refreshRun } from '../../../../src/records/journal/run-store.ts';
import { A_RUN } from '../../../support/journal/journal-fixtures.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

describe('the lock of a run', () => {
  it('is refused while another owner has it, and names the owner', async () => {
    const dir = folderOfTest();
    expect(await refreshRun(dir, 'a-run')).toBe(false);
    const lock = await lockRun(dir, A_RUN);
    expect(await refreshRun(dir, 'a-run')).toBe(true);
    await expect(lockRun(dir, A_RUN)).rejects.toMatchObject({
      code: 'run-held',
      message: expect.stringMatching(new RegExp(`^Process ${process.pid} on .* owns the run in ${dir} since 2`)),
    });
    lock.release();
    expect(await refreshRun(dir, 'a-run')).toBe(false);
    (await lockRun(dir, A_RUN)).release();
  });

  it('goes to only one of many who ask at the same time', async () => {
    const dir = folderOfTest();
    const results = await Promise.allSettled(Array.from({ length: 10 }, () => lockRun(dir, A_RUN)));
    const locks = results.filter((result) => result.status === 'fulfilled');
    expect(locks).toHaveLength(1);
    for (const { value } of locks) value.release();
  });

  it('is refused if the folder does not exist', async () => {
    const dir = join(folderOfTest(), 'missing');
    await expect(lockRun(dir, A_RUN)).rejects.toMatchObject({ code: 'state-unwritable' });
  });
});
