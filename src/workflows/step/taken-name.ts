/**
 * A run can wait for days, for signatures or after a crash. Meanwhile, an application may create a key on the new
 * device under the name that a copy or successor is to get. So a resumed run of a migration repeats the question of
 * its plan.
 */

import { factOf } from '../../plan/steps/gated-steps.ts';
import { mayRun, previewArguments } from '../../plan/steps/preview-arguments.ts';
import { arrivingName, forOwnCopy, isRenamedCopy, takenNameFindings } from '../../plan/target/name-findings.ts';
import type { Scope, Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import { namedSuccessorIn } from '../../records/plans/key-list.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { withRetry } from '../calls/retry.ts';
import { suspensionOf } from '../calls/suspension.ts';
import { type ItemRun, itemContext } from './item-context.ts';
import type { GatedRun } from './pass-gate.ts';

interface Progress {
  /** The outputs of the `prepare` block. */
  readonly prepared: Scope['steps'];
  /** The steps that an earlier process has begun for the item. */
  readonly earlierCalls: { has(step: string): boolean };
}

/** Returns why a new plan would block the name of this item, or null. */
export async function whyNameIsTaken(
  run: GatedRun & ItemRun,
  item: PlanItem,
  { prepared, earlierCalls }: Progress,
): Promise<string | null> {
  const { source } = item;
  if (source.kind !== 'key' || item.action !== 'move' || namedSuccessorIn(source) !== undefined) return null;
  const steps = run.playbook.each.filter((step) => ['copy', 'successor'].includes(factOf(step, run.playbook) ?? ''));
  // The key with the name may be the one that this run has created.
  if (steps.some(({ id }) => earlierCalls.has(id))) return null;
  const { values } = itemContext(run, item, { prepared });
  try {
    for (const step of steps.filter((each) => mayRun(each, values))) {
      const reason = await withRetry(run.clock, () => whyBlocked(run, step, source.record, values));
      if (reason !== null) return reason;
    }
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    if (error.scope === 'run') throw suspensionOf(error);
    // The steps report a fault of this one key, and the check at the end asks about its name again.
  }
  return null;
}

async function whyBlocked(run: GatedRun, step: Step, record: KeyRecord, scope: Scope): Promise<string | null> {
  const { gate, devices, playbook, plan, salt } = run;
  const [holder, args] = [devices.get(step.target), previewArguments(step, scope)];
  const name = holder && arrivingName(args, holder);
  if (holder === undefined || name === undefined) return null;
  const arrivals = gate.ledger.find(record)?.arrivals ?? [];
  if (arrivals.some(({ state, locator }) => state === 'holds' && locator.serial === name.serial)) return null;
  // The lists of names are read once for all keys, but a preview costs calls for each.
  const question = { old: record.locator, name, hasArrived: false };
  const isShared = (await gate.isNameInUse(name)) && (await gate.hasForeignNamesake(question));
  if (!isShared) {
    if ((await gate.foreignIdWithLabel(question)) === undefined) return null;
    // A run has no facts about its own work, so the copy of another key with this label would look foreign if it has
    // a new id. The check at the end tells the two apart.
    if (await gate.sharesItsLabel(record.locator)) return null;
  }

  const [first = []] = await holder.device.preview(step.action, [args], salt);
  // The material can have arrived under its other name, and the run would still create a key with this one.
  const [findings = []] = first.some(isRenamedCopy)
    ? await holder.device.preview(step.action, [forOwnCopy(args)], salt)
    : [first];
  const context = { gate, devices, playbook, migration: plan.migration };
  const taken = await takenNameFindings(step, { record, there: null, scope }, { args, findings }, context);
  return taken.find(({ level }) => level === 'block')?.reason ?? null;
}
