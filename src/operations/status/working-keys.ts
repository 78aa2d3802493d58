/** Finds what people must do before `retire` can take the keys that cannot be switched off. */
import { canSwitchOffKeys } from '../../device/migration-abilities.ts';
import { shownName } from '../../primitives/keys/key-record.ts';
import type { KeyEntry, KeyView } from '../../records/ledger/entry.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import type { FollowedMigration } from './followed-migration.ts';
import { byLabel, tasksFor } from './open-work.ts';
import type { RetirementStep } from './retirement.ts';
import type { Task, TaskKind } from './tasks.ts';

type NamedKey = Pick<KeyView, 'locator' | 'versionOf' | 'versions' | 'certificateLabel'>;

/** For a device whose keys can be retired. */
export const isWorkingKey = (
  { hasFixedUses }: Pick<KeyView, 'hasFixedUses'>,
  { from }: Pick<FollowedMigration, 'from'>,
): boolean => hasFixedUses === true || !canSwitchOffKeys(from);

/** True if the migration retires this key on a statement. */
export const isRetiredByStatement = (key: Pick<KeyView, 'hasFixedUses'>, migration: FollowedMigration): boolean =>
  migration.choices.isWithoutSwitchOff && isWorkingKey(key, migration);

/** Nothing shows which material such a key has, so `retire` leaves it on its device. */
const isUnidentified = (entry: KeyEntry, migration: FollowedMigration): boolean =>
  isRetiredByStatement(entry, migration) && entry.mark === undefined;

/** True for a key that cannot be switched off, and that no step of `retire` takes. */
export const isLeftAlone = (entry: KeyEntry, migration: FollowedMigration): boolean =>
  migration.choices.isWithoutSwitchOff ? isUnidentified(entry, migration) : isWorkingKey(entry, migration);

/** Returns no task if there are no keys. */
export function taskAbout(kind: TaskKind, keys: readonly NamedKey[], fields: Partial<Task> = {}): readonly Task[] {
  const all = keys.map((key) => ({ name: namedKey(key), label: shownName(key), hasArrived: true }));
  return tasksFor(kind, all.sort(byLabel), fields);
}

export const lastStatementTasks = (keys: readonly NamedKey[]): readonly Task[] => taskAbout('last-statement', keys);

/** `keys` need nothing but their retirement. `step` is the step that comes next, if any does. */
export function workingKeyTasks(
  keys: readonly KeyEntry[],
  migration: FollowedMigration,
  step: RetirementStep | undefined,
): readonly Task[] {
  const { isWithoutSwitchOff, unused } = migration.choices;
  const working = keys.filter((key) => isWorkingKey(key, migration));
  const isInUse = ({ objection }: KeyEntry): boolean => objection?.finding === 'in-use';
  const inUse = working.filter(isInUse);
  const unanswered = inUse.filter(({ objection }) => objection?.needsNewStatement);
  const [first] = [...unanswered, ...inUse];
  const remarks = first === undefined ? [] : [`The check says about ${shownName(first)}: ${first.objection?.reason}.`];
  if (!isWithoutSwitchOff) return taskAbout('working-keys', step === undefined ? inUse : working, { remarks });
  // Nobody must be advised to delete a key by hand while an application uses it.
  const unidentified = working.filter((key) => isUnidentified(key, migration) && !isInUse(key));
  const isUnstated = (key: KeyEntry): boolean => !key.isStatedUnused && !isUnidentified(key, migration);
  const unstated = unanswered.length > 0 ? [] : working.filter(isUnstated);
  return [
    ...taskAbout('in-use', inUse, { remarks, values: unanswered.length > 0 ? ['unused'] : [] }),
    ...taskAbout('unused', step === 2 && unused === undefined ? unstated : []),
    ...taskAbout('unidentified', unidentified),
  ];
}
