/**
 * Copies of a fixture after each step of a recipe. They are built once, so that a sequence can begin anywhere in a job.
 */
import { cpSync, existsSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';
import type { Fixture } from './fixture.ts';
import type { History } from './history.ts';
import type { Theme } from './themes.ts';

export interface Snapshot {
  readonly dir: string;
  readonly theme: Theme;
  readonly history: History;
}

/** Makes `to` a copy of `from`. If `from` does not exist, `to` is deleted. */
export function restoreFolder(from: string, to: string): void {
  rmSync(to, { recursive: true, force: true });
  // commit-data compares the times of the manifests.
  if (existsSync(from)) cpSync(from, to, { recursive: true, preserveTimestamps: true });
}

export class Snapshots {
  readonly #root = temporaryFolder();
  /** Journals contain absolute paths, so all sequences begin in this folder, one after the other. */
  readonly fixtureDir = join(this.#root, 'projects', 'first');
  readonly #taken = new Map<string, Snapshot>();

  get(name: string): Snapshot | undefined {
    return this.#taken.get(name);
  }

  take(name: string, { dir, theme, history }: Fixture): Snapshot {
    const snapshot = { dir: join(this.#root, name), theme, history: structuredClone(history) };
    restoreFolder(dir, snapshot.dir);
    this.#taken.set(name, snapshot);
    return snapshot;
  }

  /** Returns the history that belongs to the fixture now. */
  restore({ dir, history }: Snapshot): History {
    // The last sequence may have moved or copied its project.
    rmSync(dirname(this.fixtureDir), { recursive: true, force: true });
    restoreFolder(dir, this.fixtureDir);
    return structuredClone(history);
  }

  remove(): void {
    rmSync(this.#root, { recursive: true, force: true });
  }
}
