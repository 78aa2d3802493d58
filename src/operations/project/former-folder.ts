/**
 * A saved plan has the absolute paths that people have reviewed. If its project was copied or moved since, some of them
 * lead into the former folder. This guard refuses a plan that would write there, for `migrate` and for `run`.
 * A run with its journal in a database keeps its paths too, and has the same guard.
 */

import { existsSync, realpathSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from 'node:path';
import { writesFiles, writtenPaths } from '../../plan/saved/written-paths.ts';
import { type Migration, readMigration } from '../../playbook/migration-file.ts';
import type { Playbook } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { ItemState } from '../../records/journal/entry.ts';
import type { Journal } from '../../records/journal/journal.ts';
import { isInside } from '../../records/ledger/moved-manifest.ts';
import { migrationOf, type Plan, type PlanHead, type PlanItem } from '../../records/plans/model.ts';
import type { SessionOptions } from '../caller.ts';
import { placeOfProject, usualMigration } from './find-project.ts';
import { USUAL_MIGRATION } from './read-migration.ts';

interface Command {
  readonly options: SessionOptions;
  /** Only for `migrate`. */
  readonly migration?: Migration | undefined;
}

/** The folder of a project when its plan was made, and now. */
interface Move {
  readonly former: string;
  readonly today: string;
  /** A folder outside `former`, to which only that project has a link. */
  readonly linked?: string;
}

/** `plan` has only the items that are still to be done. Throws `usage`. */
export function requireOwnFolder(plan: Plan, playbook: Playbook, command: Command): void {
  const [write] = foreignWrites(plan, playbook, command);
  if (write !== undefined) throw refusal(write.path, write, command);
}

function* foreignWrites(plan: Plan, playbook: Playbook, command: Command): Iterable<Move & { readonly path: string }> {
  const today = realPath(placeOfProject(command.options).folder);
  if (plan.head.project !== undefined && realPath(plan.head.project.folder) === today) return;
  const outer = [...outerMoves(plan.head, command.migration), ...linkedMoves(plan.head, command.migration)];
  const harmless = new Set<string>();
  for (const path of writtenPaths(plan, playbook)) {
    if (!isAbsolute(path) || harmless.has(dirname(path))) continue;
    const former = formerFolder(path, plan.head, today, command);
    const moves = former === undefined ? outer : [...outer, { former, today }];
    const move = moves.find((each) => belongsTo(each.linked ?? realPath(each.former), path, each.today));
    if (move !== undefined) yield { ...move, path };
    else if (plan.head.project !== undefined && former !== undefined) harmless.add(dirname(path));
  }
}

const namedPaths = (migration: Migration | undefined): readonly string[] =>
  [migration?.requests, migration?.data, migration?.deks].flatMap((each) => each ?? []);

/** A migration in a subfolder names files above it. If they have moved with it, the project reaches up to them. */
function outerMoves({ inputs }: PlanHead, migration: Migration | undefined): readonly Move[] {
  if (migration === undefined) return [];
  const folder = dirname(resolve(migration.file));
  const planned = Object.values(inputs).map(String);
  const outside = namedPaths(migration).filter((path) => !isInside(folder, path) && !planned.includes(path));
  return outside.flatMap((path) => {
    let root = folder;
    while (!isInside(root, path)) root = dirname(root);
    const ending = sep + relative(root, path);
    const namesakes = planned.filter((each) => each.endsWith(ending));
    return namesakes.map((each) => ({ former: each.slice(0, -ending.length) || sep, today: realPath(root) }));
  });
}

/** The former project can reach its files through a link, where this one has copies or another link. */
function linkedMoves({ project, inputs }: PlanHead, migration: Migration | undefined): readonly Move[] {
  if (migration === undefined) return [];
  const folder = dirname(resolve(migration.file));
  return namedPaths(migration).flatMap((path) => {
    const ending = sep + relative(folder, path);
    const planned = Object.values(inputs)
      .map(String)
      .find((each) => each.endsWith(ending));
    if (planned === undefined || realPath(planned) === realPath(path)) return [];
    const linked = path === migration.requests ? realPath(planned) : realPath(dirname(planned));
    return { former: project?.folder ?? planned.slice(0, -ending.length), today: realPath(folder), linked };
  });
}

interface Continuation {
  readonly options: SessionOptions;
  /** A cancellation finishes or undoes only the items that have begun, and then runs the block `finally`. */
  readonly purpose: 'continue' | 'cancel' | 'rollback';
  /** The items that the command works on, unless it is a rollback. */
  readonly states: readonly ItemState[];
}

/**
 * Throws `usage` in a copy of the run's project. A computer that has no copy of the files, or whose migration names the
 * very same files, continues at the planned paths.
 */
export async function requireOwnFolderOfRun(
  journal: Journal,
  playbook: Playbook,
  { options, purpose, states }: Continuation,
): Promise<void> {
  const head = journal.head().plan as PlanHead;
  const found = options.migrationFile === undefined ? usualMigration(options) : readMigration(options.migrationFile);
  const migration = found?.migration === migrationOf(head) ? found : undefined;
  const planned = Object.values(head.inputs).map(String).filter(isAbsolute).map(realPath);
  if (namedPaths(migration).some((path) => planned.includes(realPath(path)))) return;

  const project = migration === undefined ? wholeProject(head, options) : head.project;
  const items: PlanItem[] = [];
  if (playbook.each.some(writesFiles)) {
    const begun = purpose === 'cancel' ? begunItems(journal, playbook) : undefined;
    for await (const { item } of journal.items(purpose === 'rollback' ? undefined : states))
      if (begun === undefined || begun.has(item.index)) items.push(item);
  }
  const plan = { head: { ...head, ...(project && { project }) }, items };
  for (const { path, former, today } of foreignWrites(plan, playbook, { options, migration })) {
    if (migration === undefined && !hasCounterpart(path, former, today)) continue;
    // A rollback creates no folder, and a cancellation is the way on if the former folder is gone.
    if (purpose !== 'continue' && !existsSync(former)) continue;
    const back = existsSync(former) ? `Repeat this command in ${former}.` : `Move the project back to ${former}.`;
    const anew = `Or plan the rest again here. If the run is unfinished, first end it${existsSync(former) ? ' there' : ''} with: keyferry cancel ${journal.run}`;
    throw new KeyferryError(
      'usage',
      `Run ${journal.run} was started in ${former} and would write ${path}, but this project is in ${today}; nothing was done.`,
      { hint: purpose === 'continue' ? `${back} ${anew}` : back },
    );
  }
}

/** Returns the items for which the run has begun to write files. */
function begunItems(journal: Journal, { each }: Playbook): ReadonlySet<number | null> {
  const steps = each.filter(writesFiles).map(({ id }) => id);
  const items = new Set<number | null>();
  for (const { entry } of journal.entries({ kinds: ['intent'], scopes: ['each'], steps }))
    if (entry.kind === 'intent') items.add(entry.call.item);
  return items;
}

/** A command that names no migration is typed beside the state directory, even if the migration is in a subfolder. */
function wholeProject({ project }: PlanHead, options: SessionOptions): PlanHead['project'] {
  const here = placeOfProject(options);
  if (project === undefined || dirname(here.home) !== here.folder) return project;
  const isAbove = basename(project.home) === basename(here.home) && isInside(dirname(project.home), project.folder);
  return isAbove ? { ...project, folder: dirname(project.home) } : project;
}

/** Resolves the links in the part of a path that exists. */
function realPath(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(realPath(dirname(path)), basename(path));
}

/** One of the two folders can lie inside the other. The inner one then owns its files. */
function belongsTo(former: string, path: string, today: string): boolean {
  const real = realPath(path);
  return isInside(former, real) && !(isInside(today, real) && isInside(former, today));
}

function formerFolder(path: string, head: PlanHead, today: string, command: Command): string | undefined {
  const { project } = head;
  if (project === undefined) return guessedFolder(path, head, today, command);
  // A script can run a plan from any folder, with the state directory of its project.
  const hasSameState = command.migration === undefined && realPath(project.home) === realPath(command.options.home);
  return hasSameState && !hasCounterpart(path, project.folder, today) ? undefined : project.folder;
}

const PROJECT_FILES = [USUAL_MIGRATION, 'devices.yaml', '.keyferry'];

/** Plans of releases up to 0.5.0 do not name their project, so its folder is recognised by what this one has too. */
function guessedFolder(path: string, head: PlanHead, today: string, { migration }: Command): string | undefined {
  if (isInside(today, realPath(path))) return undefined;
  const planned = Object.values(head.inputs);
  const named = namedPaths(migration);
  if (named.some((each) => planned.includes(each))) return undefined;
  const places = named.map((each) => relative(dirname(resolve(migration?.file ?? '')), each));
  for (let folder = dirname(path); folder !== dirname(folder); folder = dirname(folder)) {
    if (places.some((place) => planned.includes(join(folder, place)))) return folder;
    const mayBeProject = !existsSync(folder) || PROJECT_FILES.some((name) => existsSync(join(folder, name)));
    if (mayBeProject && hasCounterpart(path, folder, today)) return folder;
  }
  return undefined;
}

/** True if `today` has the file in the same place as `former`, or the folder for a file that is yet to be written. */
function hasCounterpart(path: string, former: string, today: string): boolean {
  const counterpart = join(today, relative(former, path));
  if (existsSync(counterpart)) return true;
  if (dirname(counterpart) !== today) return existsSync(dirname(counterpart));
  return PROJECT_FILES.some((name) => existsSync(join(former, name)) && existsSync(join(today, name)));
}

function refusal(path: string, { former, today }: Move, { migration }: Command): KeyferryError {
  const back = existsSync(former) ? `Run the plan in ${former}` : `Move the project back to ${former}`;
  const planning = migration === undefined ? 'keyferry plan PLAYBOOK --out FILE' : 'keyferry migrate --out FILE';
  return new KeyferryError(
    'usage',
    `The plan was made in ${former} and would write ${path}, but this project is in ${today}; no run was started.`,
    { hint: `${back}. Or make a new plan here, which needs its own signatures: ${planning}` },
  );
}
