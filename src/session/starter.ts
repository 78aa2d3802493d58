/**
 * The files with which a new folder starts. They are copied from the package, where tests run them. For each kind of
 * migration, playbooks/starter.json lists the files and the keys that `demo` generates.
 */
import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { FillRequest } from '../device/adapter.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { DESTINATION } from '../playbook/devices-file.ts';
import { systemReason } from '../storage/read-file.ts';
import { pathExists, writeWholeFile } from '../storage/write-file.ts';
import { packagedPlaybook, packagedSchemas } from './package-files.ts';

/** Names of the adapters. Default: those of the first route in starter.json, which the demo also uses. */
export interface RouteWish {
  readonly from?: string;
  readonly to?: string;
}

/** One kind of migration. The files are in the package's playbooks folder. */
interface StarterRoute {
  /** The text that the operator sees when choosing a route. */
  readonly title: string;
  /** Names of the adapters. */
  readonly from: string;
  readonly to: string;
  readonly playbook: string;
  readonly devices: string;
  /** The device that has the keys and the type of keys that the playbook moves, as arguments of `simulator fill`. */
  readonly sample: string;
}

/** Another playbook that moves keys between two kinds of devices. `survey` knows it, but `init` does not offer it. */
interface OtherRoute extends Pick<StarterRoute, 'from' | 'to' | 'playbook'> {
  /** If `playbook` only writes the keys to files: the playbook that reads them. */
  readonly then?: string;
}

export interface Starter {
  readonly routes: readonly StarterRoute[];
  /**
   * The playbooks for kinds of devices. `survey` tries them first, and the others only for keys that these cannot move.
   */
  readonly general: readonly OtherRoute[];
  readonly others: readonly OtherRoute[];
  /** The device that the demo fills with the keys in `fill`. */
  readonly source: string;
  readonly target: string;
  readonly fill: readonly FillRequest[];
  /** Keys on the target that do not belong to the migration and must not change. */
  readonly foreign: readonly FillRequest[];
}

export interface StarterFiles {
  /** Name of the playbook in the new folder. */
  readonly playbook: string;
  /** See `StarterRoute.sample`. */
  readonly sample: string;
  readonly written: readonly string[];
}

export async function readStarter(): Promise<Starter> {
  return JSON.parse(await readFile(packagedPlaybook('starter.json'), 'utf8')) as Starter;
}

export const DEVICES_FILE = 'devices.yaml';

function chooseRoute({ routes }: Starter, { from, to }: RouteWish): StarterRoute {
  const route = routes.find((each) => each.from === (from ?? each.from) && each.to === (to ?? each.to));
  if (route !== undefined) return route;
  const known = routes.map((each) => `--from ${each.from} --to ${each.to}`).join(', ');
  throw new KeyferryError('usage', `There is no playbook from ${from ?? 'any device'} to ${to ?? 'any device'}.`, {
    hint: `Choose one of: ${known}. The folder playbooks has more.`,
  });
}

const existsAlready = (path: string): KeyferryError =>
  new KeyferryError('usage', `${path} already exists; nothing was written.`, {
    hint: 'Name another folder: keyferry init DIR',
  });

/**
 * Creates the folder if necessary. Rejects with `usage` if there is no such route or device, or if there is another
 * file with one of the names. In that case, nothing is written.
 */
export async function writeStarter(
  dir: string,
  wish: RouteWish = {},
  hosts: Readonly<Record<string, string>> = {},
): Promise<StarterFiles> {
  const route = chooseRoute(await readStarter(), wish);
  const files: readonly (readonly [string, string])[] = [
    [DEVICES_FILE, route.devices],
    [route.playbook, route.playbook],
  ];
  try {
    const missing = new Map<string, string>();
    for (const [name, packaged] of files) {
      const path = join(dir, name);
      const original = inAnyFolder(await readFile(packagedPlaybook(packaged), 'utf8'));
      const text = name === DEVICES_FILE ? withHosts(original, hosts) : original;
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
  return { playbook: route.playbook, sample: route.sample, written: files.map(([name]) => name) };
}

/**
 * Adapts the comments at the top of the files. In the package, they contain paths that are not valid in the new folder.
 */
const inAnyFolder = (text: string): string =>
  text
    .replace('$schema=../schema/', `$schema=${packagedSchemas}`)
    .replaceAll(/ playbooks\/([\w-]+\.yaml)(?: -d playbooks\/[\w.-]+\.yaml)?/g, ' $1');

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
