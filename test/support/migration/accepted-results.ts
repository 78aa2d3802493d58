/** Plays the owner of listed files who tests each result that nothing confirms, and accepts it when a screen asks. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseDocument } from 'yaml';
import type { Said } from '../cli/cli-in-process.ts';

/** A file keeps this role in each copy of the folder. */
const MARK = '.accepts-results';

export const acceptResultsIn = (dir: string): void => writeFileSync(join(dir, MARK), '');

/** Returns the words for `allow_lost` that a screen offers for conversions which nothing confirms. */
export const offeredWords = ({ stdout, stderr }: Said): readonly string[] => [
  ...new Set(`${stdout} ${stderr}`.match(/unconfirmed:[0-9a-f]{12}/g)),
];

export function addLosses(migration: string, words: readonly string[]): void {
  const document = parseDocument(readFileSync(migration, 'utf8'));
  const path = ['inputs', 'allow_lost'];
  document.setIn(path, [document.getIn(path) ?? [], ...words].flat().join(','));
  writeFileSync(migration, document.toString({ lineWidth: 0 }));
}

/** Repeats a command after the consent. The answer has the work of the first call, and the verdict of the second. */
export async function withAcceptedResults(
  dir: string,
  args: readonly string[],
  run: (...args: readonly string[]) => Promise<Said>,
): Promise<Said> {
  const first = await run(...args);
  const words = offeredWords(first);
  const isAsking = ['migrate', 'check', 'retire', 'run'].includes(args[0] ?? '') && words.length > 0;
  if (!isAsking || !existsSync(join(dir, MARK))) return first;
  const named = args.includes('--migration') ? args[args.indexOf('--migration') + 1] : undefined;
  addLosses(resolve(dir, named ?? 'migration.yaml'), words);
  // The consent outdates a saved plan, whose work is done anyway.
  const second = await run(...args.filter((word) => !word.endsWith('.plan')));
  const stderr = first.stderr + second.stderr;
  if (!args.includes('--json')) return { ...second, stdout: first.stdout + second.stdout, stderr };
  const { stages, runs } = first.json;
  const json = args[0] === 'migrate' ? { ...second.json, stages, runs } : second.json;
  return { ...second, json, stdout: JSON.stringify(json), stderr };
}
