/**
 * Opens all devices of a command at the same time, and closes them when the command ends, fails or is interrupted.
 * If the caller has a pool, the devices come from it and go back to it.
 */

import { existsSync } from 'node:fs';
import { logsUse } from '../../device/abilities.ts';
import type { BoundDevice, DeviceSettings, KeyDevice, OpenContext } from '../../device/adapter.ts';
import { endFormerHosts } from '../../device/hosting/end-device-hosts.ts';
import { resolveSecret } from '../../playbook/resolve-secret.ts';
import { secretSettingOf, secretSettings } from '../../playbook/secret-reference.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Secret } from '../../primitives/keys/secret.ts';
import { nearest } from '../../primitives/schema/nearest.ts';
import type { ObjectShape } from '../../primitives/schema/shape.ts';
import { openHome } from '../../primitives/storage/home.ts';
import { requireTrustworthy } from '../../primitives/storage/trusted-file.ts';
import type { Caller, SessionOptions } from '../caller.ts';
import { packageVersion } from '../project/package-files.ts';
import { driverOf } from '../project/registry.ts';
import { DEFAULT_SESSIONS, type Needs } from './device-pool.ts';
import { serialTagOf, tellApart } from './equal-serials.ts';
import type { AcceptedLosses } from './limited-keys.ts';

/** Finds a device by its name in the devices file. Throws `device-unknown` with the most similar name as a hint. */
export function namedDevice(
  file: { readonly devices: Readonly<Record<string, DeviceSettings>> },
  name: string,
): DeviceSettings {
  const settings = Object.hasOwn(file.devices, name) ? file.devices[name] : undefined;
  if (settings !== undefined) return settings;
  const names = Object.keys(file.devices);
  const near = nearest(name, names);
  throw new KeyferryError(
    'device-unknown',
    `The devices file has no device "${name}"; it has: ${names.join(', ') || 'none'}.`,
    {
      hint:
        near === undefined
          ? 'Use one of these names, also in migration.yaml, or add the device to the devices file.'
          : `Did you mean ${near}?`,
    },
  );
}

/** Opens one device. Tests pass their own function. */
export interface OpenDevice {
  (role: string, settings: DeviceSettings): Promise<BoundDevice>;
  /** Absent if each device is only shown, so that no key counts as a copy. */
  readonly comparer?: {
    /** The devices that `openDevices` has returned and not closed. */
    readonly inUse: Set<BoundDevice>;
    /** Returns the devices that must be opened again to get a tag. Rejects if two tags may stand for one token. */
    tellApart(opened: readonly BoundDevice[]): Promise<readonly BoundDevice[]>;
    /** Closes the device, and opens it without asking for its secrets again. */
    reopen(bound: BoundDevice): Promise<BoundDevice>;
  };
}

export interface OpenOptions {
  readonly options: SessionOptions;
  /** Sessions that may work at the same time on each device. */
  readonly sessions?: number;
  readonly wrapMechanisms?: OpenContext['wrapMechanisms'];
  readonly needsJobs?: OpenContext['needsJobs'];
  /**
   * Device names in the order of the devices file. PINs are asked for in this order. A command that opens only one
   * device omits it.
   */
  readonly order?: readonly string[];
  /**
   * `all`: after one device has failed, no further PINs are asked for. `any`: the other devices are still opened.
   * Default: `all`.
   */
  readonly needed?: 'all' | 'any';
  readonly acceptedLosses?: AcceptedLosses;
  /** The serial numbers in the stored plan for which the devices are opened. */
  readonly plannedSerials?: readonly string[] | undefined;
}

