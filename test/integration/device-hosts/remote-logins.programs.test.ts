/** Tests the login to a device on another host after a broken connection. `fake-ssh.mjs` stands for ssh. */
import { mkdirSync, readFileSync, renameSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { abandonedProcesses } from '../../../src/device/hosting/remote-processes.ts';
import { openRemoteDevice } from '../../../src/operations/devices/remote-device.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';
import { installCli, REPOSITORY } from '../../support/cli/built-cli.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

let dir: string;
beforeEach(() => {
  dir = temporaryFolder();
  for (const folder of ['bin', 'here']) mkdirSync(join(dir, folder), { mode: 0o700 });
  symlinkSync(join(REPOSITORY, 'test/support/hosts/fake-ssh.mjs'), join(dir, 'bin/ssh'));
  installCli(join(dir, 'bin'));
  vi.stubEnv('PATH', `${join(dir, 'bin')}:${process.env.PATH}`);
  vi.stubEnv('FAKE_SSH', dir);
});

/** Opens the token in this folder of the other host. A new token gets the PIN. */
async function open(token: string, pin: string) {
  const device = await openRemoteDevice(
    { name: 'classic', adapter: 'luna-classic', driver: 'simulated', values: { state: token, pin: {} } },
    { host: 'there', environment: {}, command: 'keyferry' },
    { home: join(dir, 'here'), retryPin: true, sessions: 2, secret: async () => new Secret(pin) },
    () => undefined,
  );
  onTestFinished(() => device.close());
  await device.describe();
  return device;
}

/** Opens a token and breaks the connection. Then another token, with this PIN, is in its place. */
async function openAndExchange(otherPin: string) {
  await (await open('other', otherPin)).close();
  const device = await open('token', 'first-pin');
  const { pid } = JSON.parse(readFileSync(join(dir, 'log'), 'utf8').trim().split('\n').at(-1) ?? '');
  const lost = () => abandonedProcesses(join(dir, 'here'), 'there', 'classic').size;
  expect(lost()).toBe(0);
  process.kill(pid, 'SIGKILL');
  // The remote process counts as abandoned as soon as keyferry has noticed the broken connection.
  while (lost() === 0) await sleep(10);
  renameSync(join(dir, 'home/token'), join(dir, 'home/old'));
  renameSync(join(dir, 'home/other'), join(dir, 'home/token'));
  return device;
}

test('a PIN that the device refuses after a broken connection is tried once, even with --retry-pin', async () => {
  const device = await openAndExchange('second-pin');
  const memory = () => readFileSync(join(dir, 'home/.keyferry/refused-pins.json'), 'utf8');
  await expect(device.ping()).rejects.toMatchObject({ code: 'login-refused', native: { name: 'CKR_PIN_INCORRECT' } });
  const afterFirst = memory();
  expect(afterFirst).toContain('"refused"');
  // Each attempt would write a new time into the memory.
  await expect(device.ping()).rejects.toMatchObject({ code: 'login-remembered' });
  expect(memory()).toBe(afterFirst);
});

test('another token after a broken connection is an error', async () => {
  const device = await openAndExchange('first-pin');
  await expect(device.ping()).rejects.toMatchObject({
    code: 'device-lost',
    message: expect.stringMatching(/the device with serial \S+ answers now, not \S+ as before/),
  });
});
