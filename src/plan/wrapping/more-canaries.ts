/** Chooses the canaries that a run sends after the one of its playbook: one for each other kind of key that moves. */

import { type CanaryKind, canaryKindOf, canaryName, canaryStep, ownCanaryName } from '../../playbook/canary-kinds.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { previewArguments } from '../steps/preview-arguments.ts';
import { type PreviewContext, previewCalls } from '../steps/step-preview.ts';

/** Leaves out the kinds that the source cannot generate. */
export async function moreCanaries(items: readonly PlanItem[], context: PreviewContext): Promise<CanaryKind[]> {
  const { playbook, planScope } = context;
  if (playbook.canary === null) return [];
  const kinds = new Map<string, CanaryKind>();
  for (const { action, source } of items) {
    const kind = action === 'move' && source.kind === 'key' ? canaryKindOf(source.record) : null;
    if (kind !== null && !kinds.has(canaryName(kind))) kinds.set(canaryName(kind), kind);
  }
  kinds.delete(ownCanaryName(playbook, planScope.inputs) ?? '');
  const possible: CanaryKind[] = [];
  for (const kind of kinds.values()) {
    const step = canaryStep(playbook, kind);
    if (step === null) continue;
    const [findings = []] = await previewCalls(step, [previewArguments(step, planScope)], [], context);
    if (!findings.some(({ level }) => level === 'block')) possible.push(kind);
  }
  return possible;
}
