/**
 * Tests devices on another host. A program in place of ssh runs the remote side on this computer, with its own home
 * directory and environment.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { isAlive, processIdentityOf } from '../../../src/primitives/storage/process-mark.ts';
import {
  type CliOptions,
  type CliResult,
  installCli,
  lastJson,
  REPOSITORY,
  startCli,
} from '../../support/cli/built-cli.ts';
import { commandsIn } from '../../support/cli/folder-commands.ts';
import { everyNth, soakTest } from '../../support/runner/sizes.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

const PIN = 'simulated-password';
const KEYS = 12;

interface Fixture {
  readonly dir: string;
  run(...args: readonly string[]): Promise<CliResult>;
  /** In a process of its own. Its end also ends its connections to other hosts, whatever has become of them. */
  start(args: readonly string[], env?: CliOptions['env']): ReturnType<typeof startCli>;
  devices(cluster: string): void;
  labels(device: string): Promise<readonly string[]>;
}

function makeFixture(cluster = 'host: there'): Fixture {
  const dir = temporaryFolder();
  mkdirSync(join(dir, 'bin'));
  symlinkSync(join(REPOSITORY, 'test/support/hosts/fake-ssh.mjs'), join(dir, 'bin/ssh'));
  installCli(join(dir, 'bin'));
  const env = { PATH: `${join(dir, 'bin')}:${process.env.PATH}`, FAKE_SSH: dir, CLASSIC_PIN: PIN };
  // The same devices, without the way through ssh.
  writeFileSync(
    join(dir, 'there.yaml'),
    `devices:
  classic: { adapter: luna-classic, driver: simulated, state: home/classic, pin: { env: CLASSIC_PIN } }
  cluster: { adapter: cloudhsm, driver: simulated, state: home/cluster }
`,
    { mode: 0o600 },
  );
  const fixture: Fixture = {
    dir,
    run: commandsIn(dir, env).run,
    start: (args, more = {}) => startCli(args, { cwd: dir, env: { ...env, ...more } }),
    devices: (settings) =>
      writeFileSync(
        join(dir, 'devices.yaml'),
        [
          'devices:',
          '  classic: { adapter: luna-classic, driver: simulated, host: there, state: classic, pin: { env: CLASSIC_PIN } }',
          `  cluster: { adapter: cloudhsm, driver: simulated, state: cluster, ${settings} }`,
          '',
        ].join('\n'),
        { mode: 0o600 },
      ),
    labels: async (device) => {
      const result = await fixture.run('keys', device, '--json', '--home', 'looking', '-d', 'there.yaml');
      expect(result, result.stderr).toMatchObject({ code: 0 });
      const { keys } = JSON.parse(result.stdout) as { readonly keys: readonly { readonly label: string }[] };
      return keys.flatMap(({ label }) => (label.startsWith('payments-') ? [label] : [])).sort();
    },
  };
  fixture.devices(cluster);
  return fixture;
}

async function filledFixture(): Promise<Fixture> {
  const fixture = makeFixture();
  const fill = ['simulator', 'fill', 'classic', '--count', String(KEYS), '--prefix', 'payments-'];
  expect(await fixture.run(...fill)).toMatchObject({ code: 0 });
  return fixture;
}

const until = async (isReached: () => boolean): Promise<void> => {
  while (!isReached()) await sleep(20);
};

