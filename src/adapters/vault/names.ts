/**
 * A key in Vault has a name and numbered versions, but no id and no tags. So the name must carry all that keyferry
 * needs to find the key again. Each version is a key of its own for keyferry.
 */
import { createHash } from 'node:crypto';

/** Vault allows letters, digits and `_` anywhere in a name, and `.` and `-` only between them. */
const FORBIDDEN = /[^\w.-]|^[.-]|[.-]$/gu;
const ESCAPE = /_x([0-9a-f]{2,5})_/g;
/** The names of the keys that a run creates for itself have their id, which begins with the mark of the run. */
const TEMPORARY = /^keyferry-(public-)?([0-9a-f]{32})-(.+)$/;
const LATER_VERSION = /:v\d+$/;

/** No key of the mount has this label, because `whyUnnamable` refuses it. */
export const WRAPPING_KEY_LABEL = ':wrapping_key';

/** Writes a forbidden character as its code point, for example a space as `_x20_`. */
export const nameOf = (label: string): string =>
  label.replace(FORBIDDEN, (character) => `_x${character.codePointAt(0)?.toString(16).padStart(2, '0')}_`);

const isReserved = (label: string): boolean => LATER_VERSION.test(label) || label === WRAPPING_KEY_LABEL;

/** Reverses `nameOf`. If `nameOf` gives this name to no allowed label, the name is returned unchanged. */
function labelOf(name: string): string {
  const label = name.replace(ESCAPE, (_escape, hex: string) => String.fromCodePoint(Number.parseInt(hex, 16)));
  return nameOf(label) === name && !isReserved(label) ? label : name;
}

/** Returns null if a key with this label can be stored and found again. */
export function whyUnnamable(label: string): string | null {
  if (label === '')
    return 'it has no label, and a key in Vault needs a name; give it one with the column new-label in a list of keys';
  if (LATER_VERSION.test(label))
    return 'its label names a version of a key; to keep the versions together, use the playbook vault-to-vault';
  const isKept = !TEMPORARY.test(label) && labelOf(nameOf(label)) === label;
  return isKept ? null : 'keyferry would read its label as another name; give it another label';
}

/** Applications of PKCS#11 join the halves of a pair by their id, so every version gets one of its own. */
export const idOf = (name: string, version: number): string =>
  createHash('sha256').update(`${name}/${version}`).digest('hex').slice(0, 16);

export const temporaryName = (key: Readonly<Record<'class' | 'id' | 'label', string>>): string =>
  `keyferry-${key.class === 'public' ? 'public-' : ''}${key.id}-${nameOf(key.label)}`;

export interface Identity {
  readonly label: string;
  readonly id: string;
  readonly isPublic: boolean;
}

/** The oldest version has the label of the key itself, so that a rotation renames nothing. */
export function identityOf(name: string, version: number, isOldest: boolean): Identity {
  const [, half, id, label] = (isOldest && TEMPORARY.exec(name)) || [];
  if (id !== undefined && label !== undefined) return { label: labelOf(label), id, isPublic: half !== undefined };
  return { label: `${labelOf(name)}${isOldest ? '' : `:v${version}`}`, id: idOf(name, version), isPublic: false };
}

/** Returns the names that a key with this label and id can have. */
export function namesFor(label: string, id = ''): readonly string[] {
  if (id.length === 32) return ['public', 'other'].map((each) => temporaryName({ class: each, id, label }));
  return label === '' ? [] : [nameOf(label.replace(LATER_VERSION, ''))];
}
