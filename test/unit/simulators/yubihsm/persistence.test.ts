/**
 * Tests the state on disk. The device is the same after a restart and after a kill, and only one process at a time can
 * use it.
 */
import { spawn } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { decodeDeviceLog, followsInLog } from '../../../../src/adapters/yubihsm/commands/audit-log.ts';
import { ByteWriter } from '../../../../src/adapters/yubihsm/wire/bytes.ts';
import { openSimulatedYubiHsm, type SimulatedYubiHsm } from '../../../../src/simulators/yubihsm/simulated-yubihsm.ts';
import { supportProgram } from '../../../support/runner/support-program.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';
import { DeviceClient, withId } from '../../../support/yubihsm/yubihsm-device-client.ts';
import { expectRefused } from '../../../support/yubihsm/yubihsm-device-refusals.ts';

let folder: string;
const opened: SimulatedYubiHsm[] = [];

beforeEach(() => {
  folder = temporaryFolder();
});

afterEach(async () => {
  for (const device of opened.splice(0)) await device.close();
  rmSync(folder, { recursive: true });
});

async function open(stateDir = join(folder, 'state')): Promise<SimulatedYubiHsm> {
  const device = await openSimulatedYubiHsm({ stateDir, firmware: '2.2' });
  opened.push(device);
  return device;
}

const close = async (device: SimulatedYubiHsm): Promise<void> => {
  opened.splice(opened.indexOf(device), 1);
  await device.close();
};

test('objects, sequence numbers, options and identity survive a restart', async () => {
  const first = await open();
  const client = await DeviceClient.open(first);
  const id = await client.create('generate-asymmetric-key', {
    id: 3,
    algorithm: 'ecp256',
    can: ['sign-ecdsa'],
    label: 'ünïcode',
  });
  await client.create('generate-hmac-key', { id: 4, algorithm: 'hmac-sha1' });
  await client.remove('hmac-key', 4);
  await client.call('set-option', Uint8Array.of(1, 0, 1, 1));
  const before = {
    key: await client.call('get-public-key', withId(id)),
    info: await client.info('asymmetric-key', id),
    certificate: await client.call('get-opaque', withId(0)),
  };
  await close(first);

  const second = await open();
  expect(second.serial).toBe(first.serial);
  const again = await DeviceClient.open(second);
  expect(await again.call('get-public-key', withId(id))).toEqual(before.key);
  expect(await again.info('asymmetric-key', id)).toEqual(before.info);
  expect(await again.call('get-opaque', withId(0))).toEqual(before.certificate);
  expect(await again.call('get-option', Uint8Array.of(1))).toEqual(Uint8Array.of(1));
  await again.create('generate-hmac-key', { id: 4, algorithm: 'hmac-sha1' });
  expect(await again.info('hmac-key', 4)).toMatchObject({ sequence: 1 });
});

test('each start adds a log entry to the same chain', async () => {
  await close(await open());
  await close(await open());
  const client = await DeviceClient.open(await open());
  const { entries } = decodeDeviceLog(await client.call('get-log-entries'));
  expect(entries.map(({ command }) => command)).toEqual([0xff, 0, 0, 0, 3, 4]);
  for (const [index, entry] of entries.entries())
    if (index > 0) expect(followsInLog(entry, entries[index - 1] as typeof entry)).toBe(true);
});

