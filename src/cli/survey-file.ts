/** Writes the file of `survey --out`. People turn it into their list of keys, which must never be overwritten. */
import { existsSync, realpathSync } from 'node:fs';
import { compareSurveyCsv, SURVEY_CSV_START, surveyCsv } from '../operations/migration/survey/survey-csv.ts';
import { CYCLONEDX_START } from '../operations/migration/survey/survey-cyclonedx.ts';
import { readKeyList } from '../plan/selection/read-key-list.ts';
import type { Migration } from '../playbook/migration-file.ts';
import { count } from '../primitives/encoding/quantities.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { operatorError } from '../primitives/errors/or-error.ts';
import { readRegularFile } from '../primitives/storage/read-file.ts';
import { stripByteOrderMark } from '../primitives/storage/text.ts';
import type { KeyRow } from '../records/plans/key-list.ts';
import { beginsWith, type ExistingFile, judgeByStart, writeOutput } from './output-file.ts';
import { SURVEY_WRITERS, type SurveyFormat, type SurveyResult } from './views/survey-view.ts';

interface SurveyFile {
  readonly path: string;
  readonly format: Exclude<SurveyFormat, 'summary'> | 'xlsx';
  readonly migration: Migration | undefined;
}

/** Enough for 100,000 keys. A longer file is not read to its end, so it is never replaced without a copy. */
const MAX_CSV_BYTES = 64 * 1024 * 1024;

/** Without it, Excel does not read a file as UTF-8. */
const BYTE_ORDER_MARK = '\ufeff';

/** Resolves as `writeOutput` does. Rejects with `file-unreadable` if the file is somebody's list of keys. */
export async function writeSurvey(result: SurveyResult, file: SurveyFile): Promise<string> {
  const { path, format, migration } = file;
  if (existsSync(path) && isListOf(migration, path)) throw listError(`${path} is a list of the migration`);
  if (format === 'xlsx') return await writeQuestionnaire(path, result);
  const { PAGE_START } = await import('../operations/report/page.ts');
  const starts = { csv: SURVEY_CSV_START, html: PAGE_START, json: '{"device":', cyclonedx: CYCLONEDX_START };
  const lines = format === 'csv' ? surveyCsv(result, BYTE_ORDER_MARK) : SURVEY_WRITERS[format](result);
  return await writeOutput(path, lines, (): ExistingFile => {
    if (!['', BYTE_ORDER_MARK].some((mark) => beginsWith(path, mark + SURVEY_CSV_START)))
      return judgeByStart(path, starts[format], Object.values(starts));
    const comparison = compareSurveyCsv(stripByteOrderMark(readRegularFile(path, MAX_CSV_BYTES).toString()), result);
    if (comparison === 'edited') throw editedListError(path);
    return comparison === 'same' ? 'replace' : 'keep-copy';
  });
}

async function writeQuestionnaire(path: string, result: SurveyResult): Promise<string> {
  const { INFORMING_COLUMNS, questionnaire } = await import('../operations/migration/survey/questionnaire.ts');
  const { formWorkbook, MAX_FORM_ROWS } = await import('../primitives/storage/workbook/write-form.ts');
  const form = questionnaire(result);
  if (form.rows.length > MAX_FORM_ROWS)
    throw new KeyferryError('usage', `A workbook can have ${count(MAX_FORM_ROWS)} rows, so ${path} was not written.`, {
      hint: 'Choose a name that ends in .csv.',
    });
  const earlier = existsSync(path) ? await readKeyList(path, {}).catch(operatorError) : undefined;
  const isAnswered = ({ wave, newName, columns = {} }: KeyRow): boolean =>
    Boolean(wave ?? newName) || Object.keys(columns).some((title) => !INFORMING_COLUMNS.includes(title));
  return await writeOutput(path, await formWorkbook(form), (): ExistingFile => {
    if (earlier === undefined || earlier instanceof KeyferryError) return 'refuse';
    if (earlier.rows.some(isAnswered)) throw editedListError(path);
    // People may have added notes or colours that no list shows.
    return 'keep-copy';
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

const editedListError = (path: string): KeyferryError =>
  listError(`Somebody has added waves, answers or columns to ${path}`);
