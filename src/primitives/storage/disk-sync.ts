/** Puts files and their names on disk. Files that are written side by side share the calls for their folder. */
import { open } from 'node:fs/promises';

/** Writes a file to disk. For a folder, this makes new and renamed files in it survive a power failure. */
export async function syncToDisk(path: string): Promise<void> {
  const file = await open(path, 'r');
  try {
    await file.sync();
  } catch (error) {
    // Some network file systems cannot sync a folder, and answer with EINVAL. See fsync(2).
    if ((error as NodeJS.ErrnoException).code !== 'EINVAL' || !(await file.stat()).isDirectory()) throw error;
  } finally {
    await file.close();
  }
}

interface Turn {
  readonly running: Promise<void>;
  next?: Promise<void>;
}

const TURNS = new Map<string, Turn>();

/** Resolves after a sync that began after this call. One that is running already may have missed the change. */
export function syncFolder(folder: string, sync = syncToDisk): Promise<void> {
  const turn = TURNS.get(folder);
  if (turn !== undefined) {
    const again = (): Promise<void> => syncFolder(folder, sync);
    turn.next ??= turn.running.then(again, again);
    return turn.next;
  }
  const running = sync(folder).finally(() => TURNS.delete(folder));
  TURNS.set(folder, { running });
  return running;
}
