/**
 * Reads the devices file: the connections to devices, checked against the settings of their adapters, and the
 * approvers. The file can start programs, so keyferry refuses it if other users can change it. Secrets are not resolved
 * here.
 */

import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { AdapterSpec, DeviceSettings, NamedAdapter, RemoteHost } from '../device/adapter.ts';
import { isContract } from '../device/kit/contracts.ts';
import { inheritedConventions } from '../device/migration-abilities.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { suggestion } from '../primitives/schema/nearest.ts';
import { ANYTHING, type ObjectShape, optional, path, required, type Shape } from '../primitives/schema/shape.ts';
import { similarFile } from '../primitives/storage/read-file.ts';
import { decodeText, readSource } from '../primitives/storage/text.ts';
import { requireTrustworthy } from '../primitives/storage/trusted-file.ts';
import { type Approver, readApprover } from './approver.ts';
import { checkShape, type ShapeCheck } from './check-shape.ts';
import { withPlainSettings } from './pkcs11-entry.ts';
import { readSecretReference } from './secret-reference.ts';
import {
  entriesOf,
  expandPath,
  fieldOf,
  type MapNode,
  Problems,
  type SourceNode,
  summarise,
  textOf,
} from './source-tree.ts';
import { parseYaml } from './yaml.ts';

const DEVICE_NAME_PATTERN = '^[A-Za-z0-9][A-Za-z0-9_.-]*$';

/** The shape of one device. `readDevice` checks it, because the settings depend on the adapter and the driver. */
export const DEVICE_ENTRY: Shape = {
  ...ANYTHING,
  description: 'an adapter, a driver and its settings, or a PKCS#11 URI',
};

/** A destination of ssh. It must not look like an option. */
export const DESTINATION = '^[^-\\s]\\S*$';

/** Settings that every device can have, whatever its adapter and driver: keyferry opens the device on another host. */
export const HOST_SETTINGS: ObjectShape = {
  kind: 'object',
  fields: {
    host: optional({
      kind: 'string',
      pattern: DESTINATION,
      description:
        'the host that has the client of the device, as you would name it to ssh. The paths of this device then refer to that host',
    }),
    environment: optional({
      kind: 'map',
      keyPattern: '^[A-Za-z_][A-Za-z0-9_]*$',
      of: { kind: 'string' },
      description:
        'environment variables for keyferry on that host. Other users there can see them, so they must not contain secrets',
    }),
    command: optional({
      kind: 'string',
      pattern: '^[^-\\s]',
      description: 'the command that starts keyferry on that host, if keyferry is not on the PATH there',
    }),
  },
};

/** Every entry can have this setting, because an adapter from outside can be a simulator under any driver. */
export const SIMULATOR_CONSENT: ObjectShape = {
  kind: 'object',
  fields: {
    'accepts-real-keys': optional({
      kind: 'boolean',
      description: 'true: this simulator may get keys of real devices, although it stores them in plaintext',
    }),
  },
};

/** The shape of a devices file. */
export const DEVICES: ObjectShape = {
  kind: 'object',
  fields: {
    devices: required({ kind: 'map', keyPattern: DEVICE_NAME_PATTERN, of: DEVICE_ENTRY }),
    adapters: optional({
      kind: 'map',
      keyPattern: '^[a-z][a-z0-9-]*$',
      of: {
        kind: 'object',
        fields: {
          package: optional({
            kind: 'string',
            pattern: '^(@[a-z0-9][a-z0-9._-]*/)?[a-z0-9][a-z0-9._-]*$',
            description: 'the npm package with the adapter, installed in the folder of the devices file or above it',
          }),
          file: optional(path('the JavaScript module with the adapter, in place of a package')),
        },
      },
      description: 'adapters that are not part of keyferry. Their code runs with your rights, and gets your PINs',
    }),
    approvers: optional({
      kind: 'map',
      keyPattern: DEVICE_NAME_PATTERN,
      of: { kind: 'object', fields: { 'public-key': required(path("PEM file of the approver's public key")) } },
      description: 'the people who may sign approvals',
    }),
  },
};

export interface DevicesFile {
  /** Absolute path. */
  readonly path: string;
  readonly devices: Readonly<Record<string, DeviceSettings>>;
  readonly approvers: Readonly<Record<string, Approver>>;
}

type AdapterSpecs = Readonly<Record<string, AdapterSpec>>;