export async function deviceOpener(caller: Caller, request: OpenOptions): Promise<OpenDevice> {
  const { options, sessions = DEFAULT_SESSIONS, wrapMechanisms, needsJobs, order = [], needed = 'all' } = request;
  // The state directory records refused PINs. If others could change it, they could make keyferry repeat a wrong PIN
  // until the token is locked.
  await openHome(options.home);
  const openings = new Map<string, Promise<BoundDevice>>();
  const secretsOf = new WeakMap<BoundDevice, Map<string, Secret>>();
  const { notice, pool } = caller;
  /**
   * Waits for the devices before this one in `order`. Devices open in parallel, but PINs are asked for one at a time: a
   * PIN typed for the wrong device costs a login attempt.
   */
  const awaitTurn = async (name: string): Promise<void> => {
    const earlier = order.slice(0, Math.max(0, order.indexOf(name))).map((each) => openings.get(each));
    for (const opened of await Promise.allSettled(earlier)) {
      // With `all`, every failed device ends the questions. With `any`, only an unexpected error does, for example an
      // interruption.
      const isFinal = opened.status === 'rejected' && (needed === 'all' || !(opened.reason instanceof KeyferryError));
      if (isFinal) throw opened.reason;
    }
  };
  const connect = async (settings: DeviceSettings, needs: Needs, secrets: Map<string, Secret>): Promise<KeyDevice> => {
    const context: OpenContext = {
      version: packageVersion(),
      home: options.home,
      retryPin: options.retryPin,
      ...needs,
      notice,
      typedSettings: secretSettings(settings).filter((setting) => 'prompt' in secretSettingOf(settings, setting)),
      packedKeys: async (serial, salt) =>
        (await import('../project/folder-history.ts')).packedKeys(options.home, serial, salt),
      env: caller.env,
      secret: async (setting, variable) => {
        const known = secrets.get(setting);
        if (known !== undefined) return known;
        const isAbsent = variable !== undefined && settings.values[setting] === undefined;
        const reference = isAbsent ? { env: variable } : secretSettingOf(settings, setting);
        if ('prompt' in reference) await awaitTurn(settings.name);
        const resolved = await resolveSecret(reference, {
          env: caller.env,
          prompt: async (question) => {
            const label = `${question} (${setting} of ${settings.name})`;
            const ask = (): Promise<Secret> => caller.askSecret(label);
            // Two devices files can have different devices with one name.
            return await (pool?.typedSecret(`${options.devices}\n${label}`, ask) ?? ask());
          },
        }).catch((error: unknown) => {
          throw withDeviceName(error, settings, setting);
        });
        secrets.set(setting, resolved);
        return resolved;
      },
    };
    const device = await openHereOrRemote(settings, context, notice);
    if (!logsUse(device)) return device;
    return await (await import('./logged-device.ts')).withUsageRecord(options.home, device);
  };
  const open = async (
    role: string,
    settings: DeviceSettings,
    secrets = new Map<string, Secret>(),
  ): Promise<BoundDevice> => {
    const serialTag = await serialTagOf(settings, options, request.plannedSerials);
    const needs = { sessions, wrapMechanisms, needsJobs, serialTag };
    const lent = await pool?.lend(settings, needs, (all) => connect(settings, all, secrets));
    const device = lent?.device ?? (await connect(settings, needs, secrets));
    if (device.useLimitedKeys !== undefined) {
      const { mayUseLimitedKeys } = await import('./limited-keys.ts');
      if (mayUseLimitedKeys(settings.name, options, request.acceptedLosses)) await device.useLimitedKeys();
    }
    const bound = { role, settings, description: lent?.description ?? (await device.describe()), device };
    secretsOf.set(bound, secrets);
    return bound;
  };
  const openFirst: OpenDevice = (role, settings) => {
    const opening = open(role, settings);
    openings.set(settings.name, opening);
    return opening;
  };
  if (needed === 'any') return openFirst;
  const inUse = new Set<BoundDevice>();
  const comparer: OpenDevice['comparer'] = {
    inUse,
    tellApart: (opened) =>
      tellApart(opened, { home: options.home, planned: request.plannedSerials ?? [], inUse: [...inUse] }),
    reopen: async (bound) => {
      await bound.device.close();
      return await open(bound.role, bound.settings, secretsOf.get(bound));
    },
  };
  return Object.assign(openFirst, { comparer });
}

async function openHereOrRemote(
  settings: DeviceSettings,
  context: OpenContext,
  notice: Caller['notice'],
): Promise<KeyDevice> {
  if (settings.remote !== undefined)
    return await (await import('./remote-device.ts')).openRemoteDevice(settings, settings.remote, context, notice);
  await endFormerHosts(context.home, settings.name, (text) => void notice(text));
  return await openHere(settings, context);
}

/** Opens the device on this computer, with its adapter and driver. */
export async function openHere(settings: DeviceSettings, context: OpenContext): Promise<KeyDevice> {
  const driver = await driverOf(settings);
  requirePrograms(driver.settings, settings);
  return await driver.open(settings, context);
}

/**
 * Checks that nobody else can change the device's module and tools, because they run with the operator's rights. The
 * adapter reports missing files.
 */
