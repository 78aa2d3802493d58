/**
 * The driver `simulated`: a PKCS#11 module in software that runs in this process and behaves like the device described
 * by a Personality. The code above the module, including the login guard, is the same as for real devices.
 */
import { createHash, randomBytes } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { NEUTRAL_PROFILE } from '../../adapters/pkcs11/adapter.ts';
import { createLoginGuard } from '../../adapters/pkcs11/login/login.ts';
import { CKO } from '../../adapters/pkcs11/module/constants.ts';
import { tracedModule } from '../../adapters/pkcs11/module/traced-module.ts';
import {
  CAPABILITIES_SHAPE,
  readCapabilities,
  readSelector,
  readSessions,
  SLOT,
} from '../../adapters/pkcs11/native-driver.ts';
import { openPkcs11Device } from '../../adapters/pkcs11/open-device.ts';
import type { CapabilityOverrides, Pkcs11Profile } from '../../adapters/pkcs11/profile.ts';
import type { DeviceSettings, Driver, KeyDevice, OpenContext } from '../../device/adapter.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { Secret } from '../../primitives/keys/secret.ts';
import { type ObjectShape, optional } from '../../primitives/schema/shape.ts';
import { writeWholeFile } from '../../primitives/storage/write-file.ts';

import { FAULT_SEED } from '../planned-faults.ts';
import { prepareStateDir, STATE_SETTING, withStateErrors } from '../state-file.ts';

import { inPromises } from './direct-cryptoki.ts';
import { FAULTS_SHAPE, type Fault, type FaultPlan } from './faults.ts';
import { answerOf, hangingDevice } from './hanging-module.ts';
import { type Defects, GENERIC_PERSONALITY, type Personality } from './personality.ts';
import { createSimulatedModule, type SimulatedModule } from './simulated-module.ts';
import { PKCS11_TWIN } from './twin.ts';

export const SIMULATED_SETTINGS: ObjectShape = {
  kind: 'object',
  fields: {
    state: STATE_SETTING,
    token: optional({ kind: 'string', description: 'the label of the token' }),
    slot: SLOT,
    pin: optional({
      kind: 'opaque',
      type: 'secret',
      description: 'the user PIN. By default, keyferry uses the PIN that the simulator expects',
    }),
    sessions: optional({
      kind: 'integer',
      minimum: 1,
      maximum: 1024,
      description: 'the largest number of sessions that keyferry uses at the same time',
    }),
    'crypto-workers': optional({
      kind: 'integer',
      minimum: 0,
      maximum: 64,
      description: 'the number of threads for RSA decryption',
    }),
    faults: optional(FAULTS_SHAPE),
    'fault-seed': FAULT_SEED,
    defects: optional({
      kind: 'list',
      of: {
        kind: 'enum',
        values: [
          'wraps-unextractable',
          'unwrapped-extractable',
          'widens-wrapping-keys',
          'unreadable-templates',
          'unreadable-check-value',
          'fixed-usage',
          'one-way-usage',
          'write-protected',
          'no-data-class',
          'fails-data-search',
          'fails-certificate-search',
        ],
      },
      description: 'known bugs and restrictions of real devices, to test that keyferry detects them',
    }),
    capabilities: optional(CAPABILITIES_SHAPE),
  },
};

/** The options from which an adapter builds its Personality. */
export interface PersonalityOptions {
  /** Label of the token. Undefined: the personality's default. */
  readonly label: string | undefined;
  /** Unique to this simulated device. */
  readonly serial: string;
  /** PIN of a new token without state. Undefined: the personality's default. */
  readonly pin: string | undefined;
  readonly defects: Defects;
}

/** The settings of a devices-file entry that concern the module, without the personality. */
export interface ModuleRequest {
  readonly name: string;
  readonly stateDir: string | null;
  /** Label of the token. Undefined: the personality's default. */
  readonly label: string | undefined;
  /** The user PIN from the devices file. */
  readonly pin: string | undefined;
  readonly defects: Defects;
  readonly faults: FaultPlan;
  /** Undefined: the default of the module. */
  readonly cryptoWorkers: number | undefined;
}

export interface SourcedModule {
  readonly module: SimulatedModule;
  /** Serial number of the token to open. */
  readonly serial: string;
  /** The PIN to use if the devices file contains no PIN. */
  readonly pin: string;
  /** Closes the module and everything that it uses, such as a simulated cluster. */
  readonly close: () => Promise<void>;
}

export interface SimulatedDevice {
  readonly profile: Pkcs11Profile;
  personality(options: PersonalityOptions): Personality;
  /**
   * Opens the module in another way, for example as a node of a simulated cluster. Absent: one device with the
   * personality above.
   */
  readonly source?: (request: ModuleRequest) => Promise<SourcedModule>;
  /** Capabilities that follow from the adapter's own settings. */
  readonly capabilities?: CapabilityOverrides;
}

