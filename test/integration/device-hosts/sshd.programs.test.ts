/**
 * Tests the ssh servers that play other hosts in tests, so that a failure of a migration over ssh is not searched in
 * the wrong place.
 */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { SshHosts } from '../../support/hosts/sshd.ts';

let hosts: SshHosts;
beforeAll(async () => {
  hosts = await SshHosts.start({ 'classic-client': { SIDE: 'old one' }, 'cluster-client': { SIDE: 'new' } });
});
afterAll(() => hosts.close());

const inBatchMode = ['-o', 'BatchMode=yes'];
const environment = () => ({ env: { ...process.env, PATH: hosts.path } });
const ssh = (...args: readonly string[]) => promisify(execFile)('ssh', [...inBatchMode, ...args], environment());

/** A `cat` on the host, which sends every line back. */
function startEcho(host: string) {
  const child = spawn('ssh', [...inBatchMode, host, 'cat'], { ...environment(), stdio: ['pipe', 'pipe', 'ignore'] });
  const ended = once(child, 'close');
  const received: string[] = [];
  child.stdout.setEncoding('utf8').on('data', (text: string) => received.push(text));
  const echo = async (line: string): Promise<void> => {
    const answer = once(child.stdout, 'data');
    child.stdin.write(line);
    await answer;
  };
  return { child, ended, received, echo };
}

test('each host has its own environment and home folder, whatever user the destination names', async () => {
  const command = 'echo "$SIDE $HOME"';
  expect((await ssh('operator@classic-client', command)).stdout).toBe(`old one ${hosts.home('classic-client')}\n`);
  expect((await ssh('cluster-client', command)).stdout).toBe(`new ${hosts.home('cluster-client')}\n`);
});

test('a host whose key is not known is refused without a question', async () => {
  await expect(ssh('-o', 'HostKeyAlias=stranger', 'classic-client', 'true')).rejects.toMatchObject({
    code: 255,
    stderr: expect.stringContaining('Host key verification failed'),
  });
});

test('a name that no test has started leads nowhere', async () => {
  await expect(ssh('example.com', 'true')).rejects.toMatchObject({
    stderr: expect.stringContaining('127.0.0.1 port 1'),
  });
});

test('a frozen connection goes on later, and other hosts do not notice', async () => {
  const { child, ended, received, echo } = startEcho('classic-client');
  await echo('before\n');
  hosts.freeze('classic-client');
  child.stdin.write('frozen\n');
  // This takes much longer than an answer of a connection that is not frozen.
  await ssh('cluster-client', 'true');
  expect(received.join('')).toBe('before\n');
  hosts.thaw('classic-client');
  child.stdin.end();
  await ended;
  expect(received.join('')).toBe('before\nfrozen\n');
});

test('a connection that is cut ends the client, and the next one works', async () => {
  const { ended, echo } = startEcho('classic-client');
  await echo('before\n');
  expect(hosts.commands('classic-client').length).toBeGreaterThan(0);
  hosts.cut('classic-client');
  expect(await ended).toEqual([255, null]);
  await ssh('classic-client', 'true');
});

test('a server that is closed leaves neither processes nor files behind', async () => {
  const other = await SshHosts.start({ 'third-client': {} });
  const child = spawn('ssh', [...inBatchMode, 'third-client', 'cat'], { env: { ...process.env, PATH: other.path } });
  child.stdin.write('line\n');
  await once(child.stdout, 'data');
  const processes = [...other.connections('third-client'), ...other.commands('third-client')];
  expect(processes.length).toBeGreaterThan(1);
  const ended = once(child, 'close');
  other.close();
  await ended;
  expect(existsSync(other.home('third-client'))).toBe(false);
  await expect.poll(() => processes.filter(isRunning), { timeout: 60_000 }).toEqual([]);
});

/** A process that has ended can still be listed, as a zombie. */
function isRunning(pid: number): boolean {
  const { stdout } = spawnSync('ps', ['-o', 'stat=', '-p', String(pid)], { encoding: 'utf8' });
  return /^[^Z]/.test(stdout.trim());
}
