/**
 * The command `report`: writes the record of a run, or of all runs together, as CSV, JSON or an HTML page. A terminal
 * gets a summary unless it asks for a format. The command needs only the journals.
 */

import { allRunsIn, migrationPageIn, overviewIn } from '../../operations/migration/evidence/read-overview.ts';
import { findRun, shortName } from '../../operations/project/find-run.ts';
import { withRecord } from '../../operations/project/read-run.ts';
import type { AllRuns } from '../../operations/report/all-runs.ts';
import type { Mappings } from '../../operations/report/mapping.ts';
import type { RunRecord } from '../../operations/status/run-record.ts';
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
  readonly one: (record: RunRecord, home: string) => AsyncIterable<string>;
  readonly all: (runs: AllRuns, home: string) => AsyncIterable<string>;
  readonly start: string;
}

/**
 * For each format, loads the functions that write a report of one run and of all runs. `start` is the text with which
 * all reports of this format begin.
 */
const FORMATS: Readonly<Record<ReportFormat, (isJson: boolean, screen: Screen) => Promise<Format>>> = {
  csv: async () => ({
    one: (await import('../../operations/report/csv.ts')).csvReport,
    all: (await import('../../operations/report/all-runs.ts')).allRunsCsv,
    start: 'run,key,label,',
  }),
  json: async () => ({
    one: (await import('../../operations/report/json.ts')).jsonReport,
    all: (await import('../../operations/report/all-runs.ts')).allRunsJson,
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
async function* pageOfRun(record: RunRecord, home: string): AsyncIterable<string> {
  const { htmlReport } = await import('../../operations/report/html.ts');
  yield* htmlReport(record, { whole: await overviewIn(home) });
}

async function mappingFormat(write: (mappings: Mappings) => AsyncIterable<string>, start: string): Promise<Format> {
  const { mappingsOf } = await import('../../operations/report/mapping.ts');
  return { one: (record) => write(mappingsOf(record)), all: ({ mappings }) => write(mappings), start };
}

export interface ReportOptions {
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
  const write = async (lines: AsyncIterable<string>, what: string): Promise<void> => {
    if (out === undefined) return await resultLines(screen, lines);
    const formats = await Promise.all(Object.values(FORMATS).map((load) => load(false, screen)));
    const starts = formats.map((each) => each.start);
    const aboutCopy = await writeOutput(out, lines, () => judgeByStart(out, start, starts));
    await screen.note(`Report of ${what} written to ${out}${aboutCopy}`);
  };
  if (options.all) {
    if (requestedRun !== undefined)
      throw new KeyferryError('usage', '--all covers every run, so it cannot be combined with the name of a run.');
    if (isSummary) {
      await findRun(options.home);
      await (await import('../views/report-view.ts')).showSummaryOfAll(screen, await overviewIn(options.home));
      return 0;
    }
    const runs = await allRunsIn(options.home, options.format === 'mapping' || options.format === 'env');
    await write(all(runs, options.home), quantity(runs.records.length, 'run'));
    return 0;
  }
  const run = await findRun(options.home, requestedRun);
  await withRecord(options.home, run, async (record) => {
    if (!isSummary) return await write(one(record, options.home), `run ${run}`);
    await (await import('../views/report-view.ts')).showSummary(screen, record, await shortName(options.home, run));
  });
  return 0;
}
