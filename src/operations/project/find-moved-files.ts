/** Finds the files of a recorded run in a project that was moved or copied since. */
import { existsSync } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import { MovedFiles } from '../../device/built-in/moved-files.ts';
import { templateValue } from '../../plan/steps/preview-arguments.ts';
import type { Playbook } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { FileNames, listedPath } from '../../primitives/storage/file-names.ts';
import type { Journal } from '../../records/journal/journal.ts';
import { isInside, movedManifest, placeToday, projectOf } from '../../records/ledger/moved-manifest.ts';
import type { PlanHead, PlanItem } from '../../records/plans/model.ts';
import type { Caller } from '../caller.ts';
import { loadFileJob } from './file-job.ts';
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
  const manifest = manifestOf(plan, playbook);
  const files = await movedRows(home, { name: `run ${journal.run}`, plan, manifest, items: itemsIn(journal) });
  if (manifest !== undefined && files.size === 0) await warnOfOtherList(caller, home, journal, manifest);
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

/** If both places exist, nothing shows whether the data was copied, or whether the migration has a second list. */
async function warnOfOtherList(caller: Caller, home: string, journal: Journal, manifest: string): Promise<void> {
  if ((journal.head().plan as PlanHead).migration === undefined || !existsSync(manifest)) return;
  const { manifests } = projectOf(home, (await readMigrations(home)).migrations, (await loadFileJob()).files);
  const other = manifests.find((path) => basename(path) === basename(manifest));
  if (other === undefined || manifests.includes(manifest)) return;
  await caller.notice(
    `Run ${journal.run} works on the files of ${manifest}, and NOT on those of ${other}, which the migration names now. If you have copied your data there, first move the folder ${dirname(manifest)} away.`,
  );
}

/** Returns undefined for a path that was outside the project. */
const inProjectToday = (plan: PlannedRows['plan'], home: string, path: string): string | undefined =>
  plan.stateDirectory !== undefined && isInside(dirname(plan.stateDirectory), path)
    ? placeToday(plan, home, path)
    : undefined;

function movedPlace(plan: PlanHead, home: string, path: string): string | undefined {
  const today = inProjectToday(plan, home, path);
  // A state directory can also move alone.
  const isLeftBehind = existsSync(path) && !existsSync(plan.stateDirectory ?? '');
  return today === undefined || today === path || isLeftBehind || !existsSync(today) ? undefined : today;
}

const manifestOf = ({ inputs }: PlanHead, { over }: Playbook): string | undefined =>
  over?.kind === 'files' && over.isManifest ? String(templateValue(over.files, { inputs, steps: {} })) : undefined;

async function* itemsIn(journal: Journal): AsyncIterable<PlanItem> {
  for await (const { item } of journal.items()) yield item;
}

interface PlannedRows {
  /** Names the run in messages. */
  readonly name: string;
  readonly plan: Pick<PlanHead, 'inputs' | 'stateDirectory' | 'migration'>;
  readonly manifest: string | undefined;
  readonly items: AsyncIterable<PlanItem>;
}

/** Maps the manifest and the files of all its rows, also of those that it has lost since. */
async function movedRows(home: string, { name, plan, manifest, items }: PlannedRows): Promise<Moves> {
  if (manifest === undefined) return new Map();
  const project = projectOf(home, (await readMigrations(home)).migrations, (await loadFileJob()).files);
  if (project.manifests.includes(manifest) && existsSync(manifest)) return new Map();
  const mayBeCopied = plan.migration !== undefined || plan.stateDirectory === undefined;
  const moved = movedManifest({ ...plan, inputs: { manifest } }, project, mayBeCopied);
  // The copy of a project may have its files, but no longer the manifest.
  const place = moved?.path ?? placeToday(plan, home, manifest);
  if (place === undefined || place === manifest) return new Map();
  const [moves, names] = [new Map([[manifest, place]]), new FileNames()];
  let isProven = moved?.isProven === true;
  for await (const { source } of items) {
    if (source.kind !== 'file' || source.row?.values.path === undefined) continue;
    const isListed = moved === null || moved.fileOf(source.row) !== null;
    const listed = listedPath(place, source.row.values.path, names);
    // People correct an absolute path in the manifest when they move its file.
    const path = (listed === source.path && !isListed && inProjectToday(plan, home, listed)) || listed;
    if (path !== source.path) moves.set(source.path, path);
    // A second manifest that lists the same files is no copy of the project.
    const isInstead = path !== source.path || !existsSync(manifest);
    isProven ||= isListed && isInstead && existsSync(path);
  }
  if (!isProven) {
    requireOwnFiles(name, plan, manifest);
    return new Map();
  }
  if (plan.stateDirectory !== undefined || plan.migration !== undefined || !existsSync(manifest)) return moves;
  throw new KeyferryError(
    'usage',
    `The files of ${name} are those of ${manifest}, but this project has copies of them in ${place}; nothing was done.`,
    {
      hint: 'Rename the manifest that you do not mean, and repeat the command.',
    },
  );
}

/** Throws `usage` in a copy that lacks the files, because those at the planned paths belong to the original. */
function requireOwnFiles(name: string, { stateDirectory }: PlannedRows['plan'], manifest: string): void {
  if (stateDirectory === undefined || !existsSync(stateDirectory) || !existsSync(manifest)) return;
  const original = dirname(stateDirectory);
  if (!isInside(original, manifest) || isInside(original, resolve('.'))) return;
  throw new KeyferryError(
    'usage',
    `The state directory is a copy of ${stateDirectory}, but the files of ${name} were not copied with it; nothing was done.`,
    { hint: `Copy ${manifest} and its files too, or run this command in ${original}.` },
  );
}
