/** People rename and copy files after their cut-over, and give them the row from before it. */

import { existsSync } from 'node:fs';
import { type Encryption, isNameOf, type NamesOfKeys } from '../../../device/built-in/file-record.ts';
import type { Cells, FileHistory, PlacedResult } from '../../../device/built-in/file-states.ts';
import { orNull } from '../../../primitives/errors/or-error.ts';
import { addTo } from '../../../primitives/lists-by-key.ts';
import { FoundFile } from './found-file.ts';
import { readRecord } from './reencrypted-file.ts';

export async function isResultOfOtherPath(
  path: string,
  { key = '', iv = '' }: Cells,
  history: FileHistory,
): Promise<boolean> {
  const result = history.resultsInPlace().get((await new FoundFile(path).digest()) ?? '');
  if (result === undefined) return false;
  // A data key keeps its IV. The next migration rightly lists its result, but not for the same old key.
  return result.iv !== iv.toLowerCase() || history.cutOverFrom(result.path, key) !== undefined;
}

type Vanished = ReadonlyMap<string, readonly (Pick<Encryption, 'key'> & Pick<PlacedResult, 'path'>)[]>;

/** For each reading of the history: the files that are gone while their records are still there, by their old IVs. */
const VANISHED = new WeakMap<object, Vanished>();

function vanishedAmong(results: Iterable<PlacedResult>, names: NamesOfKeys): Vanished {
  const files = new Map<string, { key: Encryption['key']; path: string }[]>();
  for (const { path } of results) {
    const original = existsSync(path) ? undefined : orNull(() => readRecord(path, names))?.original;
    if (original?.iv) addTo(files, original.iv, { key: original.key, path });
  }
  return files;
}

/** A file that its application has rewritten has no known digest. Only its row shows where it comes from. */
export function hasRowOfVanishedFile({ key = '', iv = '' }: Cells, history: FileHistory): boolean {
  const results = history.resultsInPlace();
  const vanished = VANISHED.get(results) ?? vanishedAmong(results.values(), history.names);
  VANISHED.set(results, vanished);
  const files = vanished.get(iv.toLowerCase()) ?? [];
  return files.some((file) => isNameOf(key, file) && history.cutOverFrom(file.path, key) !== undefined);
}
