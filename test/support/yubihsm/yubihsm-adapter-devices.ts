/**
 * Opens simulated YubiHSMs for tests of the adapter: with the adapter, or with several sessions on one device whose
 * replies a test can change. Tests read the content of the device through a separate session.
 */

import { yubihsm } from '../../../src/adapters/yubihsm/adapter.ts';
import type { Command } from '../../../src/adapters/yubihsm/commands/command.ts';
import { getDeviceInfo } from '../../../src/adapters/yubihsm/commands/device.ts';
import { getObjectInfo, listObjects } from '../../../src/adapters/yubihsm/commands/objects.ts';
import type { Connector } from '../../../src/adapters/yubihsm/connector/connector.ts';
import { YubiHsmDevice } from '../../../src/adapters/yubihsm/device.ts';
import { openYubiHsmDevice } from '../../../src/adapters/yubihsm/open-device.ts';
import { LastingSession } from '../../../src/adapters/yubihsm/session/lasting-session.ts';
import { passwordLogin, staticKeysFromPassword } from '../../../src/adapters/yubihsm/session/login.ts';
import { openSession } from '../../../src/adapters/yubihsm/session/open-session.ts';
import { callPlain } from '../../../src/adapters/yubihsm/session/plain-exchange.ts';
import type { CommandCaller } from '../../../src/adapters/yubihsm/session/session.ts';
import { labelOf } from '../../../src/adapters/yubihsm/wire/bytes.ts';
import {
  ALL_CAPABILITIES,
  type CapabilityName,
  capabilityMask,
} from '../../../src/adapters/yubihsm/wire/capabilities.ts';
import { messageLimit } from '../../../src/adapters/yubihsm/wire/frame.ts';
import { OBJECT_TYPE, type ObjectInfo, type ObjectTypeName } from '../../../src/adapters/yubihsm/wire/objects.ts';
import { authorityOf, YubiHsm } from '../../../src/adapters/yubihsm/yubihsm.ts';
import type { KeyDevice, OpenContext } from '../../../src/device/adapter.ts';
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';
import type { KeyRef } from '../../../src/primitives/keys/key-record.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';
import type { YubiHsmFault } from '../../../src/simulators/yubihsm/faults.ts';
import type { FirmwareLevel } from '../../../src/simulators/yubihsm/firmware.ts';
import { openSimulatedYubiHsm, SimulatedConnector } from '../../../src/simulators/yubihsm/simulated-yubihsm.ts';
import { openDevice } from '../engine/adapters.ts';
import { openContext } from '../pkcs11/pkcs11-devices.ts';
import { putAuthenticationKey } from './yubihsm-commands.ts';

export const yubihsmSettings = (values: Readonly<Record<string, unknown>> = {}, driver = 'simulated') => ({
  name: 'token',
  adapter: yubihsm.name,
  driver,
  values,
});

export async function openYubiHsm(
  values: Readonly<Record<string, unknown>> = {},
  context: OpenContext = openContext('password'),
): Promise<KeyDevice> {
  return await openDevice(yubihsmSettings(values), context);
}

/** What a session may do; absent: everything that the factory's key may. */
export interface Rights {
  readonly capabilities?: readonly CapabilityName[];
  readonly without?: readonly CapabilityName[];
  readonly delegated?: readonly CapabilityName[];
  readonly delegatedWithout?: readonly CapabilityName[];
  readonly domains?: number;
}

/** Sees every reply before the adapter does; gives it, another one, or throws. */
export type Stub = (command: Command<never, unknown>, reply: unknown, request: unknown) => unknown;

export interface YubiHsmFixture {
  readonly connector: { -readonly [Name in keyof Connector]: Connector[Name] };
  /** A session of its own, with the rights given. */
  open(rights?: Rights): Promise<KeyDevice>;
  /** As `open`, its replies stubbed. */
  openStubbed(stub: Stub, driver?: string): Promise<KeyDevice>;
  /** The oracle. */
  readonly admin: CommandCaller;
  info(type: ObjectTypeName, id: number): Promise<ObjectInfo | null>;
  /** `symmetric-key/0100` of everything but authentication keys. */
  objects(): Promise<readonly string[]>;
  close(): Promise<void>;
}

export interface FixtureOptions {
  readonly firmware?: FirmwareLevel;
  readonly serial?: number;
  readonly faults?: readonly YubiHsmFault[];
}

const mask = (named: readonly CapabilityName[] | undefined, without: readonly CapabilityName[] = []): bigint =>
  (named === undefined ? ALL_CAPABILITIES : capabilityMask(named)) & ~capabilityMask(without);

