import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describe, expect, it } from 'vitest';
import { administeredDevice } from '../../../../src/adapters/cloudhsm/admin/administered-device.ts';
import { openHostedDevice } from '../../../../src/adapters/pkcs11/host/hosted-device.ts';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import { methodsOf } from '../../../../src/device/kit/device-methods.ts';
import { Secret } from '../../../../src/primitives/keys/secret.ts';
import { hangingDevice } from '../../../../src/simulators/pkcs11/hanging-module.ts';
import { fakeDevice } from '../../../support/engine/fake-device.ts';
import { PLAIN_PROFILE } from '../../../support/hosts/host-profile.ts';
import { supportProgram } from '../../../support/runner/support-program.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

/** A device with an optional method that KeyDevice does not have yet. `host-fake-main.ts` has the same method. */
const newerDevice = (): KeyDevice =>
  Object.assign(fakeDevice().bound.device, { later: async (text: string) => `later ${text}` });

async function inHost(): Promise<KeyDevice> {
  const home = temporaryFolder();
  const modulePath = join(home, 'log');
  writeFileSync(modulePath, '');
  const device = await openHostedDevice({
    name: 'hosted',
    adapter: 'cloudhsm',
    profile: PLAIN_PROFILE,
    modulePath,
    selector: {},
    sessions: 1,
    home,
    retryPin: false,
    program: pathToFileURL(supportProgram('hosts/host-fake-main')),
    pin: async () => new Secret('1234'),
  });
  const close = (): Promise<void> => device.close().finally(() => rmSync(home, { recursive: true }));
  return { ...device, close };
}

describe('an optional method that KeyDevice gets later', () => {
  it.each([
    ['a simulated module that may hang', async () => hangingDevice('hanging', newerDevice(), { hang: null })],
    [
      'the administration of a cluster',
      async () => administeredDevice({ device: newerDevice(), admin: null, name: 'cluster', lacking: '' }),
    ],
    ['a device host', inHost],
  ])('passes through %s', async (_name, open) => {
    const device = await open();
    try {
      expect(await methodsOf(device).later?.('text')).toBe('later text');
      expect(device.crypt).toBeUndefined();
    } finally {
      await device.close();
    }
  });
});

it('finds inherited methods and keeps their object', async () => {
  class Base {
    readonly #name = 'base';
    async ping(): Promise<string> {
      return this.#name;
    }
  }
  class Inheriting extends Base {
    readonly fill = undefined;
  }
  const methods = methodsOf(new Inheriting() as unknown as KeyDevice);
  expect(Object.keys(methods)).toEqual(['ping']);
  expect(await methods.ping()).toBe('base');
});
