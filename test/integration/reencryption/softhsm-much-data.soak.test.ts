/**
 * Much data on SoftHSM, re-encrypted by runs that are killed again and again: many small files, and a large one.
 * Afterwards every file decrypts to its old content with the new key. Node and openssl check that, with keys that the
 * test knows.
 *
 * CI has this kind of test in softhsm-reencryption.long.test.ts.
 */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { seededRandom } from '../../../src/simulators/planned-faults.ts';
import { lastJson, startCli } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { runKilling } from '../../support/cli/killed-runs.ts';
import { DataFixture } from '../../support/files/data-fixture.ts';
import type { Algorithm } from '../../support/files/encrypted-files.ts';
import { sized, soakTest } from '../../support/runner/sizes.ts';

const ALGORITHMS: readonly Algorithm[] = ['aes-cbc', 'aes-gcm', 'des3-cbc'];
const FILES = sized(60, 1000);
/** Even the small size does not fit into the memory that a process may use. */
const LARGE_MIB = sized(256, 2048);
const MAX_MEGABYTES = 200;
let fixture: DataFixture;
const at = () => ({ cwd: fixture.dir, env: fixture.env });
const commit = (manifest: string) =>
  runCli(['run', 'commit-data.yaml', '-i', `manifest=${manifest}`, '--yes', '--json'], at());
const reencrypt = (manifest: string): readonly string[] => [
  'run',
  'reencrypt-data.yaml',
  '-i',
  `manifest=${manifest}`,
  '--yes',
  '--allow-plaintext',
];

beforeAll(() => {
  fixture = new DataFixture();
});
afterAll(() => rmSync(fixture.dir, { recursive: true, force: true }));

soakTest('no file is lost or half written if the run is killed again and again', async () => {
  const random = seededRandom(11);
  for (let index = 0; index < FILES; index += 1) {
    // From 1 KiB to 8 MiB. Most files are small.
    const size = Math.floor(2 ** (10 + 13 * random() ** 6));
    fixture.add(`file-${index}`, ALGORITHMS[index % 3] ?? 'aes-cbc', randomBytes(index === 0 ? 8 * 1024 ** 2 : size));
  }
  fixture.writeManifest('small.csv');
  const before = fixture.originals();
  const status = await runKilling({
    ...at(),
    run: reencrypt('small.csv'),
    concurrency: 4,
    kills: sized(3, 17),
    seed: 5,
  });
  expect(status).toMatchObject({ state: 'done', summary: { total: FILES, migrated: FILES } });
  expect(fixture.originals()).toEqual(before);
  expect(fixture.named('keyferry-part')).toEqual([]);
  const result = await commit('small.csv');
  expect(result.code, result.stderr).toBe(0);
  expect(fixture.wrongFiles('small.csv.new')).toEqual([]);
});

it('a large file needs at most 200 MB of memory in each process, and survives kills', async () => {
  fixture.clear();
  fixture.addLarge('large', LARGE_MIB * 1024 ** 2 + 5);
  fixture.writeManifest('large.csv');
  for (const kill of sized([1], [1, 2, 3])) {
    const signals = [
      { signal: 'SIGKILL', nth: 1, kind: 'intent', action: 'reencrypt', afterMs: sized(150, 1500) * kill },
    ] as const;
    const args = kill === 1 ? reencrypt('large.csv') : ['resume'];
    expect((await startCli([...args, '--json'], { ...at(), signals }).result).signal).toBe('SIGKILL');
  }
  const running = startCli(['resume', '--json'], at());
  const peaks = new Map<string, number>();
  let isOver = false;
  void running.result.finally(() => {
    isOver = true;
  });
  while (!isOver) {
    for (const [name, megabytes] of peakMemory(running.child.pid)) peaks.set(name, megabytes);
    await sleep(100);
  }
  const result = await running.result;
  expect(lastJson(result), result.stderr).toMatchObject({ state: 'done', summary: { total: 1, migrated: 1 } });
  // The main process and one device host for each token.
  expect(peaks.size).toBeGreaterThanOrEqual(3);
  for (const megabytes of peaks.values()) expect(megabytes).toBeLessThan(MAX_MEGABYTES);

  expect((await commit('large.csv')).code).toBe(0);
  const [, row = ''] = readFileSync(`${fixture.dir}/large.csv.new`, 'utf8').split('\n');
  const [iv] = /[0-9a-f]{32}/.exec(row) ?? [];
  const key = fixture.keys.get('aes')?.new.toString('hex');
  const command = `openssl enc -d -aes-256-cbc -K ${key} -iv ${iv} -in large | sha256sum`;
  expect(execFileSync('sh', ['-c', command], { cwd: fixture.dir, encoding: 'utf8' }).slice(0, 64)).toBe(
    fixture.digestOf('large'),
  );
});

/** The most memory that the process and each of its children have used so far, in megabytes (Linux only). */
function peakMemory(pid: number | undefined): readonly (readonly [string, number])[] {
  const family = readdirSync('/proc').filter((name) => /^\d+$/.test(name));
  return family.flatMap((name) => {
    try {
      const status = readFileSync(`/proc/${name}/status`, 'utf8');
      const [, parent] = /^PPid:\s+(\d+)/m.exec(status) ?? [];
      const [, kilobytes] = /^VmHWM:\s+(\d+)/m.exec(status) ?? [];
      const isOurs = name === String(pid) || parent === String(pid);
      return isOurs && kilobytes !== undefined ? [[name, Math.round(Number(kilobytes) / 1024)] as const] : [];
    } catch {
      // The process has ended.
      return [];
    }
  });
}