/**
 * Returns the adapters from outside, which must be loaded before the devices can be checked. Throws `file-unsafe`, or
 * `devices-invalid` with the problems of that part of the file.
 */
export function namedAdapters(root: SourceNode | undefined, file: string, builtIn: readonly string[]): NamedAdapter[] {
  const node = fieldOf(root, 'adapters');
  const shape = DEVICES.fields.adapters?.shape;
  if (node === undefined || shape === undefined) return [];
  requireTrustworthy(file, { isSecret: false });
  const problems = new Problems();
  const values = asRecord(
    checkShape(node, shape, { problems, path: (text) => expandPath(text, dirname(resolve(file))) }),
  );
  const named = entriesOf(node).map(({ key, keyPlace, value }) => {
    if (builtIn.includes(key) || isContract(key))
      problems.add(keyPlace, `${key} is part of keyferry`, 'no other code can take its name');
    if (value.kind === 'map' && value.entries.length !== 1)
      problems.add(keyPlace, `${key} needs either package or file`);
    return { name: key, ...asRecord(values[key]) } as NamedAdapter;
  });
  if (problems.count > 0) throw invalid(file, problems);
  return named;
}

/** Returns every variable that a device names as the source of a secret, whatever its adapter makes of the setting. */
export const secretVariablesIn = (root: SourceNode | undefined): readonly string[] =>
  entriesOf(fieldOf(root, 'devices'))
    .flatMap(({ value }) => entriesOf(value))
    .flatMap(({ key, value }) => (key === 'environment' ? [] : (textOf(fieldOf(value, 'env')) ?? [])));

/** Throws `file-unreadable`, `file-unsafe`, or `devices-invalid` with all problems. */
export function loadDevicesFile(options: { readonly path: string; readonly adapters: AdapterSpecs }): DevicesFile {
  const path = resolve(options.path);
  requireThere(path);
  requireTrustworthy(path, { isSecret: false });
  const problems = new Problems();
  const text = decodeText(readSource(path), options.path, problems);
  const root = text === undefined ? undefined : parseYaml(text, { file: options.path }, problems);
  const isPlaybook = root !== undefined && fieldOf(root, 'playbook') !== undefined;
  if (isPlaybook) problems.add(root.place, 'this is a playbook, not a devices file');
  const file = root === undefined || isPlaybook ? undefined : readDevices(root, path, options.adapters, problems);
  if (file !== undefined && problems.count === 0) return file;
  throw invalid(options.path, problems);
}

function invalid(file: string, problems: Problems): KeyferryError {
  const diagnostics = problems.list();
  return new KeyferryError('devices-invalid', summarise(`The devices file ${file}`, diagnostics), { diagnostics });
}

/**
 * Reports a missing file with its own message. The usual reasons are that the command was started in another folder, or
 * that the file does not have the default name.
 */
function requireThere(path: string): void {
  if (existsSync(path)) return;
  const similar = similarFile(path);
  throw new KeyferryError('file-unreadable', `The devices file ${path} does not exist.`, {
    hint:
      similar === undefined
        ? 'Name the file with -d FILE, or create one with: keyferry init'
        : `Did you mean ${similar}? Name it with -d FILE.`,
  });
}

function readDevices(root: SourceNode, path: string, adapters: AdapterSpecs, problems: Problems): DevicesFile {
  const expand = (text: string): string => expandPath(text, dirname(path));
  const check: ShapeCheck = {
    problems,
    elsewhere: new Set([DEVICE_ENTRY]),
    path: expand,
    // Each member of a union is tried with a list of problems of its own.
    opaque: (node, type, ownProblems) => {
      if (type === 'secret') return readSecretReference(node, ownProblems, expand);
      ownProblems.add(node.place, `a devices file cannot contain this type: ${type}`);
      return undefined;
    },
  };
  checkShape(root, DEVICES, check);
  const devices: Record<string, DeviceSettings> = {};
  for (const { key, value } of entriesOf(fieldOf(root, 'devices'))) {
    const entry = withPlainSettings(value, problems, (name) => existsSync(expand(name)));
    const settings = readDevice(key, entry, adapters, check);
    if (settings !== undefined) devices[key] = settings;
  }
  const approvers: Record<string, Approver> = {};
  for (const { key, value } of entriesOf(fieldOf(root, 'approvers'))) {
    const file = fieldOf(value, 'public-key');
    const text = textOf(file);
    if (file === undefined || text === undefined) continue;
    const approver = readApprover(key, expand(text), file.place, problems);
    if (approver === undefined) continue;
    const twin = Object.values(approvers).find((other) => other.spkiSha256 === approver.spkiSha256);
    // One person could sign twice if the same key had two names.
    if (twin !== undefined) problems.add(file.place, `${key} and ${twin.name} have the same public key`);
    approvers[key] = approver;
  }
  return { path, devices, approvers };
}

