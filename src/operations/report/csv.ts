/**
 * Writes the report of a run as CSV (RFC 4180): a heading and one row per item. Labels come from devices, so cells that
 * a spreadsheet would execute as a formula get a leading apostrophe (OWASP "CSV Injection").
 */

import type { StoredItem } from '../../records/journal/journal.ts';
import { destructionsOf, withLastingReason } from '../../records/ledger/lasting-facts.ts';
import type { Listing } from '../../records/plans/key-list.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import { type RunRecord, targetOf } from '../status/run-record.ts';
import { publicResult } from './guessable.ts';
import { targetUri } from './target-uri.ts';

/** Maps the heading of each column to the function that reads its cell. The columns are in this order. */
export type CsvColumns<Row> = Readonly<Record<string, (row: Row) => string | number | null>>;

/** Quotes the value if RFC 4180 requires it. */
export function csvCell(value: string | number | null): string {
  if (value === null) return '';
  if (typeof value === 'number') return String(value);
  const text = /^[=+\-@\t\r]/.test(value) ? `'${value}` : value;
  return /[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

const field = (value: unknown, name: string): string | null => {
  if (typeof value !== 'object' || value === null) return null;
  const content: unknown = Reflect.get(value, name);
  return typeof content === 'string' ? content : null;
};

/**
 * docs/reference/command-line.md lists these columns. Spreadsheets and scripts rely on them, so new ones come last.
 */
export const REPORT_COLUMNS: CsvColumns<ReportRow> = {
  run: ({ run }) => run,
  key: ({ stored }) => stored.item.key,
  label: ({ stored }) => stored.item.label,
  id: ({ record }) => record?.locator.id ?? null,
  class: ({ record }) => record?.class ?? null,
  type: ({ record }) => record?.type ?? null,
  bits: ({ record }) => record?.bits ?? null,
  state: ({ stored }) => stored.state,
  reason: ({ stored }) => stored.reason,
  source_serial: ({ record }) => record?.locator.serial ?? null,
  source_kcv: ({ record }) => record?.kcv ?? null,
  target_serial: ({ target }) => field(target?.locator, 'serial'),
  target_id: ({ target }) => field(target?.locator, 'id'),
  target_kcv: ({ target }) => field(target, 'kcv'),
  verification_method: ({ stored }) => stored.verification?.method ?? null,
  verification_strength: ({ stored }) => stored.verification?.strength ?? null,
  verification_result: ({ stored }) => stored.verification?.result ?? null,
  error_code: ({ stored }) => stored.error?.code ?? null,
  error_message: ({ stored }) => stored.error?.message ?? null,
  target_uri: ({ stored, plan }) => targetUri(stored, plan),
  wave: ({ listing }) => listing.wave ?? null,
  list_columns: ({ listing }) =>
    Object.entries(listing.columns ?? {})
      .map((cell) => cell.join(': '))
      .join('; '),
};

export type ReportRow = ReturnType<typeof reportRow>;

export function reportRow(run: string, result: StoredItem, plan: PlanHead) {
  const stored = publicResult(result);
  const source = stored.item.source.kind === 'key' ? stored.item.source : null;
  const listing: Listing = source ?? {};
  return { run, plan, stored, record: source?.record ?? null, listing, target: targetOf(stored) };
}

/** Lines end with CR. The caller adds the LF, because RFC 4180 requires CRLF. */
export const csvHeading = (columns: CsvColumns<never>): string => `${Object.keys(columns).join(',')}\r`;
export const csvLine = <Row>(columns: CsvColumns<Row>, row: Row): string =>
  `${Object.values(columns)
    .map((cell) => csvCell(cell(row)))
    .join(',')}\r`;

export async function* csvReport({
  run,
  plan,
  items,
  entries,
}: Pick<RunRecord, 'run' | 'plan' | 'items' | 'entries'>): AsyncIterable<string> {
  const destructions = destructionsOf({ plan, entries });
  yield csvHeading(REPORT_COLUMNS);
  for await (const stored of items())
    yield csvLine(REPORT_COLUMNS, reportRow(run, withLastingReason(stored, plan, destructions), plan));
}
