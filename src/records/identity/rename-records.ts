/** Stores the renames that one command has proven. Older records keep the names that their keys had then. */

import { locatorName } from '../../primitives/keys/key-record.ts';
import { STATE_RECORDS } from '../../primitives/storage/state-records.ts';
import { type FileForm, readWhole } from '../ledger/ledger-file.ts';
import { ledgerPath, recordPaths, writeLines } from '../ledger/records.ts';
import { sharedFolder } from '../ledger/shared-folder.ts';
import { withJoin } from '../upgrade/records.ts';
import { seenTogether } from './listings.ts';
import type { Rename } from './names.ts';

const FORMAT = STATE_RECORDS.renames.version;

const RENAMES: FileForm<object, Rename> = {
  isHead: () => true,
  isLine: ({ from, to, at }) => Boolean(from && to && at),
  length: 'counted',
  remedy: 'Restore this file from a backup. Without one, delete it, and give the renamed keys their former names.',
};

const nameOf = ({ from, to, at }: Rename): string => `${at} ${locatorName(from)} ${locatorName(to)}`;

export async function recordRenames(home: string, renames: readonly Rename[]): Promise<void> {
  const path = ledgerPath(home, 'renames', renames.map(nameOf).join());
  await writeLines(path, 'The new names of keys', { format: FORMAT, total: renames.length }, renames);
}

async function pathsOf(home: string, kinds: readonly string[]): Promise<readonly string[]> {
  return [...(await recordPaths(home, kinds)), ...(await recordPaths(sharedFolder(home), kinds))];
}

/** True if a key is known to have got another name, or to have vanished. */
export const hasFormerNames = async (home: string): Promise<boolean> =>
  (await pathsOf(home, ['renames', 'listing'])).length > 0;

/** Returns the renames of all computers, oldest first. `onError` gets the error of each file that cannot be read. */
export async function readRenames(home: string, onError: (error: unknown) => undefined): Promise<readonly Rename[]> {
  const renames = new Map<string, Rename>();
  for (const path of await pathsOf(home, ['renames']))
    for (const rename of (await readWhole(path, RENAMES).catch(onError))?.lines ?? [])
      renames.set(nameOf(rename), rename);
  const all = await withoutMistakes(home, [...renames.values()], onError);
  return withoutRepetitions(all.map(withJoin).sort((a, b) => a.at - b.at));
}

/** Two computers can notice one rename before either has read the record of the other. The first record counts. */
function withoutRepetitions(renames: readonly Rename[]): readonly Rename[] {
  const ranks = new Map<string, number>();
  return renames.filter(({ from, to, at, after = at, isOtherKey }) => {
    const change = `${locatorName(from)} ${locatorName(to)}`;
    const isRepeated = !isOtherKey && (ranks.get(change) ?? 0) > after;
    if (!isRepeated) ranks.set(change, at);
    return !isRepeated;
  });
}

/** Releases up to 0.7.0 have taken a key for its deleted duplicate. A listing that shows both refutes such a rename. */
async function withoutMistakes(
  home: string,
  renames: readonly Rename[],
  onError: (error: unknown) => undefined,
): Promise<readonly Rename[]> {
  const vacated = new Set(renames.map(({ from }) => locatorName(from)));
  const suspects = renames.filter(({ to, displacedAt }) => displacedAt === undefined && !vacated.has(locatorName(to)));
  if (suspects.length === 0) return renames;
  const pairs = suspects.map(
    ({ from, to, kcv }) =>
      [
        { names: [from], kcv },
        { names: [to], kcv },
      ] as const,
  );
  const answers = await seenTogether(home, pairs, onError);
  const mistakes = new Set(suspects.filter((_, at) => answers[at]));
  return renames.filter((rename) => !mistakes.has(rename));
}
