/** Finds the PKCS#11 modules that are installed on this computer. It only reads files, and loads no module. */
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { homedir, machine } from 'node:os';
import { basename, dirname, isAbsolute, join } from 'node:path';

export interface InstalledModule {
  /** Absolute path of the shared library. */
  readonly path: string;
  /** The name under which p11-kit knows the module, or the file name without `lib` and its extension. */
  readonly name: string;
  /** The adapter that knows the devices of this module best. */
  readonly adapter: string;
  /** The file of p11-kit that names the module. It decides which code runs, so it needs the same trust. */
  readonly configuration?: string;
}

/** Maps the places where the vendors' installers put their modules to adapters. */
const USUAL_PLACES: Readonly<Record<string, string>> = {
  '/usr/safenet/lunaclient/lib/libCryptoki2_64.so': 'luna-classic',
  '/opt/cloudhsm/lib/libcloudhsm_pkcs11.so': 'cloudhsm',
  '/usr/lib/softhsm/libsofthsm2.so': 'pkcs11',
  '/usr/lib64/pkcs11/libsofthsm2.so': 'pkcs11',
  '/usr/local/lib/softhsm/libsofthsm2.so': 'pkcs11',
  '/opt/homebrew/lib/softhsm/libsofthsm2.so': 'pkcs11',
};

/** p11-kit looks for a relative path in the folder pkcs11 among the system's libraries. */
const MODULE_FOLDERS = [`/usr/lib/${machine()}-linux-gnu/pkcs11`, '/usr/lib64/pkcs11', '/usr/lib/pkcs11'];

/** NSS, wolfPKCS11 and the clients of Caml Crush neither register with p11-kit nor use its folder. */
const UNREGISTERED = [
  ...MODULE_FOLDERS.map((folder) => join(dirname(folder), 'libsoftokn3.so')),
  '/usr/local/lib/libwolfpkcs11.so',
  ...['unix', 'tcp', 'tcpssl'].map((way) => `/usr/lib/${machine()}-linux-gnu/caml-crush/libp11client${way}.so`),
];

/** The trust module has no keys, the spy logs the PIN, and PKCS11_API.so is a second name of openCryptoki. */
const NOT_OFFERED: ReadonlySet<string> = new Set(['p11-kit-trust.so', 'pkcs11-spy.so', 'PKCS11_API.so']);

const shortName = (path: string): string => basename(path).replace(/^lib|\.(so(\.\d+)*|dylib)$/g, '');

export function moduleAt(path: string): InstalledModule {
  const usual = Object.entries(USUAL_PLACES).find(([place]) => basename(place) === basename(path));
  return { path, name: shortName(path), adapter: usual?.[1] ?? 'pkcs11' };
}

/** Lists each library once, even if several links lead to it. */
export const installedModules = (): readonly InstalledModule[] => distinct([...knownModules(), ...otherModules()]);

/** Finds modules by their name in p11-kit, their file name, or their `module-name` of RFC 7512. Case is ignored. */
export function modulesNamed(wanted: string): readonly InstalledModule[] {
  const hasName = ({ name, path }: InstalledModule): boolean =>
    [name, basename(path), shortName(path)].some((each) => each.toLowerCase() === wanted.toLowerCase());
  // A file that merely lies in a folder must not make the name of a registered module ambiguous.
  const known = knownModules().filter(hasName);
  return distinct(known.length > 0 ? known : otherModules().filter(hasName));
}

const exists = ({ path }: InstalledModule): boolean => existsSync(path);

const knownModules = (): readonly InstalledModule[] =>
  [...registeredModules(), ...Object.keys(USUAL_PLACES).map(moduleAt)].filter(exists);

const otherModules = (): readonly InstalledModule[] =>
  [...MODULE_FOLDERS.flatMap((folder) => filesIn(folder, '.so')), ...UNREGISTERED]
    .filter((path) => !NOT_OFFERED.has(basename(path)))
    .map(moduleAt)
    .filter(exists);

function distinct(modules: readonly InstalledModule[]): readonly InstalledModule[] {
  const files = modules.map(({ path }) => realpathSync(path));
  return modules.filter((_, at) => files.indexOf(files[at] ?? '') === at);
}

/** See pkcs11.conf(5). A file in a later folder overrides the file of its name, and an empty `module` disables it. */
function registeredModules(): readonly InstalledModule[] {
  const modules = new Map<string, InstalledModule>();
  const folders = ['/usr/share/p11-kit/modules', '/etc/pkcs11/modules', join(homedir(), '.config/pkcs11/modules')];
  for (const configuration of folders.flatMap((folder) => filesIn(folder, '.module'))) {
    const text = orNothing(() => readFileSync(configuration, 'utf8')) ?? '';
    const name = basename(configuration, '.module');
    const module = /^[ \t]*module[ \t]*:(.*)$/m.exec(text)?.[1]?.trim();
    if (module === undefined) continue;
    const path = isAbsolute(module) ? module : MODULE_FOLDERS.map((folder) => join(folder, module)).find(existsSync);
    // The trust module has the system's root certificates, and no keys.
    if (module === '' || path === undefined || /^[ \t]*trust-policy[ \t]*:[ \t]*yes/m.test(text)) modules.delete(name);
    else modules.set(name, { ...moduleAt(path), name, configuration });
  }
  return [...modules.values()];
}

const filesIn = (folder: string, ending: string): readonly string[] =>
  (orNothing(() => readdirSync(folder)) ?? [])
    .filter((file) => file.endsWith(ending))
    .sort()
    .map((file) => join(folder, file));

/** Most computers lack some of the folders, and p11-kit also skips the files that it may not read. */
function orNothing<Content>(read: () => Content): Content | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
