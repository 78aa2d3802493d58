/** Reads the commands of a page of the manual, each with the output that the page shows for it. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { REPOSITORY } from '../support/built-cli.ts';
import { readFences } from '../support/markdown.ts';

export interface PrintedCommand {
  readonly command: string;
  /** A line `…` stands for any number of lines. */
  readonly output: readonly string[];
}

export const PAGES: readonly string[] = [
  ...readdirSync(REPOSITORY),
  ...readdirSync(join(REPOSITORY, 'docs'), { recursive: true, encoding: 'utf8' }).map((name) => join('docs', name)),
].filter((name) => name.endsWith('.md'));

export const textOf = (page: string): string => readFileSync(join(REPOSITORY, page), 'utf8');

/** Returns the first code block of a language. */
export function blockOf(page: string, language: string): string {
  const block = readFences(textOf(page)).find((fence) => fence.language === language);
  if (block === undefined) throw new Error(`${page} has no block of ${language}`);
  return `${block.text}\n`;
}

export function commandsOf(page: string): readonly PrintedCommand[] {
  return readFences(textOf(page)).flatMap(({ language, text }): PrintedCommand[] => {
    if (language === 'sh') {
      const lines = text.replaceAll(/\\\n\s*/g, '').split('\n');
      return lines.map((command) => ({ command, output: [] }));
    }
    if (language !== 'console') return [];
    const [, ...parts] = text.split(/^\$ /m).map((part) => part.trimEnd().split('\n'));
    return parts.map(([command = '', ...output]) => ({ command, output }));
  });
}

/** Returns a pattern for output that has these lines. Durations and the ids of runs may differ. */
export function patternOf(output: readonly string[]): RegExp {
  const line = (text: string): string =>
    text
      .replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&')
      .replaceAll(/[\d\\.]+ s\b/g, '[^:\\n]+')
      .replaceAll(/\d{8}-\d{6}-[0-9a-f]{6}/g, '\\S+');
  return new RegExp(`^${output.map((text) => (text === '…' ? '(?:.*\\n)*' : `${line(text)}\\n`)).join('')}$`);
}
