/** Decides whether a program `node` can go into an archive that must run on a plain system. */

import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { opensFileAddresses } from '../../src/primitives/storage/sqlite.ts';
import { type CondaPackage, condaPackages } from './conda-packages.ts';
import { Refusal, run } from './programs.ts';
import { sha256 } from './tarball.ts';

export interface Runtime {
  readonly path: string;
  readonly version: string;
  readonly platform: string;
  readonly content: Uint8Array;
  readonly sha256: string;
  readonly license: string;
  /** False if keyferry loads the SQLite of its package with this runtime. */
  readonly hasSqlite: boolean;
  readonly needsLibatomic: boolean;
  /** The packages whose shared libraries go into the archive. An official build needs none. */
  readonly carried: readonly CondaPackage[];
}

interface RuntimeOptions {
  /** The path of the licence of Node.js. */
  readonly license?: string | undefined;
  readonly carriesCondaLibraries?: boolean | undefined;
}

interface Answer {
  readonly version: string;
  readonly platform: string;
  readonly libraries: readonly string[];
  readonly hasSqlite: boolean;
}

const OLDEST = { major: 20, minor: 19 };
/** The last day of security updates for each major version (schedule.json in https://github.com/nodejs/Release). */
const END_OF_SUPPORT: Readonly<Record<string, string>> = {
  20: '2026-04-30',
  21: '2024-06-01',
  22: '2027-04-30',
  23: '2025-06-01',
  24: '2028-04-30',
  25: '2026-06-01',
  26: '2029-04-30',
};
/** Official builds for Linux need libatomic from this major version on (BUILDING.md of Node.js). */
const LIBATOMIC_FROM = 25;
const LIBATOMIC = /^(\/usr)?\/lib(64)?\/([\w-]+\/)?libatomic\.so[\d.]*$/;
const ADVICE = 'Unpack an official build from nodejs.org, and name its bin/node with --runtime.';

/** The diagnostic report of Node.js lists the libraries that the system has loaded for it. */
const QUESTION = `JSON.stringify({
  version: process.versions.node,
  platform: process.platform + '-' + process.arch,
  libraries: process.report.getReport().sharedObjects,
  hasSqlite: process.getBuiltinModule?.('node:sqlite') !== undefined,
})`;

/** Linux: the loader and the libraries of C and C++, in the folders of the system. macOS: the system's own files. */
const PLAIN_LIBRARIES = [
  /^linux-(vdso|gate)\w*\.so/,
  /^(\/usr)?\/lib(64)?\/([\w-]+\/)?(ld-[\w-]+|lib(c|m|dl|rt|pthread|gcc_s|stdc\+\+))\.so[\d.]*$/,
  /^(\/System\/Library\/|\/usr\/lib\/.*\.dylib$)/,
];

/** Official builds have their licence in the top folder, and the packages of NodeSource under share. */
const LICENSE_PLACES = ['LICENSE', 'share/doc/nodejs/LICENSE'];

function ask(path: string): Answer {
  // Without variables, no LD_LIBRARY_PATH can supply a library that the host will lack.
  const answer = run('/', [path, '--print', QUESTION], {});
  if (!answer.startsWith('{"version":')) throw new Refusal(`${path} is not Node.js. ${ADVICE}`);
  return JSON.parse(answer);
}

/** Returns the libraries that the program loads, and that a plain system lacks. */
export function extraLibraries(path: string, { version, libraries }: Answer = ask(path)): readonly string[] {
  const allowed = Number.parseInt(version, 10) >= LIBATOMIC_FROM ? [...PLAIN_LIBRARIES, LIBATOMIC] : PLAIN_LIBRARIES;
  return libraries.filter((name) => name !== path && !allowed.some((pattern) => pattern.test(name)));
}

function licenseOf(path: string, named: string | undefined, carried: readonly CondaPackage[]): string {
  const places = named === undefined ? LICENSE_PLACES.map((place) => join(dirname(path), '..', place)) : [named];
  const texts = places.filter((file) => existsSync(file)).map((file) => readFileSync(file, 'utf8'));
  if (named === undefined) texts.push(carried.find(({ name }) => name === 'nodejs')?.licenseText ?? '');
  const license = texts.find((text) => text.includes('Node.js'));
  if (license === undefined)
    throw new Refusal(`The licence of ${path} was not found. Name the file LICENSE of Node.js with --runtime-license.`);
  return license;
}

export function inspectRuntime(named: string, options: RuntimeOptions = {}): Runtime {
  if (!existsSync(named)) throw new Refusal(`The runtime ${named} does not exist. ${ADVICE}`);
  const path = realpathSync(named);
  const answer = ask(path);
  const { version, platform, libraries, hasSqlite } = answer;
  const [major = 0, minor = 0] = version.split('.').map(Number);
  if (major < OLDEST.major || (major === OLDEST.major && minor < OLDEST.minor))
    throw new Refusal(`${path} is Node.js ${version}, but keyferry needs ${OLDEST.major}.${OLDEST.minor} or later.`);
  const own = `${process.platform}-${process.arch}`;
  if (platform !== own)
    throw new Refusal(`${path} is for ${platform}, but npm installs the libraries for ${own}. Build on ${platform}.`);
  const missing = extraLibraries(path, answer);
  if (missing.length > 0 && !options.carriesCondaLibraries)
    throw new Refusal(`${path} needs libraries that a plain system lacks:\n  ${missing.join('\n  ')}\n${ADVICE}`);

  const carried = options.carriesCondaLibraries ? condaPackages(path, missing) : [];
  const license = licenseOf(path, options.license, carried);
  const content = readFileSync(path);
  const needsLibatomic = libraries.some((name) => LIBATOMIC.test(name));
  const usesOwnSqlite = hasSqlite && opensFileAddresses(version.replace(/^v/, ''));
  return {
    path,
    version,
    platform,
    content,
    sha256: sha256(content),
    license,
    hasSqlite: usesOwnSqlite,
    needsLibatomic,
    carried,
  };
}

/** Returns what the builder should know about a runtime that the script accepts. */
export function runtimeWarnings({ version, needsLibatomic, carried }: Runtime, now: Date): readonly string[] {
  const [major = ''] = version.split('.');
  const end = END_OF_SUPPORT[major];
  const warnings: string[] = [];
  if (end === undefined)
    warnings.push(`This script does not know Node.js ${major}. Check on nodejs.org that it gets security updates.`);
  else if (end < now.toISOString().slice(0, 10))
    warnings.push(
      `Node.js ${major} has had no security updates since ${end}. Name a supported version with --runtime.`,
    );
  if (needsLibatomic)
    warnings.push(
      `Node.js ${major} needs libatomic, which minimal systems lack. Install the package libatomic or libatomic1 on each host, or build with Node.js 24.`,
    );
  if (carried.length > 0)
    warnings.push(
      "A PKCS#11 module will get the archive's OpenSSL and C++ library in place of those of the system. Try your modules with this archive, or build with an official Node.js.",
    );
  return warnings;
}
