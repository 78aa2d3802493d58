/** Compiles the C programs of the benchmark. */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

/** The benchmark runs from dist-bench/bench, and a test runs this file where it is. */
export const inPackage = (path: string): string =>
  fileURLToPath(new URL(`${import.meta.url.endsWith('.ts') ? '..' : '../..'}/${path}`, import.meta.url));

/** The built program with this name in bench/. */
export const benchProgram = (name: string): string => fileURLToPath(new URL(`./${name}.js`, import.meta.url));

/** Returns `output`, and compiles it first if it does not exist. `source` is a file in bench/. */
export function compiled(source: string, output: string, flags: readonly string[] = []): string {
  if (existsSync(output)) return output;
  const args = ['-O1', '-w', '-std=gnu17', '-o', output, inPackage(`bench/${source}`), ...flags];
  try {
    execFileSync('cc', args, { stdio: 'pipe' });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    throw new Error('This case needs a C compiler (apt-get install gcc libc6-dev)', { cause: error });
  }
  return output;
}
