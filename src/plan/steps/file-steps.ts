/**
 * Says which steps still run for an item whose work a condition leaves out: those that write a file, and the readings
 * that they need. No step may change, share or delete such an item. Plans and runs both ask this file.
 */
import type { Playbook, Step } from '../../playbook/model.ts';
import { namedSteps } from './preview-arguments.ts';

export const writesFile = ({ spec }: Step): boolean => spec.leaves !== undefined || spec.name === 'write-public-key';

/**
 * Returns the steps in their order. A reading that no file needs is not among them, because it could only make the
 * item fail. A check counts as needed by the files that later steps write.
 */
export function fileStepsOf(
  { each, afterEach }: Pick<Playbook, 'each' | 'afterEach'>,
  isLeftOut: (step: Step) => boolean,
): readonly Step[] {
  const all = [...each, ...afterEach];
  if (!all.some(writesFile)) return [];
  const impossible = new Set<string>();
  for (const step of all) {
    const isHarmless = step.spec.effect === 'read' || writesFile(step);
    if (!isHarmless || namedSteps(step).some((id) => impossible.has(id)) || isLeftOut(step)) impossible.add(step.id);
  }
  const needed = new Set<string>();
  for (const step of all.toReversed()) {
    const isGuard = step.spec.role?.kind === 'check' && needed.size > 0;
    if (impossible.has(step.id) || !(writesFile(step) || isGuard || needed.has(step.id))) continue;
    for (const id of [step.id, ...namedSteps(step)]) needed.add(id);
  }
  return all.filter(({ id }) => needed.has(id));
}
