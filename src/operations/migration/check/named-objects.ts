/** Finds the objects of the old device that `check --explain` names. */

import type { OtherObject } from '../../../device/adapter.ts';
import { ObjectsOfKeys } from '../../../device/certificate-owners.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { formsOfKey, formsOfName, furtherForms } from '../../../primitives/keys/key-name.ts';
import { type KeyRecord, labelText } from '../../../primitives/keys/key-record.ts';
import { suggestion } from '../../../primitives/schema/nearest.ts';
import { namedKey } from '../../../records/plans/key-list.ts';

/** Thousands of keys can share a label, and their proofs would fill the screen and the memory. */
const MAX_EXPLAINED = 100;

interface Contents {
  /** The name of the device. */
  readonly device: string;
  readonly keys: readonly KeyRecord[];
  /** All other objects. */
  readonly all: readonly OtherObject[];
  /** The other objects that the check judges by themselves. */
  readonly lone: readonly OtherObject[];
}

/** The name of a certificate stands for its key, and that of a Vault key for all versions. Throws `usage`. */
export function namedObjects(name: string, { device, keys, all, lone }: Contents): ReadonlySet<object> {
  const forms = formsOfName(name);
  const fits = (own: readonly string[]): boolean => own.some((form) => forms.includes(form));
  const isNamed = (object: OtherObject): boolean => object.name === name || fits(formsOfKey(object));
  const certificates = new ObjectsOfKeys(all.filter(isNamed));
  const isNamedKey = (key: KeyRecord): boolean => {
    if (certificates.takenBy(key.locator).length > 0) return true;
    return key.versionOf === name || fits(formsOfKey(key.locator)) || fits(furtherForms(namedKey(key)));
  };
  const named = new Set([...keys.filter(isNamedKey), ...lone.filter(isNamed)]);
  if (named.size > MAX_EXPLAINED)
    throw new KeyferryError(
      'usage',
      `More than ${MAX_EXPLAINED} objects on ${device} have this name; nothing was checked.`,
      {
        hint: 'Name one of them by its id. keyferry check --items shows the ids.',
      },
    );
  if (named.size > 0) return named;
  const labels = [...keys.map(({ locator }) => locator), ...lone].flatMap(({ label }) => labelText(label) ?? []);
  throw new KeyferryError('usage', `${device} has no object ${JSON.stringify(name)} to check; nothing was checked.`, {
    hint:
      suggestion(name, labels) ??
      `Use the label or id that the object has on ${device}. keyferry check --items lists them.`,
  });
}
