/** Reads a state directory together with the owner and the wave of each object, and applies a filter. */
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { orError } from '../../primitives/errors/or-error.ts';
import { FilteredView } from '../status/filtered-view.ts';
import type { KnownRuns } from '../status/known-runs.ts';
import { Ownership } from '../status/ownership.ts';
import { RecordedRows } from '../status/recorded-rows.ts';
import type { RunRecord } from '../status/run-record.ts';
import { SuccessorFiles } from '../status/successor-files.ts';
import { type FilterOptions, isFiltering, namesInLists, ViewFilter } from '../status/view-filter.ts';
import { forEachRun, knownRuns } from './read-ledger.ts';
import { type GivenMigration, readMigrations } from './read-migration.ts';

export interface OwnedRuns {
  readonly known: KnownRuns;
  readonly ownership: Ownership;
  /** Undefined unless the options have an owner or a wave. */
  readonly view: FilteredView | undefined;
}

type Options = FilterOptions & GivenMigration & { readonly home: string };

/** `use` gets each run while its journal is open. Rejects with `usage` for an unknown owner or wave. */
export async function readOwners(options: Options, use?: (record: RunRecord) => Promise<void>): Promise<OwnedRuns> {
  const [recorded, successorFiles] = [new RecordedRows(), new SuccessorFiles()];
  const collect = async (record: RunRecord): Promise<void> => {
    await recorded.add(record);
    await successorFiles.add(record);
    await use?.(record);
  };
  const known = await knownRuns(options.home, collect, options);
  const ownership = new Ownership(known.ledger, recorded, successorFiles);
  if (!isFiltering(options)) return { known, ownership, view: undefined };
  const { migrations } = known.ledger;
  requireReadableLists(migrations);
  const filter = new ViewFilter(options, [...namesInLists(migrations), ...recorded.rows]);
  return { known, ownership, view: new FilteredView(known, ownership, filter) };
}

/** For a command that must refuse an unknown owner or wave before it opens a device. */
export async function requireKnownFilter(options: Options): Promise<void> {
  const { migrations } = await readMigrations(options.home, options);
  requireReadableLists(migrations);
  const listed = namesInLists(migrations);
  if (!(orError(() => new ViewFilter(options, listed)) instanceof KeyferryError)) return;
  const recorded = new RecordedRows();
  await forEachRun(options.home, (record) => recorded.add(record));
  new ViewFilter(options, [...listed, ...recorded.rows]);
}

/** The rows that runs have recorded may be outdated, and would then show a key to its former owner. */
function requireReadableLists(migrations: KnownRuns['ledger']['migrations']): void {
  const broken = migrations.find(({ problem, choices }) => (problem ?? choices?.listProblem) !== undefined);
  if (broken === undefined) return;
  const file = broken.choices?.keys ?? broken.file;
  throw new KeyferryError('usage', `${file} cannot be read, so the owners and waves are unknown; nothing was done.`, {
    hint: 'Correct the file, or leave out the filter. Without it, keyferry overview says what is wrong.',
  });
}
