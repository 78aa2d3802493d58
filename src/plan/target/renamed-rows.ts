/** A row of a manifest with the former name of a key still means that key. The steps need the name of today. */
import type { BoundDevice } from '../../device/adapter.ts';
import type { FileStates } from '../../device/built-in/file-states.ts';
import type { SourceFile } from '../../device/built-in/files-adapter.ts';
import { orNull } from '../../errors/or-error.ts';
import { formsOfKey, formsOfName, hasName } from '../../keys/key-name.ts';
import { type Locator, labelText, locatorName } from '../../keys/key-record.ts';
import type { Renames } from '../../keys/renames.ts';
import type { Ledger } from '../../ledger/ledger.ts';
import { addTo } from '../../lists-by-key.ts';

interface Context {
  readonly ledger: Ledger;
  readonly fileStates?: FileStates | undefined;
}

export function withPresentKeyNames(
  files: readonly SourceFile[],
  { ledger: { renames }, fileStates }: Context,
  source: BoundDevice,
  target: BoundDevice,
): readonly SourceFile[] {
  if (renames.all.length === 0) return files;
  const [oldName, newName] = [finderOn(source, renames), finderOn(target, renames)];
  return files.map((file) => {
    const { row, path } = file;
    if (row === undefined) return file;
    const record = orNull(() => fileStates?.recordOf(path) ?? null);
    const oldKey = oldName(row.values.key, record?.original.key);
    const newKey = newName(row.values.new_key, record?.result.key);
    return oldKey || newKey ? { ...file, row: { ...row, ...(oldKey && { oldKey }), ...(newKey && { newKey }) } } : file;
  });
}

/** `recorded` is the key in the record of the file. The row means that key even if another one has taken its name. */
type Finder = (name: string | undefined, recorded: Locator | undefined) => string | undefined;

function finderOn({ description: { serial } }: BoundDevice, renames: Renames): Finder {
  const byForm = new Map<string, Locator[]>();
  for (const key of new Map(renames.all.map(({ to }) => [locatorName(to), to])).values())
    if (key.serial === serial && key.class !== 'public')
      for (const form of new Set(renames.freeFormerNames(key).flatMap(formsOfKey))) addTo(byForm, form, key);
  return (name, recorded) => {
    if (name === undefined) return undefined;
    const wasNamed = recorded?.serial === serial && renames.formerNames(recorded).some((key) => hasName(key, name));
    const [key, other] = wasNamed ? [recorded] : new Set(formsOfName(name).flatMap((form) => byForm.get(form) ?? []));
    if (key === undefined || other !== undefined || hasName(key, name)) return undefined;
    // People name a key by its id if its label is not enough.
    const wasById = renames.formerNames(key).some(({ id }) => formsOfName(name).includes(`id ${id}`));
    return (wasById ? key.id : labelText(key.label)) || key.id;
  };
}
