/**
 * Says which labels and ids a rollback does not give back, because other keys have them. The rollback asks this about
 * the keys that it finds on the device, and the plan about those that the run will leave there.
 */
import type { Scope } from '../../playbook/model.ts';
import { lossesIn, NAME_LOSS } from '../../primitives/keys/allowed-losses.ts';
import { type AttributeChange, isRenaming } from '../../primitives/keys/attribute-change.ts';
import { type Locator, labelHex } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';

export type NamePart = 'label' | 'id';
export const NAME_PARTS: readonly NamePart[] = ['label', 'id'];

/** In a plan, a part is null if only the run will know it. */
export type KeyName = Pick<Locator, 'serial' | 'class'> & Readonly<Record<NamePart, string | null>>;

/**
 * Returns a text that is equal for two keys which a search by this part of their names could confuse. Returns null if
 * they may share that part.
 */
export function searchedAs(key: KeyName, part: NamePart, inputs: Scope['inputs']): string | null {
  if (key[part] === '' || (part === 'label' && lossesIn(inputs.allow_lost).includes(NAME_LOSS))) return null;
  return [key.serial, key.class, part, key[part] ?? '?'].join('/');
}

const wholeName = ({ serial, class: keyClass, label, id }: KeyName): string => [serial, keyClass, label, id].join('/');

interface Followed<Change> {
  name: KeyName;
  /** The name before the run. Absent for a key that the run creates. */
  readonly earlier?: KeyName;
  /** Only for a key that the run creates. */
  readonly fate?: () => 'temporary' | 'deleted' | 'kept';
  readonly changes: { readonly attribute: string; readonly change: Change }[];
  isUnmodifiable?: boolean;
}

/** Says why a rollback will not take a change back. `maybe-taken`: only the run will know the name of the other key. */
export type LastingCause = 'unmodifiable' | 'taken' | 'maybe-taken';

/** Follows the names of the keys through a whole plan, because any item or block can take the name of any key. */
export class NameForecast<Change> {
  readonly #keys = new Map<unknown, Followed<Change>>();

  /** `fate` is asked at the end, and says what becomes of the key in the run and its rollback. */
  noteCreated(identity: unknown, name: KeyName, fate: NonNullable<Followed<Change>['fate']>): void {
    this.#keys.set(identity, { name, fate, changes: [] });
  }

  /** `earlier` is the name of a key that exists before the run. */
  noteChange(identity: unknown, earlier: Locator | undefined, { name, value }: AttributeChange, change: Change): void {
    const key = this.#keys.get(identity) ?? (earlier && { name: earlier, earlier, changes: [] });
    if (key === undefined) return;
    this.#keys.set(identity, key);
    key.changes.push({ attribute: name, change });
    if (name === 'modifiable') key.isUnmodifiable = value === false;
    if (typeof value === 'string' && isRenaming({ name }))
      key.name = { ...key.name, [name]: name === 'label' ? labelHex(value) : value };
  }

  lastingChanges(inputs: Scope['inputs']): ReadonlyMap<Change, LastingCause> {
    const lasting = new Map<Change, LastingCause>();
    const waiting = new Map<string, (readonly [Followed<Change>, NamePart])[]>();
    const staying: (readonly [name: string | null, LastingCause])[] = [];
    const keep = ({ name }: Followed<Change>, part: NamePart, cause: LastingCause = 'taken'): void => {
      staying.push([searchedAs(name, part, inputs), name[part] === null ? 'maybe-taken' : cause]);
    };
    for (const key of this.#keys.values()) {
      const { name, earlier, isUnmodifiable } = key;
      const parts = NAME_PARTS.filter((part) => name[part] !== earlier?.[part]);
      const fate = key.fate?.();
      // A rollback restores the names before it deletes a key, and never gives two keys one whole name.
      if (fate === 'kept' || fate === 'deleted') staying.push([wholeName(name), 'taken']);
      if (fate === 'kept' || (earlier && isUnmodifiable)) for (const part of parts) keep(key, part);
      if (earlier === undefined) continue;
      if (isUnmodifiable) for (const { change } of key.changes) lasting.set(change, 'unmodifiable');
      for (const part of parts) {
        const searches = [earlier, { ...earlier, [part]: null }].map((each) => searchedAs(each, part, inputs));
        for (const wanted of [wholeName(earlier), ...searches])
          if (wanted !== null) addTo(waiting, wanted, [key, part]);
      }
    }
    // A key that keeps its new name can be in the way of a further key, so this list grows while it is read.
    for (const [name, cause] of staying) {
      if (name === null) continue;
      for (const [key, part] of waiting.get(name) ?? []) {
        for (const { attribute, change } of key.changes) if (attribute === part) lasting.set(change, cause);
        keep(key, part, cause);
      }
      waiting.delete(name);
    }
    return lasting;
  }
}
