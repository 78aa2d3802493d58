/**
 * `npm run release` builds the files of a release from the current commit. scripts/release/README.md describes them.
 * The build runs in a copy of the commit, so that nothing else in this folder can get into a release.
 */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { Command } from 'commander';
import { archiveFiles, tryArchive } from './release/archive.ts';
import { billOfMaterials } from './release/bill-of-materials.ts';
import { hostNeeds } from './release/host-needs.ts';
import { buildFleetPackage, buildPackage, copyCommit, currentCommit } from './release/packages.ts';
import { Refusal } from './release/programs.ts';
import { inspectRuntime, runtimeWarnings } from './release/runtime.ts';
import { sha256, sumsOf, writeTarball } from './release/tarball.ts';

interface Options {
  readonly out: string;
  readonly runtime: string;
  readonly runtimeLicense?: string;
  readonly condaLibraries?: boolean;
  readonly fleet: boolean;
}

const say = (text: string): void => void process.stderr.write(`${text}\n`);
/** npm starts a script in the folder of the package, but the builder's paths start where the builder is. */
const typedPath = (path: string): string => resolve(process.env.INIT_CWD ?? '.', path);

async function buildRelease(options: Options, work: string): Promise<Map<string, Uint8Array | string>> {
  const commit = currentCommit();
  const license = options.runtimeLicense === undefined ? undefined : typedPath(options.runtimeLicense);
  const runtime = inspectRuntime(typedPath(options.runtime), {
    license,
    carriesCondaLibraries: options.condaLibraries,
  });
  say(`Building the commit ${commit.id} with Node.js ${runtime.version} from ${runtime.path}`);
  for (const warning of runtimeWarnings(runtime, new Date())) say(`Warning: ${warning}`);
  const source = copyCommit(commit, work);
  const built = await buildPackage(source, commit);
  const name = `keyferry-${built.version}-${runtime.platform}`;
  const release = new Map<string, Uint8Array | string>();
  release.set(`keyferry-${built.version}.tgz`, await writeTarball('package', built.files, commit.time));

  say('Packing the archive, and running its demo');
  const files = archiveFiles(built, runtime, source);
  const archive = await writeTarball(name, files, commit.time);
  tryArchive(name, archive, work);
  release.set(`${name}.tar.gz`, archive);
  const needs = hostNeeds(runtime, files);
  for (const [library, version] of Object.entries(needs)) say(`The archive needs ${library} ${version} or later`);
  release.set(
    `${name}.cdx.json`,
    billOfMaterials({ built, commit, runtime, source, files, needs, digest: sha256(archive) }),
  );

  if (options.fleet) {
    say('Building the package of the fleet');
    const fleet = await buildFleetPackage(source);
    release.set(`keyferry-temporal-${built.version}.tgz`, await writeTarball('package', fleet, commit.time));
  }
  return release.set('SHA256SUMS', sumsOf(release));
}

async function main(options: Options): Promise<void> {
  const out = typedPath(options.out);
  // An old signature must not come to lie beside new files.
  if (existsSync(out) && readdirSync(out).length > 0)
    throw new Refusal(`The folder ${out} is not empty. Remove it, or name another folder with --out.`);
  const work = mkdtempSync(join(tmpdir(), 'keyferry-release-'));
  const unfinished = `${out}.${process.pid}.unfinished`;
  process.on('exit', () => {
    for (const folder of [work, unfinished]) rmSync(folder, { recursive: true, force: true });
  });
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130));

  const release = await buildRelease(options, work);
  mkdirSync(dirname(out), { recursive: true });
  mkdirSync(unfinished);
  for (const [name, content] of release) writeFileSync(join(unfinished, name), content);
  renameSync(unfinished, out);
  say(`The release is in ${out}:`);
  process.stdout.write(release.get('SHA256SUMS') ?? '');
}

// npm keeps the modes of the files that it packs.
process.umask(0o022);
try {
  await new Command('npm run release --')
    .description('Builds the package files, and an archive with a Node.js runtime for this platform.')
    .option('--out <DIR>', 'the new folder for the files', 'release')
    .option('--runtime <FILE>', 'the program node that goes into the archive', process.execPath)
    .option('--runtime-license <FILE>', 'its licence, if that is not at a usual place')
    .option('--conda-libraries', 'the runtime is from conda-forge: put its shared libraries into the archive')
    .option('--no-fleet', 'leave out the package of the Temporal integration')
    .action(main)
    .parseAsync();
} catch (error) {
  if (!(error instanceof Refusal || (error instanceof Error && 'syscall' in error))) throw error;
  say(`Error: ${error.message}\nNo release was written.`);
  process.exitCode = 1;
}
