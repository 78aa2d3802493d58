import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { type CommonOptions, createShell } from '../../../../src/cli/shell.ts';
import { createInterrupts } from '../../../../src/cli/terminal/interrupts.ts';
import type { BoundDevice, DeviceSettings } from '../../../../src/device/adapter.ts';
import { deviceOpener, openDevices } from '../../../../src/operations/devices/open-devices.ts';
import { Interruption } from '../../../../src/primitives/errors/interruption.ts';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import { keyferry } from '../../../support/cli/cli-in-process.ts';
import { aTerminal } from '../../../support/cli/terminal-input.ts';
import { fakeDevice } from '../../../support/engine/fake-device.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

describe('programs that a devices file names', () => {
  const folder = () => {
    const dir = folderOfTest();
    const write = (name: string, text: string): string => {
      writeFileSync(join(dir, name), text, { mode: 0o700 });
      return join(dir, name);
    };
    return { dir, write, options: ['-d', join(dir, 'devices.yaml'), '--home', join(dir, 'home'), '--json'] };
  };

  test('cannot read secrets in environment variables, neither PINs nor inputs', async () => {
    const { dir, write, options } = folder();
    const pin = write('pin.sh', `env > ${dir}/seen; echo 1234\n`);
    const devices = {
      lab: { adapter: 'luna-classic', driver: 'simulated', pin: { command: ['sh', pin] } },
      other: { adapter: 'cloudhsm', driver: 'simulated', pin: { env: 'KEYFERRY_TEST_PIN' } },
    };
    write('devices.yaml', JSON.stringify({ devices }));
    const secrets = { KEYFERRY_TEST_PIN: 'hunter2', KEYFERRY_TEST_INPUT: 'hunter3', KEYFERRY_TEST_PLAIN: 'seen' };
    Object.assign(process.env, secrets);
    onTestFinished(() => {
      for (const name of Object.keys(secrets)) delete process.env[name];
    });
    await keyferry(['keys', 'lab', ...options, '-i', 'wrap_key=env:KEYFERRY_TEST_INPUT']);
    const seen = readFileSync(join(dir, 'seen'), 'utf8');
    expect(seen).toContain('KEYFERRY_TEST_PLAIN=seen');
    expect(seen).not.toMatch(/hunter/);
  });

  test.each([
    ['module', 'luna-classic', {}],
    ['tool', 'cloudhsm', { module: '/nowhere.so' }],
  ])('do not run if others can change the file (%s)', async (setting, adapter, more) => {
    const { dir, write, options } = folder();
    const file = write('code.so', 'no code');
    const device = { adapter, driver: 'pkcs11', pin: { env: 'X' }, ...more, [setting]: file };
    write('devices.yaml', JSON.stringify({ devices: { lab: device } }));
    const codeOf = async () => JSON.parse((await keyferry(['keys', 'lab', ...options])).stderr).error;
    expect((await codeOf()).code).toBe('module-not-loaded');
    chmodSync(file, 0o722);
    expect(await codeOf()).toMatchObject({
      code: 'file-unsafe',
      device: 'lab',
      message: expect.stringContaining(`Device lab, ${setting}: The file ${dir}/code.so can be written by others`),
    });
  });
});

const settings = (name: string): DeviceSettings => ({ name, adapter: 'fake', driver: 'simulated', values: {} });

function aBench() {
  const shell = createShell(
    aTerminal().io,
    createInterrupts(() => undefined),
  );
  const opened: string[] = [];
  const closed: string[] = [];
  const open = async (role: string, of: DeviceSettings): Promise<BoundDevice> => {
    opened.push(of.name);
    if (of.name.startsWith('broken'))
      throw new KeyferryError('device-unreachable', `${of.name} does not answer`, { device: of.name });
    if (of.name === 'bug') throw new TypeError('a bug');
    const fake = fakeDevice({ role, name: of.name });
    const device = new Proxy(fake.bound.device, {
      get: (target, property) =>
        property === 'close' ? async () => void closed.push(of.name) : Reflect.get(target, property),
    });
    return { ...fake.bound, role, settings: of, device };
  };
  return { shell, open, opened, closed };
}

