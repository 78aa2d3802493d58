/** Writes the file of `survey --out`. People turn its CSV into their list of keys, which must never be overwritten. */
import { existsSync, realpathSync } from 'node:fs';
import { compareSurveyCsv, SURVEY_CSV_START } from '../operations/migration/survey/survey-csv.ts';
import { CYCLONEDX_START } from '../operations/migration/survey/survey-cyclonedx.ts';
import type { Migration } from '../playbook/migration-file.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { readRegularFile } from '../primitives/storage/read-file.ts';
import { beginsWith, type ExistingFile, judgeByStart, writeOutput } from './output-file.ts';
import type { Screen } from './terminal/screen.ts';
import { SURVEY_WRITERS, type SurveyFormat, type SurveyResult } from './views/survey-view.ts';

interface SurveyFile {
  readonly path: string;
  readonly format: Exclude<SurveyFormat, 'summary'>;
  readonly migration: Migration | undefined;
}

/** Enough for 100,000 keys. A longer file is not read to its end, so it is never replaced without a copy. */
const MAX_CSV_BYTES = 64 * 1024 * 1024;

/** Resolves as `writeOutput` does. Rejects with `file-unreadable` if the file is somebody's list of keys. */
export async function writeSurvey(screen: Screen, result: SurveyResult, file: SurveyFile): Promise<string> {
  const { path, format, migration } = file;
  const { PAGE_START } = await import('../operations/report/page.ts');
  const starts = { csv: SURVEY_CSV_START, html: PAGE_START, json: '{"device":', cyclonedx: CYCLONEDX_START };
  return await writeOutput(path, SURVEY_WRITERS[format](result, screen), (): ExistingFile => {
    if (isListOf(migration, path)) throw listError(`${path} is a list of the migration`);
    if (!beginsWith(path, SURVEY_CSV_START)) return judgeByStart(path, starts[format], Object.values(starts));
    const comparison = compareSurveyCsv(readRegularFile(path, MAX_CSV_BYTES).toString('utf8'), result);
    if (comparison === 'edited') throw listError(`Somebody has added waves, answers or columns to ${path}`);
    return comparison === 'same' ? 'replace' : 'keep-copy';
  });
}

function isListOf(migration: Migration | undefined, path: string): boolean {
  const lists = [migration?.keys, migration?.leave];
  return lists.some((list) => list !== undefined && existsSync(list) && realpathSync(list) === realpathSync(path));
}

const listError = (problem: string): KeyferryError =>
  new KeyferryError('file-unreadable', `${problem}; it was left as it is.`, {
    hint: 'Choose another name with --out, and copy the rows that you need into your list.',
  });
