/**
 * A plan file or a run can wait for days, for a review, for signatures or after a crash. Meanwhile, an application may
 * create a key under the name that a copy, a successor, or a renamed or imported key is to get. So the run of a plan
 * file, a resumed run and a retry repeat the question of the plan.
 */

import { setsAttribute } from '../../device/action-spec.ts';
import { copiesOnTarget } from '../../plan/saved/compare-inventory.ts';
import { factOf } from '../../plan/steps/gated-steps.ts';
import { mayRun, previewArguments } from '../../plan/steps/preview-arguments.ts';
import { arrivingName, forOwnCopy, isRenamedCopy, takenNameFindings } from '../../plan/target/name-findings.ts';
import type { Scope, Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import { namedSuccessorIn } from '../../records/plans/key-list.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { withRetry } from '../calls/retry.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { suspensionOf } from '../calls/suspension.ts';
import { type ItemRun, itemContext } from './item-context.ts';
import type { GatedRun } from './pass-gate.ts';

type NamingRun = GatedRun & ItemRun & Pick<RunBasis, 'journal'>;

/** Returns why a new plan would block the name of this item, or null. `prepared` has the outputs of that block. */
export async function whyNameIsTaken(run: NamingRun, item: PlanItem, prepared: Scope['steps']): Promise<string | null> {
  const { source } = item;
  const { playbook } = run;
  if (item.action !== 'move' || (source.kind === 'key' && namedSuccessorIn(source) !== undefined)) return null;
  const steps = playbook.each.filter((step) => ['copy', 'successor'].includes(factOf(step, playbook) ?? ''));
  const { values } = itemContext(run, item, { prepared });
  // The key with the name may be one that the steps of this item will rename first.
  const freesLabel = (step: Step): boolean =>
    setsAttribute(step.spec) &&
    steps.some((later) => later.target === step.target && playbook.each.indexOf(later) > playbook.each.indexOf(step)) &&
    previewArguments(step, values).name === 'label';
  try {
    const ofLabel = await withRetry(run.clock, () => whyLabelIsTaken(run, item, values));
    if (ofLabel !== null || source.kind !== 'key') return ofLabel;
    if (steps.length === 0 || mayHaveApplied(run, item, steps) || playbook.each.some(freesLabel)) return null;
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

/** Asks about the first step that renames or imports a key, unless an earlier step may have freed its label. */
async function whyLabelIsTaken(run: NamingRun, item: PlanItem, scope: Scope): Promise<string | null> {
  const { gate, devices, playbook, plan } = run;
  const record = item.source.kind === 'key' ? item.source.record : null;
  const givesLabel = (step: Step): boolean =>
    setsAttribute(step.spec)
      ? previewArguments(step, scope).name === 'label'
      : record === null && step.spec.role?.kind === 'import';
  const step = playbook.each.find(
    (each) => mayRun(each, scope) && (each.spec.effect === 'destroy' || givesLabel(each)),
  );
  if (step === undefined || !givesLabel(step) || mayHaveApplied(run, item, [step])) return null;
  const call = { args: previewArguments(step, scope), findings: [] };
  const context = { gate, devices, playbook, migration: plan.migration };
  const taken = await takenNameFindings(step, { record, there: null, scope }, call, context);
  const reason = taken.find(({ level }) => level === 'block')?.reason ?? null;
  if (reason === null || record !== null) return reason;
  // The key with the label may have come from this very file.
  return (await copiesOnTarget(plan, [item], { devices, playbook, ledger: gate.ledger })).size > 0 ? null : reason;
}

/** True if one of these steps may have worked for the item, in any generation, and has not been undone. */
function mayHaveApplied({ journal }: NamingRun, { index }: PlanItem, steps: readonly Step[]): boolean {
  const begun = new Set<string>();
  for (const { entry } of journal.entries({ kinds: ['intent', 'outcome'], scopes: ['each', 'undo'], item: index })) {
    if (entry.kind !== 'intent' && entry.kind !== 'outcome') continue;
    const [id = ''] = entry.call.step.split('.');
    const isUndo = entry.call.scope === 'undo';
    if (entry.kind === 'outcome' && entry.result === (isUndo ? 'applied' : 'not-applied')) begun.delete(id);
    else if (!isUndo) begun.add(id);
  }
  return steps.some(({ id }) => begun.has(id));
}

async function whyBlocked(run: GatedRun, step: Step, record: KeyRecord, scope: Scope): Promise<string | null> {
  const { gate, devices, playbook, plan, salt } = run;
  const [holder, args] = [devices.get(step.target), previewArguments(step, scope)];
  const name = holder && arrivingName(args, holder);
  if (holder === undefined || name === undefined) return null;
  const arrivals = gate.ledger.whereabouts.find(record)?.arrivals ?? [];
  if (arrivals.some(({ state, locator }) => state === 'holds' && locator.serial === name.serial)) return null;
  // The lists of names are read once for all keys, but a preview costs calls for each.
  const question = { old: record.locator, name, hasArrived: false };
  const isShared = (await gate.isNameInUse(name)) && (await gate.hasForeignNamesake(question));
  const isIdTaken = factOf(step, playbook) === 'successor' && (await gate.foreignLabelWithId(question)) !== undefined;
  if (!isShared && !isIdTaken) {
    if ((await gate.foreignIdWithLabel(question)) === undefined) return null;
    // A run has no facts about its own work, so the copy of another key with this label would look foreign if it has
    // a new id. The check at the end tells the two apart.
    if ((await gate.idsWithLabel(record.locator)).length > 1) return null;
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
