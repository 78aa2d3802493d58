/**
 * Tests errors with a YubiHSM, from the command line. Each gives a clear message, creates nothing on the device and
 * closes its session: all 16 sessions can be opened afterwards.
 */
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { getLogEntries, setLogIndex } from '../../../src/adapters/yubihsm/commands/audit-log.ts';
import { COMMAND } from '../../../src/adapters/yubihsm/wire/frame.ts';
import { serveConnector } from '../../../src/simulators/yubihsm/connector-server.ts';
import { openSimulatedYubiHsm } from '../../../src/simulators/yubihsm/simulated-yubihsm.ts';
import { type CliResult, lastJson, REPOSITORY } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { soakTest } from '../../support/runner/sizes.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';
import { DeviceClient } from '../../support/yubihsm/yubihsm-device-client.ts';

const PLACES = 16;

interface Fixture {
  /** Replaces the settings of the device. */
  devices(token: string): void;
  write(name: string, text: string): void;
  keyferry(...args: string[]): Promise<CliResult>;
}

/** `token`: settings of the device, as YAML flow pairs. */
function aFixture(token: string, env: Readonly<Record<string, string>> = {}): Fixture {
  const dir = folderOfTest();
  const write = (name: string, text: string): void => writeFileSync(join(dir, name), text, { mode: 0o600 });
  const account =
    '{ adapter: kms, driver: simulated, accepts-real-keys: true, region: eu-west-1, state: state/account }';
  const devices = (settings: string): void =>
    write('devices.yaml', `devices:\n  token: { adapter: yubihsm, ${settings} }\n  account: ${account}\n`);
  devices(token);
  return { write, devices, keyferry: (...args) => runCli([...args, '--home', 'home', '--json'], { cwd: dir, env }) };
}

async function servedDevice() {
  const device = await openSimulatedYubiHsm({ stateDir: null });
  const server = await serveConnector(device, { port: 0 });
  onTestFinished(async () => {
    await device.close();
    await server.close();
  });
  const settings = `driver: connector, url: "${server.url}", password: { env: PASSWORD }`;
  return { device, settings, sessions: (count: number) => openSessions(device, count) };
}

async function openSessions(device: Parameters<typeof DeviceClient.open>[0], count: number): Promise<DeviceClient[]> {
  const clients: DeviceClient[] = [];
  for (let number = 0; number < count; number += 1) clients.push(await DeviceClient.open(device));
  return clients;
}

const errorOf = ({ stderr }: CliResult): { code: string; message: string; hint: string } => JSON.parse(stderr).error;
const made = (...steps: readonly string[]): string =>
  `keyferry: 1\nplaybook: make\ntitle: Make keys\ndevices: { token: yubihsm }\nprepare:\n${steps.map((step) => `  - ${step}\n`).join('')}`;
const EC_KEY = '{ do: token.generate-ec-key-pair, with: { label: payments-ec, curve: P-256, extractable: true } }';
const AES_KEY = '{ do: token.generate-key, with: { type: aes, bits: 256, label: payments-aes, extractable: true } }';
const shipped = (name: string): string => join(REPOSITORY, 'playbooks', `${name}.yaml`);

it('a connector without a device is reported', async () => {
  const server = createServer((_, response) => response.end('status=NO_DEVICE\nserial=*\nversion=3.0.7\n'));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const fixture = aFixture(`driver: connector, url: "http://127.0.0.1:${port}", password: { env: PASSWORD }`, {
    PASSWORD: 'password',
  });
  const keys = await fixture.keyferry('keys', 'token');
  expect([keys.code, errorOf(keys).code]).toEqual([7, 'device-unreachable']);
  expect(errorOf(keys).message).toContain('the connector runs and has no device (NO_DEVICE)');
});

