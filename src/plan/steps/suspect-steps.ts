/** Follows the keys through the steps of a valid playbook, and warns of likely mistakes. It needs no device. */

import { setsAttribute } from '../../device/action-spec.ts';
import { BUILT_IN_ROLES, COMPARISON } from '../../device/built-in/built-ins.ts';
import type { Expression, Playbook, Step } from '../../playbook/model.ts';
import type { Problems } from '../../primitives/errors/problems.ts';
import { changeIn, restrictsExport } from '../../primitives/keys/attribute-change.ts';
import { confirmationAdvice, isSourceKey, uncomparedArrival } from './comparisons.ts';
import { contradictionsIn, problemOf } from './contradictions.ts';
import { whyTooEarly } from './early-locks.ts';
import { createsTransportKey, isOutputOf, keyRemovals, producerIn } from './own-keys.ts';

/** A device uses the keys in these arguments. Others, such as `like`, only describe a key of another device. */
const USED_KEYS = ['key', 'wrapping-key', 'unwrapping-key', 'object', 'attester'];

export function warnOfSteps(playbook: Playbook, warnings: Problems): void {
  const steps = [...playbook.prepare, ...playbook.each, ...playbook.afterEach, ...playbook.finally];
  for (const step of steps) {
    warnOfForeignKeys(step, steps, playbook, warnings);
    warnOfSelfComparison(step, warnings);
    warnOfEarlyLock(step, playbook, warnings);
    if (createsTransportKey(step, playbook)) warnOfKeptKeys(step, steps, warnings);
  }
  const arrival = uncomparedArrival(playbook, { inputs: {}, steps: {} });
  if (arrival !== undefined)
    warnings.add(
      arrival.place,
      'no step compares this copy with its source key',
      confirmationAdvice(playbook) ??
        `add ${COMPARISON}, with "\${{ key }}" as source and the key of this step as target`,
    );
  for (const contradiction of contradictionsIn(playbook)) {
    const problem = problemOf(contradiction, playbook, { inputs: {}, steps: {} });
    if (problem !== null) warnings.add(contradiction.step.place, problem);
  }
}

function expressionOf(step: Step, argument: string): Expression | undefined {
  const template = step.with[argument];
  return template?.kind === 'expression' && template.expression.type === 'key' ? template.expression : undefined;
}

function warnOfForeignKeys(step: Step, steps: readonly Step[], { over }: Playbook, warnings: Problems): void {
  // A replica is created from a key in another region.
  if (BUILT_IN_ROLES.includes(step.target) || step.action === 'replicate-key') return;
  for (const argument of USED_KEYS) {
    const expression = expressionOf(step, argument);
    if (expression === undefined) continue;
    const producer = steps.find((each) => isOutputOf(step.with[argument], each));
    const holder = producer?.target ?? (over?.kind === 'keys' ? over.from : step.target);
    // Two roles can be two users of one device.
    const isShared = steps.some(
      (each) => each.action === 'share-key' && expressionOf(each, 'key')?.source === expression.source,
    );
    if (holder === step.target || isShared) continue;
    warnings.add(
      expression.place,
      `${expression.source} is on ${holder}, but this step runs on ${step.target}`,
      `use a key of ${step.target}, or run the step on ${holder}`,
    );
  }
}

function warnOfSelfComparison(step: Step, warnings: Problems): void {
  const { role } = step.spec;
  if (role?.kind !== 'compare') return;
  const target = expressionOf(step, role.target);
  if (target !== undefined && target.source === expressionOf(step, role.source)?.source)
    warnings.add(target.place, 'this step compares a key with itself, which proves nothing');
}

/** Only a device can say whether a wrapping key that it already has is trusted. */
function warnOfEarlyLock(lock: Step, playbook: Playbook, warnings: Problems): void {
  if (!setsAttribute(lock.spec) || !isSourceKey(lock.with.key, playbook)) return;
  const [name, value] = [lock.with.name, lock.with.value].map((each) => each?.kind === 'literal' && each.value);
  const change = lock.with.value?.kind === 'literal' ? changeIn({ name, value }) : null;
  if (change === null || !restrictsExport(change)) return;
  const steps = [...playbook.each, ...playbook.afterEach];
  const hasOwnWrappingKey = steps.some(
    (step) => producerIn(step.with['wrapping-key'], playbook)?.step.spec.effect === 'create',
  );
  if (change.name !== 'extractable' && !hasOwnWrappingKey) return;
  const isDone = (step: Step): boolean => steps.indexOf(step) < steps.indexOf(lock);
  const reason = whyTooEarly(change, playbook, { steps, isDone });
  if (reason !== null) warnings.add(lock.place, `step ${lock.id} (${lock.target}.${lock.action}) ${reason}`);
}

function warnOfKeptKeys(creator: Step, steps: readonly Step[], warnings: Problems): void {
  const deletions = steps.filter(({ spec }) => spec.effect === 'destroy');
  for (const { action, output } of keyRemovals(creator)) {
    if (deletions.some((step) => Object.values(step.with).some((each) => isOutputOf(each, creator, output)))) continue;
    warnings.add(
      creator.place,
      `no step deletes the wrapping key steps.${creator.id}.${output}, so it stays on ${creator.target}`,
      `add ${creator.target}.${action} to ${creator.block === 'each' ? 'after-each' : 'finally'}`,
    );
  }
}
