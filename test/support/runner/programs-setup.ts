/**
 * Runs after global-setup.ts in the suites that have a compiler and SoftHSM. It compiles the addon that
 * costly-crypto.mjs loads. The tests pass without the addon too, but they are slower.
 */
import { spawnSync } from 'node:child_process';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export function setup(): void {
  const folder = tmpdir();
  const files = ['-o', join(folder, 'stored-primes.node'), join(import.meta.dirname, 'stored-primes.c')];
  spawnSync('cc', ['-shared', '-fPIC', `-DFOLDER="${folder}"`, ...files, '-l:libcrypto.so.3'], { stdio: 'inherit' });
}
