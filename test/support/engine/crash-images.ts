/**
 * Copies a folder at each write of a run's journal and at each change of an operator's file, as a power failure or
 * `kill -9` would leave it. `restore` puts a copy back in the original place, because a run stores the absolute paths
 * of its files.
 */
import { execFileSync } from 'node:child_process';
import { lstatSync, rmSync } from 'node:fs';
import files from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { onTestFinished, vi } from 'vitest';
import { GroupWriter } from '../../../src/records/journal/sqlite/commit-group.ts';
import { CommitThread } from '../../../src/records/journal/sqlite/commit-thread.ts';
import type { JournalTuning, OnWrite } from '../../../src/records/journal/sqlite/journal-writer.ts';
import { seededRandom } from '../../../src/simulators/planned-faults.ts';
import { EVERY_WRITE } from './engine-harness.ts';
import { operatorFiles } from './run-end.ts';

export interface Image {
  /** For messages: `before the commit of entry 12`. */
  readonly name: string;
  /** For sampling: `before the outcome of unwrap-key on target`, `after intent`, `before rename`. */
  readonly kind: string;
  readonly path: string;
}

let images = 0;

/**
 * With these functions keyferry creates, renames and deletes the files of operators. After a write to an open file, it
 * always calls one of them.
 */
const FILE_CHANGES = ['open', 'link', 'rename', 'rm'] as const;

/** Changes whenever an operator's file changes. */
const versionOf = (dir: string): string =>
  operatorFiles(dir)
    .map((name) => {
      const { ino, size, mtimeMs } = lstatSync(join(dir, name));
      return `${name} ${ino} ${size} ${mtimeMs}`;
    })
    .join();

/**
 * Runs commands in this process, and copies the folder after each change of an operator's file and after each commit of
 * a journal. Before a commit only a call to a device can have changed something, so there is another copy if the commit
 * holds the outcome of a call. `isWanted` can leave out copies, each of which starts a process. The first moment is 1.
 */
export async function filmed(
  { dir }: { readonly dir: string },
  commands: () => Promise<unknown>,
  isWanted: (moment: number, kind: string) => boolean = () => true,
): Promise<readonly Image[]> {
  const taken: Image[] = [];
  let moments = 0;
  let version = versionOf(dir);
  const take = (name: string, kind: string): void => {
    moments += 1;
    version = versionOf(dir);
    if (!isWanted(moments, kind)) return;
    images += 1;
    const path = `${dir}-${images}`;
    onTestFinished(() => rmSync(path, { recursive: true, force: true }));
    copy(dir, path);
    taken.push({ name, kind, path });
  };

  const takeIfChanged = (kind: string, path: unknown): void => {
    if (versionOf(dir) !== version) take(`${kind} ${path}`, kind);
  };

  const { write, commit } = GroupWriter.prototype;
  let group: Parameters<typeof write>[0]['rows'] = [];
  /** The calls by the sequence number of their intent. */
  const calls = new Map<number, string>();
  const spies = [
    // Only commits in this thread can be filmed.
    vi.spyOn(CommitThread, 'start').mockResolvedValue(null as never),
    vi.spyOn(GroupWriter.prototype, 'write').mockImplementation(function (this: GroupWriter, given) {
      group = given.rows;
      return write.call(this, given);
    }),
    vi.spyOn(GroupWriter.prototype, 'commit').mockImplementation(function (this: GroupWriter) {
      const entry = `the commit of entry ${group.at(-1)?.seq}`;
      for (const { seq, payload } of group.filter(({ opens }) => opens)) {
        const { action, device } = JSON.parse(payload);
        calls.set(seq, `${action} on ${device}`);
      }
      const ended = group.filter(({ closes }) => closes > 0).map(({ closes }) => calls.get(closes));
      if (ended.length > 0) take(`before ${entry}`, `before the outcome of ${ended.join()}`);
      commit.call(this);
      take(`after ${entry}`, `after ${group.at(-1)?.kind}`);
    }),
    ...FILE_CHANGES.map((change) => {
      const original = files[change] as (...args: unknown[]) => Promise<unknown>;
      return vi.spyOn(files, change).mockImplementation((async (...args: unknown[]) => {
        takeIfChanged(`before ${change}`, args[0]);
        return await original(...args).finally(() => takeIfChanged(`after ${change}`, args[0]));
      }) as never);
    }),
  ];
  syncBuiltinESMExports();
  try {
    await commands();
  } finally {
    for (const spy of spies) spy.mockRestore();
    syncBuiltinESMExports();
  }
  return taken;
}

/**
 * Returns a function that chooses some images of a run: one of each kind that no earlier sample had, or else a random
 * one. The samples together have every kind. The same runs in the same order give the same samples.
 */
export function imageSampler(sampledKinds = new Set<string>()): (all: readonly Image[]) => readonly Image[] {
  return (all) => {
    const random = seededRandom(all.length);
    const shuffled = all.map((image) => ({ image, rank: random() })).sort((one, other) => one.rank - other.rank);
    const chosen = new Set<Image>();
    for (const { image } of shuffled) {
      if (!sampledKinds.has(image.kind)) chosen.add(image);
      sampledKinds.add(image.kind);
    }
    for (const { image } of shuffled) if (chosen.size === 0) chosen.add(image);
    return all.filter((image) => chosen.has(image));
  };
}

export function restore({ dir }: { readonly dir: string }, { path }: Image): void {
  rmSync(dir, { recursive: true, force: true });
  copy(path, dir);
}

/** Puts only the state directory back, as somebody does who restores a backup. The devices stay as they are. */
export function restoreHome({ dir }: { readonly dir: string }, { path }: Image): void {
  rmSync(join(dir, '.keyferry'), { recursive: true });
  copy(join(path, '.keyferry'), join(dir, '.keyferry'));
}

/** By another process: closing a file here would drop the locks that SQLite holds on it in this one. */
function copy(from: string, to: string): void {
  execFileSync('cp', ['-a', from, to]);
}

/** A copy of a fixture's folders, made at a write of the journal: before or after the entry `seq` was on disk. */
export interface FixtureImage<Fixture> {
  readonly fixture: Fixture;
  readonly point: Parameters<OnWrite>[0];
  /** For messages. */
  readonly name: string;
}

/** The journal with this tuning copies the fixture at each write, or only at the nth one. */
export function camera<Fixture extends { copy(): Fixture }>(
  fixture: Fixture,
  nth?: number,
): { readonly images: FixtureImage<Fixture>[]; readonly tuning: JournalTuning } {
  const images: FixtureImage<Fixture>[] = [];
  let writes = 0;
  const onWrite: OnWrite = (point, seq) => {
    writes += 1;
    if (nth === undefined || nth === writes)
      images.push({ fixture: fixture.copy(), point, name: `${point} of ${seq}` });
  };
  return { images, tuning: { ...EVERY_WRITE, onWrite } };
}
