/**
 * The command `report`: writes the record of a run, or of all runs together, as CSV, JSON or an HTML page. It needs
 * only the journals.
 */
import { existsSync } from 'node:fs';
import { quantity } from '../../encoding/quantities.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { allRunsIn, overviewIn } from '../../migration/evidence/read-overview.ts';
import type { AllRuns } from '../../report/all-runs.ts';
import type { Mappings } from '../../report/mapping.ts';
import { findRun } from '../../session/project/find-run.ts';
import { readRun } from '../../session/project/read-run.ts';
import { type RunRecord, readRunRecord } from '../../standing/run-record.ts';
import { readRegularFile } from '../../storage/read-file.ts';
import { writeWholeFile } from '../../storage/write-file.ts';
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
    one: (await import('../../report/csv.ts')).csvReport,
    all: (await import('../../report/all-runs.ts')).allRunsCsv,
    start: 'run,key,label,',
  }),
  json: async () => ({
    one: (await import('../../report/json.ts')).jsonReport,
    all: (await import('../../report/all-runs.ts')).allRunsJson,
    start: '{"run',
  }),
  html: async () => ({
    one: pageOfRun,
    all: pageOfAllRuns,
    start: (await import('../../report/page.ts')).PAGE_START,
  }),
  mapping: async (isJson) => {
    const { mappingCsv, mappingJson, MAPPING_START } = await import('../../report/mapping.ts');
    return await mappingFormat(isJson ? mappingJson : mappingCsv, isJson ? '{"run' : MAPPING_START);
  },
  env: async (_isJson, screen) => {
    const { mappingEnv, ENV_START } = await import('../../report/mapping.ts');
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
  const { htmlReport } = await import('../../report/html.ts');
  yield* htmlReport(record, { whole: await overviewIn(home) });
}

async function* pageOfAllRuns(runs: AllRuns, home: string): AsyncIterable<string> {
  const { allRunsPage } = await import('../../report/all-runs.ts');
  yield* allRunsPage(runs, await overviewIn(home));
}

async function mappingFormat(write: (mappings: Mappings) => AsyncIterable<string>, start: string): Promise<Format> {
  const { mappingsOf } = await import('../../report/mapping.ts');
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
  const { one, all, start } = await FORMATS[options.format ?? (options.json ? 'json' : 'csv')](options.json, screen);
  const write = async (lines: AsyncIterable<string>, what: string): Promise<void> => {
    if (options.out === undefined) return await resultLines(screen, lines);
    await writeReport(options.out, lines, start);
    await screen.note(`Report of ${what} written to ${options.out}`);
  };
  if (options.all) {
    if (requestedRun !== undefined)
      throw new KeyferryError('usage', '--all covers every run, so it cannot be combined with the name of a run.');
    const runs = await allRunsIn(options.home, options.format === 'mapping' || options.format === 'env');
    await write(all(runs, options.home), quantity(runs.records.length, 'run'));
    return 0;
  }
  const run = await findRun(options.home, requestedRun);
  await readRun(options.home, run, async (journal, isOwned) => {
    await write(one(readRunRecord(journal, isOwned), options.home), `run ${run}`);
  });
  return 0;
}

/** Lines are written in blocks of this many characters, because a write for each line would be slow. */
const BLOCK_CHARACTERS = 65_536;

/** Replaces an earlier report of the same format, but no other file. Writes the whole file or nothing. */
export async function writeReport(
  path: string,
  lines: AsyncIterable<string> | Iterable<string>,
  start: string,
): Promise<void> {
  let failure: unknown;
  async function* blocks(): AsyncIterable<string> {
    let text = '';
    try {
      for await (const line of lines) {
        text += `${line}\n`;
        if (text.length < BLOCK_CHARACTERS) continue;
        yield text;
        text = '';
      }
    } catch (error) {
      failure = error;
      throw error;
    }
    yield text;
  }
  try {
    if (existsSync(path) && !readRegularFile(path, start.length).toString('latin1').startsWith(start)) {
      throw new KeyferryError('file-unreadable', `${path} exists and is not an earlier report; it was left as it is.`, {
        hint: 'Choose another name with --out.',
      });
    }
    await writeWholeFile(path, blocks());
  } catch (error) {
    // The file is not to blame if the report itself cannot be made.
    if (error === failure || error instanceof KeyferryError || !(error instanceof Error)) throw error;
    throw new KeyferryError('output-unwritable', `The report cannot be written to ${path}: ${error.message}`, {
      hint: 'Choose another file with --out, or free some space.',
      cause: error,
    });
  }
}
