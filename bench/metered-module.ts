/** A PKCS#11 module that delays and counts the calls to SoftHSM: see metered-module.c. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { SOFTHSM_MODULE } from '../test/support/softhsm.ts';

/** The benchmark runs from dist-bench/bench, and a test runs this file where it is. */
export const inPackage = (path: string): string =>
  fileURLToPath(new URL(`${import.meta.url.endsWith('.ts') ? '..' : '../..'}/${path}`, import.meta.url));

const SOURCE = inPackage('bench/metered-module.c');
const NAME_BYTES = 24;
const ROW_BYTES = NAME_BYTES + 8;

/** Returns the path of the module in `dir`, and compiles it first if necessary. */
export function meteredModule(dir: string): string {
  const library = join(dir, 'metered-module.so');
  if (existsSync(library)) return library;
  const flags = ['-shared', '-fPIC', '-O1', '-w', '-std=gnu17', `-DSOFTHSM_MODULE="${SOFTHSM_MODULE}"`];
  try {
    execFileSync('cc', [...flags, '-o', library, SOURCE, '-ldl'], { stdio: 'pipe' });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    throw new Error('This case needs a C compiler (apt-get install gcc libc6-dev)', { cause: error });
  }
  return library;
}

/** Returns how often each PKCS#11 function was called. Functions that were never called are left out. */
export function readCallCounts(path: string): ReadonlyMap<string, number> {
  const rows = readFileSync(path);
  const counts = new Map<string, number>();
  for (let start = 0; start < rows.length; start += ROW_BYTES) {
    const name = rows.toString('latin1', start, start + NAME_BYTES).replace(/\0+$/, '');
    const count = Number(rows.readBigUInt64LE(start + NAME_BYTES));
    if (count > 0) counts.set(name, count);
  }
  return counts;
}
