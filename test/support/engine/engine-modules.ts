/**
 * Opens the devices of a test fixture with simulated modules, in the same way as the simulated driver. A test can count
 * all C_ calls, let them fail, and change their results.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CLOUDHSM_PROFILE } from '../../../src/adapters/cloudhsm/profile.ts';
import { LUNA_CLASSIC_PROFILE } from '../../../src/adapters/luna-classic/profile.ts';
import { CKU } from '../../../src/adapters/pkcs11/module/constants.ts';
import { openPkcs11Device } from '../../../src/adapters/pkcs11/open-device.ts';
import type { BoundDevice } from '../../../src/device/adapter.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';
import { cloudhsmPersonality } from '../../../src/simulators/cluster/cloudhsm-personality.ts';
import { lunaClassicPersonality } from '../../../src/simulators/luna-classic/driver.ts';
import { type DirectCryptoki, inPromises } from '../../../src/simulators/pkcs11/direct-cryptoki.ts';
import type { Fault } from '../../../src/simulators/pkcs11/faults.ts';
import type { Defects, Personality } from '../../../src/simulators/pkcs11/personality.ts';
import { createSimulatedModule } from '../../../src/simulators/pkcs11/simulated-module.ts';
import { type Fixture, type OpenedDevices, openedDevices, ROLES, type Role } from './engine-fixture.ts';

export interface ModuleOptions {
  /** `nth` counts from the first call after the device was opened. */
  readonly faults?: readonly Fault[];
  readonly defects?: Defects;
  readonly personality?: (given: Personality) => Personality;
  /** Replaces calls from the start. `real` is the module itself. */
  readonly stub?: (real: DirectCryptoki) => Partial<DirectCryptoki>;
  /** Whether mechanisms are tried at open, true by default. */
  readonly probe?: boolean;
  /** Called before each call once the device is open; may throw what the module would. */
  readonly before?: (call: string) => void;
}

export interface CountedDevices extends OpenedDevices {
  /** How often the run made this call so far, opening aside. */
  calls(role: Role, call: keyof DirectCryptoki): number;
}

interface Counter {
  readonly counts: Map<string, number>;
  opened: ReadonlyMap<string, number>;
}

const PERSONALITIES = { classic: lunaClassicPersonality, cluster: cloudhsmPersonality } as const;

function personalityOf(fixture: Fixture, role: Role, defects: Defects): Personality {
  const serial = readFileSync(join(fixture.state(role), 'serial'), 'utf8').trim();
  const given = { label: undefined, serial, pin: undefined, defects };
  return role === 'classic'
    ? PERSONALITIES.classic({ ...given, members: 1 })
    : PERSONALITIES.cluster({ ...given, hsmType: 'unlimited' });
}

export async function openModules(
  fixture: Fixture,
  options: Partial<Record<Role, ModuleOptions>> = {},
): Promise<CountedDevices> {
  const bound = new Map<string, BoundDevice>();
  const counters = new Map<Role, Counter>();
  for (const role of Object.keys(ROLES) as Role[]) {
    const counter: Counter = { counts: new Map(), opened: new Map() };
    counters.set(role, counter);
    bound.set(role, await openModule(fixture, role, options[role] ?? {}, counter));
  }
  const devices = openedDevices(bound);
  return {
    ...devices,
    calls: (role, call) => {
      const counter = counters.get(role);
      return (counter?.counts.get(call) ?? 0) - (counter?.opened.get(call) ?? 0);
    },
  };
}

async function openModule(
  fixture: Fixture,
  role: Role,
  options: ModuleOptions,
  counter: Counter,
): Promise<BoundDevice> {
  const sound = personalityOf(fixture, role, options.defects ?? {});
  const personality = options.personality?.(sound) ?? sound;
  const open = async (faults: readonly Fault[]) => {
    const real = createSimulatedModule({
      stateDir: fixture.state(role),
      personality,
      cryptoWorkers: 0,
      faults: { faults },
    });
    real.C_Initialize();
    counter.counts.clear();
    let isOpen = false;
    const module = counted(real, counter, options, () => isOpen);
    const token = personality.tokens[0];
    const device = await openPkcs11Device({
      name: role,
      adapter: ROLES[role],
      driver: 'simulated',
      module: inPromises(module),
      profile: {
        ...(role === 'classic' ? LUNA_CLASSIC_PROFILE : CLOUDHSM_PROFILE),
        settle: { reads: 2, intervalMs: 2 },
      },
      selector: { serial: token?.serial ?? '' },
      pin: async () => new Secret(token?.userPin ?? ''),
      sessions: 4,
      trust: 'simulated',
      capabilities: { probe: options.probe ?? true },
      login: { login: async (login, session, _, pin) => login.C_Login(session, CKU.USER, pin.reveal()) },
      onClose: () => real.close(),
    });
    const description = await device.describe();
    isOpen = true;
    return { device, description };
  };
  let opened = await open([]);
  counter.opened = new Map(counter.counts);
  if (options.faults !== undefined) {
    // The simulator counts from its first call, which opening makes.
    const later = options.faults.map((fault) =>
      fault.nth === undefined ? fault : { ...fault, nth: fault.nth + (counter.opened.get(fault.call) ?? 0) },
    );
    await opened.device.close();
    opened = await open(later);
    counter.opened = new Map(counter.counts);
  }
  const settings = { name: role, adapter: ROLES[role], driver: 'simulated', values: {} };
  return { role, settings, ...opened };
}

function counted(
  real: DirectCryptoki,
  counter: Counter,
  options: ModuleOptions,
  isOpen: () => boolean,
): DirectCryptoki {
  const stubbed = options.stub?.(real) ?? {};
  return new Proxy<DirectCryptoki>(real, {
    get(target, name) {
      const own = Reflect.get(stubbed, name) ?? Reflect.get(target, name);
      if (typeof own !== 'function') return own;
      return (...args: unknown[]) => {
        counter.counts.set(String(name), (counter.counts.get(String(name)) ?? 0) + 1);
        if (isOpen()) options.before?.(String(name));
        return Reflect.apply(own, target, args);
      };
    },
  });
}
