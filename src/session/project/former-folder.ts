/**
 * A saved plan has the absolute paths that people have reviewed. If its project was copied or moved since, some of them
 * lead into the former folder. This guard refuses a plan that would write there, for `migrate` and for `run`.
 */

import { existsSync, realpathSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from 'node:path';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { sharedFile } from '../../journal/shared-file.ts';
import { isInside } from '../../ledger/moved-manifest.ts';
import { writtenPaths } from '../../plan/saved/written-paths.ts';
import type { Plan, PlanHead, PlanItem } from '../../plan-model/model.ts';
import type { Migration } from '../../playbook/migration-file.ts';
import type { Playbook } from '../../playbook/model.ts';
import { openHome } from '../../storage/home.ts';
import type { SessionOptions } from '../caller.ts';
import { pinnedPlaybook } from '../runs/bound-playbook.ts';
import { placeOfProject } from './find-project.ts';
import { USUAL_MIGRATION } from './read-migration.ts';
import { withRecord } from './read-run.ts';

interface Command {
  readonly options: SessionOptions;
  /** Only for `migrate`. */
  readonly migration?: Migration | undefined;
  /** Takes the place of the usual advice. */
  readonly hint?: string;
}

/** The folder of a project when its plan was made, and now. */
interface Move {
  readonly former: string;
  readonly today: string;
}

/** `plan` has only the items that are still to be done. Throws `usage`. */
export function requireOwnFolder(plan: Plan, playbook: Playbook, command: Command): void {
  const [write] = foreignWrites(plan, playbook, command);
  if (write !== undefined) throw refusal(write.path, write, command);
}

function* foreignWrites(plan: Plan, playbook: Playbook, command: Command): Iterable<Move & { readonly path: string }> {
  const today = realPath(placeOfProject(command.options).folder);
  if (plan.head.project !== undefined && realPath(plan.head.project.folder) === today) return;
  const outer = outerMoves(plan.head, command.migration);
  const harmless = new Set<string>();
  for (const path of writtenPaths(plan, playbook)) {
    if (!isAbsolute(path) || harmless.has(dirname(path))) continue;
    const former = formerFolder(path, plan.head, today, command);
    const moves = former === undefined ? outer : [...outer, { former, today }];
    const move = moves.find((each) => belongsTo(realPath(each.former), path, each.today));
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

/** For an unfinished run of a saved plan. A run follows its project, unless it has its journal in a database. */
export async function requireOwnFolderOfRun(run: string, command: Command): Promise<void> {
  const { options } = command;
  if (sharedFile(await (await openHome(options.home)).runDir(run)) === null) return;
  await withRecord(options.home, run, async (record) => {
    const items: PlanItem[] = [];
    for await (const { item } of record.items(['pending'])) items.push(item);
    const back = `To continue it with those paths, type: keyferry resume ${run}`;
    requireOwnFolder({ head: record.plan, items }, await pinnedPlaybook(record.plan, options), {
      ...command,
      hint: `Run ${run} of this plan is unfinished. ${back}`,
    });
  });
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

function refusal(path: string, { former, today }: Move, { migration, hint }: Command): KeyferryError {
  const back = existsSync(former) ? `Run the plan in ${former}` : `Move the project back to ${former}`;
  const planning = migration === undefined ? 'keyferry plan PLAYBOOK --out FILE' : 'keyferry migrate --out FILE';
  return new KeyferryError(
    'usage',
    `The plan was made in ${former} and would write ${path}, but this project is in ${today}; no run was started.`,
    { hint: hint ?? `${back}. Or make a new plan here, which needs its own signatures: ${planning}` },
  );
}
