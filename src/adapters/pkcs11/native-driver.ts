/**
 * The driver `pkcs11`, which runs a vendor's PKCS#11 module in a device host. All adapters that use this driver have
 * the same settings. The device host and all native code are loaded only when a device is opened.
 */

import type { DeviceSettings, Driver, KeyDevice, OpenContext } from '../../device/adapter.ts';
import { readNumber, readText, type Values } from '../../device/kit/setting-values.ts';
import { Secret } from '../../primitives/keys/secret.ts';
import { parseDuration } from '../../primitives/schema/duration.ts';
import { type Field, type ObjectShape, optional, program, required } from '../../primitives/schema/shape.ts';
import type { TokenSelector } from './login/select-token.ts';
import type { CapabilityOverrides, Pkcs11Profile } from './profile.ts';

const NAMES = { kind: 'list', of: { kind: 'string' } } as const;

export const CAPABILITIES_SHAPE: ObjectShape = {
  kind: 'object',
  description:
    'settings that override what the module reports about the device. They can remove mechanisms, but cannot add any',
  fields: {
    wrap: optional({ ...NAMES, description: 'Use only these mechanisms to wrap keys' }),
    unwrap: optional({ ...NAMES, description: 'Use only these mechanisms to unwrap keys' }),
    fingerprints: optional({ ...NAMES, description: 'Use only these methods to compare keys' }),
    'unique-ids': optional({ kind: 'boolean', description: 'the device refuses a second object with the same id' }),
    'key-limit': optional({ kind: 'integer', minimum: 1, description: 'the number of keys that fit on the device' }),
    'settle-reads': optional({
      kind: 'integer',
      minimum: 1,
      description:
        'a new object may appear late. keyferry believes that an object does not exist only after this many searches in a row have not found it',
    }),
    'settle-interval': optional({ kind: 'duration', description: 'the time between the searches of settle-reads' }),
    'value-len-on-unwrap': optional({
      kind: 'boolean',
      description: 'whether the template of C_UnwrapKey contains CKA_VALUE_LEN',
    }),
    certificates: optional({
      kind: 'boolean',
      description:
        'whether the device can store certificates. By default, keyferry finds out by creating a temporary certificate',
    }),
    'switch-off': optional({
      kind: 'boolean',
      description: 'false: the device refuses to disable its keys. By default, keyferry tries that with a session key',
    }),
    'use-limited-keys': optional({
      kind: 'boolean',
      description: 'true: keyferry may use keys that have a usage limit, also in commands without the input allow_lost',
    }),
    rates: optional({
      kind: 'map',
      of: { kind: 'number' },
      description:
        'the allowed calls per second, for the name of an action or for certificate-reads and certificate-writes',
    }),
    probe: optional({
      kind: 'boolean',
      description: 'false: keyferry creates no temporary session keys to test the mechanisms',
    }),
  },
};

export const SLOT: Field = optional({
  kind: 'union',
  description:
    'the slot number, which can change when devices are added or removed; write a number above 2^53 in quotes, in decimal or as "0x2000000000000001"',
  of: [
    { kind: 'integer', minimum: 0 },
    { kind: 'string', pattern: '^([0-9]{1,20}|0x[0-9A-Fa-f]{1,16})$' },
  ],
});

export const NATIVE_DRIVER: ObjectShape = {
  kind: 'object',
  fields: {
    module: required(
      program(
        "the vendor's PKCS#11 module, which is a shared library. If it is installed in a standard folder, its file name is enough",
      ),
    ),
    token: optional({ kind: 'string', description: 'the label of the token' }),
    slot: SLOT,
    serial: optional({ kind: 'string', description: 'the serial number of the token' }),
    manufacturer: optional({ kind: 'string', description: 'the manufacturer that the token must report' }),
    model: optional({ kind: 'string', description: 'the model that the token must report' }),
    pin: required({ kind: 'opaque', type: 'secret', description: 'the user PIN' }),
    'library-parameters': optional({ kind: 'string', description: 'the text that the module expects in C_Initialize' }),
    'own-libraries': optional({
      kind: 'boolean',
      description:
        'false: the libraries of Node.js and of LD_PRELOAD come before those of the module. By default, the module uses its own libraries, such as its OpenSSL',
    }),
    sessions: optional({
      kind: 'integer',
      minimum: 1,
      maximum: 1024,
      description: 'the largest number of sessions that keyferry uses at the same time',
    }),
    'call-timeout': optional({
      kind: 'duration',
      description: 'the longest time for a call; after that, keyferry ends the process of the module',
    }),
    capabilities: optional(CAPABILITIES_SHAPE),
  },
};

const DEFAULT_TIMEOUT_MS = 120_000;

