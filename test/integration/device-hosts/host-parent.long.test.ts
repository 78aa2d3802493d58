/** Tests what happens to device hosts when the engine receives a signal or dies. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { awaitOrphanedHosts } from '../../../src/adapters/pkcs11/host/host-register.ts';
import { isAlive, type ProcessMark, processIdentityOf } from '../../../src/primitives/storage/process-mark.ts';
import { supportProgram } from '../../support/runner/support-program.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

let folder: string;
let started: ProcessMark[];

beforeEach(() => {
  folder = temporaryFolder();
  writeFileSync(join(folder, 'log'), '');
  started = [];
});

afterEach(() => {
  for (const mark of started) if (isAlive(mark)) process.kill(mark.pid, 'SIGKILL');
});

/**
 * Returns the process id and remembers it as a mark, because another process may have the id at the end of the test.
 */
function noted({ pid }: ChildProcess): number {
  if (pid === undefined) throw new Error('the process did not start');
  started.push(processIdentityOf(pid));
  return pid;
}

const home = (): string => join(folder, 'home');

interface Driven {
  readonly driver: ChildProcess & { readonly pid: number };
  readonly host: ProcessMark;
  /** The next line that the driver prints. */
  line(): Promise<string>;
}

const log = (): string => join(folder, 'log');

/** Lets the calls `wait` and `function` return. */
const release = (): void => writeFileSync(`${log()}.release`, '');

/** Starts an engine, and resolves when its host carries out the action. */
async function drive(action: string, env: Readonly<Record<string, string>> = {}): Promise<Driven> {
  const args = [supportProgram('hosts/host-driver'), home(), log(), action];
  const begun = readFileSync(log(), 'utf8').length;
  const driver = spawn(process.execPath, args, {
    detached: true,
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, ...env },
  });
  const pid = noted(driver);
  const lines = createInterface({ input: driver.stdout })[Symbol.asyncIterator]();
  const line = async (): Promise<string> => {
    const next = await lines.next();
    if (next.done === true) throw new Error('the driver ended before it printed the next line');
    return next.value;
  };
  const [, hostPid] = (await line()).split(' ');
  const host = processIdentityOf(Number(hostPid));
  started.push(host);
  while (!readFileSync(log(), 'utf8').slice(begun).includes(action)) await sleep(5);
  return { driver: Object.assign(driver, { pid }), host, line };
}

test('an interrupt from the terminal reaches the engine, but not the call in its host', async () => {
  const { driver, line } = await drive('wait');
  process.kill(-driver.pid, 'SIGINT');
  expect(await line()).toBe('interrupted');
  release();
  expect(await line()).toBe('{"waited":true}');
  expect(await once(driver, 'exit')).toEqual([0, null]);
});

test.each(['hang', 'block'])(
  'a host in a call (%s) that does not return ends soon after its engine',
  async (action) => {
    const { driver, host } = await drive(action, { LAST_CALL_MS: '500' });
    expect(isAlive(host)).toBe(true);
    process.kill(driver.pid, 'SIGKILL');
    while (isAlive(host)) await sleep(10);
  },
);

test('a device is opened again only after the module call of the killed engine has returned', async () => {
  const both = [await drive('function'), await drive('function')];
  const exits = both.map(({ driver }) => once(driver, 'exit'));
  for (const { driver } of both) process.kill(driver.pid, 'SIGKILL');
  await Promise.all(exits);
  const opening = awaitOrphanedHosts(home(), 'driven', 600_000);
  expect(both.map(({ host }) => isAlive(host))).toEqual([true, true]);
  release();
  await opening;
  expect(both.map(({ host }) => isAlive(host))).toEqual([false, false]);
  expect(readFileSync(log(), 'utf8').match(/returned/g)).toHaveLength(2);
  expect(readdirSync(join(home(), 'device-hosts'))).toEqual([]);
});

test('a host of a killed engine that does not end in time is killed before a device is opened again', async () => {
  const { driver, host } = await drive('block');
  const exit = once(driver, 'exit');
  // A stopped host cannot notice that its engine has ended. It behaves like a module that is stuck in a call.
  process.kill(host.pid, 'SIGSTOP');
  process.kill(driver.pid, 'SIGKILL');
  await exit;
  expect(isAlive(host)).toBe(true);
  await awaitOrphanedHosts(home(), 'driven', 300);
  expect(isAlive(host)).toBe(false);
  expect(readdirSync(join(home(), 'device-hosts'))).toEqual([]);
});

test('the host of a running engine keeps running', async () => {
  const { host, line } = await drive('wait');
  await awaitOrphanedHosts(home(), 'driven');
  expect(isAlive(host)).toBe(true);
  release();
  expect(await line()).toBe('{"waited":true}');
});

test('an entry whose process id now belongs to another process kills nobody', async () => {
  const bystander = noted(spawn(process.execPath, ['-e', 'setTimeout(() => {}, 60_000)']));
  await drive('wait');
  release();
  const path = join(home(), 'device-hosts', `${bystander}.json`);
  const dead = { pid: 1, started: '0' };
  writeFileSync(path, JSON.stringify({ host: { pid: bystander, started: '1' }, engine: dead }));
  await awaitOrphanedHosts(home(), 'driven');
  expect(isAlive(processIdentityOf(bystander))).toBe(true);
  expect(existsSync(path)).toBe(false);
});
