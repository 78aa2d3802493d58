/** Puts together the archive for one platform: the package, its native libraries, a runtime and the licences. */
import { existsSync, mkdirSync, readdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { BUILD_FILE, type Build } from '../../src/operations/migration/evidence/build.ts';
import type { CondaPackage } from './conda-packages.ts';
import { type Library, librariesIn } from './libraries.ts';
import { type BuiltPackage, jsonText } from './packages.ts';
import { Refusal, run } from './programs.ts';
import { extraLibraries, type Runtime } from './runtime.ts';
import { type Files, type PackedFile, sumsOf } from './tarball.ts';

/** With this list, the owner of a host can check an unpacked archive at any time. */
export const CONTENTS = 'CONTENTS.sha256';
/** The group is the platform of a binary of SQLite. */
const PREBUILT = /^node_modules\/@photostructure\/sqlite\/prebuilds\/([^/]+)\//;

function filesUnder(source: string, folder: string): [string, PackedFile][] {
  if (!existsSync(join(source, folder)))
    throw new Refusal(`npm has not installed ${folder}. Without it, keyferry cannot load a PKCS#11 module.`);
  return readdirSync(join(source, folder), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .map((path) => [relative(source, path), { content: readFileSync(path) }]);
}

function licenseSection({ name, version, license }: Library | CondaPackage, text: string): string {
  return `=== ${name} ${version}: ${license} ===\n\n${text}\n\n`;
}

function licenseOf(library: Library, files: Files): string {
  const { folder } = library;
  const isLicense = (path: string): boolean =>
    path.startsWith(`${folder}/`) && /^(licen[cs]e|copying|notice)[^/]*$/i.test(path.slice(folder.length + 1));
  const texts = [...files.keys()].filter(isLicense).sort();
  const text = texts
    .map((path) =>
      Buffer.from(files.get(path)?.content ?? '')
        .toString()
        .trim(),
    )
    .join('\n\n');
  return licenseSection(library, text || `This library has no licence file. See ${folder}.`);
}

export function archiveFiles(built: BuiltPackage, runtime: Runtime, source: string): Files {
  const { version, commit, code } = built;
  const { platform } = runtime;
  const build: Build = {
    version,
    commit,
    code,
    platform,
    runtime: { version: runtime.version, sha256: runtime.sha256 },
  };
  const files = new Map<string, PackedFile>([
    ...[...built.files].filter(([path]) => (PREBUILT.exec(path)?.[1] ?? platform) === platform),
    ...filesUnder(source, 'node_modules/koffi'),
    ...filesUnder(source, `node_modules/@koromix/koffi-${platform}`),
    ['bin/keyferry', { content: readFileSync(join(source, 'scripts/release/keyferry.sh')), isExecutable: true }],
    ['runtime/node', { content: runtime.content, isExecutable: true }],
    ['runtime/LICENSE', { content: runtime.license }],
    [BUILD_FILE, { content: jsonText(build) }],
  ]);
  const licenses = librariesIn(files, source).map((library) => licenseOf(library, files));
  for (const each of runtime.carried) {
    for (const [path, content] of each.libraries) files.set(path, { content });
    licenses.push(licenseSection(each, each.licenseText || 'This library has no licence file.'));
  }
  files.set('LICENSES-OF-LIBRARIES.txt', { content: licenses.join('') });
  return files.set(CONTENTS, { content: sumsOf([...files].map(([path, { content }]) => [path, content])) });
}

/** Unpacks the archive with the system's tar, and proves that it works without anything on the PATH. */
export function tryArchive(name: string, archive: Uint8Array, work: string): void {
  const folder = join(work, 'trial');
  mkdirSync(folder);
  writeFileSync(join(folder, 'archive.tar.gz'), archive);
  run(folder, ['tar', '-xzf', 'archive.tar.gz']);
  const [root, env] = [realpathSync(join(folder, name)), { HOME: folder, PATH: join(folder, 'nothing') }];
  const outside = extraLibraries(join(root, 'runtime/node')).filter((path) => !path.startsWith(`${root}/`));
  if (outside.length > 0)
    throw new Refusal(`The archive still loads ${outside.join(', ')}. Build with an official Node.js.`);
  run(folder, [join(root, 'bin/keyferry'), 'demo', '--yes'], env);
  // The demo has only simulated devices, so it does not load koffi.
  run(root, [join(root, 'runtime/node'), '--eval', 'require("koffi")'], env);
}
