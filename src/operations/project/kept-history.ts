/** Lets the phases of one command share a ledger until this process or another one writes to the state directory. */

import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { openHome } from '../../primitives/storage/home.ts';
import { nameInRun, stateFolder } from '../../primitives/storage/state-records.ts';
import { sharedFile } from '../../records/journal/shared-file.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { isShared } from '../../records/ledger/shared-folder.ts';

/** With more keys, each phase needs the memory of the ledger for itself. */
const MAX_KEYS = 5000;

/** A write within one step of the file system's clock leaves the time of a journal as it is. */
const TIME_STEP_MS = { fine: 20, wholeSeconds: 2000 };

export class KeptHistory {
  #kept: { readonly version: string; readonly ledger: Ledger; readonly migrations: Ledger['migrations'] } | undefined;

  async ledgerIn(home: string, read: () => Promise<Ledger>): Promise<Ledger> {
    const version = await versionOf(home).catch(() => null);
    if (this.#kept?.version === version) {
      const { ledger, migrations } = this.#kept;
      await ledger.project.refresh();
      // The facts of a run depend on the migrations too, for example if the project has moved.
      if (ledger.migrations === migrations) return ledger;
    }
    this.release();
    const ledger = await read();
    // Listed files make the history long. A run that could not be read may be readable the next time.
    const isWorthKeeping =
      ledger.namesFiles && ledger.unreadable.length === 0 && [...ledger.whereabouts.keys()].length <= MAX_KEYS;
    if (version !== null && isWorthKeeping) this.#kept = { version, ledger, migrations: ledger.migrations };
    return ledger;
  }

  release(): void {
    this.#kept = undefined;
  }
}

/** Returns null if the files could hide a change. */
async function versionOf(path: string): Promise<string | null> {
  if (isShared(path)) return null;
  const home = await openHome(path);
  const marks: string[] = [];
  for (const run of await home.listRuns()) {
    const folder = await home.runDir(run);
    // Other computers write to the database.
    if (sharedFile(folder) !== null) return null;
    for (const name of [nameInRun('journal'), `${nameInRun('journal')}-wal`]) {
      const stats = statSync(join(folder, name), { throwIfNoEntry: false });
      // A reader creates an empty log.
      if (stats === undefined || stats.size === 0) continue;
      const step = stats.mtimeMs % 1000 === 0 ? TIME_STEP_MS.wholeSeconds : TIME_STEP_MS.fine;
      if (Date.now() - stats.mtimeMs < step) return null;
      marks.push(`${run}/${name} ${stats.size} ${stats.mtimeMs}`);
    }
  }
  // A record grows, or another file takes its place.
  const records = stateFolder(home.path, 'check');
  for (const name of existsSync(records) ? readdirSync(records) : []) {
    const { ino, size, mtimeMs } = statSync(join(records, name));
    marks.push(`${name} ${ino} ${size} ${mtimeMs}`);
  }
  return marks.join('\n');
}
