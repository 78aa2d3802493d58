/** Finds the files of a recorded run in a project that was moved or copied since. */
import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { MovedFiles } from '../device/files/moved-files.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import type { Journal } from '../journal/journal.ts';
import { listedPath } from '../ledger/manifest-rows.ts';
import { isInside, movedManifest, placeToday, projectOf } from '../ledger/moved-manifest.ts';
import { templateValue } from '../plan/preview-arguments.ts';
import type { PlanHead } from '../plan-model/model.ts';
import type { Playbook } from '../playbook/model.ts';
import { FileNames } from '../storage/file-names.ts';
import type { Caller } from './caller.ts';
import { readMigrations } from './read-migration.ts';

type Moves = Map<string, string>;

/** Returns undefined if the files are where the plan has them. Rejects with `usage` if that cannot be decided. */
export async function findMovedFiles(
  caller: Caller,
  home: string,
  journal: Journal,
  playbook: Playbook,
): Promise<MovedFiles | undefined> {
  const plan = journal.head().plan as PlanHead;
  const { over } = playbook;
  const isListing = over?.kind === 'files' && over.isManifest;
  const manifest = isListing ? String(templateValue(over.files, { inputs: plan.inputs, steps: {} })) : undefined;
  const files: Moves = manifest === undefined ? new Map() : await movedRows(home, journal, manifest);
  const folders: Moves = new Map();
  for (const [name, path] of Object.entries(plan.inputs)) {
    if (playbook.inputs[name]?.type !== 'path' || typeof path !== 'string' || path === manifest) continue;
    // An input can also be a pattern, or a file that the run has yet to write.
    const folder = existsSync(placeToday(plan, home, path) ?? path) ? path : dirname(path);
    const today = movedPlace(plan, home, folder);
    if (today !== undefined) folders.set(folder, today);
  }
  const [[planned, today] = []] = [...files, ...folders];
  if (planned === undefined) return undefined;
  await caller.notice(`The project was moved or copied, so run ${journal.run} uses ${today} in place of ${planned}.`);
  return new MovedFiles(files, folders);
}

/** A path outside the project stays where it is, and so does one that the state directory has left behind. */
function movedPlace(plan: PlanHead, home: string, path: string): string | undefined {
  const { stateDirectory } = plan;
  if (stateDirectory === undefined || !isInside(dirname(stateDirectory), path)) return undefined;
  const today = placeToday(plan, home, path);
  const isLeftBehind = existsSync(path) && !existsSync(stateDirectory);
  return today === undefined || today === path || isLeftBehind || !existsSync(today) ? undefined : today;
}

/** Maps the manifest and the files of all its rows, also of those that it has lost since. */
async function movedRows(home: string, journal: Journal, manifest: string): Promise<Moves> {
  const plan = journal.head().plan as PlanHead;
  const { migrations } = await readMigrations(home);
  const project = projectOf(home, migrations);
  if (project.manifests.includes(manifest) && existsSync(manifest)) return new Map();
  const mayBeCopied = plan.migration !== undefined || plan.stateDirectory === undefined;
  const moved = movedManifest({ ...plan, inputs: { manifest } }, project, mayBeCopied);
  // The copy of a project may have its files, but no longer the manifest.
  const place = moved?.path ?? placeToday(plan, home, manifest);
  if (place === undefined || place === manifest) return new Map();
  const [moves, names] = [new Map([[manifest, place]]), new FileNames()];
  let isProven = moved?.isProven === true;
  for await (const { item } of journal.items()) {
    const { source } = item;
    if (source.kind !== 'file' || source.row?.values.path === undefined) continue;
    const path = listedPath(place, source.row.values.path, names);
    if (path === source.path) continue;
    moves.set(source.path, path);
    isProven ||= (moved === null || moved.fileOf(source.row) !== null) && existsSync(path);
  }
  if (!isProven) {
    requireOwnFiles(journal.run, plan, manifest);
    return new Map();
  }
  if (plan.stateDirectory !== undefined || plan.migration !== undefined || !existsSync(manifest)) return moves;
  throw new KeyferryError(
    'usage',
    `Run ${journal.run} was planned for ${manifest}, and ${place} lists copies of its files. An earlier release has not recorded which of them belong to this state directory; nothing was done.`,
    { hint: 'Rename the manifest that you do not mean until this command has ended.' },
  );
}

/** Throws `usage` in a copy that lacks the files, because those at the planned paths belong to the original. */
function requireOwnFiles(run: string, { stateDirectory }: PlanHead, manifest: string): void {
  if (stateDirectory === undefined || !existsSync(stateDirectory) || !existsSync(manifest)) return;
  const original = dirname(stateDirectory);
  if (!isInside(original, manifest) || isInside(original, resolve('.'))) return;
  throw new KeyferryError(
    'usage',
    `The state directory is a copy of ${stateDirectory}, but the files of run ${run} were not copied with it; nothing was done.`,
    { hint: `Copy ${manifest} and its files too, or run this command in ${original}.` },
  );
}
