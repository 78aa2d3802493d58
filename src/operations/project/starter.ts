/**
 * The files with which a new folder starts: a devices file and a migration. For each kind of migration,
 * playbooks/starter.json names a devices file of the package. It also describes the migrations that `demo` shows.
 */
import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { FillRequest } from '../../device/adapter.ts';
import { DESTINATION } from '../../playbook/devices-file.ts';
import { entriesOf, fieldOf, textOf } from '../../playbook/source-tree.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { systemReason } from '../../primitives/storage/read-file.ts';
import { pathExists, writeWholeFile } from '../../primitives/storage/write-file.ts';
import { packagedPlaybook, packagedSchemas } from './package-files.ts';
import { treeOf } from './read-devices.ts';

/** Names of the adapters. Default: those of the first route in starter.json. */
export interface RouteWish {
  readonly from?: string;
  readonly to?: string;
}

/** One kind of migration. */
interface StarterRoute {
  /** The text that the operator sees when choosing a route. */
  readonly title: string;
  /** Names of the adapters. */
  readonly from: string;
  readonly to: string;
  /** A file in the package's playbooks folder. */
  readonly devices: string;
  /** The device that has the keys and the type of the sample keys, as arguments of `simulator fill`. */
  readonly sample: string;
  /** Maps the names in that file to names that read better in sentences. */
  readonly names?: Readonly<Record<string, string>>;
}

interface StarterSimulator {
  /** The type of the sample keys. Absent if no key can leave such a device. */
  readonly sampleType?: string;
  readonly settings?: Readonly<Record<string, string>>;
}

/** One migration that the command `demo` can show. */
export interface StarterDemo {
  readonly title: string;
  /** Names of the adapters. */
  readonly from: string;
  readonly to: string;
  /** The sample keys on the old device. */
  readonly keys: Omit<FillRequest, 'prefix'>;
  /**
   * The first run is interrupted when this many keys have moved. It must be the end of a batch of the playbook's ramp,
   * because only then is no other key under way.
   */
  readonly interruptAfter?: number;
  /** The number of files under non-exportable keys, and the statement that no other data needs these keys. */
  readonly data?: { readonly files: number; readonly statement: string };
  /** The name of the device that gets the escrow copies. */
  readonly escrow?: string;
}

export interface Starter {
  readonly routes: readonly StarterRoute[];
  /** By the names of their adapters. `init` can pair them although they have no route. */
  readonly simulators: Readonly<Record<string, StarterSimulator>>;
  /** The first one is the default. */
  readonly demos: readonly StarterDemo[];
}

/** The settings of one device in the devices file. */
export type DeviceEntry = Readonly<Record<string, string | { readonly prompt: string }>>;
export type RealDevices = Readonly<Record<'source' | 'target', DeviceEntry>>;

export async function readStarter(): Promise<Starter> {
  return JSON.parse(await readFile(packagedPlaybook('starter.json'), 'utf8')) as Starter;
}

/**
 * Returns the adapter whose name begins with `typed`, in any letter case. Returns `typed` itself if no adapter or
 * several begin like that, so that `writeStarter` can refuse it.
 */
export function adapterMeantBy(typed: string, { simulators }: Starter): string {
  const [adapter, ...others] = Object.keys(simulators).filter((name) => name.startsWith(typed.toLowerCase()));
  return adapter !== undefined && others.length === 0 ? adapter : typed;
}

export const DEVICES_FILE = 'devices.yaml';
export const MIGRATION_FILE = 'migration.yaml';

const APPROVERS = `
# Two approvers must sign before keyferry destroys old keys. Each gives you a public key (RSA or EC, in PEM).
# approvers:
#   auditor: { public-key: auditor.pem }
#   custodian: { public-key: custodian.pem }
`;

/** For a pair of adapters without a route. */
async function writeAnyPair(
  dir: string,
  { from = '', to = '' }: RouteWish,
  hosts: Readonly<Record<string, string>>,
): Promise<string> {
  const { simulators } = await readStarter();
  const targets = Object.keys(simulators);
  const sources = targets.filter((adapter) => simulators[adapter]?.sampleType !== undefined);
  if (!sources.includes(from) || !targets.includes(to))
    throw new KeyferryError(
      'usage',
      `init has no files for a migration from ${from || 'any device'} to ${to || 'any device'}.`,
      {
        hint: `Give both --from (${sources.join(', ')}) and --to (${targets.join(', ')}). For other adapters, start with one of these pairs, and edit ${DEVICES_FILE}.`,
      },
    );
  const entry = (name: string, adapter: string): string => {
    const settings = { adapter, driver: 'simulated', ...simulators[adapter]?.settings, state: `simulated/${name}` };
    const lines = Object.entries(settings).map(([setting, value]) => `    ${setting}: ${value}\n`);
    return `  ${name}:\n${lines.join('')}`;
  };
  const devices = `# yaml-language-server: $schema=${packagedSchemas}devices.schema.json
#
# Simulated devices. Nothing real is used, and every plan, run and report says so. The settings of real devices are in
# docs/reference/settings.md.
devices:
${entry('source', from)}${entry('target', to)}`;
  await writeFiles(dir, withHosts(devices, hosts), migrationText('source', 'target'));
  return `source --type ${simulators[from]?.sampleType}`;
}

const existsAlready = (path: string): KeyferryError =>
  new KeyferryError('usage', `${path} already exists; nothing was written.`, {
    hint: 'Name another folder: keyferry init DIR',
  });

/**
 * Creates the folder if necessary. Rejects with `usage` if there is no such route or device, or if there is another
 * file with one of the names. In that case, nothing is written. Without `hasOwnNames`, the devices are named after the
 * roles of the example playbooks, as the manual shows them. Returns the `sample` of the route.
 */
