/** Opens the two devices of a playbook for the benchmark. */

import { CLOUDHSM_PROFILE } from '../src/adapters/cloudhsm/profile.ts';
import { LUNA_CLASSIC_PROFILE } from '../src/adapters/luna-classic/profile.ts';
import { NEUTRAL_PROFILE } from '../src/adapters/pkcs11/adapter.ts';
import { openHostedDevice } from '../src/adapters/pkcs11/host/hosted-device.ts';
import type { Pkcs11Profile } from '../src/adapters/pkcs11/profile.ts';
import type { BoundDevice, DeviceSettings, KeyDevice, OpenContext } from '../src/device/adapter.ts';
import { driverOf } from '../src/operations/project/registry.ts';
import { Secret } from '../src/primitives/keys/secret.ts';
import { SOFTHSM_MODULE } from '../test/support/modules/softhsm.ts';
import type { EngineRequest } from './engine-messages.ts';
import { BENCH_PIN } from './softhsm-tokens.ts';

/**
 * What moves keys between the devices: a playbook, and the profile of the device in each of its roles. The first role
 * is the source.
 */
interface Route {
  readonly playbook: string;
  readonly roles: ReadonlyMap<string, Pkcs11Profile>;
}

const SOFTHSM: Route = {
  playbook: 'hsm-to-hsm',
  roles: new Map([
    ['source', NEUTRAL_PROFILE],
    ['target', NEUTRAL_PROFILE],
  ]),
};
const SIMULATED: Route = {
  playbook: 'classic-to-cloudhsm',
  roles: new Map([
    ['classic', LUNA_CLASSIC_PROFILE],
    ['cluster', CLOUDHSM_PROFILE],
  ]),
};

export const routeOf = ({ devices }: Pick<EngineRequest, 'devices'>): Route =>
  devices === 'softhsm' ? SOFTHSM : SIMULATED;

/** Items in work at once: the playbook's. */
const SESSIONS = 64;

function settingsOf(role: string, { adapter }: Pkcs11Profile, request: EngineRequest): DeviceSettings {
  const { devices, dir, module } = request;
  const values: Record<string, unknown> =
    devices === 'softhsm'
      ? { module: module ?? SOFTHSM_MODULE, token: role, pin: 'asks the context' }
      : { state: `${dir}/${role}`, ...(role === 'cluster' ? { 'hsm-type': 'unlimited' } : {}) };
  return { name: role, adapter, driver: devices === 'softhsm' ? 'pkcs11' : 'simulated', values };
}

type WrapMechanisms = OpenContext['wrapMechanisms'];

async function open(settings: DeviceSettings, dir: string, wrapMechanisms?: WrapMechanisms): Promise<KeyDevice> {
  const context = { home: `${dir}/home`, retryPin: false, sessions: SESSIONS, wrapMechanisms };
  return await (await driverOf(settings)).open(settings, { ...context, secret: async () => new Secret(BENCH_PIN) });
}

async function openInHost(profile: Pkcs11Profile, settings: DeviceSettings, dir: string): Promise<KeyDevice> {
  return await openHostedDevice({
    name: settings.name,
    adapter: settings.adapter,
    profile,
    modulePath: JSON.stringify(settings.values),
    selector: {},
    sessions: SESSIONS,
    home: `${dir}/home`,
    retryPin: false,
    pin: async () => new Secret(BENCH_PIN),
    program: new URL('./simulated-host.js', import.meta.url),
  });
}

/** Creates the keys to move on a simulated source. The device is closed afterwards, as after an earlier command. */
export async function fillSource(request: EngineRequest): Promise<void> {
  const device = await open(settingsOf('classic', LUNA_CLASSIC_PROFILE, request), request.dir);
  await device.fill?.({ count: request.keys, type: 'aes-256', prefix: 'payments-', nonextractableShare: 0 });
  await device.close();
}

/** `wrapMechanisms` are those that the playbook can use. */
export async function openEngineDevices(
  request: EngineRequest,
  wrapMechanisms: WrapMechanisms,
): Promise<ReadonlyMap<string, BoundDevice>> {
  const bind = async ([role, profile]: [string, Pkcs11Profile]): Promise<[string, BoundDevice]> => {
    const settings = settingsOf(role, profile, request);
    const device =
      request.devices === 'hosted'
        ? await openInHost(profile, settings, request.dir)
        : await open(settings, request.dir, wrapMechanisms);
    return [role, { role, settings, description: await device.describe(), device }];
  };
  return new Map(await Promise.all([...routeOf(request).roles].map(bind)));
}
