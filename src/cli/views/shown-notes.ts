/**
 * Remembers the notes that a terminal has shown in full, so that later screens of a migration need one row for each.
 * No decision depends on this memory. If it cannot be read or written, the notes are shown in full again.
 */

import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { statePath } from '../../primitives/storage/state-records.ts';
import { writeWholeFile } from '../../primitives/storage/write-file.ts';
import { displayWidth, escapeControls, truncate } from '../terminal/display-width.ts';

const MAX_REMEMBERED = 200;
const AS_BEFORE = ' (as before; see --verbose)';

interface Place {
  readonly home: string;
  readonly migration: string;
  /** The room for a note in one row of the terminal. */
  readonly cells: number;
}

/** Returns the notes as the terminal should show them now. It never creates the state directory. */
export async function shortenRepeated(
  notes: readonly string[],
  { home, migration, cells }: Place,
): Promise<readonly string[]> {
  const texts = [...new Set(notes)].map(escapeControls);
  const long = texts.filter((text) => displayWidth(text) > cells);
  if (long.length === 0 || !existsSync(home)) return texts;

  const path = statePath(home, 'shown-notes');
  const digestOf = (text: string): string => createHash('sha256').update(`${migration}\n${text}`).digest('hex');
  const shown = (await readFile(path, 'utf8').catch(() => '')).split('\n').filter(Boolean);
  const added = long.map(digestOf).filter((digest) => !shown.includes(digest));
  if (added.length > 0) {
    const remembered = [...shown, ...added].slice(-MAX_REMEMBERED);
    await writeWholeFile(path, `${remembered.join('\n')}\n`).catch(() => undefined);
  }

  const isRepeated = (text: string): boolean => long.includes(text) && shown.includes(digestOf(text));
  return texts.map((text) => (isRepeated(text) ? truncate(text, cells - AS_BEFORE.length) + AS_BEFORE : text));
}