export async function writeStarter(
  dir: string,
  wish: RouteWish = {},
  hosts: Readonly<Record<string, string>> = {},
  { hasOwnNames = false } = {},
): Promise<string> {
  const { from, to } = wish;
  const { routes } = await readStarter();
  const route = routes.find((each) => each.from === (from ?? each.from) && each.to === (to ?? each.to));
  if (route === undefined) return await writeAnyPair(dir, wish, hosts);
  const [source = ''] = route.sample.split(' ');
  const target = entriesOf(fieldOf(treeOf(fileURLToPath(packagedPlaybook(route.devices))), 'devices')).find(
    ({ key, value }) => key !== source && textOf(fieldOf(value, 'adapter')) === route.to,
  );
  if (target === undefined) throw new Error(`${route.devices} has no device for ${route.to}`);
  const nameOf = (role: string): string => (hasOwnNames ? route.names?.[role] : undefined) ?? role;
  const devices = withHosts(await packagedText(route.devices), hosts).replaceAll(
    /(?<=^ {2}|^# {3}|state: simulated\/)[\w-]+(?=:|$)/gm,
    nameOf,
  );
  await writeFiles(dir, devices, migrationText(nameOf(source), nameOf(target.key)));
  return route.sample.replace(source, nameOf);
}

/** Like `writeStarter`, for two real tokens. */
export async function writeRealStarter(dir: string, devices: RealDevices): Promise<void> {
  await writeFiles(dir, devicesText(devices), migrationText('source', 'target'));
}

async function writeFiles(dir: string, devices: string, migration: string): Promise<void> {
  const files = { [DEVICES_FILE]: devices + APPROVERS, [MIGRATION_FILE]: migration };
  try {
    const missing = new Map<string, string>();
    for (const [name, text] of Object.entries(files)) {
      const path = join(dir, name);
      if (!(await pathExists(path))) missing.set(path, text);
      // The same text is there if this command was killed before it had written all files. Then it continues.
      else if ((await readFile(path, 'utf8')) !== text) throw existsAlready(path);
    }
    if (missing.size === 0) throw existsAlready(join(dir, DEVICES_FILE));
    await mkdir(dir, { recursive: true, mode: 0o755 });
    // keyferry refuses to read files that others can write.
    for (const [path, text] of missing) await writeWholeFile(path, text, { mode: 0o644, replace: false });
  } catch (error) {
    if (error instanceof KeyferryError) throw error;
    const message = `The starter files could not be written to ${dir} (${systemReason(error)}).`;
    throw new KeyferryError('file-unreadable', message, {
      cause: error,
    });
  }
}

const migrationText = (
  from: string,
  to: string,
): string => `# yaml-language-server: $schema=${packagedSchemas}migration.schema.json
keyferry: 1
migration: ${from}-to-${to}
from: ${from}
to: ${to}

# Both devices are in ${DEVICES_FILE}. These fields are optional:
# keys: keys.xlsx                        # which keys, new names, waves, owners, decisions
# data: data/files.csv                   # files under non-exportable keys
# escrow: spare                          # a second HSM for exportable copies; a key service needs one
# inputs:                                # inputs of the playbooks, for all keys
#   subject: "CN={label}, O=Example"     # the subject in the CSR of a replaced key pair that has no certificate
# decisions:                             # answers about particular keys; the screens offer the entries that are due
#   - keys: [tmp-0001]
#     disposition: destroy               # or move, replace, leave
#     decided-by: NAME
#     decision-reason: REASON
# approval: { quorum: 2 }                # before each run that changes a device
# playbooks: { move: ./our-move.yaml }   # in place of a shipped playbook
`;

function devicesText(devices: RealDevices): string {
  // Labels come from devices. A JSON string is valid YAML, whatever it contains.
  const yaml = (value: DeviceEntry[string]): string =>
    typeof value === 'string' ? JSON.stringify(value) : `{ prompt: ${yaml(value.prompt)} }`;
  const entries = Object.entries(devices).flatMap(([name, entry]) => [
    `  ${name}:`,
    ...Object.entries(entry).map(([setting, value]) => `    ${setting}: ${yaml(value)}`),
  ]);
  return `# yaml-language-server: $schema=${packagedSchemas}devices.schema.json
#
# These are real devices. Never write a PIN here. In place of prompt, pin can name env, file or command.
devices:
${entries.join('\n')}
`;
}

/** In the package, the path of the schema is relative, so it would not be valid in the new folder. */
const packagedText = async (name: string): Promise<string> =>
  (await readFile(packagedPlaybook(name), 'utf8')).replace('$schema=../schema/', `$schema=${packagedSchemas}`);

/** Writes `host` into the entries of these devices. */
function withHosts(devicesFile: string, hosts: Readonly<Record<string, string>>): string {
  const entry = /^ {2}([\w-]+):.*\n/gm;
  const names = [...devicesFile.matchAll(entry)].map(([, name]) => name);
  for (const [name, host] of Object.entries(hosts)) {
    if (!names.includes(name))
      throw new KeyferryError('usage', `This migration has no device ${name}; nothing was written.`, {
        hint: `Write --host NAME=HOST with one of these names: ${names.join(', ')}`,
      });
    if (!new RegExp(DESTINATION).test(host))
      throw new KeyferryError('usage', `"${host}" is no destination of ssh; nothing was written.`, {
        hint: `Write it as in: --host ${name}=operator@classic-client`,
      });
  }
  return devicesFile.replace(entry, (line, name: string) =>
    Object.hasOwn(hosts, name) ? `${line}    host: ${JSON.stringify(hosts[name])}\n` : line,
  );
}
