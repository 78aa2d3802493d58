/** Collects the shared libraries that the Node.js of a conda environment needs, so that an archive can carry them. */
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { Refusal } from './programs.ts';
import { sha256 } from './tarball.ts';

/** conda-forge's `node` looks for its libraries in `../lib`, so `runtime/node` finds them in this folder. */
export const CARRIED_LIBRARIES = 'lib/';

export interface CondaPackage {
  readonly name: string;
  readonly version: string;
  readonly build: string;
  readonly license: string;
  /** The digest of the package file. */
  readonly sha256: string;
  /** Empty if the package has no licence file. */
  readonly licenseText: string;
  /** Maps a path in the archive to its content. */
  readonly libraries: ReadonlyMap<string, Uint8Array>;
}

/** A file of the folder `conda-meta`. */
interface InstalledPackage extends Omit<CondaPackage, 'licenseText' | 'libraries'> {
  readonly files: readonly string[];
  readonly extracted_package_dir: string;
}

/** The file `info/paths.json` of a package. */
interface PackagePaths {
  readonly paths: readonly { readonly _path: string; readonly sha256: string; readonly prefix_placeholder?: string }[];
}

const LICENSE_FOLDERS = ['info/licenses', 'share/licenses'];
/** Only root can create this folder. */
const NOWHERE = '/nonexistent';
const ADVICE = 'Create the environment again, with an empty package cache.';

function installedPackages(environment: string): readonly InstalledPackage[] {
  const folder = join(environment, 'conda-meta');
  if (!existsSync(folder)) throw new Refusal(`${environment} is no conda environment. Leave out --conda-libraries.`);
  return readdirSync(folder)
    .filter((name) => name.endsWith('.json'))
    .sort()
    .map((name) => JSON.parse(readFileSync(join(folder, name), 'utf8')));
}

/**
 * The placeholder is a path below /home/conda. Whoever owns that folder on a host could give OpenSSL settings that load
 * code into keyferry. The slashes keep every byte of the library in its place.
 */
function withoutPlaceholder(content: Buffer, placeholder: string): Uint8Array {
  const text = content.toString('latin1').replaceAll(placeholder, NOWHERE.padEnd(placeholder.length, '/'));
  return Buffer.from(text, 'latin1');
}

/**
 * Reads a file from the package cache, because conda writes the path of the environment into the installed copy. With
 * that copy, two builds would differ, and OpenSSL would read its settings from the builder's folder on every host.
 */
function portableFile({ extracted_package_dir: cache }: InstalledPackage, file: string): Uint8Array {
  const path = join(cache, file);
  if (!existsSync(path)) throw new Refusal(`The package cache of conda no longer has ${path}. ${ADVICE}`);
  const content = readFileSync(path);
  const { paths }: PackagePaths = JSON.parse(readFileSync(join(cache, 'info/paths.json'), 'utf8'));
  const stated = paths.find(({ _path }) => _path === file);
  if (stated?.sha256 !== sha256(content))
    throw new Refusal(`${path} does not have the digest that its package states. ${ADVICE}`);
  return stated.prefix_placeholder === undefined ? content : withoutPlaceholder(content, stated.prefix_placeholder);
}

function licenseTextOf({ extracted_package_dir: cache }: InstalledPackage): string {
  const folders = LICENSE_FOLDERS.map((folder) => join(cache, folder)).filter((folder) => existsSync(folder));
  const entries = folders.flatMap((folder) => readdirSync(folder, { recursive: true, withFileTypes: true }));
  const files = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
  return files
    .sort()
    .map((file) => readFileSync(file, 'utf8').trim())
    .join('\n\n');
}

/** Returns the packages that own the libraries `needed`. Throws Refusal if one of them belongs to no package. */
export function condaPackages(node: string, needed: readonly string[]): readonly CondaPackage[] {
  const environment = dirname(dirname(node));
  const installed = installedPackages(environment);
  const fileOf = (library: string): string => relative(environment, realpathSync(library));
  const stray = needed.find((library) => !installed.some(({ files }) => files.includes(fileOf(library))));
  if (stray !== undefined) throw new Refusal(`${node} needs ${stray}, which belongs to no conda package. ${ADVICE}`);

  return installed.flatMap((each) => {
    const libraries = new Map<string, Uint8Array>();
    for (const library of needed) {
      const file = fileOf(library);
      if (each.files.includes(file)) libraries.set(CARRIED_LIBRARIES + basename(library), portableFile(each, file));
    }
    if (libraries.size === 0) return [];
    const { name, version, build, license } = each;
    return { name, version, build, license, sha256: each.sha256, licenseText: licenseTextOf(each), libraries };
  });
}
