/**
 * Lists and inputs name a key by its label, or by its id in hex. Both sides get a common form here, for the comparison
 * only: ids have many spellings, and macOS writes the accents of a label as separate characters.
 */
import { hexDigits } from '../encoding/hex.ts';
import { type KeyRecord, type Locator, labelHex, labelText } from './key-record.ts';

/** In a key with versions, the oldest one has the label of the key, and the others have `LABEL:v2` and so on. */
export type Versioned = { readonly [Field in 'versionOf' | 'versions']?: KeyRecord[Field] | undefined };

const labelForm = (text: string): string => `label ${labelHex(text.normalize('NFC'))}`;

/** Thousands of consecutive rows name the same key. */
let latest: { readonly name: string; readonly forms: readonly string[] } | undefined;

/** Returns the forms under which a key with this name can be listed. */
export function formsOfName(name: string): readonly string[] {
  if (latest?.name === name) return latest.forms;
  // An ARN of AWS KMS ends with the id or an alias. The id of a multi-Region key is no hex text.
  const [, keyId = name, alias] = /^arn:aws[a-z-]*:kms:[a-z0-9-]+:\d{12}:(?:key\/(.+)|(alias\/.+))$/.exec(name) ?? [];
  const id = /^mrk-[0-9a-f]{32}$/.test(keyId) ? keyId.replace('-', '') : hexDigits(keyId)?.toLowerCase();
  latest = { name, forms: [labelForm(name), ...(id ? [`id ${id}`] : []), ...(alias ? [labelForm(alias)] : [])] };
  return latest.forms;
}

/** The hex of printable ASCII without spaces. Thousands of keys have such labels, which have only one form. */
const PLAIN_LABEL = /^(?:2[1-9a-f]|[3-6][0-9a-f]|7[0-9a-e])*$/;

function formOfLabel(label: string): string {
  if (PLAIN_LABEL.test(label)) return `label ${label}`;
  const text = Buffer.from(label, 'hex').toString();
  // A label that is not UTF-8 has no other form.
  return labelHex(text) === label ? labelForm(text) : `label ${label}`;
}

/**
 * Returns the forms of the key's own label and id. A key has the name if one of its forms is among those of the name.
 */
export function formsOfKey({ label, id }: Pick<Locator, 'label' | 'id'>): readonly string[] {
  // The ids of AWS KMS have hyphens.
  return [...(label === '' ? [] : [formOfLabel(label)]), ...(id === '' ? [] : [`id ${id.replaceAll('-', '')}`])];
}

/**
 * Returns the other forms in which keyferry's own lists have the label, if there are any. A cell loses the spaces at
 * its edges, a YubiHSM's label is shown up to its first zero byte, and a label that is no text is shown in hex. Another
 * key can have that very label, so these forms count only in a row that also has the id.
 */
export function formsOfShownLabel({ label }: Pick<Locator, 'label'>): readonly string[] {
  if (PLAIN_LABEL.test(label)) return [];
  const bytes = Buffer.from(label, 'hex');
  const start = labelText(bytes.subarray(0, bytes.includes(0) ? bytes.indexOf(0) : undefined).toString('hex'));
  const shown = [start?.trim() ?? '', labelText(label) === undefined ? label : ''];
  return shown.filter((text) => text !== '' && labelHex(text) !== label).map(labelForm);
}

/** Returns the label that all versions of a key share, in hex. */
export const labelWithoutVersion = ({ label }: Pick<Locator, 'label'>): string =>
  Buffer.from(
    Buffer.from(label, 'hex')
      .toString('latin1')
      .replace(/:v\d+$/, ''),
    'latin1',
  ).toString('hex');

/** A key in AWS KMS has these names beside its label. */
export interface Aliased {
  readonly aliases?: KeyRecord['aliases'] | undefined;
}

/**
 * Returns the forms of the other names of a key. `LABEL:vN` names the oldest version without the later ones. An alias
 * can take the place of the label, also in a row that has the id.
 */
export function furtherForms(key: Pick<Locator, 'label' | 'id'> & Versioned & Aliased): readonly string[] {
  const { label, id, versions, aliases } = key;
  if (versions !== undefined) return [labelForm(`${Buffer.from(label, 'hex')}:v${versions.oldest}`)];
  return aliases?.flatMap((alias) => [labelForm(alias), formsOfKey({ label: labelHex(alias), id }).join()]) ?? [];
}

/** Returns the key under each alias as its label. A manifest may leave out `alias/`. */
export function underAliases<Key extends Pick<Locator, 'label'>>(
  key: Key,
  aliases: Aliased['aliases'],
): readonly Key[] {
  const labels = aliases?.flatMap((alias) => [alias, alias.replace(/^alias\//, '')]) ?? [];
  return labels.map((label) => ({ ...key, label: labelHex(label) }));
}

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

/** No row of a list can name one of two keys with the same name, so keyferry cannot rename it. */
export const GIVE_A_NAME =
  'give one of them an id or a label of its own: list them with the tool of the device, and set CKA_ID or CKA_LABEL by its handle';
