/** Writes a survey as CSV, and tells such a file from the list of keys that people have made of it. */
import { keyKind } from '../../../primitives/keys/key-record.ts';
import { type CsvColumns, csvHeading, csvLine } from '../../report/csv.ts';
import type { SurveyedKey } from './survey.ts';

export const SURVEY_COLUMNS: CsvColumns<SurveyedKey> = {
  label: ({ record }) => record.label,
  id: ({ record }) => record.id,
  class: ({ record }) => record.class,
  type: ({ record }) => keyKind(record),
  route: ({ route }) => route,
  reason: ({ reason }) => reason,
  to: ({ to }) => to ?? '',
  by: ({ by }) => by ?? '',
  concerns: ({ concerns }) => concerns.join('; '),
  // People fill in this column when they use the file as their list of keys.
  wave: () => '',
};

/** The CSV of every release begins with these columns. */
export const SURVEY_CSV_START = 'label,id,class,type,route,reason,to,by,concerns';

export function* surveyCsv({ keys }: { readonly keys: readonly SurveyedKey[] }): Iterable<string> {
  yield csvHeading(SURVEY_COLUMNS);
  for (const key of keys) yield csvLine(SURVEY_COLUMNS, key);
}

/** A quoted cell can contain commas and line breaks (RFC 4180, section 2). */
const QUOTED_CELL = /"[^"]*"/g;

/**
 * Compares the text of a file that begins with `SURVEY_CSV_START` with today's survey. `edited`: it has a wave or a
 * further column. `different`: it has other rows, because either the device or a person has changed them.
 */
export function compareSurveyCsv(text: string, keys: readonly SurveyedKey[]): 'same' | 'different' | 'edited' {
  const [heading, ...rows] = text.replace(QUOTED_CELL, '').trimEnd().split(/\r?\n/);
  const hasWaveColumn = heading === `${SURVEY_CSV_START},wave`;
  if (!hasWaveColumn && heading !== SURVEY_CSV_START) return 'edited';
  if (hasWaveColumn && rows.some((row) => !row.endsWith(','))) return 'edited';
  const today = [...surveyCsv({ keys })].join('\n');
  return comparable(text) === comparable(today) ? 'same' : 'different';
}

/** Earlier releases wrote the rows in any order, and without the column for waves. */
function comparable(text: string): string {
  const rows = text.trimEnd().split(/\r?\n/).slice(1);
  return rows
    .map((row) => row.replace(/,{1,5}$/, ''))
    .sort()
    .join('\n');
}
