/** Shows what is left to do in a migration, and what comes next. Every screen of a migration ends with these lines. */

import type { SessionOptions } from '../../operations/caller.ts';
import { knownRuns } from '../../operations/project/read-ledger.ts';
import { type NamedPlaces, namedPlaces } from '../../operations/project/read-migration.ts';
import type { OpenTask, OpenWorkDocument } from '../../operations/report/documents.ts';
import { openWorkJson } from '../../operations/report/open-work-json.ts';
import { findMigration } from '../../operations/status/followed-migration.ts';
import { nextArguments, type Standing, type StandingOptions, standingOf } from '../../operations/status/standing.ts';
import { escapeControls } from '../terminal/display-width.ts';
import type { Screen } from '../terminal/screen.ts';
import { type Section, showSections } from './components/sections.ts';
import { editLines, taskSection } from './components/tasks.ts';

type Options = NamedPlaces & { readonly migration?: string | undefined };

export interface Verbosity {
  readonly verbose?: boolean | undefined;
}

/** Reads the state directory as the command has left it. `name` is the migration to which its run belongs. */
export async function findStanding(
  options: Options,
  { name, keys }: Pick<StandingOptions, 'keys'> & { readonly name?: string | undefined } = {},
): Promise<Standing | undefined> {
  const file = options.migration ?? options.namedMigration;
  const known = await knownRuns(options.home, undefined, { ...namedPlaces(options), migrationFile: file });
  const migration = findMigration(known.ledger, { name, file });
  return migration && standingOf(known, migration, { ...(keys && { keys }) });
}

/** Ends the screen of a command that has no open work of its own. */
export async function showStanding(
  screen: Screen,
  standing: Standing | undefined,
  options: Verbosity = {},
): Promise<void> {
  if (standing === undefined) return;
  await showSections(
    screen,
    [workForPeople(screen, openWorkJson(standing.tasks, standing.migration), options)],
    'below',
  );
  await showNext(screen, standing);
}

/** Has nothing if the next command alone does all that is due. `isShown` is true for a task that stands above. */
export function workForPeople(
  screen: Screen,
  { openWork = [], edit }: OpenWorkDocument,
  { verbose, isShown = () => false }: Verbosity & { readonly isShown?: (task: OpenTask) => boolean },
): Section {
  const due = openWork.filter(({ isDue, who }) => isDue && who !== 'keyferry');
  if (due.length === 0) return [];
  // A task that could wait for the others is shown whole if no other one is due.
  const canAllWait = due.every(({ brief }) => brief !== undefined);
  const tasks = openWork
    .filter((task) => !isShown(task))
    .map((task) => (canAllWait && task.isDue ? { ...task, brief: undefined } : task));
  const above = tasks.length === openWork.length ? [] : ['The tasks that the plan has named above are still open.'];
  return [...above, ...taskSection(screen, tasks, verbose), ...editLines(screen, edit)];
}

/** For a command that may have stopped for signatures. The commands that only read write no texts. */
export async function showRoundAndNext(screen: Screen, standing: Standing, options: SessionOptions): Promise<void> {
  const { toSign } = standing.next;
  if (toSign !== undefined) await (await import('./round-view.ts')).beginRound(screen, toSign, options);
  await showNext(screen, standing);
}

export async function showNext(screen: Screen, standing: Standing): Promise<void> {
  const command = nextArguments(standing);
  if (command === null) return;
  for (const line of standing.next.before) await screen.result(escapeControls(line));
  await screen.next(escapeControls(command), standing.next.purpose);
}
