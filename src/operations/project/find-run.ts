/** Finds the run that an operator means: by its id, by the beginning of its id, or as the latest one. */

import { existsSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { openHome } from '../../primitives/storage/home.ts';
import { stateFolder } from '../../primitives/storage/state-records.ts';
import { isOver, type RunRecord } from '../status/run-record.ts';
import { recordOf } from './read-run.ts';

/** Newest first. */
export async function runsIn(home: string): Promise<readonly string[]> {
  const runs = await (await openHome(home)).listRuns();
  return [...runs].sort().reverse();
}

/** The name of the newest run, for people who do not want to type its id. */
export const LATEST = 'latest';

/**
 * Finds the run that the operator means. `name` can be an id, the beginning of an id, or `latest`, which is also the
 * default. Returns any other text unchanged, so that reading the run rejects with `run-unknown`. `start` has the
 * arguments that begin a migration without runs.
 */
export async function findRun(home: string, name: string = LATEST, start = 'migrate'): Promise<string> {
  const runs = await runsIn(home);
  if (name !== LATEST) {
    const matches = name === '' || runs.includes(name) ? [] : runs.filter((run) => run.startsWith(name));
    if (matches.length <= 1) return matches[0] ?? name;
    throw new KeyferryError('run-unknown', `${matches.length} runs begin with ${name}: ${matches.join(', ')}.`, {
      hint: 'Type more of the name.',
    });
  }
  const [latest] = runs;
  if (latest !== undefined) return latest;
  throw new KeyferryError('run-unknown', `There is no run in ${home} yet.`, { hint: firstStep(resolve(home), start) });
}

/** In a subfolder, a new run would begin a second state directory that knows nothing of the first. */
function firstStep(home: string, start: string): string {
  const folder = dirname(home);
  if (existsSync(join(folder, 'migration.yaml'))) return `Start the migration with: keyferry ${start}`;
  const above = dirname(folder);
  return above !== folder && existsSync(stateFolder(join(above, basename(home)), 'journal'))
    ? `Change to ${above}, which has runs.`
    : 'For a migration in another folder, add --migration FILE. Or start a run with: keyferry run PLAYBOOK';
}

/** Returns the name that suggested commands use for the run: `latest`, or the whole id if a newer run exists. */
export async function shortName(home: string, run: string): Promise<string> {
  // If the runs cannot be listed, the full id is used, which always works. A suggestion must not make the command fail.
  const [latest] = await runsIn(home).catch(() => []);
  return latest === run ? LATEST : run;
}

/**
 * Returns the runs that are not finished, newest first. Runs that cannot be read are skipped with a message. If no
 * other run is unfinished, rejects with the error of the latest run that cannot be read, or with `run-unknown`.
 */
export async function unfinishedRuns(
  home: string,
  say: (text: string) => Promise<void>,
): Promise<readonly [RunRecord, ...RunRecord[]]> {
  const records: RunRecord[] = [];
  let unreadable: KeyferryError | null = null;
  for (const run of await runsIn(home)) {
    try {
      const record = await recordOf(home, run);
      if (!isOver(record.state)) records.push(record);
    } catch (error) {
      if (!(error instanceof KeyferryError)) throw error;
      unreadable ??= error;
      await say(`Run ${run} cannot be read (${error.code}) and was skipped.`);
    }
  }
  const [latest, ...others] = records;
  if (latest !== undefined) return [latest, ...others];
  throw unreadable ?? new KeyferryError('run-unknown', `No run in ${home} is unfinished.`);
}
