/**
 * Pauses the objects of a step for a rollback, and takes that back. The adapter names both calls beside the deletion
 * of each object.
 */

import type { Outputs } from '../../device/adapter.ts';
import type { Step } from '../../playbook/model.ts';
import type { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Journal } from '../../records/journal/journal.ts';
import { type DeletingRun, deleteObject } from './delete-object.ts';

/** Returns null if all calls have succeeded, or else the first error. */
export async function callPause(
  run: DeletingRun & { readonly salt: Uint8Array },
  what: 'pause' | 'resume',
  { step, outputs }: { readonly step: Step; readonly outputs: Outputs },
  item: number | null,
): Promise<KeyferryError | null> {
  for (const { argument, output, [what]: call } of step.spec.undo ?? []) {
    if (call === undefined || outputs[output] === undefined) continue;
    // The readers of the journal take a name with a dot for the deletion of an output.
    const name = { scope: 'undo', item, step: `${what} ${step.id} ${output}` } as const;
    const request = { action: call.action, args: { ...call.with, [argument]: outputs[output] }, salt: run.salt };
    const failure = await deleteObject(run, name, step.target, request);
    if (failure !== null) return failure;
  }
  return null;
}

/** True if the run has resumed an object that it has not created. That object still belongs to an earlier run. */
export function hasOnlyResumed(journal: Pick<Journal, 'entries'>, item: number): boolean {
  const intents = [...journal.entries({ kinds: ['intent'], scopes: ['each', 'undo'], item })];
  const calls = intents.flatMap(({ entry }) => (entry.kind === 'intent' ? entry.call.step : []));
  return calls.map((name) => name.split(' ')).some(([what, step = '']) => what === 'resume' && !calls.includes(step));
}