describe('openDevices', () => {
  test('opens a device once, even for two roles', async () => {
    const { shell, open, opened, closed } = aBench();
    const bound = new Map([
      ['source', settings('lab')],
      ['target', settings('lab')],
    ]);
    const { devices, close } = await openDevices(shell, bound, open);
    expect(opened).toEqual(['lab']);
    expect([...devices.values()].map(({ role }) => role)).toEqual(['source', 'target']);
    await close();
    await close();
    expect(closed).toEqual(['lab']);
  });

  test('closes the opened devices if another one fails, and reports every failure', async () => {
    const { shell, open, closed } = aBench();
    const bound = new Map(['good', 'broken1', 'broken2'].map((name) => [name, settings(name)]));
    const failure = openDevices(shell, bound, open);
    await expect(failure).rejects.toMatchObject({ code: 'device-unreachable', device: 'broken1', exitCode: 7 });
    await expect(failure).rejects.toThrow('broken1 does not answer\nAlso: broken2 does not answer');
    expect(closed).toEqual(['good']);
  });

  test('throws an internal error even if a device has failed too', async () => {
    const { shell, open } = aBench();
    const bound = new Map(['broken', 'bug'].map((name) => [name, settings(name)]));
    await expect(openDevices(shell, bound, open)).rejects.toBeInstanceOf(TypeError);
  });

  test('closes the devices on a signal', async () => {
    const { shell, open, closed } = aBench();
    await openDevices(shell, new Map([['source', settings('lab')]]), open);
    shell.interrupts.signal();
    await expect(shell.interrupts.interrupted).rejects.toThrow();
    expect(closed).toEqual(['lab']);
  });
});

test('an interruption does not wait for a device that hangs while it opens', async () => {
  const home = folderOfTest();
  const { shell } = aBench();
  const open = await deviceOpener(shell, { options: { home, retryPin: false } as CommonOptions, sessions: 2 });
  const values = { faults: [{ call: 'C_Login', kind: 'hang', ms: 3_600_000 }] };
  const classic: DeviceSettings = { name: 'classic', adapter: 'luna-classic', driver: 'simulated', values };
  void openDevices(shell, new Map([['source', classic]]), open);
  await new Promise((resolve) => setTimeout(resolve, 100));
  shell.interrupts.signal();
  await expect(shell.interrupts.interrupted).rejects.toBeInstanceOf(Interruption);
});

describe('PIN prompts', () => {
  /**
   * Starts to open two devices. The playbook names the cluster first, but the devices file names the partition first.
   */
  async function asking() {
    const home = folderOfTest();
    const terminal = aTerminal();
    const shell = createShell(
      terminal.io,
      createInterrupts(() => undefined),
    );
    const options = { home, retryPin: false } as CommonOptions;
    const open = await deviceOpener(shell, { options, sessions: 2, order: ['classic', 'cluster'] });
    const prompted = (name: string, adapter: string): DeviceSettings => ({
      name,
      adapter,
      driver: 'simulated',
      values: { pin: { prompt: 'PIN' } },
    });
    const bound = new Map([
      ['to', prompted('cluster', 'cloudhsm')],
      ['from', prompted('classic', 'luna-classic')],
    ]);
    const opened = openDevices(shell, bound, open);
    opened.catch(() => undefined);
    const isAsked = (text: string) => vi.waitFor(() => expect(terminal.asked()).toBe(text), { timeout: 600_000 });
    await isAsked('PIN (pin of classic): ');
    return { terminal, opened, isAsked, shell };
  }

  test('follow the order of the devices file, each after the previous device is open', async () => {
    const { terminal, opened, isAsked } = await asking();
    terminal.type('classic-pin\r');
    await isAsked('PIN (pin of classic): \nPIN (pin of cluster): ');
    terminal.type('user:cluster-pin\r');
    const { devices, close } = await opened;
    expect([...devices.keys()]).toEqual(['to', 'from']);
    await close();
  });

  test.each([
    ['Ctrl-C', ({ terminal }: Awaited<ReturnType<typeof asking>>) => terminal.type('\u0003')],
    ['a signal', ({ shell }: Awaited<ReturnType<typeof asking>>) => shell.interrupts.signal()],
  ])('stop after %s', async (_name, interrupt) => {
    const asked = await asking();
    interrupt(asked);
    await expect(asked.opened).rejects.toBeInstanceOf(Interruption);
    await expect(asked.shell.interrupts.interrupted).rejects.toBeInstanceOf(Interruption);
    expect(asked.terminal.asked()).toBe('PIN (pin of classic): \n');
  });

  test('stop after an empty answer, which is the only error', async () => {
    const { terminal, opened } = await asking();
    terminal.type('\r');
    await expect(opened).rejects.toMatchObject({
      code: 'secret-unavailable',
      message: 'Device classic, pin: PIN (pin of classic): nothing was typed.',
    });
    expect(terminal.asked()).toBe('PIN (pin of classic): \n');
  });
});
