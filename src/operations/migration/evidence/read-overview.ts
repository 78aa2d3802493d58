/** Reads a state directory for the screens and pages about all its runs. */
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { findRun } from '../../project/find-run.ts';
import { knownRuns } from '../../project/read-ledger.ts';
import { type NamedPlaces, namedPlaces } from '../../project/read-migration.ts';
import { type OwnedRuns, readOwners } from '../../project/read-owners.ts';
import { AllRuns } from '../../report/all-runs.ts';
import type { KnownRuns } from '../../status/known-runs.ts';
import { type Overview, overviewOf } from '../../status/overview.ts';
import { deviceVerdicts } from '../../status/verdicts.ts';
import { type FilterOptions, isFiltering } from '../../status/view-filter.ts';

type Options = FilterOptions & NamedPlaces;

/** Rejects with `run-unknown` if there is neither a run nor a check. */
export async function overviewIn(home: string, options: Omit<Options, 'home'> = {}): Promise<Overview> {
  const places = namedPlaces({ ...options, home });
  if (!isFiltering(options)) return await overviewOfKnown(home, await knownRuns(home, undefined, places));
  const { known, view } = await readOwners({ ...places, owner: options.owner, wave: options.wave });
  await requireRecords(home, known);
  return view?.overview() ?? overviewOf(known);
}

export type CollectedRuns = OwnedRuns & { readonly all: AllRuns };

/** Runs that cannot be read are named in `all.unreadable`. `AllRuns` explains `isMapping`. */
export async function readAllRuns(options: Options, isMapping = false): Promise<CollectedRuns> {
  const { home, owner, wave } = options;
  const all = new AllRuns(isMapping);
  const owned = await readOwners({ ...namedPlaces(options), owner, wave }, (record) => all.add(record));
  all.unreadable.push(...owned.known.unreadable);
  if (isMapping) await all.addPresentNames(home);
  all.assign(owned.known.ledger, owned.ownership, owned.view);
  return { ...owned, all };
}

/** Writes the page of the whole migration, or with a filter the page for one owner or wave. */
export async function* migrationPageIn(home: string, { all, known, view }: CollectedRuns): AsyncIterable<string> {
  const verdicts = deviceVerdicts(known);
  if (view !== undefined) {
    await requireRecords(home, known);
    yield* (await import('../../report/owner-page.ts')).ownerPage(all, view, verdicts);
    return;
  }
  const [{ allRunsPage }, { runningCode }] = await Promise.all([
    import('../../report/all-runs-page.ts'),
    import('./build.ts'),
  ]);
  yield* allRunsPage(all, { overview: await overviewOfKnown(home, known), verdicts, build: runningCode() });
}

async function requireRecords(home: string, { records, unreadable, ledger }: KnownRuns, next?: string): Promise<void> {
  if (records.length + unreadable.length + ledger.checks.size === 0) await findRun(home, undefined, next);
}

async function overviewOfKnown(home: string, known: KnownRuns): Promise<Overview> {
  const manifest = known.ledger.files.hasLists ? undefined : manifestBeside(home);
  const overview = overviewOf({ ...known, manifest });
  await requireRecords(home, known, overview.standing?.next.command ?? undefined);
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
