/** Asks the device what a call did whose answer was lost: in a timeout, with a session, or with an earlier process. */

import type { ActionResult, Reconciliation } from '../../device/adapter.ts';
import { adoptOutputs } from '../../plan/selection/sources.ts';
import { isKept } from '../../plan/steps/routes.ts';
import type { Step } from '../../playbook/model.ts';
import { beforeDoubt } from '../../primitives/errors/doubt.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { shownName } from '../../primitives/keys/key-record.ts';
import type { CallId } from '../../records/journal/entry.ts';
import type { ItemWaits } from '../calls/item-waits.ts';
import { attemptsOf, withRetry } from '../calls/retry.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { boundDevice, requireDevices, requireDevicesAfter } from '../calls/run-devices.ts';
import type { StopSwitch } from '../calls/stop-switch.ts';
import { Suspension, suspensionOf } from '../calls/suspension.ts';
import { endsInTime } from '../calls/timeout.ts';
import { type ChangingRun, type Creation, requestFor, sourceFingerprint, withChallengedResult } from './device-call.ts';
import type { SequenceEvent } from './sequence.machine.ts';
import type { OpenCall, SequenceContext } from './sequence-context.ts';
import { keepResult, noteApplied, recordResult } from './step-result.ts';
import { type UndoRun, undoStep } from './undo.ts';

export type ReconcilingRun = ChangingRun &
  UndoRun &
  Pick<RunBasis, 'observer'> & {
    readonly stop: StopSwitch;
    readonly waits: Pick<ItemWaits, 'wait'>;
    readonly ownObjects: { noteLostCall(role: string, hasUnnamed: boolean): void };
    /** Calls without an answer whose object the device did not show in time, so that they were repeated. */
    readonly unseenCreations: Omit<Creation, 'outputs'>[];
  };

/** Asks the device whether `context.openCall` had its effect. This process or an earlier one made that call. */
export async function reconcileCall(run: ReconcilingRun, step: Step, context: SequenceContext): Promise<SequenceEvent> {
  const { openCall } = context;
  if (openCall === null) throw new Error('there is no call to reconcile');
  const { call } = openCall;
  // A call of an earlier process is no longer running, because it ended together with that process.
  const isFromEarlierProcess = openCall.end === null;
  if (openCall.end !== null && !(await endsInTime(openCall.end))) {
    context.explain(
      `${step.target} ${step.action}: the device has not answered, so keyferry does nothing more with this key`,
    );
    return 'reconciled.ambiguous';
  }
  try {
    const answer = await askDevice(run, step, context, openCall);
    // A device that cannot be reached may also report that an object does not exist. Only an object that the call has
    // created proves that the device works. In all other cases, the devices are checked.
    if (answer.state !== 'done' || step.spec.effect !== 'create') await requireDevices(run);
    context.closeCall();
    if (answer.state === 'done') {
      // The object depends on a value that was lost with the earlier process, such as an import token, so it is useless
      // now.
      if (isFromEarlierProcess && context.isFromOldValues(step)) {
        const outputs = adoptOutputs(answer.outputs, step.target);
        noteApplied(run, step, call, outputs, []);
        await undoStep(run, { step, outputs }, context.item);
        context.scheduleRetry(step, null);
        return 'reconciled.absent';
      }
      const event =
        isFromEarlierProcess && isContested(run, step, context, openCall)
          ? keepContested(run, step, context, call, answer)
          : keepResult(run, step, context, call, answer);
      return event === 'step.done' ? 'reconciled.done' : 'step.failed';
    }
    // The call stays open in the journal, so that a resume or a retry searches again.
    if (openCall.isAfterSuccess && answer.state !== 'unfinished') {
      const { name } = boundDevice(run.targets, step.target).settings;
      const why = answer.state === 'ambiguous' ? answer.reason : 'keyferry cannot find the new object';
      context.explain(
        `${step.target} ${step.action} has reported success, but ${why}. A copy may exist on ${name}, possibly under another name, ` +
          'so this run never repeats the call. Look for it on the device and delete it, then start a new run',
      );
      return 'reconciled.ambiguous';
    }
    const unclear =
      answer.state === 'ambiguous' ? answer.reason : await deleteIncompleteObjects(run, answer, step, context.item);
    const result = unclear === null ? 'not-applied' : 'unknown';
    const error = context.failure?.toRecord() ?? null;
    run.journal.note({ kind: 'outcome', call, result, settled: true, outputs: null, error });
    if (unclear !== null) {
      context.explain(`${step.target} ${step.action}: ${unclear}`);
      return 'reconciled.ambiguous';
    }
    if (answer.state === 'absent' && answer.appearsWithinMs !== undefined) {
      const request = requestFor(run, step, context, openCall);
      run.unseenCreations.push({ step, item: context.item, request, source: null });
    }
    // A crash is not the device's fault, so it does not count as an attempt.
    if (!isFromEarlierProcess && context.attemptOf(step) >= attemptsOf(step)) {
      const isCertain = answer.state === 'absent' && answer.appearsWithinMs === undefined;
      if (isCertain && context.failure !== null) context.fail(withoutDoubt(context.failure, step));
      return 'step.failed';
    }
    context.forgiveLostCall();
    context.scheduleRetry(step, isFromEarlierProcess ? null : run.clock.random());
    return 'reconciled.absent';
  } catch (error) {
    await requireDevicesAfter(error, run);
    if (error instanceof KeyferryError && error.code === 'approval-waiting') {
      context.explain(error.message);
      throw run.approvals.abandonedWait() ?? suspensionOf(error);
    }
    if (error instanceof KeyferryError && error.scope !== 'run') {
      context.explain(`${step.target} ${step.action}: ${error.message}`);
      return 'reconciled.ambiguous';
    }
    throw error instanceof KeyferryError ? suspensionOf(error) : error;
  }
}