test('kill -9 during a write loses nothing that was answered', async () => {
  const stateDir = join(folder, 'killed');
  const child = join(folder, 'child.mjs');
  const root = join(import.meta.dirname, '../../../..');
  writeFileSync(
    child,
    `import { openSimulatedYubiHsm } from '${root}/dist/simulators/yubihsm/simulated-yubihsm.js';
     import { DeviceClient } from '${supportProgram('yubihsm/yubihsm-device-client')}';
     const client = await DeviceClient.open(await openSimulatedYubiHsm({ stateDir: ${JSON.stringify(stateDir)}, firmware: '2.2' }));
     for (let id = 2; id < 250; id += 1) {
       await client.create('put-opaque', { id, algorithm: 'opaque-data' }, Buffer.alloc(300, id));
       process.stdout.write(id + '\\n');
     }`,
  );
  const answered = await new Promise<number>((resolve, reject) => {
    const running = spawn(process.execPath, [child], {
      cwd: root,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    let output = '';
    running.on('error', reject);
    running.stdout.on('data', (text) => {
      output += text;
      if (output.length > 60) running.kill('SIGKILL');
    });
    running.on('close', () => resolve(Number(output.trim().split('\n').at(-1))));
  });
  expect(answered).toBeGreaterThan(2);
  const client = await DeviceClient.open(await open(stateDir));
  for (let id = 2; id <= answered; id += 1)
    expect(Buffer.from(await client.call('get-opaque', withId(id)))).toEqual(Buffer.alloc(300, id));
  await expectRefused(client.call('get-opaque', withId(answered + 2)), 'object-not-found');
});

test('files are readable only by their owner, and a README describes them', async () => {
  await open();
  const stateDir = join(folder, 'state');
  expect(statSync(stateDir).mode & 0o777).toBe(0o700);
  for (const name of readdirSync(stateDir)) expect(statSync(join(stateDir, name)).mode & 0o077, name).toBe(0);
  expect(readFileSync(join(stateDir, 'README'), 'utf8')).toContain('IN CLEAR TEXT');
});

test('a second process is refused with an explanation, and may open the folder later', async () => {
  const first = await open();
  await expect(open()).rejects.toMatchObject({ code: 'device-busy' });
  await close(first);
  await open();
});

test('the file does not grow with the number of commands', async () => {
  const first = await open();
  const client = await DeviceClient.open(first);
  for (let count = 0; count < 200; count += 1) {
    await client.create('put-opaque', { id: 5, algorithm: 'opaque-data' }, Buffer.alloc(900, count));
    await client.remove('opaque', 5);
  }
  await client.create('put-opaque', { id: 6, algorithm: 'opaque-data' }, Buffer.from('kept'));
  const { entries } = decodeDeviceLog(await client.call('get-log-entries'));
  const last = entries.at(-1)?.number ?? 0;
  await client.call('set-log-index', new ByteWriter().u16(last).toBytes());
  await close(first);
  expect(statSync(join(folder, 'state', 'yubihsm.db')).size).toBeLessThan(1 << 16);

  const again = await DeviceClient.open(await open());
  expect(Buffer.from(await again.call('get-opaque', withId(6))).toString()).toBe('kept');
  expect(await again.info('opaque', 6)).toMatchObject({ sequence: 0 });
  const log = decodeDeviceLog(await again.call('get-log-entries'));
  expect(log.entries[0]).toMatchObject({ number: last + 1 });
  await again.create('put-opaque', { id: 5, algorithm: 'opaque-data' }, Buffer.from('again'));
  expect(await again.info('opaque', 5)).toMatchObject({ sequence: 200 });
});

test('starts and logins that a full log did not record are counted until the log is read', async () => {
  const first = await open();
  const client = await DeviceClient.open(first);
  await client.call('set-option', Uint8Array.of(1, 0, 1, 1));
  while (decodeDeviceLog(await client.call('get-log-entries')).entries.length < 62) {
    await client.create('put-opaque', { id: 0, algorithm: 'opaque-data' }, Buffer.from('data')).catch(() => undefined);
  }
  await close(first);
  await close(await open());
  const again = await DeviceClient.open(await open());
  const full = decodeDeviceLog(await again.call('get-log-entries'));
  expect(full).toMatchObject({ unloggedBoots: 2, unloggedAuthentications: 1 });
  await again.call('set-log-index', new ByteWriter().u16(full.entries.at(-1)?.number ?? 0).toBytes());
  for (const device of opened.splice(0)) await device.close();
  const later = decodeDeviceLog(await (await DeviceClient.open(await open())).call('get-log-entries'));
  expect(later).toMatchObject({ unloggedBoots: 0, unloggedAuthentications: 0 });
});