export async function openSimulated(
  settings: DeviceSettings,
  context: OpenContext,
  driver: SimulatedDevice,
): Promise<KeyDevice> {
  const { values, name } = settings;
  const pin = values.pin === undefined ? undefined : await context.secret('pin');
  const { slot, slotText } = readSelector(values);
  const sourced = await openSimulatedModule(settings, pin, driver);
  const { module } = sourced;
  const { createClasses } = driver.personality({ label: undefined, serial: '', pin: undefined, defects: {} });
  const certificates = createClasses.includes(CKO.CERTIFICATE) ? {} : { certificates: false };
  try {
    module.C_Initialize();
    const device = await answerOf(module, { device: name, operation: 'opening', changes: false }, () =>
      openPkcs11Device({
        name,
        adapter: settings.adapter,
        driver: settings.driver,
        module: tracedModule(name, inPromises(module)),
        profile: driver.profile,
        selector: values.slot === undefined ? { serial: sourced.serial } : { slot, slotText },
        pin: async () => pin ?? new Secret(sourced.pin),
        sessions: readSessions(values, context),
        trust: 'simulated',
        capabilities: { ...driver.capabilities, ...readCapabilities(values, driver.profile), ...certificates },
        wrapMechanisms: context.wrapMechanisms,
        needsJobs: context.needsJobs,
        login: createLoginGuard({
          home: context.home,
          device: name,
          adapter: driver.profile.adapter,
          retryPin: context.retryPin,
          hasDefaultLimit: true,
          isPinAsked: context.typedSettings?.includes('pin'),
        }),
        home: context.home,
        onClose: () => sourced.close(),
      }),
    );
    return hangingDevice(name, device, module);
  } catch (error) {
    await sourced.close();
    throw error;
  }
}

/** Opens the module of a devices-file entry without calling C_Initialize. The simulated vendor tools also use it. */
export async function openSimulatedModule(
  { name, values }: Pick<DeviceSettings, 'name' | 'values'>,
  pin: Secret | undefined,
  driver: SimulatedDevice,
): Promise<SourcedModule> {
  const seed = values['fault-seed'];
  const workers = values['crypto-workers'];
  return await (driver.source ?? ownModule(driver))({
    name,
    stateDir: typeof values.state === 'string' ? values.state : null,
    label: readSelector(values).token,
    pin: pin?.reveal(),
    defects: readDefects(values.defects),
    faults: {
      faults: (values.faults ?? []) as readonly Fault[],
      ...(typeof seed === 'number' ? { seed } : {}),
    },
    cryptoWorkers: typeof workers === 'number' ? workers : undefined,
  });
}

const ownModule =
  (driver: SimulatedDevice) =>
  async ({ name, stateDir, label, pin, defects, faults, cryptoWorkers }: ModuleRequest): Promise<SourcedModule> => {
    const personality = driver.personality({ label, serial: await serialOf(name, stateDir), pin, defects });
    const workers = cryptoWorkers === undefined ? {} : { cryptoWorkers };
    // If the device has an HA group, the group is the last token in the list, and it is the one to use.
    const token = personality.tokens.at(-1);
    const module = createSimulatedModule({ stateDir, personality, faults, ...workers });
    return { module, serial: token?.serial ?? '', pin: token?.userPin ?? '', close: () => module.close() };
  };

/** The driver `simulated` of the adapter pkcs11: one token that does what the standard says. */
export const simulatedToken: Driver = {
  settings: {
    ...SIMULATED_SETTINGS,
    fields: {
      ...SIMULATED_SETTINGS.fields,
      nshield: optional({
        kind: 'boolean',
        description: 'true: the token shows the manufacturer of an nShield, and generates no exportable token keys',
      }),
    },
  },
  twin: PKCS11_TWIN,
  open: (settings, context) =>
    openSimulated(settings, context, {
      profile: { ...NEUTRAL_PROFILE, settle: { reads: 1, intervalMs: 0 } },
      personality: settings.values.nshield === true ? nshieldPersonality : genericPersonality,
    }),
};

const genericPersonality = ({ label, serial, pin, defects }: PersonalityOptions): Personality => ({
  ...GENERIC_PERSONALITY,
  tokens: GENERIC_PERSONALITY.tokens.map((token) => ({
    ...token,
    label: label ?? token.label,
    serial,
    userPin: pin ?? token.userPin,
  })),
  defects,
});

function nshieldPersonality(options: PersonalityOptions): Personality {
  const generic = genericPersonality(options);
  const tokens = generic.tokens.map((token) => ({ ...token, manufacturer: 'nCipher (simulated)' }));
  return { ...generic, tokens, generatesNoExportableKeys: true };
}

function readDefects(setting: unknown): Defects {
  const names: readonly unknown[] = Array.isArray(setting) ? setting : [];
  return {
    wrapsUnextractable: names.includes('wraps-unextractable'),
    unwrappedExtractable: names.includes('unwrapped-extractable'),
    widensWrappingKeys: names.includes('widens-wrapping-keys'),
    unreadableTemplates: names.includes('unreadable-templates'),
    unreadableCheckValue: names.includes('unreadable-check-value'),
    fixedUsage: names.includes('fixed-usage'),
    oneWayUsage: names.includes('one-way-usage'),
    writeProtected: names.includes('write-protected'),
    noDataClass: names.includes('no-data-class'),
    failsDataSearch: names.includes('fails-data-search'),
    failsCertificateSearch: names.includes('fails-certificate-search'),
  };
}

/**
 * Creates the serial number once for each state folder, so that locators and plans never confuse two simulated devices.
 */
async function serialOf(name: string, state: string | null): Promise<string> {
  if (state === null) return `SIM${createHash('sha256').update(name).digest('hex').slice(0, 12)}`;
  prepareStateDir(state);
  const file = join(state, 'serial');
  if (!existsSync(file)) {
    await writeWholeFile(file, `SIM${randomBytes(6).toString('hex')}\n`, { replace: false }).catch((error) =>
      withStateErrors(file, () => {
        if (error.code !== 'EEXIST') throw error;
      }),
    );
  }
  const serial = withStateErrors(file, () => readFileSync(file, 'utf8').trim());
  if (!/^SIM[0-9a-f]{12}$/.test(serial)) {
    throw new KeyferryError(
      'simulator-state',
      `${name}: ${file} does not contain the serial number of a simulated device.`,
      { device: name },
    );
  }
  return serial;
}