export async function yubihsmFixture({
  firmware = '2.4',
  serial = 12_345_678,
  faults = [],
}: FixtureOptions = {}): Promise<YubiHsmFixture> {
  const simulated = await openSimulatedYubiHsm({ stateDir: null, firmware, serial, faults: { faults } });
  const inner = new SimulatedConnector(simulated);
  const connector: YubiHsmFixture['connector'] = {
    status: () => inner.status(),
    send: (message) => inner.send(message),
    close: async () => undefined,
  };
  const peer = { connector, device: 'token' };
  const info = await callPlain(peer, getDeviceInfo, undefined);
  const sessionAs = async (keyId: number, password: string) => {
    const login = await passwordLogin(keyId, new Secret(password));
    return new LastingSession({ open: () => openSession({ peer, login, messageLimit: messageLimit(info.firmware) }) });
  };
  const admin = await sessionAs(1, 'password');
  const opened: { close(): Promise<void> }[] = [admin];
  const factory = await authorityOf(admin, 1);
  let nextKey = 0x0a00;
  const newKey = async (rights: Rights): Promise<number> => {
    nextKey += 1;
    const keys = await staticKeysFromPassword(`password-${nextKey}`);
    await admin.call(putAuthenticationKey, {
      id: nextKey,
      label: labelOf('test session'),
      domains: rights.domains ?? 0xffff,
      capabilities: mask(rights.capabilities, rights.without) & factory.capabilities,
      delegatedCapabilities: mask(rights.delegated, rights.delegatedWithout) & factory.delegated,
      material: { kind: 'symmetric', ...keys },
    });
    return nextKey;
  };
  const open = async (rights: Rights = {}): Promise<KeyDevice> => {
    const key = await newKey(rights);
    const values = { 'authentication-key': key.toString(16).padStart(4, '0'), password: { env: 'X' } };
    const device = await openYubiHsmDevice(connector, yubihsmSettings(values), openContext(`password-${key}`));
    opened.push(device);
    return device;
  };
  const openStubbed = async (stub: Stub, driver = 'simulated'): Promise<KeyDevice> => {
    const session = await sessionAs(1, 'password');
    const caller: CommandCaller = {
      async call(command, request) {
        return stub(command, await session.call(command, request), request) as never;
      },
    };
    const hsm = new YubiHsm({
      name: 'token',
      caller,
      deviceInfo: () => callPlain(peer, getDeviceInfo, undefined),
      info,
      authority: await authorityOf(session, 1),
    });
    const device = new YubiHsmDevice({ hsm, settings: yubihsmSettings({}, driver), close: () => session.close() });
    opened.push(device);
    return device;
  };
  const nameOf = (type: number): string =>
    Object.entries(OBJECT_TYPE).find(([, value]) => value === type)?.[0] ?? String(type);
  return {
    connector,
    open,
    openStubbed,
    admin,
    async info(type, id) {
      try {
        return await admin.call(getObjectInfo, { type: OBJECT_TYPE[type], id });
      } catch (error) {
        if (error instanceof KeyferryError && error.code === 'key-not-found') return null;
        throw error;
      }
    },
    async objects() {
      const all = await admin.call(listObjects, {});
      return all
        .filter(({ type }) => type !== OBJECT_TYPE['authentication-key'])
        .map(({ type, id }) => `${nameOf(type)}/${id.toString(16).padStart(4, '0')}`)
        .sort();
    },
    async close() {
      for (const each of opened.reverse()) await each.close();
      await inner.close();
    },
  };
}

/** Makes a key through an action, `generate-key` unless told otherwise, and gives its reference. */
export async function make(
  device: KeyDevice,
  args: Readonly<Record<string, unknown>>,
  { action = 'generate-key', output = 'key' } = {},
): Promise<KeyRef> {
  const { outputs } = await device.perform({ action, args: { type: 'aes', bits: 256, label: 'key', ...args } });
  return outputs[output] as KeyRef;
}

/** What a call is refused with; fails the test when it is not. */
export async function refusalOf(work: Promise<unknown>): Promise<KeyferryError> {
  const error = await work.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  if (error instanceof KeyferryError) return error;
  throw new Error(`expected a KeyferryError, got ${String(error)}`);
}

/** The reasons of one preview. */
export async function findingsOf(
  device: KeyDevice,
  action: string,
  args: Readonly<Record<string, unknown>>,
): Promise<readonly string[]> {
  const [findings = []] = await device.preview(action, [args], null);
  return findings.map(({ level, reason }) => `${level}: ${reason}`);
}
