/** Finds what people must do before `retire` can take the keys that cannot be disabled. */

import type { AssessedKey } from '../../gate/assessment/assessed-key.ts';
import {
  isWorkingKey,
  lacksUnusedStatement,
  nextStepOf,
  type RetirementStep,
} from '../../gate/assessment/retirement.ts';
import { shownName } from '../../primitives/keys/key-record.ts';
import type { KeyView } from '../../records/ledger/entry.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import type { FollowedMigration } from './followed-migration.ts';
import { byLabel, tasksFor } from './open-work.ts';
import type { Task, TaskKind } from './tasks.ts';

type NamedKey = Pick<KeyView, 'locator' | 'versionOf' | 'versions' | 'certificateLabel'>;

/** Returns no task if there are no keys. */
export function taskAbout(kind: TaskKind, keys: readonly NamedKey[], fields: Partial<Task> = {}): readonly Task[] {
  const all = keys.map((key) => ({ name: namedKey(key), label: shownName(key), hasArrived: true }));
  return tasksFor(kind, all.sort(byLabel), fields);
}

export const lastStatementTasks = (keys: readonly NamedKey[]): readonly Task[] => taskAbout('last-statement', keys);

/** `keys` need nothing but their retirement. `step` is the step that comes next, if any does. */
export function workingKeyTasks(
  keys: readonly AssessedKey[],
  migration: FollowedMigration,
  step: RetirementStep | undefined,
): readonly Task[] {
  const { isWithoutSwitchOff } = migration.choices;
  const working = keys.filter((key) => isWorkingKey(key, migration));
  const isInUse = ({ objection }: AssessedKey): boolean => objection?.finding === 'in-use';
  const inUse = working.filter(isInUse);
  const unanswered = inUse.filter(({ objection }) => objection?.needsNewStatement);
  const [first] = [...unanswered, ...inUse];
  const remarks =
    first === undefined ? [] : [`The check says about ${shownName(first.view)}: ${first.objection?.reason}.`];
  const about = (kind: TaskKind, all: readonly AssessedKey[], fields?: Partial<Task>): readonly Task[] =>
    taskAbout(
      kind,
      all.map(({ view }) => view),
      fields,
    );
  if (!isWithoutSwitchOff) return about('working-keys', step === undefined ? inUse : working, { remarks });
  // Nobody must be advised to delete a key by hand while an application uses it.
  const unidentified = working.filter((key) => nextStepOf(key, migration) === null && !isInUse(key));
  const unstated =
    unanswered.length > 0
      ? []
      : working.filter((key) => nextStepOf(key, migration) === 2 && lacksUnusedStatement(key, migration));
  return [
    ...about('in-use', inUse, { remarks, values: unanswered.length > 0 ? ['unused'] : [] }),
    ...about('unused', step === 2 ? unstated : []),
    ...about('unidentified', unidentified),
  ];
}
