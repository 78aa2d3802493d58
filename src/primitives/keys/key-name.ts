/**
 * Lists and inputs name a key by its label, or by its id in hex. Both sides get a common form here, for the comparison
 * only: ids have many spellings, and macOS writes the accents of a label as separate characters.
 */
import { hexDigits } from '../encoding/hex.ts';
import { type KeyRecord, type Locator, labelHex } from './key-record.ts';

/** In a key with versions, the oldest one has the label of the key, and the others have `LABEL:v2` and so on. */
export type Versioned = { readonly [Field in 'versionOf' | 'versions']?: KeyRecord[Field] | undefined };

const labelForm = (text: string): string => `label ${labelHex(text.normalize('NFC'))}`;

/** Thousands of consecutive rows name the same key. */
let latest: { readonly name: string; readonly forms: readonly string[] } | undefined;

/** Returns the forms under which a key with this name can be listed. */
export function formsOfName(name: string): readonly string[] {
  if (latest?.name === name) return latest.forms;
  const id = hexDigits(name)?.toLowerCase();
  latest = { name, forms: [labelForm(name), ...(id ? [`id ${id}`] : [])] };
  return latest.forms;
}

/**
 * Returns the forms of the key's own label and id. A key has the name if one of its forms is among those of the name.
 */
export function formsOfKey({ label, id }: Pick<Locator, 'label' | 'id'>): readonly string[] {
  const text = Buffer.from(label, 'hex').toString();
  // A label that is not UTF-8 has no other form.
  const ofLabel = labelHex(text) === label ? labelForm(text) : `label ${label}`;
  // The ids of AWS KMS have hyphens.
  return [...(label === '' ? [] : [ofLabel]), ...(id === '' ? [] : [`id ${id.replaceAll('-', '')}`])];
}

/** Returns the label that all versions of a key share, in hex. */
export const labelWithoutVersion = ({ label }: Pick<Locator, 'label'>): string =>
  Buffer.from(
    Buffer.from(label, 'hex')
      .toString('latin1')
      .replace(/:v\d+$/, ''),
    'latin1',
  ).toString('hex');

/** Returns the form `LABEL:vN`, which names the oldest version of a key without the later ones. */
export const formsOfOldest = ({ label, versions }: Pick<Locator, 'label'> & Versioned): readonly string[] =>
  versions === undefined ? [] : [labelForm(`${Buffer.from(label, 'hex')}:v${versions.oldest}`)];

/** Returns the form `LABEL:v*`, which names all versions of a key. */
export function formsOfAllVersions({
  label,
  versionOf,
  versions,
}: Pick<Locator, 'label'> & Versioned): readonly string[] {
  const name = versionOf ?? (versions && Buffer.from(label, 'hex').toString());
  return name === undefined ? [] : [labelForm(`${name}:v*`)];
}

export function hasName(key: Pick<Locator, 'label' | 'id'>, name: string): boolean {
  // Thousands of rows have exactly the label.
  if (name !== '' && labelHex(name) === key.label) return true;
  const forms = formsOfName(name);
  return formsOfKey(key).some((form) => forms.includes(form));
}
