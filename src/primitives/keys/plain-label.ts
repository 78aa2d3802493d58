/** Makes names for cloud services and files from the labels of keys: `key.plain_label` and `key.file_name`. */
import { createHash } from 'node:crypto';

/** Letters that Unicode does not decompose into a plain letter and an accent. */
const PLAIN: Readonly<Record<string, string>> = {
  ß: 'ss',
  æ: 'ae',
  Æ: 'AE',
  œ: 'oe',
  Œ: 'OE',
  ø: 'o',
  Ø: 'O',
  đ: 'd',
  Đ: 'D',
  ð: 'd',
  Ð: 'D',
  þ: 'th',
  Þ: 'TH',
  ł: 'l',
  Ł: 'L',
  ı: 'i',
};

const LONGEST = 200;

/**
 * Converts a label to a name that cloud services accept: letters from a to z, digits and `: / _ -`. Accents are
 * removed, and other characters become hyphens. The same label always gives the same name. If two labels give the same
 * name, the planner reports it.
 */
export function plainLabel(label: string): string {
  const latin = label
    .normalize('NFKD')
    .replace(/\p{M}+/gu, '')
    .replace(/\P{ASCII}/gu, (letter) => PLAIN[letter] ?? letter);
  const plain = latin.replace(/[^a-zA-Z0-9:/_-]+/g, '-');
  const isReadable = !/(?!\p{ASCII})[\p{L}\p{N}]/u.test(latin) && plain.length <= LONGEST;
  if (isReadable) return plain;
  // Letters of other scripts and the end of a long label are lost. A digest of the whole label keeps such names
  // different.
  return `${plain.slice(0, LONGEST).replace(/-+$/, '')}-${digestOf(label)}`.replace(/^-/, '');
}

const digestOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 8);

/** File systems allow 255 bytes, and the name still gets an extension. */
const LONGEST_FILE_NAME = 237;

/**
 * Converts a label, and an id in hex if there is one, to the name of a file without its extension. It is the plain
 * label without slashes, which would name folders. Only an empty label gives an empty name. If two keys get the same
 * name, the planner reports it.
 */
export function fileName(label: string, id?: string): string {
  const plain = plainLabel(label).replace(/^\/+/, '').replaceAll('/', '-');
  const name = (plain === '' && label !== '' ? digestOf(label) : plain) + (id === undefined ? '' : `-${id}`);
  return name.length <= LONGEST_FILE_NAME ? name : `${name.slice(0, LONGEST_FILE_NAME - 9)}-${digestOf(name)}`;
}

interface FiledKey {
  /** The label that the key will have, as text. */
  readonly label: string;
  readonly id: string;
  readonly certificateLabel?: string | undefined;
}

/**
 * Like `fileName`, but a key without a label goes by the label of its certificate, or by its id. Such a name is never
 * empty, and never begins with a hyphen. `addedId` becomes the end of a name that has no id yet.
 */
export function keyFileName({ label, id, certificateLabel = '' }: FiledKey, addedId?: string): string {
  if (label !== '') return fileName(label, addedId);
  const borrowed = fileName(certificateLabel).replace(/^-+/, '');
  if (borrowed !== '') return fileName(borrowed, addedId);
  return id === '' ? fileName('unnamed', addedId || undefined) : fileName('id', id);
}
