/** Decides whether a program `node` can go into an archive that must run on a plain system. */

import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { opensFileAddresses } from '../../src/storage/sqlite.ts';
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

function ask(path: string): { version: string; platform: string; libraries: readonly string[]; hasSqlite: boolean } {
  // Without variables, no LD_LIBRARY_PATH can supply a library that the host will lack.
  const answer = run('/', [path, '--print', QUESTION], {});
  if (!answer.startsWith('{"version":')) throw new Refusal(`${path} is not Node.js. ${ADVICE}`);
  return JSON.parse(answer);
}

export function inspectRuntime(named: string, namedLicense?: string): Runtime {
  if (!existsSync(named)) throw new Refusal(`The runtime ${named} does not exist. ${ADVICE}`);
  const path = realpathSync(named);
  const { version, platform, libraries, hasSqlite } = ask(path);
  const [major = 0, minor = 0] = version.split('.').map(Number);
  if (major < OLDEST.major || (major === OLDEST.major && minor < OLDEST.minor))
    throw new Refusal(`${path} is Node.js ${version}, but keyferry needs ${OLDEST.major}.${OLDEST.minor} or later.`);
  const own = `${process.platform}-${process.arch}`;
  if (platform !== own)
    throw new Refusal(`${path} is for ${platform}, but npm installs the libraries for ${own}. Build on ${platform}.`);
  const allowed = major >= LIBATOMIC_FROM ? [...PLAIN_LIBRARIES, LIBATOMIC] : PLAIN_LIBRARIES;
  const missing = libraries.filter((name) => name !== path && !allowed.some((pattern) => pattern.test(name)));
  if (missing.length > 0)
    throw new Refusal(`${path} needs libraries that a plain system lacks:\n  ${missing.join('\n  ')}\n${ADVICE}`);

  const places = LICENSE_PLACES.map((place) => join(dirname(path), '..', place));
  const licenses = (namedLicense === undefined ? places : [namedLicense]).filter((file) => existsSync(file));
  const license = licenses.map((file) => readFileSync(file, 'utf8')).find((text) => text.includes('Node.js'));
  if (license === undefined)
    throw new Refusal(`The licence of ${path} was not found. Name the file LICENSE of Node.js with --runtime-license.`);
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
  };
}

/** Returns what the builder should know about a runtime that the script accepts. */
export function runtimeWarnings({ version, needsLibatomic }: Runtime, now: Date): readonly string[] {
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
  return warnings;
}
