/** Checks that the guessed letters of a manifest in Windows-1252 select no other file or key than people meant. */
import { readdirSync } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import type { ManifestRow } from '../../device/built-in/described-files.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import {
  type GuessedName,
  GuessedNames,
  hasGuessedLetter,
  SAVE_AS_UTF8,
} from '../../primitives/storage/guessed-letters.ts';

/** Returns the first doubt as a part of a sentence, or null. Only the folders can confirm a guess, for paths. */
export function doubtAboutLetters(rows: readonly ManifestRow[], manifest: string): string | null {
  const unconfirmed = ({ place, name }: GuessedName): string =>
    `${place}: the file is not UTF-8, so keyferry can only guess the letters of ${name}; ${SAVE_AS_UTF8}`;
  const byFolder = new Map<string, GuessedName[]>();
  for (const { place, values } of rows) {
    const { path = '', ...others } = values;
    const name = Object.values(others).find((text = '') => hasGuessedLetter(text));
    if (name !== undefined) return unconfirmed({ place, name });
    for (let part = path; hasGuessedLetter(part); part = dirname(part))
      addTo(byFolder, resolve(dirname(manifest), dirname(part)), { place, name: basename(part) });
  }
  for (const [folder, listed] of byFolder) {
    const entries = entriesOf(folder);
    const missing = listed.find(({ name }) => hasGuessedLetter(name) && !entries.has(name));
    if (missing !== undefined) return unconfirmed(missing);
    const names = new GuessedNames(listed);
    const [doubt] = [...entries].flatMap((entry) => names.doubtAbout(entry) ?? []);
    if (doubt !== undefined) return doubt;
  }
  return null;
}

/** A folder that cannot be read confirms no name. */
function entriesOf(folder: string): ReadonlySet<string> {
  try {
    return new Set(readdirSync(folder));
  } catch {
    return new Set();
  }
}
