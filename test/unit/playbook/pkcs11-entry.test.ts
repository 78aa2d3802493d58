import { chmodSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { DeviceSettings } from '../../../src/device/adapter.ts';
import { readDevicesFile } from '../../../src/operations/project/read-devices.ts';
import { keyferry } from '../../support/cli/cli-in-process.ts';
import { type DevicesFolder, makeDevicesFolder } from '../../support/cli/devices-folder.ts';

const MODULES = '.config/pkcs11/modules';

let folder: DevicesFolder;
let library: string;
beforeEach(() => {
  folder = makeDevicesFolder();
  for (const name of [MODULES, 'lib']) mkdirSync(join(folder.path, name), { recursive: true, mode: 0o755 });
  library = folder.write('lib/libacme11.so', '');
  folder.write(`${MODULES}/acme.module`, `# A comment.\nmodule: ${library}\n`);
  vi.stubEnv('HOME', folder.path);
});
afterEach(() => void vi.unstubAllEnvs());

const fileWith = (entry: string): string => folder.write('devices.yaml', `devices:\n  a: ${entry}\n`);
const read = async (entry: string): Promise<DeviceSettings | undefined> =>
  (await readDevicesFile(fileWith(entry))).devices.a;

test('a URI alone is a device whose PIN keyferry asks for', async () => {
  const device = await read('pkcs11:token=a%20b;serial=1;slot-id=7;manufacturer=M;model=X?module-path=/p11.so');
  expect(device).toMatchObject({ adapter: 'pkcs11', driver: 'pkcs11' });
  expect(device?.values).toEqual({
    ...{ token: 'a b', serial: '1', slot: '7', manufacturer: 'M', model: 'X' },
    ...{ module: '/p11.so', pin: { prompt: 'User PIN' } },
  });
});

test('a URI stands beside other settings', async () => {
  expect(
    await read('{ uri: "pkcs11:token=t?module-name=ACME", adapter: luna-classic, pin: { env: P } }'),
  ).toMatchObject({
    adapter: 'luna-classic',
    driver: 'pkcs11',
    values: { token: 't', module: library, pin: { env: 'P' } },
  });
});

test.each([
  ['file:/a/pin', { file: '/a/pin' }],
  ['file:///a/pin', { file: '/a/pin' }],
  ['/a/pin', { file: '/a/pin' }],
  ['%7C/a/program', { command: ['/a/program'] }],
])('pin-source can be %s', async (source, pin) => {
  expect((await read(`pkcs11:?module-name=acme11&pin-source=${source}`))?.values.pin).toEqual(pin);
});

test('a module without a folder is the one beside the devices file, else the installed one', async () => {
  const entry = '{ adapter: pkcs11, driver: pkcs11, module: libacme11.so }';
  expect((await read(entry))?.values.module).toBe(library);
  const beside = folder.write('libacme11.so', '');
  expect((await read(entry))?.values.module).toBe(beside);
});

test('a name is refused if others can change its meaning, or if two modules have it', async () => {
  chmodSync(join(folder.path, MODULES, 'acme.module'), 0o666);
  await expect(read('pkcs11:?module-name=acme')).rejects.toMatchObject({ code: 'file-unsafe' });
  folder.write(`${MODULES}/other.module`, `module: ${folder.write('libacme.so', '')}\n`);
  await expect(read('pkcs11:?module-name=acme')).rejects.toMatchObject({ code: 'devices-invalid' });
});

test.each([
  ['pkcs11:token=t?module-path=/m.so&pin-value=s3cret', 'a PIN must not be written in a URI'],
  ['{ uri: "pkcs11:token=t;pin-value=s3cret", module: m.so }', 'a PIN must not be written in a URI'],
  ['{ adapter: pkcs11, driver: pkcs11, module: m.so, token: "pkcs11:?pin-value=s3cret" }', 'write uri:'],
  ['pkcs11:?module-path=/m.so&pin-source=s3cret', 'pin-source in the URI must be'],
  ['pkcs11:?module-path=/m.so&pin-source=file://host/s3cret', 'pin-source in the URI must be'],
  ['pkcs11:object=s3cret?module-path=/m.so', 'cannot select a device by object'],
  ['pkcs11:library-version=1?module-path=/m.so', 'cannot select a device by library-version'],
  ['pkcs11:token=t', 'names no module'],
  ['pkcs11:?module-path=m.so', 'absolute path'],
  ['pkcs11:?module-name=none', 'acme ('],
  ['pkcs11:?module-name=acme&module-path=/m.so', 'not both'],
  ['{ uri: "pkcs11:?module-name=acme", host: there }', 'needs module-path'],
  ['{ uri: "pkcs11:token=t?module-name=acme", token: u }', 'token is given twice'],
  ['{ uri: "pkcs11:?module-name=acme", driver: simulated }', 'only for the driver pkcs11'],
])('refuses %s', async (entry, problem) => {
  const { code, stdout, stderr } = await keyferry(['devices', '-d', fileWith(entry), '--home', join(folder.path, 'h')]);
  expect(code).toBe(2);
  expect(stderr).toContain(problem);
  expect(stdout + stderr).not.toContain('s3cret');
});
