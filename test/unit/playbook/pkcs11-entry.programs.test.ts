/** Finds the module of p11-kit, which its package has put into the system's folder. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { readDevicesFile } from '../../../src/operations/project/read-devices.ts';
import { makeDevicesFolder } from '../../support/cli/devices-folder.ts';

const MODULES = '.config/pkcs11/modules';

test("a module is found in the system's folder, unless a registered one has its name", async () => {
  const folder = makeDevicesFolder();
  for (const name of [MODULES, 'lib']) mkdirSync(join(folder.path, name), { recursive: true, mode: 0o755 });
  vi.stubEnv('HOME', folder.path);
  const entry = '{ adapter: pkcs11, driver: pkcs11, module: p11-kit-client.so }';
  const file = folder.write('devices.yaml', `devices:\n  a: ${entry}\n`);
  const module = async (): Promise<unknown> => (await readDevicesFile(file)).devices.a?.values.module;

  expect(await module()).toMatch(/^\/usr\/lib.*\/pkcs11\/p11-kit-client\.so$/);
  const own = folder.write('lib/p11-kit-client.so', '');
  folder.write(`${MODULES}/own.module`, `module: ${own}\n`);
  expect(await module()).toBe(own);
});