const readBoolean = (values: Values, name: string): boolean | undefined =>
  typeof values[name] === 'boolean' ? values[name] : undefined;
const readNames = (values: Values, name: string): readonly string[] | undefined =>
  Array.isArray(values[name]) ? values[name].map(String) : undefined;

/** Removes entries that are undefined, because an exact optional property must be absent instead. */
function withoutUndefined<T extends object>(entries: { readonly [K in keyof T]: T[K] | undefined }): T {
  return Object.fromEntries(Object.entries(entries).filter(([, value]) => value !== undefined)) as T;
}

export function readCapabilities(values: Values, profile: Pkcs11Profile): CapabilityOverrides {
  const overrides = (values.capabilities ?? {}) as Values;
  const reads = readNumber(overrides, 'settle-reads');
  const interval = parseDuration(readText(overrides, 'settle-interval') ?? '');
  const isSettleGiven = reads !== undefined || interval !== undefined;
  return withoutUndefined<CapabilityOverrides>({
    wrap: readNames(overrides, 'wrap'),
    unwrap: readNames(overrides, 'unwrap'),
    fingerprints: readNames(overrides, 'fingerprints'),
    uniqueIds: readBoolean(overrides, 'unique-ids'),
    keyLimit: readNumber(overrides, 'key-limit'),
    settle: isSettleGiven
      ? { reads: reads ?? profile.settle.reads, intervalMs: interval ?? profile.settle.intervalMs }
      : undefined,
    valueLenOnUnwrap: readBoolean(overrides, 'value-len-on-unwrap'),
    certificates: readBoolean(overrides, 'certificates'),
    switchOff: readBoolean(overrides, 'switch-off'),
    useLimitedKeys: readBoolean(overrides, 'use-limited-keys'),
    rates: overrides.rates as Readonly<Record<string, number>> | undefined,
    probe: readBoolean(overrides, 'probe'),
  });
}

export const readSelector = (values: Values): TokenSelector =>
  withoutUndefined<TokenSelector>({
    token: readText(values, 'token'),
    slot: readNumber(values, 'slot'),
    slotText: readText(values, 'slot'),
    serial: readText(values, 'serial'),
    manufacturer: readText(values, 'manufacturer'),
    model: readText(values, 'model'),
  });

export const readSessions = (values: Values, context: Pick<OpenContext, 'sessions'>): number =>
  Math.min(context.sessions, readNumber(values, 'sessions') ?? context.sessions);

const WITH_PIN_PAD: ObjectShape = {
  ...NATIVE_DRIVER,
  fields: {
    ...NATIVE_DRIVER.fields,
    pin: optional({
      kind: 'opaque',
      type: 'secret',
      description: 'the user PIN. Leave it out if you enter the PIN at the device, on a PIN pad or PED',
    }),
  },
};

/** The driver `pkcs11` for adapters whose devices need nothing except their module. */
export const nativeDriver = (profile: Pkcs11Profile): Driver => ({
  settings: WITH_PIN_PAD,
  open: (settings, context) => openNative(settings, context, profile),
  startAhead: startHostAhead,
});

export async function startHostAhead({ values }: DeviceSettings, sessions: number): Promise<() => void> {
  const { forkHostAhead } = await import('./host/fork-host.ts');
  return forkHostAhead(readSessions(values, { sessions }));
}

export async function openNative(
  settings: DeviceSettings,
  context: OpenContext,
  profile: Pkcs11Profile,
): Promise<KeyDevice> {
  const { values } = settings;
  const { openHostedDevice } = await import('./host/hosted-device.ts');
  return await openHostedDevice({
    name: settings.name,
    adapter: settings.adapter,
    profile,
    modulePath: readText(values, 'module') ?? '',
    hasOwnLibraries: readBoolean(values, 'own-libraries'),
    selector: readSelector(values),
    pin: async () => {
      if (values.pin !== undefined) return await context.secret('pin');
      context.notice?.(`${settings.name}: the devices file has no PIN, so enter it at the device (PIN pad or PED).`);
      return new Secret('');
    },
    hasPin: values.pin !== undefined,
    sessions: readSessions(values, context),
    callTimeoutMs: parseDuration(readText(values, 'call-timeout') ?? '') ?? DEFAULT_TIMEOUT_MS,
    home: context.home,
    retryPin: context.retryPin,
    isPinAsked: context.typedSettings?.includes('pin'),
    wrapMechanisms: context.wrapMechanisms,
    needsJobs: context.needsJobs,
    serialTag: context.serialTag,
    capabilities: readCapabilities(values, profile),
    ...withoutUndefined<{ libraryParameters?: string }>({ libraryParameters: readText(values, 'library-parameters') }),
  });
}
