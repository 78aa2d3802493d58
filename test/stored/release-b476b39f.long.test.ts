import { readdir, readFile, rename, stat, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { startCli } from '../support/cli/built-cli.ts';
import { openSample, type StoredSample } from '../support/repository/stored-sample.ts';

const open = (name: string): Promise<StoredSample> => openSample(`b476b39f/${name}`);

describe('simulated devices of release b476b39f', () => {
  test('have the keys of a finished run', async () => {
    const finished = await open('finished');
    await finished.expect(/payments-0001.*payments-0003/s, 'keys', 'cluster');
    await finished.expect(/^3 keys/m, 'verify');
  });

  test('let an interrupted run continue', async () => {
    const interrupted = await open('interrupted');
    await interrupted.expect(/4 migrated/, 'resume');
    await interrupted.expect(/^4 keys/m, 'verify');
  });

  test.each([
    ['YubiHSM', 'yubihsm', 'token', /y-0001.*y-0002/s],
    ['AWS KMS', 'kms', 'account', /payments-0001/],
    ['cluster with users', 'cluster', 'owner', /split/],
  ])('have their keys: %s', async (_kind, sample, device, keys) => {
    await (await open(sample)).expect(keys, 'keys', device);
  });
});

describe('the conversion of a simulated device', () => {
  const KEYS = /payments-0001.*payments-0003/s;

  async function aDevice(): Promise<StoredSample & { readonly state: string; readonly log: string }> {
    const sample = await open('finished');
    const state = join(sample.dir, 'simulated/classic');
    const [log = ''] = (await readdir(state)).filter((name) => name.endsWith('.log'));
    return { ...sample, state, log: join(state, log) };
  }

  test('keeps the old file, and no README advises to delete it', async () => {
    const { state, log, expect: says } = await aDevice();
    const before = await readFile(log);
    await says(KEYS, 'keys', 'classic');
    expect(await readFile(`${log}.converted`)).toEqual(before);
    expect(await readdir(state)).not.toContain(basename(log));
    expect(await readFile(join(state, 'README'), 'utf8')).not.toMatch(/delete/i);
  });

  test('begins again if a process was killed before the new file had its name', async () => {
    const { log, expect: says } = await aDevice();
    for (const suffix of ['', '-wal', '-journal'])
      await writeFile(log.replace('.log', `.db.partial${suffix}`), 'half a file');
    await says(KEYS, 'keys', 'classic');
  });

  test('does not happen again if a process was killed before it renamed the old file', async () => {
    const { log, expect: says, run } = await aDevice();
    await run('simulator', 'fill', 'classic', '--count', '1', '--prefix', 'later-');
    await rename(`${log}.converted`, log);
    await says(/later-/, 'keys', 'classic');
    await stat(`${log}.converted`);
  });

  test('happens once if several processes open the device', async () => {
    const { dir, state } = await aDevice();
    const results = await Promise.all([1, 2, 3].map(() => startCli(['keys', 'classic'], { cwd: dir }).result));
    for (const { code, stdout } of results)
      expect({ code, stdout }).toEqual({ code: 0, stdout: expect.stringMatching(KEYS) });
    expect((await readdir(state)).filter((name) => name.includes('partial'))).toEqual([]);
  });

  test('is refused if the old release has used the folder again', async () => {
    const { log, run, expect: says } = await aDevice();
    await says(KEYS, 'keys', 'classic');
    await writeFile(log, '');
    const { code, stderr } = await run('keys', 'classic');
    expect({ code, stderr }).toEqual({ code: 8, stderr: expect.stringContaining(`Move ${log} to another folder`) });
  });

  test('changes nothing if the old file is damaged', async () => {
    const { state, log, run } = await aDevice();
    const content = await readFile(log);
    content.fill(0xff, 600, 700);
    await writeFile(log, content);
    const { code, stderr } = await run('keys', 'classic');
    expect({ code, stderr }).toEqual({ code: 8, stderr: expect.stringContaining(`${log} is damaged`) });
    expect(await readFile(log)).toEqual(content);
    expect((await readdir(state)).filter((name) => /\.db/.test(name))).toEqual([]);
  });
});
