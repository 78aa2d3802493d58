/** Lists the tasks for the keys of one team in the order of the work, each with the step that waits for it. */

import { canRetireKeys, canSwitchOffKeys } from '../../device/migration-abilities.ts';
import type { AssessedKey } from '../../gate/assessment/assessed-key.ts';
import { neverDecrypts } from '../../gate/assessment/retirement.ts';
import { isSigner } from '../../gate/certificates/trust-rule.ts';
import { shownName } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import type { NamedObject } from '../../records/plans/key-list.ts';
import { isChosen } from './open-objects.ts';
import type { Overview } from './overview.ts';
import type { Standing } from './standing.ts';
import { TASK_KINDS, type Task, type TaskKind } from './tasks.ts';

/** 0 stands for the move of the keys, and the others for the steps of their retirement. */
export type Deadline = 0 | 1 | 2 | 3;

/** keyferry cannot see the first two of the further kinds. The last two are for the operator. */
export type OwnerTaskKind = TaskKind | 'verifiers' | 'applications' | 'other-files' | 'fault';

export interface OwnerTask {
  readonly kind: OwnerTaskKind;
  /** False if somebody else than the team must act. */
  readonly isOwn: boolean;
  readonly before: Deadline;
  readonly labels: readonly string[];
  /** The uses and restrictions that the new keys lack. */
  readonly values: readonly string[];
  /** True if converted files wait for the change of the applications. */
  readonly hasOldFiles?: boolean;
}

/** The tasks of the other kinds hold up step 1, which takes only keys that a check has cleared. */
const DEADLINES: Readonly<Partial<Record<OwnerTaskKind, Deadline>>> = {
  successor: 0,
  usage: 0,
  hash: 0,
  domains: 0,
  'lost-certificates': 0,
  'lost-restrictions': 0,
  rollover: 0,
  decision: 0,
  move: 0,
  unlisted: 0,
  'working-keys': 2,
  'in-use': 2,
  unused: 2,
  'old-versions': 3,
  'other-files': 3,
  unidentified: 3,
  'last-statement': 3,
};

/** These tasks follow the others with their deadline. Verifiers must know a new key before anybody signs with it. */
const LAST: readonly OwnerTaskKind[] = [
  'verifiers',
  'applications',
  'file-cut-over',
  'trust',
  'data',
  'format',
  'cut-over',
  'rotation',
  'compare',
];

/** `overview` has only the keys of the team. */
export function ownerTasksOf({ standing, places: { keys } }: Overview): readonly OwnerTask[] {
  const listed = standing === undefined ? [] : [...tasksOf(standing, keys), ...lastStatement(standing, keys)];
  return [...listed, ...changeOfApplications(keys)].sort(
    (one, other) => one.before - other.before || LAST.indexOf(one.kind) - LAST.indexOf(other.kind),
  );
}

const nameOf = ({ id, label }: Pick<NamedObject, 'id' | 'label'>): string => `${id}/${label}`;

function tasksOf({ tasks }: Standing, keys: readonly AssessedKey[]): readonly OwnerTask[] {
  const untried = new Set(
    keys.flatMap(({ view, objection }) => (objection?.finding === 'untried-data' ? nameOf(view.locator) : [])),
  );
  // A team can decide only about an object that has no route.
  const kindFor = (kind: TaskKind, { name, hasArrived }: Task['objects'][number]): OwnerTaskKind => {
    if (kind !== 'decision') return kind;
    if (untried.has(nameOf(name))) return 'other-files';
    return hasArrived ? 'fault' : kind;
  };
  return tasks
    .filter(({ kind }) => kind !== 'last-statement')
    .flatMap((task) =>
      [...groupBy(task.objects, (object) => kindFor(task.kind, object))].map(([kind, objects]): OwnerTask => {
        const holdsUpMove =
          (kind === 'plaintext' || kind === 'escrow-device') && objects.some((each) => !each.hasArrived);
        return {
          kind,
          isOwn: kind === task.kind && TASK_KINDS[task.kind].who === 'owners',
          before: DEADLINES[kind] ?? (holdsUpMove ? 0 : 1),
          labels: objects.map(({ label }) => label),
          values: task.values,
        };
      }),
    );
}

function ownTask(kind: OwnerTaskKind, keys: readonly AssessedKey[], hasOldFiles = false): readonly OwnerTask[] {
  const labels = keys.map(({ view }) => shownName(view));
  return keys.length === 0
    ? []
    : [{ kind, isOwn: true, before: DEADLINES[kind] ?? 1, labels, values: [], hasOldFiles }];
}

/** The screens of the operator ask for this statement only when step 3 is next, but a team needs time for it. */
function lastStatement({ tasks, migration }: Standing, keys: readonly AssessedKey[]): readonly OwnerTask[] {
  const { from, choices, old } = migration;
  if (!(choices.isWithoutSwitchOff ? canRetireKeys(from) : canSwitchOffKeys(from))) return [];
  const asking = tasks.filter(({ kind }) => kind === 'data' || kind === 'format');
  const asked = new Set(asking.flatMap(({ objects }) => objects.map(({ name }) => nameOf(name))));
  const unstated = keys.filter((key) => {
    const { locator } = key.view;
    const isToRetire = locator.serial === old?.device.serial && !key.isDestroyed && key.decision === undefined;
    if (!isToRetire || !isChosen(key, migration) || asked.has(nameOf(locator))) return false;
    return key.ledger.statementOf(key.view) === null && !neverDecrypts(key.ledger, key.view);
  });
  return ownTask('last-statement', unstated);
}

/** keyferry cannot see which device an application uses, so these tasks end only when the retirement begins. */
function changeOfApplications(keys: readonly AssessedKey[]): readonly OwnerTask[] {
  const working = keys.filter(({ substitute, isDestroyed, discard, retirement }) => {
    return substitute !== undefined && !isDestroyed && !discard && !retirement.hasBegun && !retirement.isStatedUnused;
  });
  const replaced = working.filter(({ isReplaced }) => isReplaced);
  const signers = replaced.filter(({ view }) => isSigner(view.locator.class, view.uses));
  const hasOldFiles = replaced.some(({ ledger, view }) =>
    ledger.filesOf(view).some(({ place }) => place !== 'in-place'),
  );
  return [...ownTask('verifiers', signers), ...ownTask('applications', working, hasOldFiles)];
}
