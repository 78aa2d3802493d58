/**
 * Remembers which device hosts belong to a state directory. If the engine is killed, each of its hosts finishes the
 * module function that is running, and ends. A run that is resumed too early would look at the device before that
 * function has changed it. So before keyferry opens a device, it waits for all hosts without an engine, whichever
 * device they serve. After a time limit it kills them.
 */

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { isAlive, type ProcessMark, processIdentityOf } from '../../../primitives/storage/process-mark.ts';
import { stateFolder, statePath } from '../../../primitives/storage/state-records.ts';
import { fileError } from '../../../primitives/storage/write-file.ts';

interface HostEntry {
  readonly host: ProcessMark;
  readonly engine: ProcessMark;
}

/** How long a module function may continue after its engine has ended. */
export const LAST_CALL_MS = 10_000;
/** Additional time for a host to notice that its engine has ended, and to end itself. */
const NOTICE_MS = 500;
/** Time for a killed process to end. It needs longer only if it is stuck inside the kernel. */
const KILL_WAIT_MS = 5_000;
const POLL_MS = 10;

const folderOf = (home: string): string => stateFolder(home, 'device-host');
const entryPath = (home: string, pid: number): string => statePath(home, 'device-host', String(pid));

/** Must be called before the host opens anything. */
export function registerHost(home: string, pid: number): void {
  const entry: HostEntry = { host: processIdentityOf(pid), engine: processIdentityOf(process.pid) };
  try {
    mkdirSync(folderOf(home), { recursive: true, mode: 0o700 });
    writeFileSync(entryPath(home, pid), JSON.stringify(entry), { mode: 0o600 });
  } catch (error) {
    throw fileError(error, `${entryPath(home, pid)} cannot be written`);
  }
}

export function unregisterHost(home: string, pid: number): void {
  rmSync(entryPath(home, pid), { force: true });
}

/** Resolves when no host without an engine is left. Rejects with `device-busy` if a host cannot be ended. */
export async function awaitOrphanedHosts(home: string, device: string, patienceMs = LAST_CALL_MS): Promise<void> {
  const orphans = entriesOf(home).filter(([, { host, engine }]) => !isAlive(host) || !isAlive(engine));
  await Promise.all(
    orphans.map(async ([path, { host }]) => {
      if (!(await isGoneWithin(host, patienceMs + NOTICE_MS))) await end(host, device);
      rmSync(path, { force: true });
    }),
  );
}

async function isGoneWithin(host: ProcessMark, ms: number): Promise<boolean> {
  const deadline = performance.now() + ms;
  while (isAlive(host)) {
    if (performance.now() > deadline) return false;
    await sleep(POLL_MS);
  }
  return true;
}

function entriesOf(home: string): (readonly [path: string, entry: HostEntry])[] {
  return list(folderOf(home)).flatMap((name) => {
    const path = join(folderOf(home), name);
    const entry = readEntry(path);
    if (entry !== undefined) return [[path, entry] as const];
    // The engine was killed while it wrote the entry.
    if (!isAlive(processIdentityOf(Number.parseInt(name, 10)))) rmSync(path, { force: true });
    return [];
  });
}

function list(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw new KeyferryError('file-unreadable', `${folder} cannot be read: ${(error as Error).message}`, {
      cause: error,
    });
  }
}

/**
 * Returns undefined if another process has deleted the entry or is still writing it. The host of such an entry has no
 * device open.
 */
function readEntry(path: string): HostEntry | undefined {
  try {
    const { host, engine } = JSON.parse(readFileSync(path, 'utf8')) as Partial<HostEntry>;
    return host === undefined || engine === undefined ? undefined : { host, engine };
  } catch {
    return undefined;
  }
}

async function end(host: ProcessMark, device: string): Promise<void> {
  try {
    process.kill(host.pid, 'SIGKILL');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
  if (await isGoneWithin(host, KILL_WAIT_MS)) return;
  throw new KeyferryError(
    'device-busy',
    `Device ${device}: process ${host.pid} of an earlier run is stuck in its module and cannot be ended`,
    {
      device,
      scope: 'run',
      hint: `Find out why process ${host.pid} does not end. Two runs must not use the device at the same time.`,
    },
  );
}
