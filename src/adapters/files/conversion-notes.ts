/**
 * Says what a conversion may change for the applications besides the key. These notes need no key, so the first plan of
 * a migration can show them before the successors exist.
 */
import { existsSync, statSync } from 'node:fs';
import { basename } from 'node:path';
import type { SourceFile } from '../../device/built-in/described-files.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { orNull } from '../../primitives/errors/or-error.ts';
import { isEnvelopedData } from '../../primitives/formats/encrypted-data/cms-recipient.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { GUESS_NOTE } from '../../primitives/storage/guessed-letters.ts';
import { Alphabets, fitsBothAlphabets, peekDataKey } from './alphabets.ts';
import { extendedAttributes } from './extended-attributes.ts';
import { beginningOf } from './listed/file-form.ts';
import { recordPath } from './listed/reencrypted-file.ts';
import { readManifest } from './manifest.ts';

export async function conversionNotes(manifest: string, files: readonly SourceFile[]): Promise<readonly string[]> {
  const open = files.filter(({ path, problem }) => problem === undefined && !existsSync(recordPath(path)));
  const notes = orNull(() => readManifest(manifest))?.isGuessed ? [`${basename(manifest)}: ${GUESS_NOTE}`] : [];
  const add = (concerned: readonly SourceFile[], text: string): void => {
    const names = concerned.map(({ name }) => name);
    if (names.length > 0) notes.push(`${quantity(names.length, 'file')} (${firstNames(names, 3)}): ${text}`);
  };
  const fixed = keysWithOneIv(files);
  add(
    open.filter(({ row }) => fixed.has(row?.values.key)),
    'all rows of the key share one IV. If the application has that IV built in, it cannot read a file that gets a new one',
  );
  const unclear = open.filter(hasUnclearAlphabet);
  if (unclear.length > 0 && new Alphabets(manifest).of(undefined).length === 0)
    add(
      unclear,
      'no row shows whether the text is base64 or base64url, so it counts as base64. The column "encoding" can say otherwise',
    );
  add(
    open.filter(isCms),
    'the CMS recipient becomes the certificate of the successor. If the successor gets no certificate, the recipient stays',
  );
  add(open.filter(hasOtherNames), 'other hard links keep the old content after the cut-over');
  if (open.length > 0 && (await extendedAttributes()) === null)
    add(
      open,
      'ACLs and extended attributes were not examined, and are not kept. That needs Linux and the package koffi',
    );
  return notes;
}

function keysWithOneIv(files: readonly SourceFile[]): ReadonlySet<string | undefined> {
  const keys = new Set<string | undefined>();
  for (const [key, group] of groupBy(files, ({ row }) => row?.values.key)) {
    const ivs = new Set(group.map(({ row }) => row?.values.iv?.toLowerCase()));
    if (group.length > 1 && ivs.size === 1 && !ivs.has(undefined)) keys.add(key);
  }
  return keys;
}

function hasUnclearAlphabet({ path, row }: SourceFile): boolean {
  const file = row?.values.encoding === undefined ? peekDataKey(path) : null;
  return file !== null && fitsBothAlphabets(file);
}

const isCms = ({ path }: SourceFile): boolean => orNull(() => isEnvelopedData(beginningOf(path, 32))) === true;

const hasOtherNames = ({ path }: SourceFile): boolean => (statSync(path, { throwIfNoEntry: false })?.nlink ?? 1) > 1;
