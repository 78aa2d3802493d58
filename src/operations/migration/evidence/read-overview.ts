/** Reads a state directory for the screens and pages about all its runs. */
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { findRun } from '../../project/find-run.ts';
import { forEachRun, knownRuns, unreadableRuns } from '../../project/read-ledger.ts';
import { AllRuns } from '../../report/all-runs.ts';
import type { KnownRuns } from '../../status/known-runs.ts';
import { type Overview, overviewOf } from '../../status/overview.ts';
import { deviceVerdicts } from '../../status/verdicts.ts';

/** Rejects with `run-unknown` if there is neither a run nor a check. */
export async function overviewIn(home: string): Promise<Overview> {
  return await overviewOfKnown(home, await knownRuns(home));
}

/** Writes the page of the whole migration. `collected` has the runs, if the caller has read them already. */
export async function* migrationPageIn(home: string, collected?: AllRuns): AsyncIterable<string> {
  const [{ allRunsPage }, { runningCode }] = await Promise.all([
    import('../../report/all-runs-page.ts'),
    import('./build.ts'),
  ]);
  const all = collected ?? new AllRuns();
  const known = await knownRuns(home, collected === undefined ? (record) => all.add(record) : undefined);
  const overview = await overviewOfKnown(home, known);
  all.checks = known.ledger.checks;
  yield* allRunsPage(all, { overview, verdicts: deviceVerdicts(known), build: runningCode() });
}

async function overviewOfKnown(home: string, known: KnownRuns): Promise<Overview> {
  const manifest = known.ledger.files.hasLists ? undefined : manifestBeside(home);
  const overview = overviewOf({ ...known, manifest });
  if (known.records.length + known.unreadable.length + known.ledger.checks.size === 0)
    await findRun(home, undefined, overview.standing?.next.command ?? undefined);
  return overview;
}

const MANIFEST = 'files.csv';

/** Finds the list of files that people have prepared in the folder of the migration, or in one of its folders. */
function manifestBeside(home: string): string | undefined {
  const folder = dirname(resolve(home));
  try {
    const folders = readdirSync(folder, { withFileTypes: true }).filter((entry) => entry.isDirectory());
    const paths = ['.', ...folders.map(({ name }) => name)].map((name) => join(folder, name, MANIFEST));
    const [found, ...others] = paths.filter((path) => existsSync(path));
    return found === undefined || others.length > 0 ? undefined : relative('.', found);
  } catch {
    // The overview then suggests the usual name.
    return undefined;
  }
}

/** Runs that cannot be read are named in `unreadable`. Rejects with `run-unknown` if there are no runs. */
export async function allRunsIn(home: string, isMapping = false): Promise<AllRuns> {
  await findRun(home);
  const all = new AllRuns(isMapping);
  all.unreadable.push(...unreadableRuns(await forEachRun(home, (record) => all.add(record))));
  if (isMapping) await all.addPresentNames(home);
  return all;
}
