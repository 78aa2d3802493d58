/** Compares the name that somebody gives to an output file with the format of its content. */
import { extname } from 'node:path';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import type { Shell } from './shell.ts';
import { escapeControls } from './terminal/display-width.ts';

/** Maps an extension to the format that people expect in such a file. */
const EXPECTED_FORMATS: ReadonlyMap<string, string> = new Map([
  ['.csv', 'csv'],
  ['.htm', 'html'],
  ['.html', 'html'],
  ['.json', 'json'],
  ['.pdf', 'pdf'],
  ['.svg', 'svg'],
  ['.xlsx', 'xlsx'],
]);

export const expectedFormat = (path: string): string | undefined => EXPECTED_FORMATS.get(extname(path).toLowerCase());

const WAY_TO_PDF = 'Write a page whose name ends in .html, open it in a browser, and print it to PDF.';
const WAY_TO_WORKBOOK =
  'Write a file whose name ends in .csv, import it into your spreadsheet with all columns as text, and save it as xlsx.';

/** Chooses the format of a list for a command without `--format`. Throws `usage` for a workbook or a PDF file. */
export function listFormat({ out, json }: { readonly out?: string; readonly json: boolean }): 'csv' | 'html' | 'json' {
  if (json) return 'json';
  const format = out === undefined ? undefined : expectedFormat(out);
  if (format === 'pdf')
    throw new KeyferryError('usage', `keyferry cannot write PDF files, so ${out} was not written.`, {
      hint: WAY_TO_PDF,
    });
  if (format === 'xlsx')
    throw new KeyferryError('usage', `This command cannot write a workbook, so ${out} was not written.`, {
      hint: WAY_TO_WORKBOOK,
    });
  return format === 'html' || format === 'json' ? format : 'csv';
}

/** These formats of keyferry are special forms of a general one. */
const GENERAL_FORMATS: Readonly<Record<string, string>> = {
  cyclonedx: 'json',
  plan: 'json',
  xstate: 'json',
  mapping: 'csv',
};

/** Warns if the name promises another format than the file gets. */
export async function warnAboutName(shell: Shell, path: string | undefined, format: string): Promise<void> {
  if (path === undefined) return;
  const expected = expectedFormat(path);
  if (expected === undefined || expected === (GENERAL_FORMATS[format] ?? format)) return;
  const warning = `${escapeControls(path)} gets the format ${format}, although its name says ${expected}.`;
  await shell.notice(expected === 'pdf' ? `${warning} ${WAY_TO_PDF}` : warning);
}
