/**
 * Says which results of a run its rollback leaves as they are. The rollback follows this rule, and the plan announces
 * it. test/playbooks/kept-by-rollback.long.test.ts holds plans against real rollbacks.
 */
import { arrivalOf, isUndoable, setsAttribute } from '../../device/action-spec.ts';
import { FILES } from '../../device/built-in/built-ins.ts';
import type { Playbook, Step, Template } from '../../playbook/model.ts';
import { restrictsExport } from '../../primitives/keys/attribute-change.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import type { PreviewedCall } from '../forecast/predict-call.ts';
import { isSourceKey, mayBeCopy } from './comparisons.ts';
import { createsSecret, isKeyOfItem, isOutputOf, producerIn } from './own-keys.ts';
import { deletesSource, isKept } from './routes.ts';

/** The reason why a rollback keeps everything that the run has created for an item. */
export interface Keeping {
  readonly reason: string;
  /** Says what lets the rollback go on: an override by the operator, or the deletion of the key by hand. */
  readonly yieldsTo: 'nothing' | 'override' | 'deletion';
}

export interface ItemWork {
  readonly source: PlanItem['source'];
  /** The steps that run for the item. */
  readonly called: readonly Step[];
  /** The steps among them whose results are still there. */
  readonly created: readonly Step[];
}

/** Returns null if a rollback deletes the results, as far as the gate and the devices agree. */
export function keepingOf(playbook: Playbook, { source, called, created }: ItemWork): Keeping | null {
  if (source.kind === 'key' && source.preparedKey !== undefined && called.length > 0)
    return { reason: `keyferry never deletes or empties the prepared key ${source.preparedKey}`, yieldsTo: 'nothing' };
  const final = whyFinal(called);
  if (final !== null) return { reason: final, yieldsTo: 'nothing' };
  if (establishes(created, 'successor')) return { reason: `this successor ${ONLY_COPY}`, yieldsTo: 'override' };
  if (source.kind === 'file' && created.length > 0 && !establishes(created, 'result', 'result-in-place'))
    return { reason: 'it came from a file that may no longer exist', yieldsTo: 'override' };
  const fillers = fillersIn(playbook);
  const creator = created.find((step) => fillers.get(step)?.every((filler) => !called.includes(filler)));
  return creator ? { reason: `the new key of step ${creator.id} ${ONLY_COPY}`, yieldsTo: 'deletion' } : null;
}

const ONLY_COPY =
  'is the only copy of its key, and data may be encrypted under it; if nobody uses it, delete it by hand';

const establishes = (steps: readonly Step[], ...facts: readonly string[]): boolean =>
  steps.some(({ spec }) => facts.includes(spec.establishes ?? ''));

/** Returns null unless a step has changed the item's key for good. All results of the item are in use then. */
export function whyFinal(called: readonly Step[]): string | null {
  const step = called.find(({ spec }) => spec.effect === 'change' && spec.pointOfNoReturn);
  if (step === undefined) return null;
  return `step ${step.id} (${step.target}.${step.action}) cannot be undone, so everything that the run created for this key stays`;
}

/** Returns null for the steps of items. A rollback keeps all that `prepare` and `finally` have created. */
export function whyKeptWithoutItem({ id, block }: Step): string | null {
  if (block !== 'prepare' && block !== 'finally') return null;
  return `step ${id} created it without a source key, so it may be the only copy`;
}

const FILLERS = new WeakMap<Playbook, ReadonlyMap<Step, readonly Step[]>>();

/** Maps each step that creates a lasting secret or private key to the steps that give it the material of the item. */
function fillersIn(playbook: Playbook): ReadonlyMap<Step, readonly Step[]> {
  const known = FILLERS.get(playbook);
  if (known !== undefined) return known;
  const steps = [...playbook.each, ...playbook.afterEach];
  const arrivals = steps.filter((step) => arrivalOf(step.spec) !== null && passesItemOn(step, playbook));
  // A key service creates an empty key first, and a later step imports the material into it.
  const fillersOf = (step: Step): readonly Step[] =>
    arrivals.filter((each) => each === step || (each.spec.effect === 'change' && isOutputOf(each.with.key, step)));
  const creating = steps.filter((step) => createsSecret(step) && isKept(step, playbook));
  const fillers = new Map(creating.map((step) => [step, fillersOf(step)]));
  FILLERS.set(playbook, fillers);
  return fillers;
}

/** True if the output of the step has the material of the item's key. The run compares material from a file. */
function passesItemOn(step: Step, playbook: Playbook): boolean {
  const { spec, target, with: args } = step;
  const { role } = spec;
  // A key service gets renewed material only with its rotation, which is a final change.
  if (target === FILES || role?.kind === 'renew') return true;
  const isOfItem = (template: Template | undefined): boolean => {
    const producer = producerIn(template, playbook)?.step;
    return producer === undefined ? isKeyOfItem(template) : passesItemOn(producer, playbook);
  };
  if (role?.kind === 'wrap') return isOfItem(args[role.payload]);
  if (role?.kind === 'unwrap' || role?.kind === 'pack') return isOfItem(args[role.wrapped]);
  if (role?.kind === 'import') return isOfItem(args.material ?? args.content ?? args[role.like]);
  return spec.effect !== 'create' && Object.values(args).some(isOfItem);
}

/** For plans: the calls for one item, with the answer to the only question that needs the devices. */
export interface PlannedWork {
  readonly source: PlanItem['source'];
  readonly calls: readonly PreviewedCall[];
  /** True if the playbook accepts a copy that nothing can compare with this key. */
  readonly isUncompared: boolean;
}

/** Returns a function that is true for the steps whose effects a rollback will leave as they are. */
export function lastingSteps(playbook: Playbook, work?: PlannedWork): (step: Step) => boolean {
  const called = work?.calls.map(({ step }) => step) ?? [];
  const isItemKept =
    work !== undefined &&
    (keepingOf(playbook, { source: work.source, called, created: called }) !== null || willBeRefused(work, playbook));
  return (step) => {
    const { spec } = step;
    if (setsAttribute(spec) || spec.isRewritten === true) return false;
    if (isItemKept || whyKeptWithoutItem(step) !== null || !isUndoable(spec) || spec.undo === undefined) return true;
    // A new answer about a key replaces its earlier receipt, which no rollback brings back.
    return spec.establishes === 'receipt' && !establishes(called, 'copy');
  };
}

/** A rollback asks the devices whether the source can replace a copy, and whether anybody can delete that copy. */
function willBeRefused({ source, calls, isUncompared }: PlannedWork, playbook: Playbook): boolean {
  if (source.kind !== 'key') return false;
  return calls.some(({ step, args, planned }) => {
    const change = planned?.whyFinal === undefined ? null : planned.change;
    if (change !== null && isSourceKey(step.with.key, playbook)) return restrictsExport(change);
    if (change !== null) return change.name === 'destroyable' && mayBeCopy(step.with.key, playbook);
    if (!fillersIn(playbook).has(step)) return deletesSource(step);
    const { destroyable = source.record.restrictions?.destroyable === undefined } = Object(args.attributes);
    const isUndeletable = args['allow-undeletable'] === true && destroyable === false;
    return isUndeletable || (isUncompared && step.spec.establishes === 'copy');
  });
}
