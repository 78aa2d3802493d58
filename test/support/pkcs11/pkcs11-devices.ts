/** Opens PKCS#11 devices for tests, either with the adapters, or with a simulated module that a test can change. */

import { onTestFinished } from 'vitest';
import { LUNA_CLASSIC_PROFILE } from '../../../src/adapters/luna-classic/profile.ts';
import type { Pkcs11Device } from '../../../src/adapters/pkcs11/device.ts';
import type { LoginGuard } from '../../../src/adapters/pkcs11/login/login.ts';
import { CKU } from '../../../src/adapters/pkcs11/module/constants.ts';
import { type OpenPkcs11Options, openPkcs11Device } from '../../../src/adapters/pkcs11/open-device.ts';
import type { Adapter, KeyDevice, OpenContext } from '../../../src/device/adapter.ts';
import type { KeyRecord, KeyRef } from '../../../src/primitives/keys/key-record.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';
import { type DirectCryptoki, inPromises } from '../../../src/simulators/pkcs11/direct-cryptoki.ts';
import type { FaultPlan } from '../../../src/simulators/pkcs11/faults.ts';
import { GENERIC_PERSONALITY, type Personality } from '../../../src/simulators/pkcs11/personality.ts';
import { createSimulatedModule } from '../../../src/simulators/pkcs11/simulated-module.ts';
import { openDevice } from '../engine/adapters.ts';
import { temporaryFolder } from '../runner/temporary-folder.ts';

export const SALT = new Uint8Array(16).fill(7);

export const temporaryHome = (): string => temporaryFolder();

export const openContext = (pin = '1234', sessions = 4): OpenContext => ({
  secret: async () => new Secret(pin),
  home: temporaryHome(),
  retryPin: false,
  sessions,
});

export async function openSimulated(
  adapter: Adapter,
  values: Readonly<Record<string, unknown>> = {},
  name = adapter.name,
): Promise<KeyDevice> {
  const settings = { name, adapter: adapter.name, driver: 'simulated', values: { 'crypto-workers': 0, ...values } };
  return await openDevice(settings, openContext());
}

const plainLogin: LoginGuard = {
  login: async (module, session, _token, pin, userType = CKU.USER) => module.C_Login(session, userType, pin.reveal()),
};

export interface StubOptions {
  readonly personality?: Partial<Personality>;
  readonly faults?: FaultPlan;
  /** Replaces calls of the module; `real` is the module itself. */
  readonly stub?: (real: DirectCryptoki) => Partial<DirectCryptoki>;
  readonly stateDir?: string;
  readonly open?: Partial<OpenPkcs11Options>;
}

/**
 * A device over a plain simulated module, some of whose calls the test replaces. It is closed when the test has
 * finished.
 */
export async function openStubbed(
  options: StubOptions = {},
): Promise<{ readonly device: Pkcs11Device; readonly module: DirectCryptoki }> {
  const real = createSimulatedModule({
    stateDir: options.stateDir ?? null,
    personality: { ...GENERIC_PERSONALITY, ...options.personality },
    cryptoWorkers: 0,
    ...(options.faults === undefined ? {} : { faults: options.faults }),
  });
  real.C_Initialize();
  const stubbed = options.stub?.(real) ?? {};
  const module = new Proxy<DirectCryptoki>(real, {
    get(target, name) {
      const own = Reflect.get(stubbed, name) ?? Reflect.get(target, name);
      return typeof own === 'function' ? own.bind(target) : own;
    },
  });
  let isClosed = false;
  const device = await openPkcs11Device({
    name: 'stubbed',
    adapter: 'luna-classic',
    driver: 'simulated',
    module: inPromises(module),
    profile: { ...LUNA_CLASSIC_PROFILE, settle: { reads: 1, intervalMs: 0 } },
    selector: { token: 'generic' },
    pin: async () => new Secret('1234'),
    sessions: 4,
    trust: 'simulated',
    login: plainLogin,
    onClose: async () => {
      isClosed = true;
      await real.close();
    },
    ...options.open,
  });
  onTestFinished(() => (isClosed ? undefined : device.close()));
  return { device, module };
}

export async function listKeys(
  device: KeyDevice,
  query: Parameters<KeyDevice['inventory']>[0] = {},
): Promise<KeyRecord[]> {
  const all: KeyRecord[] = [];
  for await (const batch of device.inventory(query)) all.push(...batch);
  return all;
}

export const refOf = (record: KeyRecord): KeyRef => ({ kind: 'key', device: 'test', locator: record.locator });

/** Makes a key and gives its reference. */
export async function makeKey(device: KeyDevice, args: Readonly<Record<string, unknown>> = {}): Promise<KeyRef> {
  const { outputs } = await device.perform({
    action: 'generate-key',
    args: { type: 'aes', bits: 256, label: 'key', extractable: true, ...args },
  });
  return outputs.key as KeyRef;
}

export interface Route {
  readonly publicKey: KeyRef;
  readonly privateKey: KeyRef;
  readonly wrapper: KeyRef;
}

/** The wrapping pair on the target and its public key on the source. */
export async function makeRoute(source: KeyDevice, target: KeyDevice): Promise<Route> {
  const pair = await target.perform({
    action: 'generate-rsa-key-pair',
    args: { purpose: 'wrapping', label: 'route', 'modulus-bits': 2048 },
  });
  const exported = await target.perform({ action: 'export-public-key', args: { key: pair.outputs.public_key } });
  const imported = await source.perform({
    action: 'import-public-key',
    args: { 'public-key': exported.outputs.pem, label: 'route', purpose: 'wrapping' },
  });
  return {
    publicKey: pair.outputs.public_key as KeyRef,
    privateKey: pair.outputs.private_key as KeyRef,
    wrapper: imported.outputs.key as KeyRef,
  };
}

export const wrapCall = (key: KeyRef, route: Route, mechanism = 'rsa-oaep-sha1') => ({
  action: 'wrap-key',
  args: { key, 'wrapping-key': route.wrapper, mechanism },
});

export const unwrapCall = (
  wrapped: unknown,
  like: KeyRef,
  route: Route,
  more: Readonly<Record<string, unknown>> = {},
) => ({
  action: 'unwrap-key',
  args: { 'wrapped-key': wrapped, 'unwrapping-key': route.privateKey, like, ...more },
});
