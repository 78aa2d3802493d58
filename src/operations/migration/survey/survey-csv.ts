/** Writes a survey as CSV, and tells such a file from the list of keys that people have made of it. */
import { decisionFieldOf } from '../../../playbook/answers/decision-kinds.ts';
import { keyKind, labelText } from '../../../primitives/keys/key-record.ts';
import { guarded, looksLikeValue } from '../../../primitives/storage/guarded-text.ts';
import { type CsvColumns, csvCell } from '../../report/csv.ts';
import { columnsToFill } from './questions.ts';
import type { SurveyedKey } from './survey.ts';
import type { DeviceSurvey } from './survey-device.ts';

/** A spreadsheet would turn the id 0012 into 12. */
const guardedId = (id: string): string => (looksLikeValue(id) ? `0x${id}` : id);

export const SURVEY_COLUMNS: CsvColumns<SurveyedKey> = {
  label: ({ record }) => guarded(record.label),
  id: ({ record }) => guardedId(record.id),
  class: ({ record }) => record.class,
  type: ({ record }) => keyKind(record),
  route: ({ route }) => route,
  reason: ({ reason }) => reason,
  to: ({ to }) => to ?? '',
  by: ({ by }) => by ?? '',
  concerns: ({ concerns }) => concerns.join('; '),
};

/** The CSV of every release begins with these columns. */
export const SURVEY_CSV_START = 'label,id,class,type,route,reason,to,by,concerns';

/** The columns that people fill in follow those of the survey, and are empty. `start` precedes the heading. */
export function* surveyCsv(survey: DeviceSurvey, start = ''): Iterable<string> {
  const empty = columnsToFill(survey);
  const line = (cells: readonly (string | number | null)[]): string =>
    `${cells.map(csvCell).join(',')}${','.repeat(empty.length)}\r`;
  yield `${start}${[SURVEY_CSV_START, ...empty].join(',')}\r`;
  for (const key of survey.keys) yield line(Object.values(SURVEY_COLUMNS).map((cell) => cell(key)));
  for (const { label, id, kind } of loneObjects(survey))
    yield line([guarded(label), guardedId(id), kind, kind, 'object', 'no key takes it along', '', '', '']);
}

/** Without a row, a migration would leave out the certificates and data objects that no key takes along. */
export function loneObjects({ keys, objects }: DeviceSurvey): readonly Record<'label' | 'id' | 'kind', string>[] {
  const lone = (objects ?? []).filter(({ kind }) => kind === 'certificate' || kind === 'data');
  // A YubiHSM lists such objects among its keys.
  const listed = new Set(
    lone.length === 0
      ? []
      : keys.flatMap(({ record: { locator, type } }) => (type === 'other' ? `${locator.id}/${locator.label}` : [])),
  );
  const rows = lone.flatMap(({ kind, id, label }) => {
    const text = labelText(label) ?? '';
    if (listed.has(`${id}/${label}`) || text + id === '') return [];
    return [{ label: text, id, kind }];
  });
  // Objects with one name share their row.
  return [...new Map(rows.map((row) => [JSON.stringify(row), row]))]
    .sort(([one], [other]) => (one < other ? -1 : 1))
    .map(([, row]) => row);
}

/** A quoted cell can contain commas and line breaks (RFC 4180, section 2). */
const QUOTED_CELL = /"[^"]*"/g;
const OWN_CELLS = Object.keys(SURVEY_COLUMNS).length;

/**
 * Compares the text of a file that begins with `SURVEY_CSV_START` with today's survey. `edited`: it has an answer or a
 * further column. `different`: it has other rows, because either the device or a person has changed them.
 */
export function compareSurveyCsv(text: string, survey: DeviceSurvey): 'same' | 'different' | 'edited' {
  const [heading = '', ...rows] = text.replace(QUOTED_CELL, 'text').trimEnd().split(/\r?\n/);
  const further = (line: string): readonly string[] => line.split(',').slice(OWN_CELLS);
  const isOwn = (title: string, at: number, all: readonly string[]): boolean =>
    all.indexOf(title) === at && (title === 'wave' || title === 'owner' || decisionFieldOf(title) === title);
  if (!`${heading},`.startsWith(`${SURVEY_CSV_START},`) || !further(heading).every(isOwn)) return 'edited';
  if (rows.some((row) => further(row).some(Boolean))) return 'edited';
  const today = [...surveyCsv(survey)].join('\n');
  return comparable(text) === comparable(today) ? 'same' : 'different';
}

/** Earlier releases wrote the rows in any order, and with fewer empty columns. */
function comparable(text: string): string {
  const rows = text.trimEnd().split(/\r?\n/).slice(1);
  return rows
    .map((row) => row.replace(/,{1,20}$/, ''))
    .sort()
    .join('\n');
}
