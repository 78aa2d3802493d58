/** Says what a step of a playbook does, for `help` and `graph`. */

import { factOf } from '../../plan/steps/gated-steps.ts';
import type { Playbook, Step } from '../../playbook/model.ts';
import { capitalised } from '../../primitives/encoding/wording.ts';

/** The conditions come first, because a drawing may cut the end of the text. */
export function stepInWords(step: Step, playbook: Playbook): string {
  // The summary of the action would make a harmless move look as if it destroyed the source keys.
  const isCleanUp = step.spec.establishes === 'destroyed' && factOf(step, playbook) === null;
  const summary = step.name ?? (isCleanUp ? 'delete an auxiliary key, such as a wrapping key' : step.spec.summary);
  const quorum = step.approval === null ? '' : `Needs a quorum of ${step.approval.quorum}. `;
  return `${quorum}${step.when === null ? '' : 'Conditional: '}${capitalised(summary)}.`;
}
