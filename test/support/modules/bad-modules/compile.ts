/** Compiles the misbehaving PKCS#11 modules for tests, once per test process, into a temporary folder. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { temporaryFolder } from '../../runner/temporary-folder.ts';

const compiled = new Map<string, string>();

/** Path of the shared library. Throws with what to install when there is no C compiler. */
export function badModule(source: 'bad-module' | 'no-function-list'): string {
  const known = compiled.get(source);
  if (known !== undefined) return known;
  const library = join(temporaryFolder(), `${source}.so`);
  const file = fileURLToPath(new URL(`./${source}.c`, import.meta.url));
  try {
    execFileSync('cc', ['-shared', '-fPIC', '-w', '-std=gnu17', '-o', library, file], { stdio: 'pipe' });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    throw new Error('The tests of misbehaving modules need a C compiler (apt-get install gcc libc6-dev)', {
      cause: error,
    });
  }
  compiled.set(source, library);
  return library;
}