it('a wrong password is reported and not tried twice, and its half-open session is closed', async () => {
  const { settings, sessions } = await servedDevice();
  const fixture = aFixture(settings, { PASSWORD: 'wrong-canary' });
  const [first, second] = [await fixture.keyferry('keys', 'token'), await fixture.keyferry('keys', 'token')];
  expect([first.code, errorOf(first).code, second.code, errorOf(second).code]).toEqual([
    ...[7, 'login-refused'],
    ...[7, 'login-remembered'],
  ]);
  expect(first.stderr + second.stderr).not.toContain('wrong-canary');
  expect(await sessions(PLACES)).toHaveLength(PLACES);
});

soakTest('a device without a free session is reported as busy, and works again when one is free', async () => {
  const { settings, sessions } = await servedDevice();
  const [first] = await sessions(PLACES);
  const fixture = aFixture(settings, { PASSWORD: 'password' });
  const full = await fixture.keyferry('keys', 'token');
  expect([full.code, errorOf(full).code]).toEqual([7, 'device-busy']);
  expect(errorOf(full).message).toMatch(/sessions-full/);
  await first?.call('close-session');
  expect((await fixture.keyferry('keys', 'token')).code).toBe(0);
  // The command has closed its own session.
  expect(await sessions(1)).toHaveLength(1);
});

it('altered replies are not trusted, and no key is created', async () => {
  const fixture = aFixture(
    'driver: simulated, state: state/token, faults: [{ command: get-object-info, kind: corrupt-reply }]',
  );
  fixture.write('make.yaml', made(EC_KEY));
  const run = await fixture.keyferry('run', 'make.yaml', '--yes');
  expect([run.code, errorOf(run).code]).toEqual([7, 'reply-malformed']);
  expect(errorOf(run).message).toMatch(/The session was closed/);
  fixture.devices('driver: simulated, state: state/token');
  const { keys } = JSON.parse((await fixture.keyferry('keys', 'token')).stdout);
  expect(keys.map(({ id }: { id: string }) => id)).toEqual(['0001']);
});

it('firmware that is too old for the route blocks each key, and the plan names a route that works', async () => {
  const fixture = aFixture('driver: simulated, state: state/token, firmware: "2.3"');
  fixture.write('make.yaml', made(EC_KEY, AES_KEY));
  expect((await fixture.keyferry('run', 'make.yaml', '--yes')).code).toBe(0);
  for (const [playbook, instead] of [
    ['yubihsm-to-kms', /firmware 2\.3\.\d of token has no .*\(2\.4 has\): back its keys up under an AES wrap key/],
    [
      'yubihsm-to-kms-symmetric',
      /firmware 2\.3\.\d of token has no RSA wrap \(2\.4 has\): export it under an AES wrap/,
    ],
  ] as const) {
    expect((await fixture.keyferry('plan', shipped(playbook))).stdout).toMatch(instead);
    const run = await fixture.keyferry('run', shipped(playbook), '--yes', '--allow-plaintext');
    expect([run.code, errorOf(run).code]).toEqual([3, 'plan-blocked']);
  }
  expect(JSON.parse((await fixture.keyferry('keys', 'account')).stdout).keys).toEqual([]);
});

it('an id that is already in use is reported before anything is created', async () => {
  const fixture = aFixture('driver: simulated, state: state/token');
  const taken = EC_KEY.replace('label', 'id: "0100", label');
  fixture.write('make.yaml', made(taken));
  expect((await fixture.keyferry('run', 'make.yaml', '--yes')).code).toBe(0);
  fixture.write('again.yaml', made(AES_KEY, taken));
  const plan = await fixture.keyferry('plan', 'again.yaml');
  expect(plan.stdout).toMatch(/asymmetric-key 0x0100 is on token already/);
  const again = await fixture.keyferry('run', 'again.yaml', '--yes');
  expect([again.code, errorOf(again).code]).toEqual([3, 'plan-blocked']);
  const { keys } = JSON.parse((await fixture.keyferry('keys', 'token')).stdout);
  expect(keys.map(({ label }: { label: string }) => label)).not.toContain('payments-aes');
});

