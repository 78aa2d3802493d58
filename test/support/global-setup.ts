/**
 * Runs once before all tests: builds what changed in src/ and the programs of test/support, and gives the tests a
 * folder for temporary files that is deleted after them.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PROGRAMS } from './support-program.ts';

const ROOT = join(import.meta.dirname, '../..');
const TSC = join(ROOT, 'node_modules/.bin/tsc');
/**
 * A file system in memory. A journal waits for the disk after each entry, which would take a quarter of the tests'
 * time.
 */
const IN_MEMORY = '/dev/shm';

export function setup(): () => void {
  // Errors in types are printed and do not stop the tests: the built files are written even so.
  spawnSync(TSC, ['-p', 'tsconfig.build.json'], { cwd: ROOT, stdio: 'inherit' });
  spawnSync(process.execPath, ['scripts/join-host.mjs'], { cwd: ROOT, stdio: 'inherit' });
  const folder = mkdtempSync(join(existsSync(IN_MEMORY) ? IN_MEMORY : tmpdir(), 'keyferry-tests-'));
  process.env.TMPDIR = folder;
  buildPrograms(join(folder, PROGRAMS));
  buildStoredPrimes(folder);
  return () => rmSync(folder, { recursive: true, force: true });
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
  spawnSync(TSC, ['-p', 'tsconfig.support.json', '--outDir', folder], { cwd: ROOT, stdio: 'inherit' });
}

/** Compiles the addon that costly-crypto.mjs loads. The tests pass without it too, but they are slower. */
function buildStoredPrimes(folder: string): void {
  const files = ['-o', join(folder, 'stored-primes.node'), join(import.meta.dirname, 'stored-primes.c')];
  spawnSync('cc', ['-shared', '-fPIC', `-DFOLDER="${folder}"`, ...files, '-l:libcrypto.so.3'], { stdio: 'inherit' });
}
