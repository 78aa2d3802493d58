import { sign } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { openSqlite, userVersion } from '../../src/primitives/storage/sqlite.ts';
import { openSample, type StoredSample } from '../support/repository/stored-sample.ts';

const open = (name: string): Promise<StoredSample> => openSample(`c665038d/${name}`);

describe('what release c665038d stored', () => {
  test('a finished run can be read and verified, and its evidence is valid', async () => {
    const finished = await open('finished');
    await finished.expect(/"state":"done".*"migrated":3/, 'status', '--json');
    await finished.expect(/"label":"payments-0003","state":"migrated"/, 'report', '--format', 'json');
    await finished.expect(/payments-0003/, 'keys', 'cluster');
    await finished.expect(/^3 keys/m, 'verify');
    await finished.expect(/Valid/, 'evidence', 'verify', 'evidence', '--key', 'operator.pub');
  });

  test('a saved plan can be shown and run', async () => {
    const planned = await open('planned');
    await planned.expect(/payments-0001.*payments-0002/s, 'plan', 'show', 'friday.plan');
    await planned.expect(/2 migrated/, 'run', 'friday.plan', '--yes');
  });

  test('a run that was killed half-way can be resumed', async () => {
    const interrupted = await open('interrupted');
    await interrupted.expect(/"migrated":1\b/, 'status', '--json');
    await interrupted.expect(/4 migrated/, 'resume');
    await interrupted.expect(/^4 keys/m, 'verify');
    const [run = ''] = await readdir(join(interrupted.dir, '.keyferry/runs'));
    const journal = openSqlite({ path: join(interrupted.dir, '.keyferry/runs', run, 'journal.db'), readOnly: true });
    expect(userVersion(journal)).toBe(2);
    journal.close();
  });

  test('a simulated YubiHSM has its keys, and its backup can be restored', async () => {
    const yubihsm = await open('yubihsm');
    await yubihsm.expect(/y-0001.*y-0002/s, 'keys', 'token');
    const inputs = ['-i', 'files=backup/*.wrapped', '-i', 'wrap_key=file:wrap.key'];
    await yubihsm.expect(/2 migrated/, 'run', 'yubihsm-restore.yaml', ...inputs, '--yes');
    await yubihsm.expect(/y-0001.*y-0002/s, 'keys', 'spare');
  });

  test('a simulated AWS KMS has its key', async () => {
    const kms = await open('kms');
    await kms.expect(/payments-0001/, 'keys', 'account');
    await kms.expect(/"migrated":1\b/, 'status', '--json');
  });

  test('a simulated cluster has its users and keys', async () => {
    const cluster = await open('cluster');
    await cluster.expect(/split/, 'keys', 'owner');
    await cluster.expect(/"state":"done"/, 'status', '--json');
  });

  test('files that were re-encrypted can be put in place', async () => {
    const reencrypted = await open('reencrypted');
    await reencrypted.expect(/2 migrated|2 files/, 'run', 'commit-data', '-i', 'manifest=data/files.csv', '--yes');
    expect(existsSync(join(reencrypted.dir, 'data/files.csv.new'))).toBe(true);
  });
});

describe('a run of release c665038d that waits for approval', () => {
  afterEach(() => void vi.useRealTimers());

  /** Signs all requests that are open, and returns the names of the people who were asked. */
  async function approve(waiting: StoredSample): Promise<readonly string[]> {
    const [run = ''] = await readdir(join(waiting.dir, '.keyferry/runs'));
    await waiting.run('approval-request', '--out', 'sign');
    const names: string[] = [];
    for (const file of await readdir(join(waiting.dir, 'sign'))) {
      const name = /-(\w+)\.txt$/.exec(file)?.[1];
      if (name === undefined) continue;
      const key = await readFile(join(waiting.dir, `${name}.key`));
      const text = await readFile(join(waiting.dir, 'sign', file));
      await writeFile(join(waiting.dir, `${name}.sig`), sign('sha256', text, key), { mode: 0o600 });
      await waiting.expect(new RegExp(name), 'approve', run, '--as', name, '--signature', `${name}.sig`);
      names.push(name);
    }
    return names.sort();
  }

  test.each([
    ['needs only the missing signature while the request is valid', '2027-01-10', ['bob']],
    ['asks all people again after its end', '2027-02-01', ['alice', 'bob']],
  ])('%s', async (_case, now, asked) => {
    vi.useFakeTimers({ toFake: ['Date'], now: new Date(now) });
    const waiting = await open('waiting');
    expect(await approve(waiting)).toEqual(asked);
    await waiting.expect(/2 migrated/, 'resume');
  });
});
