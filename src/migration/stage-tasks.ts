/** Finds the tasks that only the plans of the stages show: blocked keys, lost uses and missing options. */
import { locatorName, shownName } from '../keys/key-record.ts';
import { isLostUse } from '../plan/forecast/highlights.ts';
import { causeIn, hasCause } from '../plan-model/causes.ts';
import { namedKey, namedSuccessorIn } from '../plan-model/key-list.ts';
import type { Plan, PlanItem } from '../plan-model/model.ts';
import { isConverting } from '../playbook/stages.ts';
import { type BlockedKey, consentTasks, inputTasks, lossTasks } from '../standing/command-tasks.ts';
import type { Task } from '../standing/tasks.ts';
import type { GivenConsents } from './planned-stages.ts';
import type { Stage } from './stage.ts';
import { amountOf, awaitsRecipient, expectsWork, type StageStatus, willExpose } from './stage-status.ts';

export class StageTasks {
  /** The keys that are blocked until the migration has an input, by `locatorName`. */
  readonly #blocked = new Map<string, BlockedKey>();
  readonly #usages = new Set<string>();
  readonly #allowedLosses: readonly string[];
  readonly #lost = new Set<string>();
  #weakened = 0;
  /** The number of keys whose named successors exist, so that the plans adopt them. */
  adopting = 0;

  constructor(allowedLosses: readonly string[]) {
    this.#allowedLosses = allowedLosses;
  }

  add({ name }: Stage, { head, items }: Plan): void {
    for (const item of items) if (item.action === 'block') this.#addBlocked(item);
    this.adopting += items.filter(isAdopting).length;
    // No application uses the copies on the escrow device.
    const differences = name === 'escrow' ? [] : (head.differences ?? []);
    const losses = differences.filter((each) => isLostUse(each) && !this.#allowedLosses.includes(each.attribute));
    for (const { attribute } of losses) this.#lost.add(attribute);
    this.#weakened += Math.max(0, ...losses.map(({ count }) => count));
  }

  #addBlocked(item: PlanItem): void {
    const { source } = item;
    const input = missingInput(item);
    if (source.kind !== 'key' || input === undefined) return;
    for (const usage of causeIn(item, 'lacks-usage')?.values ?? []) this.#usages.add(usage);
    const name = namedKey(source.record);
    const object = { name, label: shownName(source.record), hasArrived: false };
    this.#blocked.set(locatorName(name), { input, object });
  }

  /** Returns the input for which the key with this `locatorName` is blocked. */
  inputFor(name: string): BlockedKey['input'] | undefined {
    return this.#blocked.get(name)?.input;
  }

  get inputs(): readonly Task[] {
    return inputTasks([...this.#blocked.values()], [...this.#usages]);
  }

  /** After the runs, the check names the uses that are really lost. */
  get futureLosses(): readonly Task[] {
    return lossTasks(this.#weakened, [...this.#lost]);
  }
}

/** Returns the input for which a plan has blocked the item. */
export function missingInput(item: PlanItem): BlockedKey['input'] | undefined {
  if (hasCause(item, 'lacks-usage')) return 'usage';
  if (hasCause(item, 'lacks-hash')) return 'hash';
  return hasCause(item, 'lacks-subject') ? 'subject' : undefined;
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
  const committed = isUnfinished ? [{ noun: 'file', count: unrecordedFiles }] : amountsOf(committing);
  return consentTasks(amountsOf(exposing), committed, stages.some(awaitsRecipient));
}
