/**
 * Everything of a migration that remains when its process ends: the state folders of a simulated source and target, and
 * a state directory for runs. A copy of it is what a power failure would leave. The keys on the devices are read from
 * their state files, without the adapters and the engine.
 */

import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { CKA, CKO } from '../../../src/adapters/pkcs11/module/constants.ts';
import type { BoundDevice, FillRequest, OpenContext } from '../../../src/device/adapter.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';
import { FLAG } from '../../../src/simulators/pkcs11/attributes.ts';
import { has, type SimulatedObject } from '../../../src/simulators/pkcs11/simulated-object.ts';
import { folderOfTest } from '../runner/test-folders.ts';
import { objectsIn } from '../secrets/canary-device-state.ts';
import { ADAPTERS, openDevice } from './adapters.ts';

export const ROLES = { classic: 'luna-classic', cluster: 'cloudhsm' } as const;
export type Role = keyof typeof ROLES;

export interface Fixture {
  readonly dir: string;
  readonly home: string;
  /** Folder of a device's state. */
  state(role: Role): string;
  /** A copy on its own, as a power cut or a backup would leave it. Only inside of a test. */
  copy(): Fixture;
}

export const fixtureAt = (dir: string): Fixture => ({
  dir,
  home: join(dir, 'home'),
  state: (role) => join(dir, role),
  copy: () => {
    const copy = folderOfTest();
    // By another process: closing a file here would drop the locks that SQLite holds on it in this one.
    execFileSync('cp', ['-r', `${dir}/.`, copy]);
    return fixtureAt(copy);
  },
});

/**
 * Puts the state directory of an earlier copy back, as somebody does who restores a backup. The devices stay as they
 * are.
 */
export function restoreHome(fixture: Fixture, earlier: Fixture): void {
  rmSync(fixture.home, { recursive: true });
  execFileSync('cp', ['-r', earlier.home, fixture.home]);
}

/** Devices with these keys on the source; the home is empty. Only inside of a test. */
export async function newFixture(...fills: readonly Partial<FillRequest>[]): Promise<Fixture> {
  const fixture = fixtureAt(folderOfTest());
  mkdirSync(fixture.home, { mode: 0o700 });
  const devices = await openDevices(fixture);
  for (const fill of fills) {
    await devices
      .of('classic')
      .device.fill?.({ count: 3, type: 'aes-256', prefix: 'payments-', nonextractableShare: 0, ...fill });
  }
  await devices.close();
  return fixture;
}

export interface OpenedDevices {
  readonly bound: ReadonlyMap<string, BoundDevice>;
  of(role: Role): BoundDevice;
  close(): Promise<void>;
}

/** More settings of the simulated devices: faults, defects. */
export type DeviceValues = Partial<Record<Role, Readonly<Record<string, unknown>>>>;

export function openContext(home: string): OpenContext {
  mkdirSync(home, { recursive: true, mode: 0o700 });
  return { secret: async () => new Secret(''), home, retryPin: false, sessions: 4 };
}

/** As a new process would: new modules and devices over the same state. */
export async function openDevices(fixture: Fixture, values: DeviceValues = {}): Promise<OpenedDevices> {
  const bound = new Map<string, BoundDevice>();
  for (const role of Object.keys(ROLES) as Role[]) {
    const adapter = ADAPTERS[ROLES[role]];
    if (adapter === undefined) throw new Error(`no adapter for ${role}`);
    const settings = {
      name: role,
      adapter: adapter.name,
      driver: 'simulated',
      values: { state: fixture.state(role), 'crypto-workers': 0, ...values[role] },
    };
    const device = await openDevice(settings, openContext(fixture.home));
    bound.set(role, { role, settings, description: await device.describe(), device });
  }
  return openedDevices(bound);
}

export function openedDevices(bound: ReadonlyMap<string, BoundDevice>): OpenedDevices {
  return {
    bound,
    of: (role) => {
      const device = bound.get(role);
      if (device === undefined) throw new Error(`no device for ${role}`);
      return device;
    },
    close: async () => {
      for (const { device } of bound.values()) await device.close();
    },
  };
}

/** An object on a device, with its bytes. */
export interface SeenKey {
  readonly class: 'secret' | 'public' | 'private';
  readonly label: string;
  readonly id: string;
  readonly material: string;
  readonly extractable: boolean;
  readonly sensitive: boolean;
}

const CLASSES: Readonly<Record<number, SeenKey['class']>> = {
  [CKO.SECRET_KEY]: 'secret',
  [CKO.PUBLIC_KEY]: 'public',
  [CKO.PRIVATE_KEY]: 'private',
};

/** Every token object in the device's state files, in the order of its last change. */
export const keysOn = (fixture: Fixture, role: Role): SeenKey[] =>
  objectsIn(fixture.state(role))
    .filter(({ isDeleted }) => !isDeleted)
    .map(seen);

const text = (value: Uint8Array | undefined, encoding: BufferEncoding): string =>
  Buffer.from(value ?? []).toString(encoding);

const seen = (object: SimulatedObject): SeenKey => ({
  class: CLASSES[object.class] ?? 'secret',
  label: text(object.values.get(CKA.LABEL), 'utf8'),
  id: text(object.values.get(CKA.ID), 'hex'),
  material: text(object.material, 'hex'),
  extractable: has(object, FLAG.EXTRACTABLE),
  sensitive: has(object, FLAG.SENSITIVE),
});

/** What has to be the same on both sides. */
export const identity = (key: SeenKey): string => `${key.class}/${key.label}/${key.id}/${key.material}`;