soakTest('a full log stops the run with a reason, and a resume finishes it when there is room again', async () => {
  const devices = 'driver: simulated, state: state/token';
  const fixture = aFixture(`${devices}, faults: [{ command: get-rsa-wrapped-key, kind: log-full }]`);
  fixture.write('make.yaml', made(EC_KEY));
  expect((await fixture.keyferry('run', 'make.yaml', '--yes')).code).toBe(0);
  const before = (await fixture.keyferry('keys', 'token')).stdout;
  const run = await fixture.keyferry('run', shipped('yubihsm-to-kms'), '--yes');
  expect(lastJson(run).state).toBe('paused');
  expect(errorOf(run).message).toMatch(/audit log is full and force-audit is on \(log-full\)/);
  expect(errorOf(run).hint).toMatch(/read-log, and free it with acknowledge-log/);
  fixture.devices(devices);
  const resumed = await fixture.keyferry('resume');
  expect(lastJson(resumed)).toMatchObject({ state: 'done', summary: { migrated: 1 }, leftovers: [] });
  expect((await fixture.keyferry('keys', 'token')).stdout).toBe(before);
});

soakTest('a log that records every command does not lead in a circle: the advice moves six keys', async () => {
  const { device, settings } = await servedDevice();
  const fixture = aFixture(settings, { PASSWORD: 'password' });
  fixture.write('make.yaml', made(...[1, 2, 3, 4, 5, 6].map((number) => EC_KEY.replace('payments-ec', `k${number}`))));
  expect((await fixture.keyferry('run', 'make.yaml', '--yes')).code).toBe(0);
  /** Sets options like an operator, and frees the log before and afterwards. */
  const operate = async (...options: readonly (readonly [number, Uint8Array])[]): Promise<void> => {
    const client = await DeviceClient.open(device);
    const freeLog = async (): Promise<void> => {
      const last = getLogEntries.decode(await client.call('get-log-entries'), undefined).entries.at(-1);
      if (last !== undefined) await client.call('set-log-index', setLogIndex.encode(last));
    };
    await freeLog();
    for (const [tag, value] of options) await client.call('set-option', Uint8Array.of(tag, 0, value.length, ...value));
    await freeLog();
    await client.call('close-session');
  };
  const [FORCE_AUDIT, COMMAND_AUDIT] = [1, 3];
  // Yubico's own tests record these commands, and firmware up to 2.3.0 does so by default.
  const reader = await DeviceClient.open(device);
  const commands = (await reader.call('get-option', Uint8Array.of(COMMAND_AUDIT))).filter((_byte, at) => at % 2 === 0);
  await reader.call('close-session');
  const unrecorded: readonly number[] = [
    COMMAND.echo,
    COMMAND['session-message'],
    COMMAND['get-device-info'],
    COMMAND['get-log-entries'],
  ];
  const all = Uint8Array.from([...commands].flatMap((code) => (unrecorded.includes(code) ? [] : [code, 1])));
  await operate([COMMAND_AUDIT, all], [FORCE_AUDIT, Uint8Array.of(1)]);

  const target = '{ adapter: pkcs11, driver: simulated, state: state/target, accepts-real-keys: true }';
  fixture.write('devices.yaml', `devices:\n  token: { adapter: yubihsm, ${settings} }\n  target: ${target}\n`);
  fixture.write(
    'migration.yaml',
    'keyferry: 1\nmigration: job\nfrom: token\nto: target\ninputs: { wrapping_bits: 2048 }\n',
  );
  const stopped = await fixture.keyferry('migrate', '--yes');
  const [, value = ''] = /command-audit --opt-value ([\da-f]+)/.exec(stopped.stdout + stopped.stderr) ?? [];
  expect(value).not.toBe('');
  await operate([COMMAND_AUDIT, Buffer.from(value, 'hex')]);
  let result = await fixture.keyferry('migrate', '--yes');
  for (let attempt = 1; attempt < 5 && (result.stdout + result.stderr).includes('log-full'); attempt += 1) {
    await operate();
    result = await fixture.keyferry('migrate', '--yes');
  }
  const keys: readonly { class: string }[] = JSON.parse((await fixture.keyferry('keys', 'target')).stdout).keys;
  expect(keys.filter((key) => key.class === 'private')).toHaveLength(6);
});
