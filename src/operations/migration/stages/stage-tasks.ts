/** Finds the tasks that only the plans of the stages show: lost uses, shared IVs and missing options. */

import { listedName } from '../../../plan/selection/listed-keys.ts';
import { isConverting } from '../../../playbook/stages.ts';
import { lossesIn } from '../../../primitives/keys/allowed-losses.ts';
import { shownName } from '../../../primitives/keys/key-record.ts';
import { causeIn } from '../../../records/plans/causes.ts';
import { decidedIn } from '../../../records/plans/decision.ts';
import { namedKey, namedSuccessorIn } from '../../../records/plans/key-list.ts';
import type { Plan, PlanItem } from '../../../records/plans/model.ts';
import { consentTasks, sharedIvTasks } from '../../status/command-tasks.ts';
import { NAMED_OBJECTS, tasksFor } from '../../status/open-work.ts';
import type { Task, TaskObject } from '../../status/tasks.ts';
import type { Stage } from './stage.ts';
import type { GivenConsents } from './stage-status.ts';
import { amountOf, awaitsRecipient, expectsWork, type StageStatus, willExpose } from './stage-status.ts';

export class StageTasks {
  /** The keys that get their escrow copies from the plans, by `listedName`. */
  readonly #escrowed = new Set<string>();
  readonly #allowedLosses: readonly string[];
  readonly #lost = new Set<string>();
  /** The first keys that will lose uses without a consent. */
  readonly #weakenedKeys: TaskObject[] = [];
  readonly #sharedIvs: string[] = [];
  #weakened = 0;
  /** The number of keys whose named successors exist, so that the plans adopt them. */
  adopting = 0;

  constructor(allowedLosses: readonly string[]) {
    this.#allowedLosses = allowedLosses;
  }

  add({ name }: Stage, { head, items }: Plan): void {
    for (const item of items) this.#sharedIvs.push(...(causeIn(item, 'shared-iv')?.values ?? []));
    for (const { action, source } of name === 'escrow' && head.blocks.length === 0 ? items : [])
      if (action === 'move' && source.kind === 'key') this.#escrowed.add(listedName(source.record.locator));
    this.adopting += items.filter(isAdopting).length;
    // No application uses the copies on the escrow device.
    for (const { source, lacks = [] } of name === 'escrow' ? [] : items) {
      if (source.kind !== 'key' || lacks.length === 0) continue;
      const accepted = [...this.#allowedLosses, ...lossesIn(decidedIn(source, 'allow-lost'))];
      const values = lacks.filter((use) => !accepted.includes(use));
      for (const use of values) this.#lost.add(use);
      if (values.length === 0) continue;
      this.#weakened += 1;
      const object = { name: namedKey(source.record), label: shownName(source.record), hasArrived: false, values };
      if (this.#weakened <= NAMED_OBJECTS) this.#weakenedKeys.push(object);
    }
  }

  /** Takes the keys out of a foreseen task for which the plans do that task. `certified` has their `listedName`. */
  remainderOf(task: Task, certified: ReadonlySet<string>): readonly Task[] {
    if (task.kind === 'escrow') return without(task, this.#escrowed);
    return task.kind === 'certificates' || task.kind === 'changed-certificates' ? without(task, certified) : [task];
  }

  get sharedIvs(): readonly Task[] {
    return sharedIvTasks(this.#sharedIvs);
  }

  /** After the runs, the check names the uses that are really lost. */
  get futureLosses(): readonly Task[] {
    return tasksFor('uses', this.#weakenedKeys, { isDue: false, count: this.#weakened, values: [...this.#lost] });
  }
}

function without(task: Task, settled: ReadonlySet<string>): readonly Task[] {
  const objects = task.objects.filter(({ name }) => !settled.has(listedName(name)));
  // A large task names only its first objects.
  const count = task.count > task.objects.length ? Math.max(objects.length, task.count - settled.size) : objects.length;
  const isDue = task.isDue && (count > objects.length || objects.some(({ hasArrived }) => hasArrived));
  return count === 0 ? [] : [{ ...task, objects, count, isDue }];
}

const isAdopting = ({ action, source }: PlanItem): boolean =>
  action === 'move' && source.kind === 'key' && namedSuccessorIn(source) !== undefined;

const isOpen = (status: StageStatus): boolean => status.state !== 'started' && expectsWork(status);

export const exposingStages = (stages: readonly StageStatus[]): readonly StageStatus[] =>
  stages.filter((stage) => isOpen(stage) && willExpose(stage));

/** Returns the tasks of the stages that have not run, and that need an option which the operator has not given. */
export function optionTasks(
  stages: readonly StageStatus[],
  given: GivenConsents,
  unrecordedFiles = 0,
): readonly Task[] {
  const exposing = given.allowPlaintext ? [] : exposingStages(stages);
  // A cut-over that was planned before its files has no results if the stage that converts them was blocked.
  const isConverted = stages.some(({ stage, state }) => isConverting(stage) && state !== 'planned');
  const committing = stages.filter(
    (each) => each.stage === 'cut-over' && !given.cutOver && isOpen(each) && (each.summary.move > 0 || isConverted),
  );
  const amountsOf = (all: readonly StageStatus[]) => all.map((stage) => ({ noun: stage.noun, count: amountOf(stage) }));
  const isUnfinished = !given.cutOver && committing.length === 0 && unrecordedFiles > 0;
  // One blocked file stops the cut-over of all files, so the option would not help.
  const isHeldUp = exposing.length === 0 && committing.some((cutOver) => hasBlockedFile(cutOver, stages));
  const committed = isUnfinished ? [{ noun: 'file', count: unrecordedFiles }] : amountsOf(isHeldUp ? [] : committing);
  return consentTasks(amountsOf(exposing), committed, stages.some(awaitsRecipient));
}

/** A cut-over that was planned before its files does not know yet which of them will lack a result. */
function hasBlockedFile(cutOver: StageStatus, stages: readonly StageStatus[]): boolean {
  const plans = cutOver.state === 'later' ? stages.filter(({ stage }) => isConverting(stage)) : [cutOver];
  return cutOver.hasSharedIv || plans.some(({ state, summary }) => state !== 'later' && summary.block > 0);
}
