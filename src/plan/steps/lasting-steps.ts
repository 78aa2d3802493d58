/**
 * Says which effects of a run its rollback will leave as they are, so that the plan can announce them.
 * test/playbooks/every-action.long.test.ts holds this forecast against real rollbacks.
 */
import { isUndoable, setsAttribute } from '../../device/action-spec.ts';
import type { Playbook, Step } from '../../playbook/model.ts';
import { restrictsExport } from '../../primitives/keys/attribute-change.ts';
import type { PreviewedCall } from '../forecast/predict-call.ts';
import { isSourceKey } from './comparisons.ts';
import { deletesSource } from './routes.ts';

/** True for a step after which everything that the run has created for its item is in use. */
export const isFinalChange = ({ spec }: Step): boolean => spec.effect === 'change' && spec.pointOfNoReturn === true;

const losesSource = ({ step, planned }: PreviewedCall, playbook: Playbook): boolean =>
  deletesSource(step) ||
  (planned?.change && planned.whyFinal && restrictsExport(planned.change) && isSourceKey(step.with.key, playbook)) ===
    true;

/** `calls` are those for the same item, or none for a step that runs once. */
export function outlastsRollback(step: Step, calls: readonly PreviewedCall[], playbook: Playbook): boolean {
  const { spec } = step;
  const steps = calls.map((call) => call.step);
  if (setsAttribute(spec) || spec.isRewritten === true) return false;
  if (steps.length === 0 || !isUndoable(spec) || spec.undo === undefined) return true;
  const has = (...facts: readonly string[]): boolean =>
    steps.some((each) => facts.includes(each.spec.establishes ?? ''));
  // A successor has no other copy, and the file from which a key came may no longer exist.
  if (has('successor') || steps.some(isFinalChange)) return true;
  if (playbook.over?.kind === 'files') return !has('result', 'result-in-place');
  if (calls.some((call) => losesSource(call, playbook))) return true;
  // A new answer about a key replaces its earlier receipt, which no rollback brings back.
  return spec.establishes === 'receipt' && !has('copy');
}