describe('a device on another host', () => {
  test('takes part in a whole migration, and its PIN is in no argument and no environment', async () => {
    const fixture = await filledFixture();
    const ran = await fixture.run('run', 'classic-to-cloudhsm', '--yes', '--json');
    expect(ran, ran.stderr).toMatchObject({ code: 0 });
    expect(await fixture.labels('cluster')).toEqual(await fixture.labels('classic'));
    expect((await fixture.run('verify', '--json')).code).toBe(0);
    const run = (lastJson(ran).run as { run?: string } | undefined)?.run ?? String(lastJson(ran).run);
    expect(await fixture.run('rollback', run, '--yes')).toMatchObject({ code: 0 });
    expect(await fixture.labels('cluster')).toEqual([]);
    expect(readFileSync(join(fixture.dir, 'log'), 'utf8')).not.toContain(PIN);
    expect(readFileSync(join(fixture.dir, 'log'), 'utf8')).toContain('"StrictHostKeyChecking=yes"');
  });

  soakTest('can be written into the devices file by init', async () => {
    const fixture = makeFixture();
    const init = (folder: string, ...hosts: string[]) =>
      fixture.run('init', folder, ...hosts.flatMap((host) => ['--host', host]));
    const written = await init('new', 'classic=operator@there', 'cluster=there');
    expect(written).toMatchObject({ code: 0, stderr: '' });
    expect(written.stdout).toContain('  ssh operator@there keyferry --version\n');
    const { stdout } = await fixture.run('devices', '-d', 'new/devices.yaml', '--json');
    const version = (await fixture.start(['--version']).result).stdout.trim();
    const there = { reachable: true, hostKeyferry: version, hostNode: process.versions.node };
    expect(JSON.parse(stdout).devices).toMatchObject([
      { name: 'classic', host: 'operator@there', ...there },
      { name: 'cluster', host: 'there', ...there },
    ]);
    expect((await fixture.run('devices', 'cluster', '-d', 'new/devices.yaml')).stdout).toMatch(
      / on host +there \(keyferry \S+, Node\.js \S+\)\n/,
    );
    for (const host of ['source=there', 'classic=-oProxyCommand=x'])
      expect(await init('other', host)).toMatchObject({
        code: 2,
        stderr: expect.stringContaining('nothing was written'),
      });
    expect(existsSync(join(fixture.dir, 'other'))).toBe(false);
  });

  test('pauses the run once if the network is silent, with the words of ssh', async () => {
    const fixture = await filledFixture();
    const connections = () => readFileSync(join(fixture.dir, 'log'), 'utf8').trim().split('\n').length;
    const before = connections();
    const run = ['run', 'classic-to-cloudhsm', '--yes'];
    const { code, stdout, stderr } = await fixture.start(run, { FAKE_SSH_SILENT: '4' }).result;
    expect(code, stderr).toBe(7);
    // Each of the two devices is opened once. A further attempt would take the time of ConnectTimeout.
    expect(connections() - before - 2).toBeLessThanOrEqual(1);
    expect(stdout.match(/^Paused/gm)).toHaveLength(1);
    expect(stderr.match(/^Error: /gm)).toHaveLength(1);
    expect(stderr).toMatch(/Timeout, server there not responding\.|Connection timed out during banner exchange/);
    expect(stderr).toContain('This command must work without a question: ssh there keyferry --version');
    // ssh gives up a silent connection after one interval more than the count. Then the engine may try to connect
    // again, to two addresses of the host.
    const log = readFileSync(join(fixture.dir, 'log'), 'utf8');
    const limit = (name: string) => Number(new RegExp(`"${name}=(\\d+)"`).exec(log)?.[1]);
    const longest = limit('ServerAliveInterval') * (limit('ServerAliveCountMax') + 1) + 2 * limit('ConnectTimeout');
    expect(longest).toBeLessThan(60);
    rmSync(join(fixture.dir, 'silent'));
    expect(await fixture.run('resume')).toMatchObject({ code: 0 });
    expect(await fixture.labels('cluster')).toEqual(await fixture.labels('classic'));
  });

  // In CI, the next test freezes a connection.
  soakTest('gets no call of a frozen connection after a resume', async () => {
    const fixture = await filledFixture();
    const running = fixture.start(['run', 'classic-to-cloudhsm', '--yes'], { FAKE_SSH_FREEZE: '4' });
    await until(
      () => existsSync(join(fixture.dir, 'frozen')) && readFileSync(join(fixture.dir, 'frozen'), 'utf8') !== '',
    );
    const remoteSide = processIdentityOf(Number(readFileSync(join(fixture.dir, 'frozen'), 'utf8')));
    // Another command of the same state directory leaves the process of this run alone, because its engine is running.
    expect(await fixture.run('keys', 'cluster')).toMatchObject({ code: 0 });
    expect(isAlive(remoteSide)).toBe(true);
    running.child.kill('SIGKILL');
    await running.result;
    expect(await fixture.run('resume')).toMatchObject({ code: 0 });
    // The calls would fail now in any case, because the resumed run has deleted the wrapping key. So the process must
    // have ended.
    expect(isAlive(remoteSide)).toBe(false);
    writeFileSync(join(fixture.dir, 'thaw'), '');
    await until(() => existsSync(join(fixture.dir, 'delivered')));
    expect(Number(readFileSync(join(fixture.dir, 'delivered'), 'utf8'))).toBeGreaterThan(0);
    await sleep(2_500);
    expect(await fixture.labels('cluster')).toEqual(await fixture.labels('classic'));
  });

  // CI has this kind of test in the one with a silent network.
  soakTest('gets no call of a frozen connection after a resume without its host', async () => {
    const fixture = await filledFixture();
    const running = fixture.start(['run', 'classic-to-cloudhsm', '--yes'], { FAKE_SSH_FREEZE: '4' });
    await until(
      () => existsSync(join(fixture.dir, 'frozen')) && readFileSync(join(fixture.dir, 'frozen'), 'utf8') !== '',
    );
    const remoteSide = processIdentityOf(Number(readFileSync(join(fixture.dir, 'frozen'), 'utf8')));
    running.child.kill('SIGKILL');
    await running.result;
    expect(isAlive(remoteSide)).toBe(true);
    symlinkSync(join(fixture.dir, 'home/cluster'), join(fixture.dir, 'cluster'));
    fixture.devices('');
    expect(await fixture.run('resume')).toMatchObject({ code: 0 });
    expect(isAlive(remoteSide)).toBe(false);
    writeFileSync(join(fixture.dir, 'thaw'), '');
    expect(await fixture.labels('cluster')).toEqual(await fixture.labels('classic'));
  });

  test.each(
    everyNth(
      3,
      [
        ['on its host', 'host: there'],
        ['on another host', 'host: elsewhere'],
        ['here', ''],
      ],
      1,
    ),
  )(
    'is opened %s only when no call of a broken connection can arrive, and the operator knows why',
    async (_, settings) => {
      const fixture = makeFixture(settings);
      const entries = join(fixture.dir, '.keyferry/far-processes');
      mkdirSync(entries, { recursive: true, mode: 0o700 });
      const engine = { pid: 999_999_999, started: 'long ago' };
      const remoteSide = { pid: 1, started: '', machine: 'restarted since', uid: 0 };
      writeFileSync(
        join(entries, 'entry.json'),
        JSON.stringify({ engine, host: 'there', device: 'cluster', process: remoteSide }),
      );
      const looking = fixture.start(['keys', 'cluster']);
      const said = await new Promise((resolve) => looking.child.stderr?.once('data', resolve));
      expect(String(said)).toMatch(/^Device cluster: keyferry waits 55 s before it opens the device\./);
      looking.child.kill('SIGTERM');
      expect(await looking.result).toMatchObject({ stdout: '' });
      expect(existsSync(join(entries, 'entry.json'))).toBe(true);
    },
  );

  test('is not opened by another version of keyferry, and gets no PIN from it', async () => {
    const fixture = makeFixture('host: there, command: old-keyferry, pin: { env: CLASSIC_PIN }');
    const greeting = {
      version: '0.0.9',
      node: '20.0.0',
      uptime: 1,
      process: { pid: 1, started: '', machine: '', uid: 0 },
    };
    const script = `#!/bin/sh\necho 'keyferry-device-host ${JSON.stringify(greeting)}'\nexec cat > received\n`;
    writeFileSync(join(fixture.dir, 'bin/old-keyferry'), script, { mode: 0o755 });
    const { code, stderr } = await fixture.run('keys', 'cluster');
    expect(code).toBe(7);
    expect(stderr).toMatch(/there has keyferry 0\.0\.9, and this computer has \d/);
    expect(readFileSync(join(fixture.dir, 'home/received'), 'latin1')).not.toContain(PIN);
  });

  test('uses the home directory that its environment names, which must be on a local disk', async () => {
    const fixture = makeFixture('host: there, environment: { HOME: other-home }');
    mkdirSync(join(fixture.dir, 'home/other-home'), { recursive: true });
    expect(await fixture.run('keys', 'cluster')).toMatchObject({ code: 0 });
    expect(existsSync(join(fixture.dir, 'home/other-home/.keyferry'))).toBe(true);
    const nfs = join(fixture.dir, 'nfs.mjs');
    writeFileSync(
      nfs,
      `import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
fs.statfs = async () => ({ type: 0x6969 });
syncBuiltinESMExports();
`,
    );
    fixture.devices(`host: there, environment: { NODE_OPTIONS: --import=${nfs} }`);
    const { stderr } = await fixture.run('keys', 'cluster');
    expect(stderr).toMatch(/On there: .*\.keyferry is on NFS/);
    expect(stderr).toContain('In the devices file, set HOME in "environment" of this device');
  });

  soakTest('can be surveyed', async () => {
    const fixture = await filledFixture();
    const { code, stdout } = await fixture.run('survey', 'classic', '--to', 'cluster', '--format', 'json');
    expect(code).toBe(0);
    expect(stdout.match(/"payments-\d+"/g)?.length).toBeGreaterThanOrEqual(KEYS);
  });

  test('says what ssh said, and which command must work', async () => {
    const fixture = makeFixture('host: refused');
    const { code, stderr } = await fixture.run('keys', 'cluster');
    expect(code).toBe(7);
    expect(stderr).toContain('Host key verification failed.');
    expect(stderr).toContain('ssh refused keyferry --version');
  });
});
