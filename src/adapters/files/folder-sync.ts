/** Files of one folder are converted side by side, so they can share the calls that put their names on disk. */
import { syncToDisk } from '../../storage/write-file.ts';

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
