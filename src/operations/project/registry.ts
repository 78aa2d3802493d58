/**
 * Every adapter with its drivers, one line each. Nothing in workflows, plan or cli names a vendor, and no adapter knows
 * its simulator. An adapter takes a tenth of a second to load, so a command loads only those that its files name.
 */
import type { Adapter, DeviceSettings, Driver } from '../../device/adapter.ts';

export type AdapterRegistry = Readonly<Record<string, Adapter>>;

interface Loaders {
  readonly real: () => Promise<Adapter>;
  /** Absent if the real device is there on every computer. */
  readonly simulated?: () => Promise<Driver>;
}

const ADAPTERS: Readonly<Record<string, Loaders>> = {
  pkcs11: {
    real: async () => (await import('../../adapters/pkcs11/adapter.ts')).pkcs11,
    simulated: async () => (await import('../../simulators/pkcs11/driver.ts')).simulatedToken,
  },
  'luna-classic': {
    real: async () => (await import('../../adapters/luna-classic/adapter.ts')).lunaClassic,
    simulated: async () => (await import('../../simulators/luna-classic/driver.ts')).simulatedLuna,
  },
  cloudhsm: {
    real: async () => (await import('../../adapters/cloudhsm/adapter.ts')).cloudhsm,
    simulated: async () => (await import('../../simulators/cluster/driver.ts')).simulatedCloudhsm,
  },
  kms: {
    real: async () => (await import('../../adapters/kms/adapter.ts')).kms,
    simulated: async () => (await import('../../simulators/kms/driver.ts')).simulatedKms,
  },
  yubihsm: {
    real: async () => (await import('../../adapters/yubihsm/adapter.ts')).yubihsm,
    simulated: async () => (await import('../../simulators/yubihsm/driver.ts')).simulatedYubiHsm,
  },
  vault: {
    real: async () => (await import('../../adapters/vault/adapter.ts')).vault as Adapter,
    simulated: async () => (await import('../../simulators/vault/driver.ts')).simulatedVault,
  },
  parcel: {
    real: async () => (await import('../../adapters/parcel/adapter.ts')).parcel,
  },
  keystore: {
    real: async () => (await import('../../adapters/keystore/adapter.ts')).keystore,
  },
};

export const BUILT_IN_ADAPTERS: readonly string[] = Object.keys(ADAPTERS);

/** Names the parts of an adapter that the caller needs. Each default loads everything. */
export interface Needs {
  /** The actions of a playbook. The adapter gets its jobs only if these need them. */
  readonly actions?: readonly string[] | undefined;
  /** The adapters whose simulators are needed. */
  readonly simulators?: readonly string[];
}

/**
 * Loads the wanted adapters, of keyferry and of `others`. The result also contains the names of all other adapters and
 * drivers, for suggestions in messages. Reading one that was not loaded is a bug and throws.
 */
export async function loadAdapters(
  isWanted: (name: string) => boolean = () => true,
  others: Readonly<Record<string, () => Promise<Adapter>>> = {},
  needs: Needs = {},
): Promise<AdapterRegistry> {
  const registry: Record<string, Adapter> = {};
  const outside = Object.entries(others).map(([name, real]) => [name, { real }] as const);
  for (const [name, loaders] of [...Object.entries(ADAPTERS), ...outside]) {
    if (isWanted(name)) registry[name] = await load(name, loaders, needs);
    else addName(registry, name);
  }
  return registry;
}

async function load(name: string, { real, simulated }: Loaders, { actions, simulators }: Needs): Promise<Adapter> {
  const [adapter, driver] = await Promise.all([real(), simulators?.includes(name) === false ? null : simulated?.()]);
  if (simulated === undefined) return await withJobs(adapter, actions);
  const drivers = Object.assign(driver ? { simulated: driver } : addName({}, 'simulated'), adapter.drivers);
  return await withJobs({ ...adapter, drivers }, actions);
}

/**
 * Adds the jobs to the adapter, unless `actions` lists only actions of a move. Without `actions`, it also adds the
 * writer of runbooks. Rejects with `adapter-not-loaded` if the jobs are missing.
 */
export async function withJobs(adapter: Adapter, actions?: Needs['actions']): Promise<Adapter> {
  const jobs = actions === undefined || namesJob(adapter, actions) ? await adapter.loadJobs?.() : undefined;
  const runbook = actions === undefined ? await adapter.loadRunbook?.() : undefined;
  return jobs === undefined && runbook === undefined ? adapter : { ...adapter, ...jobs, ...(runbook && { runbook }) };
}

/**
 * Every action that is not part of a move needs the jobs. That includes the actions on files, which use keys, and
 * misspelt names, for which a message suggests the right action.
 */
export const namesJob = (adapter: Adapter, actions: readonly string[]): boolean =>
  adapter.loadJobs !== undefined && actions.some((action) => !Object.hasOwn(adapter.actions, action));

const addName = (parts: object, name: string): object =>
  Object.defineProperty(parts, name, { enumerable: true, get: () => notLoaded(name) });

function notLoaded(name: string): never {
  throw new Error(`${name} was asked for and not loaded`);
}

/** Returns the adapter of a checked devices-file entry. It has its simulator only if the entry names that driver. */
export async function adapterOf(settings: DeviceSettings, actions?: Needs['actions']): Promise<Adapter> {
  const { adapter, driver, plugIn } = settings;
  if (plugIn !== undefined) return await (await import('./plug-ins.ts')).importPlugIn(adapter, plugIn);
  const simulators = driver === 'simulated' ? [adapter] : [];
  return await load(adapter, ADAPTERS[adapter] ?? notLoaded(adapter), { actions, simulators });
}

/** Loads a PKCS#11 module in a process of its own, and lists its tokens. The caller checks that it is trustworthy. */
export const tokensOfModule: typeof import('../../adapters/pkcs11/adapter.ts').tokensOfModule = async (module) =>
  await (await import('../../adapters/pkcs11/adapter.ts')).tokensOfModule(module);

export async function driverOf(settings: DeviceSettings): Promise<Driver> {
  const driver = (await adapterOf(settings, [])).drivers[settings.driver];
  if (driver === undefined)
    throw new Error(`no ${settings.adapter} with driver ${settings.driver} behind checked settings`);
  return driver;
}

export const loadFiles = async (): Promise<typeof import('../../adapters/files/adapter.ts')> =>
  await import('../../adapters/files/adapter.ts');
