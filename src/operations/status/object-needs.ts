/** Joins the tasks that the needs of the gate give an object with those of its route. */
import { canCopyObjects } from '../../device/migration-abilities.ts';
import { awaitsMove, type Outlook, type Question } from '../../gate/assessment/dossier.ts';
import { openNeedsOf } from '../../gate/assessment/foresee.ts';
import { ROUTES } from '../../playbook/shipped.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { FollowedMigration } from './followed-migration.ts';
import type { OpenObject } from './open-objects.ts';
import type { TaskKind } from './tasks.ts';

export interface Context extends Outlook {
  readonly ledger: Ledger;
  readonly migration: FollowedMigration;
}

export interface Need extends Question {
  readonly kind: TaskKind;
}

/** Nothing can be foreseen for an object with one of these tasks. */
const DEAD_ENDS: readonly TaskKind[] = ['decision', 'simulated', 'new-versions', 'unlisted-versions'];

export function needsOf(object: OpenObject, context: Context): readonly Need[] {
  const needs = openNeedsOf(object, context);
  const due = object.obstacle ?? needs.due;
  if (due !== null && DEAD_ENDS.includes(due)) return [{ kind: due, isDue: true }];
  const ofRoute: readonly Need[] = movesInPlaintext(object, context) ? [{ kind: 'plaintext', isDue: true }] : [];
  // After an attempt, the plans of the stages say which of these needs are due.
  const others = [...ofRoute, ...needs.questions]
    .filter(({ kind }) => kind !== due)
    .map((need) => (context.attempt === undefined ? need : { ...need, isDue: false }));
  return due === null ? others : [{ kind: due, isDue: true }, ...others];
}

function movesInPlaintext({ name, key }: OpenObject, { migration: { from, to, choices } }: Context): boolean {
  if (!awaitsMove(key, { name, choices })) return false;
  if (key === undefined) return name.class === 'data' && canCopyObjects(from, to);
  const route = ROUTES.find((each) => each.exposes && each.from === from.adapter && each.to === to.adapter);
  return route?.exposes === name.class;
}
