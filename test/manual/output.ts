/** Compares the output that a page shows with the real one, and writes the real one into the page on request. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { type PrintedCommand, textOf } from './page.ts';

/** These differ in each run. */
const VARYING: readonly (readonly [name: string, pattern: RegExp])[] = [
  ['RUN', /\d{8}-\d{6}-[0-9a-f]{6}/g],
  ['SERIAL', /SIM[0-9a-f]{12}/g],
  ['DATE', /\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::[\d.]+)?(?:Z| UTC)?)?/g],
  ['HEX', /\b(?:[0-9a-f]{4,}(?:-[0-9a-f]{4,}){3,}|(?:0x)?[0-9a-f]{6,}|[0-9a-f]{1,5}(?=…))\b/g],
  ['DURATION', /(?:\b[\d.]+ (?:ms|s|min)\b ?)*\b[\d.]+ (?:ms|s|min)\b/g],
  ['PROGRESS', /(?<=Paused after DURATION: )\d+ migrated, (?:\d+ on their way, )?\d+ to do/g],
  ['YUBIHSM_ID', /(?<=0x)[0-9a-f]{4}\b|\b[0-9a-f]{4}(?= private )/g],
];

/** A longer path or duration moves the ends of lines and the columns of tables, so only the words count. */
function wordsOf(text: string): string {
  let words = text.replaceAll(/\s+/g, ' ').trim();
  for (const [name, pattern] of VARYING) words = words.replaceAll(pattern, name);
  return words;
}

/** Returns true if the screen has the printed lines, in their order, and has other lines only in the place of `…`. */
export function isShown(printed: readonly string[], screen: string): boolean {
  const parts = printed.join('\n').split(/^…$/m).map(wordsOf);
  const escaped = parts.map((part) => part.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&'));
  return new RegExp(`^${escaped.join('(?:^| |$)(?:.*(?: |$))?')}$`).test(wordsOf(screen));
}

/** Puts each screen below its command. The commands must be in the order of the page. */
export function replaceOutputs(page: string, screens: ReadonlyMap<PrintedCommand, string>): void {
  const lines = textOf(page).split('\n');
  for (const [{ line, output }, screen] of [...screens].reverse()) {
    const shown = screen.trim() === '' ? [] : screen.trimEnd().split('\n');
    lines.splice(line, output?.length ?? 0, ...shown.map((each) => each.trimEnd()));
  }
  writeFileSync(join(REPOSITORY, page), lines.join('\n'));
}
