/**
 * Runs once before all tests: builds what changed in src/ and the programs of test/support, and gives the tests a
 * folder for temporary files that is deleted after them.
 */
import { spawnSync } from 'node:child_process';
import {
  accessSync,
  constants,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  statfsSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createLockFolder } from './lock-folder.ts';
import { PROGRAMS } from './support-program.ts';

const ROOT = join(import.meta.dirname, '../../..');
const TSC = join(ROOT, 'node_modules/.bin/tsc');
/**
 * A file system in memory. A journal waits for the disk after each entry, which would take a quarter of the tests'
 * time.
 */
const IN_MEMORY = '/dev/shm';
const MIN_FREE_BYTES = 2 ** 30;

export function setup(): () => void {
  // Errors in types are printed and do not stop the tests: the built files are written even so.
  spawnSync(TSC, ['-p', 'tsconfig.build.json'], { cwd: ROOT, stdio: 'inherit' });
  spawnSync(process.execPath, ['scripts/join-modules.mjs'], { cwd: ROOT, stdio: 'inherit' });
  // keyferry refuses a devices file that the group can write. The processes of the tests inherit this mask.
  process.umask(0o022);
  // keyferry prints real paths, and on macOS the temporary folder lies behind a link.
  const parent = realpathSync(isUsable(IN_MEMORY) ? IN_MEMORY : tmpdir());
  const folder = mkdtempSync(join(parent, 'keyferry-tests-'));
  process.env.TMPDIR = folder;
  Object.assign(process.env, createLockFolder(folder));
  buildPrograms(join(folder, PROGRAMS));
  return () => rmSync(folder, { recursive: true, force: true });
}

/** Tests start programs from their folder. In a Docker container, /dev/shm forbids that and has only 64 MB. */
function isUsable(folder: string): boolean {
  const probe = join(folder, `keyferry-probe-${process.pid}`);
  try {
    writeFileSync(probe, '', { mode: 0o700 });
    accessSync(probe, constants.X_OK);
    const { bavail, bsize } = statfsSync(folder);
    return bavail * bsize >= MIN_FREE_BYTES;
  } catch {
    return false;
  } finally {
    rmSync(probe, { force: true });
  }
}

/**
 * Compiles test/support for `supportProgram`. Each process would take half a second to load the same files as
 * TypeScript.
 */
function buildPrograms(folder: string): void {
  mkdirSync(join(folder, 'test'), { recursive: true });
  const links = {
    src: 'dist',
    node_modules: 'node_modules',
    'package.json': 'package.json',
    'test/vectors': 'test/vectors',
  };
  for (const [name, target] of Object.entries(links)) symlinkSync(join(ROOT, target), join(folder, name));
  spawnSync(TSC, ['-p', 'test/config/tsconfig.support.json', '--outDir', folder], { cwd: ROOT, stdio: 'inherit' });
}
