/**
 * Searches for data keys in plaintext while they are re-wrapped: in the memory of keyferry's own process, in everything
 * that it prints or writes, and in the processes that run the vendors' modules. The run stops itself after each data
 * key, so no device has one at these moments.
 */
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type RunningCli, startCli, untilStopped } from '../../support/cli/built-cli.ts';
import { DataKeyFixture, type Place } from '../../support/files/data-key-fixture.ts';
import { memoryOf } from '../../support/kms/kms-route-memory.ts';
import { sized } from '../../support/runner/sizes.ts';
import { type Canary, CanarySearch, filesBelow, text } from '../../support/secrets/canary-search.ts';

const FILES = sized(6, 12);
let fixture: DataKeyFixture;

beforeAll(() => {
  fixture = new DataKeyFixture('soft');
});
afterAll(() => rmSync(fixture.dir, { recursive: true, force: true }));

const LABEL: Canary = { name: 'label', bytes: Buffer.from('payments') };

/** Maps the process that runs each module to its id. */
function hostsOf(parent: number): ReadonlyMap<Place, number> {
  const children = readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((pid) => {
      try {
        return Number(/\) \w (\d+)/.exec(readFileSync(`/proc/${pid}/stat`, 'latin1'))?.[1]) === parent;
      } catch {
        return false;
      }
    });
  const place = (pid: number): Place =>
    readFileSync(`/proc/${pid}/maps`, 'latin1').includes('softhsm') ? 'soft' : 'nss';
  return new Map(children.map((pid) => [place(pid), pid]));
}

const foundIn = (pid: number, canaries: readonly Canary[]): string[] => {
  const search = new CanarySearch(canaries);
  const found = new Set<string>();
  for (const place of memoryOf(pid)) for (const { canary } of search.in([place])) found.add(canary);
  return [...found];
};

async function nextStop(running: RunningCli): Promise<void> {
  running.child.kill('SIGCONT');
  await untilStopped(running);
}

it.each([
  ['soft', 'aes-kw'],
  ['nss', 'aes-cbc-nopad'],
] as const)('from %s with %s: no data key is in plaintext outside the devices', async (from, algorithm) => {
  fixture.goFrom(from);
  const canaries: Canary[] = [];
  for (let at = 1; at <= FILES; at += 1) {
    const path = `${from}-${at}`;
    canaries.push({ name: path, bytes: fixture.add(path, algorithm) });
  }
  fixture.writeManifest();
  const looks = sized([FILES], [1, 2, 6, FILES]);
  const running = startCli(
    ['run', 'rewrap-data-keys.yaml', '-i', 'manifest=keys.csv', '--yes', '--json', '--concurrency', '1'],
    {
      cwd: fixture.dir,
      env: fixture.env,
      signals: looks.map((nth) => ({ signal: 'SIGSTOP', kind: 'intent', action: 'write-data-key', nth })),
    },
  );
  const pid = running.child.pid ?? 0;
  for (const [index, look] of looks.entries()) {
    await (index === 0 ? untilStopped(running) : nextStop(running));
    const processes = new Map<string, number>([['keyferry', pid], ...hostsOf(pid)]);
    expect([...processes.keys()].sort()).toEqual(['keyferry', 'nss', 'soft']);
    // Every process knows the label of the old key. Finding the label proves that the search works.
    for (const [name, id] of processes)
      expect([name, look, foundIn(id, [LABEL, ...canaries])]).toEqual([name, look, ['label']]);
  }
  running.child.kill('SIGCONT');
  const result = await running.result;
  expect(result.code, result.stderr).toBe(0);
  const places = [text('stdout', result.stdout), text('stderr', result.stderr), ...filesBelow(fixture.dir)];
  expect(new CanarySearch(canaries).in(places)).toEqual([]);
});
