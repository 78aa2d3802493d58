/**
 * The command `report`: writes the record of a run, or of all runs together, as CSV, JSON or an HTML page. A terminal
 * gets a summary unless it asks for a format. The command needs only the journals.
 */

import {
  type CollectedRuns,
  migrationPageIn,
  overviewIn,
  readAllRuns,
} from '../../operations/migration/evidence/read-overview.ts';
import { findRun, shortName } from '../../operations/project/find-run.ts';
import { readOwners } from '../../operations/project/read-owners.ts';
import { withRecord } from '../../operations/project/read-run.ts';
import { allRunsCsv, allRunsJson } from '../../operations/report/all-runs.ts';
import type { Mappings } from '../../operations/report/mapping.ts';
import type { FilteredRecord, FilteredView } from '../../operations/status/filtered-view.ts';
import { type FilterNotice, type FilterOptions, isFiltering } from '../../operations/status/view-filter.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { judgeByStart, writeOutput } from '../output-file.ts';
import { listFormat, warnAboutName } from '../output-name.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { createScreen, resultLines, type Screen } from '../terminal/screen.ts';

export type ReportFormat = 'csv' | 'json' | 'html' | 'mapping' | 'env';

interface Format {
  /** `home`: the folder with the other runs. */
  readonly one: (record: FilteredRecord, home: string, view?: FilteredView) => AsyncIterable<string>;
  readonly all: (runs: CollectedRuns, home: string) => AsyncIterable<string>;
  readonly start: string;
}

/**
 * For each format, loads the functions that write a report of one run and of all runs. `start` is the text with which
 * all reports of this format begin.
 */
const FORMATS: Readonly<Record<ReportFormat, (isJson: boolean, screen: Screen) => Promise<Format>>> = {
  csv: async () => ({
    one: (await import('../../operations/report/csv.ts')).csvReport,
    all: ({ all }) => allRunsCsv(all),
    start: 'run,key,label,',
  }),
  json: async () => ({
    one: (await import('../../operations/report/json.ts')).jsonReport,
    all: ({ all }) => allRunsJson(all),
    start: '{"run',
  }),
  html: async () => ({
    one: pageOfRun,
    all: (runs, home) => migrationPageIn(home, runs),
    start: (await import('../../operations/report/page.ts')).PAGE_START,
  }),
  mapping: async (isJson) => {
    const { mappingCsv, mappingJson, MAPPING_START } = await import('../../operations/report/mapping.ts');
    return await mappingFormat(isJson ? mappingJson : mappingCsv, isJson ? '{"run' : MAPPING_START);
  },
  env: async (_isJson, screen) => {
    const { mappingEnv, ENV_START } = await import('../../operations/report/mapping.ts');
    const onRenamed = (label: string, name: string, shared: string): void =>
      void screen.note(`The key "${escapeControls(label)}" is ${name}, because another key has the name ${shared}.`);
    return await mappingFormat((mappings) => mappingEnv(mappings, onRenamed), ENV_START);
  },
};

/**
 * The page of a run also says what the whole migration still needs. Otherwise people would read "Nothing." while keys
 * stay behind.
 */
async function* pageOfRun(record: FilteredRecord, home: string, view?: FilteredView): AsyncIterable<string> {
  const { htmlReport } = await import('../../operations/report/html.ts');
  yield* htmlReport(record, { whole: view?.overview() ?? (await overviewIn(home)) });
}

async function mappingFormat(write: (mappings: Mappings) => AsyncIterable<string>, start: string): Promise<Format> {
  const { mappingsOf } = await import('../../operations/report/mapping.ts');
  return { one: (record) => write(mappingsOf(record)), all: ({ all }) => write(all.mappings), start };
}

export interface ReportOptions extends FilterOptions {
  readonly format?: ReportFormat;
  readonly out?: string;
  readonly all: boolean;
}

export async function report(
  shell: Shell,
  requestedRun: string | undefined,
  options: CommonOptions & ReportOptions,
): Promise<number> {
  const screen = createScreen(shell.io);
  const format = options.format ?? listFormat(options);
  const { out } = options;
  await warnAboutName(shell, out, format === 'mapping' && options.json ? 'json' : format);
  const { one, all, start } = await FORMATS[format](options.json, screen);
  const isSummary = shell.io.stdout.isTerminal && !options.json && (options.format ?? out) === undefined;
  const write = async (lines: AsyncIterable<string>, what: string, filter?: FilterNotice): Promise<void> => {
    // A CSV file has no place for this sentence.
    if (filter !== undefined && !options.json) await screen.note(escapeControls(filter.sentence));
    if (out === undefined) return await resultLines(screen, lines);
    const formats = await Promise.all(Object.values(FORMATS).map((load) => load(false, screen)));
    const starts = formats.map((each) => each.start);
    const aboutCopy = await writeOutput(out, lines, () => judgeByStart(out, start, starts));
    await screen.note(`Report of ${what} written to ${out}${aboutCopy}`);
  };
  // The newest run has only some of an owner's keys, or none.
  if (options.all || (requestedRun === undefined && isFiltering(options))) {
    if (requestedRun !== undefined)
      throw new KeyferryError('usage', '--all covers every run, so it cannot be combined with the name of a run.');
    if (isSummary) {
      await findRun(options.home);
      await (await import('../views/report-view.ts')).showSummaryOfAll(screen, await overviewIn(options.home, options));
      return 0;
    }
    // An owner can get a page before the first run, if a check has seen the keys.
    if (format !== 'html' || !isFiltering(options)) await findRun(options.home);
    const runs = await readAllRuns(options, format === 'mapping' || format === 'env');
    await write(all(runs, options.home), quantity(runs.all.records.length, 'run'), runs.all.filter);
    return 0;
  }
  const run = await findRun(options.home, requestedRun);
  const { home, owner, wave } = options;
  const { view } = isFiltering(options) ? await readOwners({ home, owner, wave }) : {};
  await withRecord(home, run, async (whole) => {
    const record: FilteredRecord = view?.record(whole) ?? whole;
    if (!isSummary) return await write(one(record, home, view), `run ${run}`, record.filter);
    await (await import('../views/report-view.ts')).showSummary(screen, record, await shortName(options.home, run));
  });
  return 0;
}
