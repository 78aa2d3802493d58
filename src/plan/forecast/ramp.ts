/**
 * The ramp of a playbook lets a run begin with small batches, so that a fault harms few keys. This file has the sizes
 * of the batches, and src/workflows/run/mover.ts follows them.
 */
import type { Policy } from '../../playbook/model.ts';

/** Number of items in a batch of the ramp. Infinity: all that are left. */
export function batchSize(stage: Policy['ramp'][number] | undefined, total: number): number {
  if (stage === undefined) return Number.POSITIVE_INFINITY;
  if ('count' in stage) return stage.count;
  return stage.share >= 1 ? Number.POSITIVE_INFINITY : Math.max(1, Math.ceil(stage.share * total));
}

export function batchesOf({ ramp }: Policy, total: number): number {
  let batches = 0;
  for (let left = total; left > 0; batches += 1) left -= batchSize(ramp[batches] ?? ramp.at(-1), total);
  return batches;
}
