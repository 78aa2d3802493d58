/** A row of a manifest with the former name of a key still means that key. The steps need the name of today. */

import type { BoundDevice } from '../../device/adapter.ts';
import type { SourceFile } from '../../device/built-in/described-files.ts';
import type { FileStates } from '../../device/built-in/file-states.ts';
import { orNull } from '../../primitives/errors/or-error.ts';
import { formsOfKey, formsOfName, hasName } from '../../primitives/keys/key-name.ts';
import { inWords, type Locator, labelText, locatorName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { Names } from '../../records/identity/names.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';

interface Context {
  readonly ledger: Ledger;
  readonly fileStates?: FileStates | undefined;
  /** Absent for a single playbook. */
  readonly migration?: unknown;
  readonly warnings?: Set<string>;
}

export function withPresentKeyNames(
  files: readonly SourceFile[],
  { ledger: { names }, fileStates }: Context,
  source: BoundDevice,
  target: BoundDevice,
): readonly SourceFile[] {
  if (names.renames.length === 0) return files;
  const [oldName, newName] = [finderOn(source, names), finderOn(target, names)];
  return files.map((file) => {
    const { row, path } = file;
    if (row === undefined) return file;
    const record = orNull(() => fileStates?.recordOf(path) ?? null);
    const oldKey = oldName(row.values.key, record?.original.key);
    const newKey = newName(row.values.new_key, record?.result.key);
    return oldKey || newKey ? { ...file, row: { ...row, ...(oldKey && { oldKey }), ...(newKey && { newKey }) } } : file;
  });
}

const UNAUTHENTICATED_MODE = /-(cbc|ecb)\b/i;

const TAKEN_NAME_WARNING =
  'some rows have a name that another key has had before, and their algorithm does not detect a wrong key; make sure that each row names the key that has encrypted its file';

/**
 * After a rotation by label, a row may mean the renamed key or the key that has taken its name. The wrong one can
 * decrypt a file without an error, and the right one would then be released. So a migration blocks such a row, and a
 * single playbook warns.
 */
export function withoutAmbiguousKeys(
  files: readonly SourceFile[],
  { ledger: { names }, fileStates, migration, warnings }: Context,
  source: BoundDevice,
): readonly SourceFile[] {
  const formerOwners = formerOwnersOn(source, names);
  if (formerOwners.size === 0) return files;
  return files.map((file) => {
    const { key: name, algorithm = '', sha256 } = file.row?.values ?? {};
    if (name === undefined || file.problem !== undefined) return file;
    const [owner] = formsOfName(name).flatMap((form) => formerOwners.get(form) ?? []);
    const detectsWrongKey = sha256 || !UNAUTHENTICATED_MODE.test(algorithm);
    // The record of a converted file says which key has decrypted it.
    if (owner === undefined || detectsWrongKey || orNull(() => fileStates?.recordOf(file.path) ?? null)) return file;
    if (migration === undefined) {
      warnings?.add(TAKEN_NAME_WARNING);
      return file;
    }
    const fact = `${JSON.stringify(name)} may mean the ${inWords(owner)}, which has had that name before, and ${algorithm} does not detect a wrong key`;
    const way = 'name the key of the file by a label or id that only this key has had, or fill in the column sha256';
    return { ...file, problem: `${file.place}: ${fact}; ${way}` };
  });
}

/** Maps each form of a name that another key has taken to the key that has given it up. */
function formerOwnersOn({ description: { serial } }: BoundDevice, names: Names): ReadonlyMap<string, Locator> {
  const owners = new Map<string, Locator>();
  for (const key of names.keys) {
    if (key.serial !== serial || key.class === 'public') continue;
    const own = new Set([key, ...names.underFormerNames(key)].flatMap(formsOfKey));
    for (const form of names.allNames(key).flatMap(formsOfKey)) if (!own.has(form)) owners.set(form, key);
  }
  return owners;
}

/** `recorded` is the key in the record of the file. The row means that key even if another one has taken its name. */
type Finder = (name: string | undefined, recorded: Locator | undefined) => string | undefined;

function finderOn({ description: { serial } }: BoundDevice, names: Names): Finder {
  const byForm = new Map<string, Locator[]>();
  for (const key of new Map(names.renames.map(({ to }) => [locatorName(to), to])).values())
    if (key.serial === serial && key.class !== 'public')
      for (const form of new Set(names.underFormerNames(key).flatMap(formsOfKey))) addTo(byForm, form, key);
  return (name, recorded) => {
    if (name === undefined) return undefined;
    const wasNamed = recorded?.serial === serial && names.formerNames(recorded).some((key) => hasName(key, name));
    const [key, other] = wasNamed ? [recorded] : new Set(formsOfName(name).flatMap((form) => byForm.get(form) ?? []));
    if (key === undefined || other !== undefined || hasName(key, name)) return undefined;
    // People name a key by its id if its label is not enough.
    const wasById = names.formerNames(key).some(({ id }) => formsOfName(name).includes(`id ${id}`));
    return (wasById ? key.id : labelText(key.label)) || key.id;
  };
}