function readDevice(
  name: string,
  node: SourceNode,
  adapters: AdapterSpecs,
  check: ShapeCheck,
): DeviceSettings | undefined {
  if (node.kind === 'broken') return undefined;
  if (node.kind !== 'map') {
    check.problems.add(node.place, `the device ${name} must be a map: { adapter: …, driver: … }`);
    return undefined;
  }
  const adapterName = readChoice(node, 'adapter', adapters, check.problems);
  const adapter = adapterName === undefined ? undefined : adapters[adapterName];
  if (adapterName === undefined || adapter === undefined) return undefined;
  const driver = readChoice(node, 'driver', adapter.drivers, check.problems);
  const shape = driver === undefined ? undefined : adapter.drivers[driver]?.settings;
  if (driver === undefined || shape === undefined) return undefined;
  const part = (isWanted: (key: string) => boolean): MapNode => ({
    ...node,
    entries: node.entries.filter(({ key }) => isWanted(key)),
  });
  const isOfHost = (key: string): boolean => Object.hasOwn(HOST_SETTINGS.fields, key);
  const remote = readRemote(part(isOfHost), check);
  const isConsent = (key: string): boolean => Object.hasOwn(SIMULATOR_CONSENT.fields, key);
  const consent = asRecord(checkShape(part(isConsent), SIMULATOR_CONSENT, check));
  const settings = part((key) => key !== 'adapter' && key !== 'driver' && !isOfHost(key) && !isConsent(key));
  // Paths on another host are checked there.
  const { path: _, ...withoutPaths } = check;
  const values = checkShape(settings, shape, remote === undefined ? check : withoutPaths);
  const { provides, conventions = inheritedConventions(adapter.extends) } = adapter;
  const found = {
    name,
    adapter: adapterName,
    extends: adapter.extends,
    ...(provides && { provides }),
    ...(conventions && { conventions }),
    ...(consent['accepts-real-keys'] === true && { acceptsRealKeys: true as const }),
    driver,
    values: asRecord(values),
  };
  const { plugIn } = adapter;
  if (plugIn === undefined) return remote === undefined ? found : { ...found, remote };
  if (remote !== undefined)
    check.problems.add(
      node.place,
      `${adapterName} is not part of keyferry, so its devices cannot have a host`,
      'run keyferry on that host',
    );
  return { ...found, plugIn };
}

function readRemote(node: MapNode, check: ShapeCheck): RemoteHost | undefined {
  const { host, environment = {}, command = 'keyferry' } = asRecord(checkShape(node, HOST_SETTINGS, check));
  const [surplus] = node.entries;
  if (surplus !== undefined && fieldOf(node, 'host') === undefined)
    check.problems.add(
      surplus.keyPlace,
      `${surplus.key} is only for a device on another host`,
      'add host, or remove it',
    );
  return host === undefined ? undefined : ({ host, environment, command } as RemoteHost);
}

function readChoice(
  node: MapNode,
  field: 'adapter' | 'driver',
  choices: Readonly<Record<string, unknown>>,
  problems: Problems,
): string | undefined {
  const value = fieldOf(node, field);
  const names = Object.keys(choices);
  if (value === undefined) {
    problems.add(node.place, `${field} is missing`, `one of ${names.join(', ')}`);
    return undefined;
  }
  const text = textOf(value);
  if (text !== undefined && Object.hasOwn(choices, text)) return text;
  if (value.kind !== 'broken')
    problems.add(value.place, `unknown ${field}${text === undefined ? '' : ` ${text}`}`, suggestion(text ?? '', names));
  return undefined;
}

function asRecord(value: unknown): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return {};
  // Removes fields with the value undefined, which were absent or had an error.
  return Object.fromEntries(Object.entries(value).filter(([, item]) => item !== undefined));
}
