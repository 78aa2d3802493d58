/**
 * Says how far the files of all runs are: those that were encrypted again, and those from which keys or certificates
 * came.
 */
import type { ListedStanding, ListedStandings } from './listed-standings.ts';
import { count, keys } from './page.ts';

/** What runs have done with files of data, in the words of `outcomeWord`. */
const REENCRYPTED = 're-encrypted';
const COMMITTED = 'replaced';

/**
 * The newest state of each file. A file that was encrypted again and then put in its place has two standings, because
 * the second run needs no device.
 */
export function newestFiles(known: ListedStandings): readonly ListedStanding[] {
  const files = new Map<string, ListedStanding>();
  for (const standing of known.listed) {
    const { source } = standing.stored.item;
    if (source.kind === 'file' && (files.get(source.path)?.run ?? '') < standing.run) files.set(source.path, standing);
  }
  return [...files.values()];
}

export function fileSentences(known: ListedStandings): readonly string[] {
  const files = newestFiles(known);
  const isData = ({ work }: ListedStanding): boolean => work === REENCRYPTED || work === COMMITTED;
  const [data, others] = [files.filter(isData), files.filter((file) => !isData(file))];
  const inPlace = data.filter(({ work, state }) => work === COMMITTED && state === 'moved').length;
  const done = others.filter(({ state }) => state === 'moved').length;
  const sentence = (many: number, all: readonly ListedStanding[], what: string): readonly string[] =>
    all.length === 0 ? [] : [`${count(many)} of ${keys(all.length, 'file')} ${many === 1 ? 'is' : 'are'} ${what}.`];
  return [...sentence(inPlace, data, 'encrypted again and in place'), ...sentence(done, others, 'done')];
}
