/**
 * Keeps a list of the device hosts on other hosts, and names those whose engine has ended. A stalled network can
 * deliver their last calls much later, when a resumed run has looked at the device already. So the engine writes down
 * each device host before it may open anything. The next connection names those without an engine, and the keyferry
 * there ends them before it opens the device (end-device-hosts.ts).
 */

import { randomUUID } from 'node:crypto';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { isAlive, type ProcessMark, processIdentityOf } from '../../primitives/storage/process-mark.ts';
import { stateFolder, statePath } from '../../primitives/storage/state-records.ts';
import { createPrivateFolder, fileError, writeWholeFile } from '../../primitives/storage/write-file.ts';
import type { RemoteProcess } from './frames.ts';

interface Entry {
  readonly engine: ProcessMark;
  /** The destination of ssh. */
  readonly host: string;
  readonly device: string;
  readonly process: RemoteProcess;
}

const folderOf = (home: string): string => stateFolder(home, 'remote-process');

/**
 * Paths of entries whose connection this process has lost. The engine is alive, and its device host must end even so.
 */
const lostHere = new Set<string>();

/** Returns the path of the entry. The entry is on disk when this resolves. */
export async function registerRemoteProcess(home: string, entry: Omit<Entry, 'engine'>): Promise<string> {
  const path = statePath(home, 'remote-process', randomUUID());
  try {
    await createPrivateFolder(folderOf(home)).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'EEXIST') throw error;
    });
    await writeWholeFile(path, JSON.stringify({ ...entry, engine: processIdentityOf(process.pid) }));
    return path;
  } catch (error) {
    throw fileError(error, `${path} cannot be written`);
  }
}

export const markLost = (path: string): void => void lostHere.add(path);

/** Only for device hosts that have certainly ended. */
export function forgetRemoteProcess(path: string): void {
  rmSync(path, { force: true });
  lostHere.delete(path);
}

/**
 * Returns the device hosts without an engine that may still act on this device, by the path of their entry. `host`:
 * null for this computer.
 */
export function abandonedProcesses(
  home: string,
  host: string | null,
  device: string,
): ReadonlyMap<string, RemoteProcess> {
  const abandoned = new Map<string, RemoteProcess>();
  for (const name of list(folderOf(home))) {
    const path = join(folderOf(home), name);
    const entry = read(path);
    const isSame = entry !== null && (entry.host === host || entry.device === device);
    if (isSame && (lostHere.has(path) || !isAlive(entry.engine))) abandoned.set(path, entry.process);
  }
  return abandoned;
}

function list(folder: string): readonly string[] {
  try {
    return readdirSync(folder).filter((name) => name.endsWith('.json') && !name.startsWith('.'));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw fileError(error, `${folder} cannot be read`);
  }
}

/** Returns null if another process has deleted the entry. Entries are written in one step, so none is incomplete. */
function read(path: string): Entry | null {
  try {
    return JSON.parse(readFileSync(path, 'utf8')) as Entry;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw fileError(error, `${path} cannot be read`);
  }
}