/**
 * The device has shown that the call had no effect, so the error must no longer say that the device may have changed.
 */
function withoutDoubt(failure: KeyferryError, { spec }: Step): KeyferryError {
  const message = beforeDoubt(failure.message);
  const fact = `nothing was ${spec.effect === 'create' ? 'created' : 'changed'}`;
  return new KeyferryError(failure.code, `${message.replace(/\.$/, '')}. keyferry has checked the device: ${fact}.`, {
    ...failure.toRecord(),
    outcome: 'not-applied',
    hint: 'Find the cause in the message or in the log of the device, then try again.',
    cause: failure,
  });
}

/**
 * Asks the device what the call did. If its object may still appear, the item waits and asks again, while other items
 * go on.
 */
async function askDevice(
  run: ReconcilingRun,
  step: Step,
  context: SequenceContext,
  openCall: OpenCall,
): Promise<Reconciliation> {
  const { device, settings } = boundDevice(run.targets, step.target);
  const request = requestFor(run, step, context, openCall);
  const source = sourceFingerprint(run, step, context);
  const ask = async (): Promise<Reconciliation> =>
    await withChallengedResult(run, step, request.args, await device.reconcile(request, source));
  // Somebody may have set the clock back since the call.
  const lostAt = Math.min(openCall.lostAt, run.clock.now());
  for (let isFirst = true; ; isFirst = false) {
    const askedAt = run.clock.now();
    // A person may still make the change, for example an officer with a quorum token. The call then stays open.
    const answer = await run.approvals.untilSigned(() => withRetry(run.clock, ask));
    const waitMs = answer.state === 'absent' ? (answer.appearsWithinMs ?? 0) : 0;
    const endsAt = lostAt + waitMs;
    if (endsAt <= askedAt) return answer;
    if (isFirst) run.observer.notice(waitNotice(step, context, settings.name, endsAt - run.clock.now()));
    if (!run.stop.isInterrupted) await run.waits.wait(context, settings.name, endsAt);
    if (run.stop.isInterrupted) throw new Suspension('stopped', null);
  }
}

function waitNotice(step: Step, { source }: SequenceContext, device: string, waitMs: number): string {
  const who = source?.ref.record === undefined ? `step ${step.id}` : `"${shownName(source.ref.record)}"`;
  const minutes = Math.max(1, Math.ceil(waitMs / 60_000));
  return (
    `${who} waits for up to ${minutes} ${minutes === 1 ? 'minute' : 'minutes'}: ${device} did not answer ${step.action}, and may show the result ` +
    'late. Until then, keyferry does not repeat the call. Other keys go on.'
  );
}

/**
 * True if another run may have created the object that the device has now. An object with an id that only this call
 * used belongs to this run.
 */
const isContested = (
  { playbook }: ReconcilingRun,
  step: Step,
  { doubt, scope }: SequenceContext,
  { expectation }: OpenCall,
): boolean => doubt !== null && scope === 'each' && expectation?.kind !== 'marker' && isKept(step, playbook);

/** The journal then does not say that this run created the object, so neither a failure nor a rollback deletes it. */
function keepContested(
  run: ReconcilingRun,
  step: Step,
  context: SequenceContext,
  call: CallId,
  { outputs, violations }: Pick<ActionResult, 'outputs' | 'violations'>,
): Extract<SequenceEvent, 'step.done' | 'step.failed'> {
  run.journal.note({ kind: 'outcome', call, result: 'unknown', settled: true, outputs: null, error: null });
  return recordResult(run, step, context, adoptOutputs(outputs, step.target), violations, false);
}

/**
 * Deletes the incomplete objects of an interrupted call. Call this before the outcome of the call is recorded. Then, if
 * the process ends too early, the call is still open, and the next process asks the device again. Returns null if the
 * call may be repeated, or else the reason why not.
 */
async function deleteIncompleteObjects(
  run: ReconcilingRun,
  reconciliation: Extract<Reconciliation, { state: 'absent' | 'unfinished' }>,
  step: Step,
  item: number | null,
): Promise<string | null> {
  if (reconciliation.state === 'unfinished') {
    const outputs = adoptOutputs(reconciliation.outputs, step.target);
    const isDeleted = await undoStep(run, { step, outputs }, item);
    return isDeleted ? null : 'the call was interrupted, and its unfinished objects could not be deleted';
  }
  run.ownObjects.noteLostCall(step.target, reconciliation.hasUnnamed === true);
  return null;
}
