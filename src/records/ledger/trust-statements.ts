/** Finds the statements under `trust` in a migration that name a key, without a device. */

import { formsOfName, formsOfOldest } from '../../primitives/keys/key-name.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { Names } from '../identity/names.ts';
import type { NamedObject } from '../plans/key-list.ts';
import type { TrustStatement } from './current-migration.ts';

export function trustFinder(
  entries: readonly { readonly keys: readonly string[]; readonly statement: string }[],
  names: Names,
): (key: NamedObject) => readonly TrustStatement[] {
  const byForm = new Map<string, TrustStatement[]>();
  for (const { keys, statement: text } of entries)
    for (const name of keys) {
      const statement = { name, forms: formsOfName(name), text };
      for (const form of statement.forms) addTo(byForm, form, statement);
    }
  return (key) => {
    // The label of a key names all its versions.
    const whole = key.versionOf === undefined ? [] : formsOfName(key.versionOf).slice(0, 1);
    return [...names.formsOf(key), ...formsOfOldest(key), ...whole].flatMap((form) => byForm.get(form) ?? []);
  };
}
