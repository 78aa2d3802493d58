/** Describes the steps of a playbook in the form in which a plan stores them. */
import type { Fact } from '../device/action-spec.ts';
import type { BoundDevice } from '../device/adapter.ts';
import type { Playbook, Scope, Step, Template } from '../playbook/model.ts';
import type { PlanStepLine } from '../records/plans/model.ts';
import { namingLines } from '../records/plans/work.ts';
import { differencesOf, factOf, isArrivalFact } from './steps/gated-steps.ts';
import { templateReferences } from './steps/preview-arguments.ts';
import { deletesOnlyTemporaryObjects, deletesSource } from './steps/routes.ts';

/** Describes a step for the plan. */
export function stepLine(
  step: Step,
  devices: ReadonlyMap<string, BoundDevice>,
  playbook: Pick<Playbook, 'prepare' | 'each' | 'afterEach'>,
  inputs: Scope['inputs'] = {},
): PlanStepLine {
  const object = destroyedObjects(step);
  const establishes = factOf(step, playbook);
  const work = workOf(step, playbook);
  const differs = isArrivalFact(establishes) ? differencesOf(step, { inputs, steps: {} }) : [];
  return {
    id: step.id,
    do: `${step.target}.${step.action}`,
    summary: step.name ?? step.spec.summary,
    // Steps without a device are built into keyferry.
    device: devices.get(step.target)?.settings.name ?? 'keyferry',
    effect: step.spec.effect,
    pointOfNoReturn: step.spec.pointOfNoReturn === true,
    establishes,
    ...(differs.length === 0 ? {} : { differs }),
    ...(work === undefined ? {} : { work }),
    ...(object === null ? {} : { object }),
    ...(step.spec.effect === 'destroy' ? { deletes: deletedKind(step, playbook) } : {}),
    ...(step.spec.isForPeople === true ? { isForPeople: true } : {}),
    ...(step.approval === null ? {} : { quorum: step.approval.quorum }),
  };
}

const WORKS: Readonly<Partial<Record<Fact, PlanStepLine['work']>>> = {
  successor: 'replace',
  certificate: 'certify',
  'encryption-off': 'retire',
  'decryption-off': 'retire',
  unused: 'retire',
  result: 'reencrypt',
  'result-in-place': 'commit',
  packed: 'pack',
  'object-packed': 'pack',
  trial: 'try',
  receipt: 'confirm',
  'service-material': 'rotate',
};

/**
 * The work is `destroy` only if all steps read or delete. A run that first moves the item and then deletes it counts as
 * a move.
 */
function workOf(step: Step, playbook: Pick<Playbook, 'prepare' | 'each' | 'afterEach'>): PlanStepLine['work'] {
  const { each } = playbook;
  const { establishes } = step.spec;
  const work = establishes && WORKS[establishes];
  // A run that brings keys to a device also confirms them.
  const isArriving = each.some((other) => isArrivalFact(factOf(other, playbook)));
  if (work !== undefined && !(work === 'confirm' && isArriving)) return work;
  const isOnlyDeleting = each.every(({ spec }) => spec.effect === 'read' || spec.effect === 'destroy');
  return isOnlyDeleting && deletesSource(step) ? 'destroy' : undefined;
}

function deletedKind(step: Step, playbook: Pick<Playbook, 'prepare' | 'each'>): PlanStepLine['deletes'] {
  if (deletesSource(step)) return 'source';
  return deletesOnlyTemporaryObjects(step, playbook) ? 'temporary' : 'other';
}

/**
 * Names the object that a destroying step deletes, so that the reader can tell a source key from the run's own wrapping
 * key. Returns null if the arguments name no object.
 */
function destroyedObjects(step: Step): string | null {
  if (step.spec.effect !== 'destroy') return null;
  const names = Object.values(step.with).flatMap((template) => nameOf(template));
  return names.length === 0 ? null : [...new Set(names)].join(', ');
}

const nameOf = (template: Template): string[] =>
  templateReferences(template).flatMap((reference) => {
    if (reference.kind === 'step') return [`${reference.output.replaceAll('_', ' ')} of step ${reference.step}`];
    if (reference.kind === 'key') return ['the source key itself'];
    return reference.kind === 'item' ? ['the file itself'] : [];
  });

/** Marks the work that names the plan, if some items take a way without it. */
export function withPartialWork(
  each: readonly PlanStepLine[],
  ways: readonly (readonly string[])[],
): readonly PlanStepLine[] {
  const naming = namingLines({ each });
  if (ways.every((way) => naming.some(({ id }) => way.includes(id)))) return each;
  return each.map((line) => (naming.includes(line) ? { ...line, isPartial: true } : line));
}
