/** Keeps the results of steps, in the journal and for later steps. */

import type { ActionSpec } from '../../device/action-spec.ts';
import type { ActionResult, Outputs, Violation } from '../../device/adapter.ts';
import { adoptOutputs } from '../../plan/selection/sources.ts';
import { provesCopy } from '../../plan/steps/comparisons.ts';
import type { Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isKeyRef, type KeyRef } from '../../primitives/keys/key-record.ts';
import type { CallId } from '../../records/journal/entry.ts';
import type { LeftoverList } from '../calls/leftovers.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { suspensionOf } from '../calls/suspension.ts';
import type { SequenceEvent } from './sequence.machine.ts';
import type { SequenceContext } from './sequence-context.ts';

export function keepResult(
  run: Pick<RunBasis, 'journal' | 'playbook'> & { readonly leftovers: LeftoverList },
  step: Step,
  context: SequenceContext,
  call: CallId,
  { outputs, violations }: Pick<ActionResult, 'outputs' | 'violations'>,
): Extract<SequenceEvent, 'step.done' | 'step.failed'> {
  const ownOutputs = adoptOutputs(outputs, step.target);
  run.leftovers.noteRemains(step.target, outputs);
  noteApplied(run, step, call, ownOutputs, violations);
  return recordResult(run, step, context, ownOutputs, violations);
}

export function noteApplied(
  run: Pick<RunBasis, 'journal'>,
  step: Step,
  call: CallId,
  outputs: Outputs,
  violations: readonly Violation[],
): void {
  const error = violations.length === 0 ? null : violationError(step, violations, 'applied').toRecord();
  const stored = durableOutputs(step.spec, outputs);
  run.journal.note({ kind: 'outcome', call, result: 'applied', settled: true, outputs: stored, error });
}

/**
 * Returns the outputs that the journal stores: those with the lifetime `permanent` or `perishable`. All others, such as
 * wrapped keys, are never written to disk. After a crash, the steps that returned them run again.
 */
function durableOutputs(spec: ActionSpec, outputs: Outputs): Outputs {
  const durable: Record<string, unknown> = {};
  for (const name in spec.outputs) {
    const lifetime = spec.outputs[name]?.lifetime;
    if ((lifetime !== 'permanent' && lifetime !== 'perishable') || outputs[name] === undefined) continue;
    const value = outputs[name];
    durable[name] = isKeyRef(value) ? durableKey(value) : value;
  }
  return durable;
}

function durableKey({ device, locator, earlierMaterial }: KeyRef): KeyRef {
  return { kind: 'key', device, locator, ...(earlierMaterial === undefined ? {} : { earlierMaterial }) };
}

/**
 * Keeps the outputs of a step. If the result differs from the request, the key fails. For a wrapping key, the whole run
 * fails. `isOwn` is false for an object that existed before this run, which is never deleted.
 */
export function recordResult(
  { playbook }: Pick<RunBasis, 'playbook'>,
  step: Step,
  context: SequenceContext,
  outputs: Outputs,
  violations: readonly (Violation | KeyferryError)[],
  isOwn = true,
): Extract<SequenceEvent, 'step.done' | 'step.failed'> {
  context.completeStep(step, outputs, isOwn);
  const [first] = violations;
  if (first === undefined) {
    if (step.spec.role?.kind === 'import' && provesCopy(step, playbook)) {
      context.recordVerification({
        method: String(outputs[step.spec.role.method]),
        strength: 'strong',
        result: 'same',
      });
    }
    if (step.spec.role?.kind === 'prove' && provesCopy(step, playbook)) recordProof(step.spec.role, outputs, context);
    return 'step.done';
  }
  const error =
    first instanceof KeyferryError ? first : violationError(step, violations as readonly Violation[], 'applied');
  if (error.scope === 'run') throw suspensionOf(error);
  context.fail(error);
  return 'step.failed';
}

/**
 * Stores the result of a `prove` step as the item's verification. Only a strong proof replaces an existing
 * verification.
 */
function recordProof(
  role: { readonly method: string; readonly strength: string },
  outputs: Outputs,
  context: SequenceContext,
): void {
  const strength = (['strong', 'weak'] as const).find((known) => known === outputs[role.strength]) ?? 'none';
  if (strength !== 'strong' && context.verification !== null) return;
  const result = strength === 'none' ? 'not-compared' : 'same';
  context.recordVerification({ method: String(outputs[role.method]), strength, result });
  if (isKeyRef(outputs.key)) context.addFingerprint(outputs.key);
}

/** Combines several violations into one error. It has the code of the most serious violation. */
export function violationError(
  step: Step,
  violations: readonly Violation[],
  outcome: 'applied' | 'not-applied',
): KeyferryError {
  const worst = violations.find((violation) => violation.code !== 'attribute-mismatch') ?? violations[0];
  if (worst === undefined) throw new Error('no violation');
  const message = violations.map((violation) => violation.message).join('; ');
  return new KeyferryError(worst.code, `${step.target} ${step.action}: ${message}`, {
    device: step.target,
    operation: step.action,
    outcome,
  });
}
