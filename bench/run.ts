/**
 * `npm run bench`: measures speed and memory, as ratios where that is possible. Results go to stdout, progress goes to
 * stderr. Each case has a process group of its own, which is ended if the case takes too long.
 */

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { createLockFolder } from '../test/support/runner/lock-folder.ts';
import { type CaseResult, round } from './case.ts';
import type { CaseRequest } from './case-main.ts';
import { CASES } from './cases.ts';
import { inPackage } from './compile.ts';
import { type BenchOptions, readOptions, usage } from './options.ts';
import { jsonReport, tableReport } from './report.ts';

const SHARED_MEMORY = '/dev/shm';
const LIMIT_MINUTES = { speed: 10, other: 120 };
const INTERRUPTED = 130;

const isMemoryCase = (name: string): boolean => name.endsWith('memory');
/** The other cases need no idle cores or take very long, and run only with `--only`. */
const isSpeedCase = (name: string): boolean =>
  !isMemoryCase(name) && !name.includes('calls') && !['kms-quota', 'whole-job'].includes(name);
const progress = (text: string): void => void process.stderr.write(`${text}\n`);

const interruption = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => interruption.abort());

/** The claims of unrelated runs would slow a case down, and its own killed runs would leave claims behind. */
function ownLockFolder({ name, inMemory }: CaseRequest): NodeJS.ProcessEnv {
  // This case claims nothing, and its empty program must load nothing.
  if (name === 'start-up') return {};
  const redirection = pathToFileURL(inPackage('test/support/runner/own-lock-folder.mjs'));
  return { ...createLockFolder(inMemory), NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --import=${redirection}` };
}

/** Returns null if the case has failed, was interrupted or has passed its time limit. */
async function runCase(request: CaseRequest): Promise<readonly CaseResult[] | null> {
  const child = fork(new URL('./case-main.js', import.meta.url), [JSON.stringify(request)], {
    detached: true,
    // Node.js 20 reads these certificates at every start, which can take longer than all the rest of the start.
    env: { ...process.env, ...ownLockFolder(request), NODE_EXTRA_CA_CERTS: undefined },
    stdio: ['ignore', 2, 2, 'ipc'],
  });
  const endGroup = (): void => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL');
    } catch {
      // All processes of the group have ended already.
    }
  };
  const minutes = LIMIT_MINUTES[isSpeedCase(request.name) ? 'speed' : 'other'];
  const timer = setTimeout(() => {
    progress(`${request.name}: no result after ${minutes} minutes`);
    endGroup();
  }, minutes * 60_000);
  interruption.signal.addEventListener('abort', endGroup);
  let results: readonly CaseResult[] | null = null;
  child.once('message', (message: CaseResult[]) => {
    results = message;
  });
  await once(child, 'close');
  clearTimeout(timer);
  interruption.signal.removeEventListener('abort', endGroup);
  endGroup();
  return results;
}

async function main(options: BenchOptions): Promise<number> {
  if (options.isQuick) progress('quick: counts too small to judge the goals by');
  const hasSharedMemory = existsSync(SHARED_MEMORY);
  if (!hasSharedMemory) progress(`There is no ${SHARED_MEMORY}, so the cases with SoftHSM depend on the disk.`);
  const results: CaseResult[] = [];
  let exitCode = 0;
  for (const name of Object.keys(CASES)) {
    if (options.only.length > 0 ? !options.only.includes(name) : !isSpeedCase(name)) continue;
    const dir = mkdtempSync(join(tmpdir(), 'keyferry-bench-'));
    const inMemory = mkdtempSync(join(hasSharedMemory ? SHARED_MEMORY : dir, 'keyferry-bench-'));
    const start = performance.now();
    const own = await runCase({ name, dir, inMemory, options });
    for (const folder of [inMemory, dir]) rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
    if (interruption.signal.aborted) return INTERRUPTED;
    progress(`${name}: ${own === null ? 'FAILED' : 'finished'} after ${round((performance.now() - start) / 1000)} s`);
    if (own === null) exitCode = 1;
    else results.push(...own);
  }
  process.stdout.write(options.isJson ? jsonReport(results, options.isQuick) : tableReport(results));
  return exitCode;
}

let options: BenchOptions | undefined;
try {
  options = readOptions(process.argv.slice(2), Object.keys(CASES));
} catch (error) {
  if (!(error instanceof TypeError)) throw error;
  process.stderr.write(`${error.message}\n\n${usage(Object.keys(CASES))}`);
}
process.exitCode = options === undefined ? 2 : await main(options);
