/** Tests the engine's side of a connection. A program stands for ssh and for the keyferry on the other host. */
import { execFileSync } from 'node:child_process';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { uptime } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { SshHost } from '../../../../src/device/hosting/ssh-host.ts';
import { Secret } from '../../../../src/primitives/keys/secret.ts';
import { REPOSITORY } from '../../../support/cli/built-cli.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

/** That host started so many seconds before this one. */
const OLDER_S = 5_000;
const GREETING = `import { uptime } from 'node:os';
import { FrameReader, frame, greetingLine } from '${REPOSITORY}dist/device/hosting/frames.js';
const identity = { pid: process.pid, started: '', machine: 'far', uid: 0 };
process.stdout.write(greetingLine({ version: '1', node: '20', uptime: uptime() + ${OLDER_S}, process: identity }));
const reader = new FrameReader();
const answer = (message) => process.stdout.write(frame([message]));
`;
const OPENS = `process.stdin.on('data', (chunk) => {
  for (const { until, messages } of reader.values(chunk))
    for (const { kind, id, args } of messages) {
      if (kind === 'open') answer({ kind: 'opened', methods: ['perform'] });
      if (kind === 'call' && args[0].until !== undefined) answer({ kind: 'answer', id, value: [until, args[0].until] });
      if (kind === 'close') process.exit();
    }
});
`;
const IS_SILENT = 'setInterval(() => undefined, 1000);\n';

let dir: string;
beforeEach(() => {
  dir = temporaryFolder();
});

function start(program: string): Promise<SshHost> {
  writeFileSync(join(dir, 'ssh.mjs'), `#!/usr/bin/env node\n${program}`, { mode: 0o755 });
  symlinkSync(join(dir, 'ssh.mjs'), join(dir, 'ssh'));
  vi.stubEnv('PATH', `${dir}:${process.env.PATH}`);
  return SshHost.start({
    device: 'cluster',
    host: 'far',
    command: 'keyferry device-host',
    check: 'ssh far keyferry --version',
    version: '1',
    home: dir,
    setup: {},
    secret: async () => new Secret('1234'),
    notice: () => undefined,
  });
}

const perform = (until?: number) => ({
  kind: 'call' as const,
  method: 'perform',
  args: [until === undefined ? {} : { until }],
});

test('deadlines count the seconds of the other host, and never end later there', async () => {
  const host = await start(GREETING + OPENS);
  const until = uptime() + 60;
  const [arrival, there] = (await host.request(perform(until), 'wrap-key', false)) as [number, number];
  await host.close();
  expect(there).toBeLessThanOrEqual(until + OLDER_S);
  expect(there).toBeGreaterThan(until + OLDER_S - 30);
  expect(arrival).toBeLessThan(there);
});

describe('within a minute, a silent host ends', () => {
  const LOST = {
    code: 'device-lost',
    message: expect.stringContaining('no answer for 40 s'),
    hint: 'This command must work without a question: ssh far keyferry --version',
  };
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    onTestFinished(() => void vi.useRealTimers());
  });

  test('the start of a connection', async () => {
    const starting = start(IS_SILENT);
    vi.advanceTimersByTime(60_000);
    await expect(starting).rejects.toMatchObject({ ...LOST, outcome: 'not-applied' });
  });

  test('a call, whose effect is then unknown', async () => {
    const host = await start(GREETING + OPENS);
    const call = host.request(perform(), 'unwrap-key', true);
    vi.advanceTimersByTime(60_000);
    await expect(call).rejects.toMatchObject({ ...LOST, outcome: 'unknown' });
    await host.close();
  });
});

test('ssh overrides the settings that are meant for logins', async () => {
  const logins = [
    'RemoteCommand tmux',
    'RequestTTY force',
    'SessionType none',
    'StdinNull yes',
    'ForkAfterAuthentication yes',
  ];
  const config = join(dir, 'config');
  writeFileSync(config, ['IgnoreUnknown UseKeychain', 'UseKeychain yes', 'HostName 127.0.0.1', ...logins].join('\n'));
  const { PATH } = process.env;
  const recorded = join(dir, 'arguments');
  const record = `(await import('node:fs')).writeFileSync('${recorded}', JSON.stringify(process.argv.slice(2)));\n`;
  await (await start(record + GREETING + OPENS)).close();
  // With -G, the real ssh prints its settings and connects nowhere.
  const args = ['-F', config, '-G', ...JSON.parse(readFileSync(recorded, 'utf8'))];
  const settings = execFileSync('ssh', args, { env: { PATH }, encoding: 'utf8' }).split('\n');
  expect(settings).toEqual(
    expect.arrayContaining(['requesttty false', 'sessiontype default', 'stdinnull no', 'forkafterauthentication no']),
  );
  expect(settings).not.toContain('remotecommand tmux');
});
