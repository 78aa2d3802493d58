/**
 * The command `init`: writes a devices file and a playbook with comments, as a start for the operator's own files. It
 * never overwrites a file. The files are copied from the package, where tests run them. For each kind of migration,
 * playbooks/starter.json lists the files and the keys that `demo` generates.
 */
import { mkdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { FillRequest } from '../adapters/adapter.ts';
import { quoted } from '../encoding/shell-word.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { DESTINATION } from '../playbook/devices-file.ts';
import { systemReason } from '../storage/read-file.ts';
import { writeWholeFile } from '../storage/write-file.ts';
import { packagedPlaybook, packagedSchemas } from './package-files.ts';
import { commandName } from './printed-commands.ts';
import { canAsk, choose } from './prompt.ts';
import type { CommonOptions, Shell } from './shell.ts';

export interface InitOptions extends CommonOptions {
  readonly yes: boolean;
  /** Names of the adapters. Default: those of the first route in starter.json, which the demo also uses. */
  readonly from?: string;
  readonly to?: string;
  /** Maps names of devices to destinations of ssh. */
  readonly host?: Readonly<Record<string, string>>;
}

export async function init(shell: Shell, dir: string, options: InitOptions): Promise<number> {
  const { host = {} } = options;
  const files = await writeStarter(dir, await chosenRoute(shell, options), host);
  const inDir = dir === '.' ? [] : [`cd ${quoted(dir)}`];
  const logins = [...new Set(Object.values(host))].map((each) => `ssh ${quoted(each)} keyferry --version`);
  // Devices on other hosts are to become real ones soon, so they get no sample keys, and nothing runs before somebody
  // has read the plan.
  const isTrial = logins.length === 0;
  const fill = isTrial ? [`simulator fill ${files.sample} --count 10 --prefix payments-`] : [];
  const commands = ['devices', ...fill, `plan ${files.playbook}`, ...(isTrial ? [`run ${files.playbook}`] : [])].map(
    (each) => `${commandName(shell.io)} ${each}`,
  );
  const next = [...inDir, ...logins, ...commands].map((command) => `  ${command}\n`).join('');
  const text = options.json
    ? `${JSON.stringify({ dir, files: files.written })}\n`
    : `Wrote ${files.written.join(', ')}.\nNext:\n${next}`;
  await shell.io.stdout.write(text);
  return 0;
}

/**
 * Asks the operator which migration the files are for. Does not ask if the options already say it, or if there is no
 * terminal.
 */
async function chosenRoute({ io }: Shell, options: InitOptions): Promise<Pick<InitOptions, 'from' | 'to'>> {
  if (options.from !== undefined || options.to !== undefined || options.json || options.yes || !canAsk(io))
    return options;
  const [first, ...others] = (await readStarter()).routes;
  return first === undefined ? options : await choose(io, 'Which keys do you want to move?', [first, ...others]);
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

const exists = (path: string): Promise<boolean> =>
  stat(path).then(
    () => true,
    () => false,
  );

function chooseRoute({ routes }: Starter, { from, to }: Pick<InitOptions, 'from' | 'to'>): StarterRoute {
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
  wish: Pick<InitOptions, 'from' | 'to'> = {},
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
      if (!(await exists(path))) missing.set(path, text);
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

/** Returns `base`, or the first of `base-2`, `base-3`, … that does not exist. */
export async function freshFolder(base: string): Promise<string> {
  for (let number = 1; ; number += 1) {
    const folder = number === 1 ? base : `${base}-${number}`;
    if (!(await exists(folder))) return folder;
  }
}
