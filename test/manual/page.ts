/** Reads what a page of the manual lets its reader do: type commands, which show their output, and save files. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { type Fence, readFences } from '../support/repository/markdown.ts';

export interface PrintedCommand {
  readonly command: string;
  /** Null in a block `sh`, which shows no output. A line `…` stands for any number of lines. */
  readonly output: readonly string[] | null;
  /** The number of the line on which the command ends. */
  readonly line: number;
}

/** A code block that is marked with `save=FILE` or `append=FILE`. */
export interface PrintedFile {
  readonly path: string;
  readonly text: string;
  readonly isAppended: boolean;
}

const filesUnder = (folder: string): readonly string[] =>
  readdirSync(join(REPOSITORY, folder), { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name));

/** The manual, and the pages for maintainers. */
export const PAGES: readonly string[] = [
  ...readdirSync(REPOSITORY),
  ...['docs', 'decisions', 'src', 'bench', 'scripts', 'test/modules'].flatMap(filesUnder),
].filter((name) => name.endsWith('.md'));

export const textOf = (page: string): string => readFileSync(join(REPOSITORY, page), 'utf8');

/** Returns the first code block of a language. */
export function blockOf(page: string, language: string): string {
  const block = readFences(textOf(page)).find((fence) => fence.language === language);
  if (block === undefined) throw new Error(`${page} has no block of ${language}`);
  return `${block.text}\n`;
}

export function stepsIn({ language, info, text, line: opening }: Fence): readonly (PrintedCommand | PrintedFile)[] {
  const [, verb, path] = /^(save|append)=(\S+)$/.exec(info) ?? [];
  if (path !== undefined) return [{ path, text: `${text}\n`, isAppended: verb === 'append' }];
  if (language !== 'sh' && language !== 'console') return [];
  const commands: { command: string; output: string[] | null; line: number }[] = [];
  for (const [index, row] of text.split('\n').entries()) {
    const [last, line] = [commands.at(-1), opening + 1 + index];
    if (last?.command.endsWith('\\')) Object.assign(last, { command: last.command.slice(0, -1) + row.trim(), line });
    else if (language === 'sh') commands.push({ command: row, output: null, line });
    else if (row.startsWith('$ ')) commands.push({ command: row.slice('$ '.length), output: [], line });
    else last?.output?.push(row);
  }
  return commands;
}

export const stepsOf = (page: string): readonly (PrintedCommand | PrintedFile)[] =>
  readFences(textOf(page)).flatMap(stepsIn);

/** Returns the steps above a heading of the second level. */
export const stepsBefore = (page: string, heading: string): readonly (PrintedCommand | PrintedFile)[] =>
  readFences(textOf(page).split(`\n## ${heading}\n`)[0] ?? '').flatMap(stepsIn);

export const commandsOf = (page: string): readonly PrintedCommand[] =>
  stepsOf(page).filter((step) => 'command' in step);
