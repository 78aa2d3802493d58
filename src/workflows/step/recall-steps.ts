/** Restores the outputs of the steps that a run has taken earlier. */

import { previewArguments } from '../../plan/steps/preview-arguments.ts';
import type { Step } from '../../playbook/model.ts';
import { Suspension } from '../calls/suspension.ts';
import { type ReconcilingRun, reconcileCall } from './reconcile-call.ts';
import type { SequenceContext } from './sequence-context.ts';

/**
 * Adds to the context what the journal and the devices know about these steps. It starts no new step, because that step
 * may be the one that cannot succeed. Returns null if all calls are reconciled, or else the reason why a call cannot be
 * reconciled.
 */
export async function recallSteps(
  run: ReconcilingRun,
  steps: readonly Step[],
  context: SequenceContext,
): Promise<string | null> {
  for (const step of steps) {
    const unclear = await recallStep(run, step, context);
    if (unclear !== null) return unclear;
  }
  return null;
}

/** Like `recallSteps`, for one step. */
export async function recallStep(run: ReconcilingRun, step: Step, context: SequenceContext): Promise<string | null> {
  const earlierCall = context.earlierCalls.get(step.id);
  if (earlierCall === undefined) return null;
  if (earlierCall.state === 'applied') {
    context.recallStep(step, earlierCall.outputs);
    return null;
  }
  // The operator who cancels a run may not have the secret inputs. The device can be asked without them.
  context.inheritCall(earlierCall, previewArguments(step, context.values));
  try {
    const event = await reconcileCall(run, step, context);
    return event === 'reconciled.ambiguous' ? (context.reason ?? 'not known') : null;
  } catch (error) {
    // The result of the call differs from the request. The object exists, so it can be deleted like any other.
    if (step.id in context.steps) return null;
    // The call stays open, because a person may still make the change.
    if (error instanceof Suspension && error.event !== 'stopped' && context.openCall !== null)
      return `the run no longer needs this, but it can still happen: ${context.reason}`;
    throw error;
  }
}
