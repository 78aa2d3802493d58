/** Deletes an object outside the steps of a playbook, with the same care as any other change of a device. */

import type { ActionCall, Reconciliation } from '../../device/adapter.ts';
import { type CallOutcome, KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { CallId } from '../../records/journal/entry.ts';
import type { LeftoverList } from './leftovers.ts';
import { BACKOFF, backoffMs, TRANSIENT_ATTEMPTS, withRetry } from './retry.ts';
import type { RunBasis } from './run-basis.ts';
import { boundDevice, requireDevices, requireDevicesAfter } from './run-devices.ts';
import { suspensionOf } from './suspension.ts';

export interface DeletingRun extends Pick<RunBasis, 'journal' | 'devices' | 'targets' | 'generation' | 'clock'> {
  readonly leftovers: LeftoverList;
  inTime(call: ActionCall): ActionCall;
}

/**
 * Deletes one object and records the call in the journal. If the answer is lost, asks the device whether the object
 * still exists, and repeats the call only in that case. Returns null if the object is deleted, or else the error.
 */
export async function deleteObject(
  run: DeletingRun,
  name: Pick<CallId, 'scope' | 'item' | 'step'>,
  role: string,
  request: ActionCall,
): Promise<KeyferryError | null> {
  const { journal, generation, clock } = run;
  const { device } = boundDevice(run.targets, role);
  for (let attempt = 1; ; attempt += 1) {
    const call: CallId = { generation, ...name, attempt };
    const outcome = (result: CallOutcome, settled: boolean, error: KeyferryError | null): void =>
      journal.note({ kind: 'outcome', call, result, settled, outputs: null, error: error?.toRecord() ?? null });
    await journal.append({ kind: 'intent', call, action: request.action, device: role, expectation: null });
    try {
      run.leftovers.noteRemains(role, (await device.perform(run.inTime(request))).outputs);
      outcome('applied', true, null);
      return null;
    } catch (error) {
      if (!(error instanceof KeyferryError)) throw error;
      if (error.scope !== 'transient' || attempt >= TRANSIENT_ATTEMPTS) await requireDevicesAfter(error, run);
      // The goal of undo is that the object does not exist, so `key-not-found` counts as success.
      const isGone = error.code === 'key-not-found';
      const isUnknown = !isGone && error.outcome === 'unknown';
      outcome(isGone ? 'applied' : error.outcome, !isUnknown, isGone ? null : error);
      if (isGone) return null;
      if (error.scope === 'run') throw suspensionOf(error);
      if (isUnknown) {
        const state = await reconcileDeletion(run, role, request);
        if (state === null) return error;
        outcome(state === 'done' ? 'applied' : state === 'absent' ? 'not-applied' : 'unknown', true, error);
        if (state === 'done') return null;
        if (state === 'ambiguous') return error;
      } else if (error.scope !== 'transient') return error;
      if (attempt >= TRANSIENT_ATTEMPTS) return error;
      await clock.sleep(backoffMs(BACKOFF, attempt, clock.random()));
    }
  }
}

/** Asks the device whether the object was deleted. Returns null if the device cannot answer. */
async function reconcileDeletion(
  run: DeletingRun,
  role: string,
  request: ActionCall,
): Promise<Reconciliation['state'] | null> {
  const { device } = boundDevice(run.targets, role);
  try {
    const answer = await withRetry(run.clock, () => device.reconcile(request, null));
    if (answer.state !== 'done') return answer.state;
    await requireDevices(run);
    run.leftovers.noteRemains(role, answer.outputs);
    return answer.state;
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    await requireDevicesAfter(error, run);
    if (error.scope === 'run') throw suspensionOf(error);
    return null;
  }
}
