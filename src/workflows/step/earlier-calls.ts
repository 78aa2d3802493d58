/** Reads from the journal what earlier processes did for an item or a block. A resumed run goes on from there. */

import { arrivalOf, setsAttribute } from '../../device/action-spec.ts';
import type { Expectation, Outputs } from '../../device/adapter.ts';
import type { Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { CANARY_ITEM, type CallId, type EntryScope } from '../../records/journal/entry.ts';
import type { LeftoverList } from '../calls/leftovers.ts';
import { withRetry } from '../calls/retry.ts';
import type { RunBasis } from '../calls/run-basis.ts';

export type HistoryRun = Pick<
  RunBasis,
  'journal' | 'targets' | 'salt' | 'generation' | 'isResumed' | 'isShared' | 'clock'
> & { readonly leftovers: LeftoverList };

/** A call that the journal lists: completed (`applied`), or begun without an answer (`open`). */
export type EarlierCall =
  | { readonly state: 'applied'; readonly outputs: Outputs; readonly violation: KeyferryError | null }
  | {
      readonly state: 'open';
      readonly call: CallId;
      readonly expectation: Expectation | null;
      /** When the journal last mentioned the call, in milliseconds since the epoch. */
      readonly at: number;
      readonly isAfterSuccess?: true | undefined;
    };

interface CallQuery {
  readonly scopes: readonly EntryScope[];
  readonly item: number | null;
  /** The steps of these scopes. */
  readonly steps: readonly Step[];
  /** Only entries with a higher number count. Default: all entries. */
  readonly afterSeq?: number;
}

/**
 * Reads from the journal what earlier processes did: for each step a completed call with its outputs, or an open call
 * without an answer. If the result of a step was undone, the step counts as not run.
 */
export async function readEarlierCalls(run: HistoryRun, query: CallQuery): Promise<Map<string, EarlierCall>> {
  const calls = new Map<string, EarlierCall>();
  // If several machines work on the run, another one may have begun this item.
  if (!run.isResumed && !run.isShared) return calls;
  const undoCalls = new Map<string, EarlierCall>();
  const earlierGenerations = new Map<string, EarlierCall>();
  const { item, afterSeq = -1 } = query;
  const scopes: readonly EntryScope[] = [...query.scopes, 'undo'];
  const retrySeq = startOfGeneration(run);
  for (const { entry, at, seq } of run.journal.entries({
    kinds: ['intent', 'outcome'],
    scopes,
    item: item ?? undefined,
  })) {
    if (entry.kind !== 'intent' && entry.kind !== 'outcome') continue;
    const { call } = entry;
    if (call.item !== item || seq <= afterSeq) continue;
    // A retry that finds the object of an earlier call records the outcome under the name of that call.
    const isEarlier = call.generation !== run.generation && seq < retrySeq;
    if (isEarlier && call.scope === 'undo') continue;
    const callsOfKind = isEarlier ? earlierGenerations : call.scope === 'undo' ? undoCalls : calls;
    if (!isEarlier) earlierGenerations.delete(call.step);
    if (entry.kind === 'intent') {
      callsOfKind.set(call.step, { state: 'open', call, expectation: entry.expectation, at });
      if (call.scope === 'undo' || isEarlier) continue;
      // The step runs again and creates a new object. Earlier undo calls concern the old object.
      for (const name of undoCalls.keys()) if (name.startsWith(`${call.step}.`)) undoCalls.delete(name);
    } else if (entry.result === 'applied') {
      const violation = entry.error === null ? null : KeyferryError.fromRecord(entry.error);
      callsOfKind.set(call.step, { state: 'applied', outputs: entry.outputs ?? {}, violation });
    } else if (entry.settled) {
      callsOfKind.delete(call.step);
    } else {
      const openCall = callsOfKind.get(call.step);
      if (openCall?.state === 'open')
        callsOfKind.set(call.step, {
          ...openCall,
          at,
          isAfterSuccess: openCall.isAfterSuccess ?? entry.error?.isAfterSuccess,
        });
    }
  }
  for (const [id, earlier] of earlierGenerations) if (isInherited(earlier, query)) calls.set(id, earlier);
  // A key pair has two undo calls, and both need the outputs of its step.
  const undone: string[] = [];
  for (const [name, undo] of undoCalls) {
    const [id = '', output = ''] = name.split('.');
    const step = query.steps.find((each) => each.id === id);
    const isUndone =
      undo.state === 'applied' || (await reconcileUndo(run, undo.call, { step, output, of: calls.get(id) }));
    if (isUndone) undone.push(id);
  }
  for (const id of undone) calls.delete(id);
  return calls;
}

/** Returns the number of the entry with which the current retry began, or infinity if there has been no retry. */
function startOfGeneration({ journal, generation }: HistoryRun): number {
  if (generation > 1)
    for (const { entry, seq } of journal.entries({ kinds: ['reset'] }))
      if (entry.kind === 'reset' && entry.generation === generation) return seq;
  return Number.POSITIVE_INFINITY;
}

/**
 * True if a retry first asks the device what this call of an earlier generation did. A call that has reported success
 * is never made again. A call that may have brought the key of an item decides whether that key belongs to this run.
 */
function isInherited(earlier: EarlierCall, { steps }: CallQuery): boolean {
  if (earlier.state !== 'open') return false;
  const { scope, item, step } = earlier.call;
  const bringsKey = steps.some(({ id, spec }) => id === step && spec.effect === 'create' && arrivalOf(spec) !== null);
  return earlier.isAfterSuccess === true || (bringsKey && scope === 'each' && item !== CANARY_ITEM);
}

/** Asks the device whether an undo call without an answer has deleted the object. */
export async function reconcileUndo(
  run: HistoryRun,
  call: CallId,
  { step, output, of }: { readonly step?: Step; readonly output: string; readonly of?: EarlierCall },
): Promise<boolean> {
  if (step !== undefined && setsAttribute(step.spec)) {
    // The step runs again, which is right whether or not its attribute was restored.
    run.journal.note({ kind: 'outcome', call, result: 'unknown', settled: true, outputs: null, error: null });
    return true;
  }
  if (of?.state === 'open') {
    // The process ended while it deleted what an unanswered call had left. That call is reconciled again, and the rest
    // is deleted then.
    run.journal.note({ kind: 'outcome', call, result: 'unknown', settled: true, outputs: null, error: null });
    return false;
  }
  const undo = step?.spec.undo?.find((each) => each.output === output);
  const value = of?.state === 'applied' ? of.outputs[output] : undefined;
  const device = step === undefined ? undefined : run.targets.get(step.target)?.device;
  if (step === undefined || device === undefined || undo === undefined || value === undefined) return false;
  const request = { action: undo.action, args: { ...undo.with, [undo.argument]: value }, salt: run.salt };
  const answer = await withRetry(run.clock, () => device.reconcile(request, null));
  if (answer.state === 'done') run.leftovers.noteRemains(step.target, answer.outputs);
  const { state } = answer;
  const result = state === 'done' ? 'applied' : state === 'absent' ? 'not-applied' : 'unknown';
  run.journal.note({ kind: 'outcome', call, result, settled: true, outputs: null, error: null });
  return state === 'done';
}