function requirePrograms(shape: ObjectShape | undefined, settings: DeviceSettings): void {
  for (const [setting, field] of Object.entries(shape?.fields ?? {})) {
    const path = settings.values[setting];
    const isProgram = field.shape.kind === 'string' && field.shape.format === 'program';
    if (!isProgram || typeof path !== 'string' || !existsSync(path)) continue;
    try {
      requireTrustworthy(path, { isSecret: false });
    } catch (error) {
      throw withDeviceName(error, settings, setting);
    }
  }
}

/** Adds the device and the setting to the error message, because several devices may have a secret. */
function withDeviceName(error: unknown, { name }: DeviceSettings, setting: string): unknown {
  if (!(error instanceof KeyferryError) || error.device !== undefined) return error;
  return new KeyferryError(error.code, `Device ${name}, ${setting}: ${error.message}`, {
    ...error.toRecord(),
    device: name,
    cause: error,
  });
}

/** After an interruption, a device that is still opening has this long to finish. It may hang. */
const OPENING_WAIT_MS = 500;

export interface OpenedDevices {
  readonly devices: ReadonlyMap<string, BoundDevice>;
  close(): Promise<void>;
}

/**
 * Opens a device once, even if several roles use it. If devices fail, rejects with the first error; its message
 * includes the other errors.
 */
export async function openDevices(
  caller: Caller,
  bound: ReadonlyMap<string, DeviceSettings>,
  open: OpenDevice,
): Promise<OpenedDevices> {
  const byName = new Map<string, Promise<BoundDevice>>();
  const { comparer } = open;
  let isClosed = false;
  const close = async (): Promise<void> => {
    if (isClosed) return;
    isClosed = true;
    release();
    const tooLate = new Promise<null>((resolve) => setTimeout(() => resolve(null), OPENING_WAIT_MS).unref());
    const closeOne = async (opening: Promise<BoundDevice>): Promise<void> => {
      const opened = await Promise.race([opening, tooLate]);
      if (opened === null) return;
      comparer?.inUse.delete(opened);
      await opened.device.close();
    };
    await Promise.allSettled([...byName.values()].map(closeOne));
  };
  const release = caller.onInterrupt(close);

  for (const [role, settings] of bound) {
    if (!byName.has(settings.name)) byName.set(settings.name, open(role, settings));
  }
  const allOpened = async (): Promise<BoundDevice[]> => {
    const settled = await Promise.allSettled(byName.values());
    const failures = settled.flatMap((each) => (each.status === 'rejected' ? [each.reason] : []));
    if (failures.length > 0) throw combinedError(failures);
    return await Promise.all(byName.values());
  };
  try {
    const first = await allOpened();
    if (comparer !== undefined) {
      const untagged = await comparer.tellApart(first);
      for (const each of isClosed ? [] : untagged) byName.set(each.settings.name, comparer.reopen(each));
      const opened = await allOpened();
      // The proof must hold for the connections that the command uses.
      if (untagged.length > 0) await comparer.tellApart(opened);
      for (const each of opened) comparer.inUse.add(each);
    }
    await caller.pool?.shareReadings();
  } catch (error) {
    await close();
    throw error;
  }
  const devices = new Map<string, BoundDevice>();
  for (const [role, settings] of bound) {
    const opened = await byName.get(settings.name);
    if (opened !== undefined) devices.set(role, { ...opened, role });
  }
  return { devices, close };
}

/** Returns the error to throw: a bug if there is one, else the first error with the messages of the others. */
function combinedError(failures: readonly unknown[]): unknown {
  const bug = failures.find((failure) => !(failure instanceof KeyferryError));
  if (bug !== undefined) return bug;
  const [first, ...others] = failures.filter((failure) => failure instanceof KeyferryError);
  if (first === undefined || others.length === 0) return first;
  const messages = new Set([first, ...others].map((failure) => failure.message));
  return new KeyferryError(first.code, [...messages].join('\nAlso: '), {
    ...first.toRecord(),
    diagnostics: first.diagnostics,
    cause: first,
  });
}

/** Opens one device for `work`, and closes it afterwards, also if `work` fails. */
export async function withOpenDevice<Result>(
  caller: Caller,
  settings: DeviceSettings,
  open: OpenDevice,
  work: (bound: BoundDevice) => Promise<Result>,
): Promise<Result> {
  const { devices, close } = await openDevices(caller, new Map([[settings.name, settings]]), open);
  try {
    return await work(devices.get(settings.name) as BoundDevice);
  } finally {
    await close();
  }
}
