/**
 * Runs the steps of a sequence. `runStep` takes each step through these layers, one after the other:
 *
 * 1. calls/approval-gate.ts waits for people who have to approve the step.
 * 2. calls/quotas.ts waits until the device accepts another call.
 * 3. pass-gate.ts asks the gate before a key is destroyed or disabled.
 * 4. device-call.ts writes the intent, calls the device and writes the outcome. A call that only reads needs neither.
 * 5. calls/timeout.ts limits the time for the answer. reconcile-call.ts finds out what happened if none came.
 * 6. `judgeFailure` decides what an error means for the key. calls/retry.ts says when a refused call is repeated.
 */

import { setsAttribute } from '../../device/action-spec.ts';
import { adoptOutputs } from '../../plan/selection/sources.ts';
import { fileStepsOf } from '../../plan/steps/file-steps.ts';
import { falseCondition, whyLeftOut, whyWorkIsLeftOut } from '../../plan/steps/left-out-steps.ts';
import { namedSteps, previewArguments, templateReferences, templateValue } from '../../plan/steps/preview-arguments.ts';
import { deletesOnlyTemporaryObjects } from '../../plan/steps/routes.ts';
import type { Playbook, Step } from '../../playbook/model.ts';
import type { ErrorCode } from '../../primitives/errors/codes.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { itemName } from '../../records/plans/model.ts';
import type { ApprovalGate } from '../calls/approval-gate.ts';
import type { RateLimiter } from '../calls/quotas.ts';
import { attemptsOf } from '../calls/retry.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { boundDevice, requireDevicesAfter } from '../calls/run-devices.ts';
import { Suspension, suspensionOf } from '../calls/suspension.ts';
import { withTimeout } from '../calls/timeout.ts';
import { passAttributeChange } from './attribute-step.ts';
import { sameKey } from './compare-step.ts';
import { changeDevice } from './device-call.ts';
import type { EarlierCall } from './earlier-calls.ts';
import { hasExpired, ValueChain } from './expiring-values.ts';
import { passGate } from './pass-gate.ts';
import { type ReconcilingRun, reconcileCall } from './reconcile-call.ts';
import {
  type Effect,
  effectOf,
  nextState,
  type SequenceEvent,
  type SequenceOutcome,
  type SequenceSpec,
  type SequenceStates,
  sequenceStates,
} from './sequence.machine.ts';
import type { OpenCall, SequenceContext } from './sequence-context.ts';
import { whySideLoss } from './side-loss-step.ts';
import { recordResult, violationError } from './step-result.ts';
import { deleteCreatedObject, undo } from './undo.ts';

export type StepRun = ReconcilingRun &
  Pick<RunBasis, 'observer'> & {
    readonly approvals: Pick<ApprovalGate, 'pass'>;
    readonly limiter: Pick<RateLimiter, 'acquire' | 'noteFailure'>;
  };

/** Errors that mean an input has expired. The steps that produced it run again where possible. */
const EXPIRED_INPUT: ReadonlySet<ErrorCode> = new Set(['import-parameters-expired', 'quorum-token-ended']);

interface SequenceOptions extends Pick<SequenceSpec, 'onFailure' | 'undo'> {
  /** The steps that do the work of an item. If all of them are left out, the verdict is `skipped`. */
  readonly work?: readonly Step[];
}

export class Sequence {
  readonly chain: ValueChain;
  readonly #states: SequenceStates;
  readonly #steps: ReadonlyMap<string, Step>;
  readonly #work: readonly Step[];
  readonly #last: Step | undefined;

  constructor({ work = [], ...options }: SequenceOptions, steps: readonly Step[], afterwards: readonly Step[] = []) {
    const ids = (list: readonly Step[]): string[] => list.map((step) => step.id);
    this.#work = work;
    this.#last = steps.at(-1);
    this.chain = new ValueChain([...steps, ...afterwards]);
    const restarts = new ValueChain(steps).restarts();
    this.#states = sequenceStates({ ...options, steps: ids(steps), after: ids(afterwards), restarts });
    this.#steps = new Map([...steps, ...afterwards].map((step) => [step.id, step]));
  }

  /**
   * Resolves with the verdict. Rejects with Suspension if the run has to stop. A later process can then start the
   * sequence again from the journal.
   */
  async walk(run: StepRun, context: SequenceContext): Promise<SequenceOutcome> {
    let state = this.#states.initial;
    for (;;) {
      const effect = effectOf(this.#states, state);
      if (effect.do === 'end') return effect.verdict;
      state = nextState(this.#states, state, await this.#carryOut(run, effect, context));
    }
  }

  async #carryOut(
    run: StepRun,
    effect: Exclude<Effect, { do: 'end' }>,
    context: SequenceContext,
  ): Promise<SequenceEvent> {
    if (run.stop.isInterrupted && effect.do !== 'reconcile') throw new Suspension('stopped', null);
    if (effect.do === 'undo') return await undo(run, context);
    const step = this.#steps.get(effect.step);
    if (step === undefined) throw new Error(`the sequence has no step ${effect.step}`);
    if (effect.do === 'step') return this.#judgeWork(run, await runStep(run, step, context), step, context);
    if (effect.do === 'reconcile') return await reconcileCall(run, step, context);
    await Promise.race([run.clock.sleep(context.retryDelayMs), run.stop.interruption]);
    return 'timer.fired';
  }

  /**
   * No later step may build on work that is left out, for example by deleting the source key. The steps that only
   * write files still run, so the sequence ends at its last step.
   */
  #judgeWork({ playbook }: StepRun, event: SequenceEvent, step: Step, context: SequenceContext): SequenceEvent {
    if (event === 'step.left-out' && !context.isWorkLeftOut && this.#work.includes(step)) {
      const reason = whyWorkIsLeftOut(this.#work, ({ id }) => context.whyLeftOut(id));
      if (reason !== null) leaveOutWork(playbook, context, reason);
    }
    const hasEnded = event === 'step.skip' || (step === this.#last && ['step.done', 'step.left-out'].includes(event));
    return context.isWorkLeftOut && hasEnded ? 'work.left-out' : event;
  }
}

/** Omits all remaining steps of an item, except for its clean-up and the steps with the ids in `fileSteps`. */
export function leaveOutWork(
  playbook: Playbook,
  context: SequenceContext,
  reason: string,
  fileSteps?: readonly string[],
): void {
  const isLeftOut = (step: Step): boolean => context.whyLeftOut(step.id) !== null;
  const running = fileSteps ?? (context.planned === null ? [] : fileStepsOf(playbook, isLeftOut).map(({ id }) => id));
  context.leaveOutWork(reason);
  for (const step of [...playbook.each, ...playbook.afterEach]) {
    const isCleaning = isCleanUp(step) && step.spec.effect === 'destroy' && deletesOnlyTemporaryObjects(step, playbook);
    const isToOmit = !running.includes(step.id) && !isCleaning && !context.earlierCalls.has(step.id);
    if (isToOmit && context.isToRun(step) && !isLeftOut(step)) context.omitStep(step);
  }
}

/**
 * Undoes what the steps of the context created, then runs `after-each`. Returns false if an object could not be
 * deleted. That object is then listed as a leftover.
 */
export async function undoSteps(
  run: StepRun,
  context: SequenceContext,
  afterEach: readonly Step[] = [],
): Promise<boolean> {
  if (run.stop.isInterrupted) throw new Suspension('stopped', null);
  const event = await undo(run, context);
  await new Sequence({ onFailure: 'go-on', undo: false }, afterEach).walk(run, context);
  return event === 'undone';
}

async function runStep(run: StepRun, step: Step, context: SequenceContext): Promise<SequenceEvent> {
  if (!context.isToRun(step)) return step.id in context.steps ? 'step.done' : 'step.left-out';
  const earlierCall = context.earlierCalls.get(step.id);
  if (earlierCall?.state === 'applied') {
    context.forgetEarlierCall(step);
    const { outputs, violation } = earlierCall;
    const event = recordResult(run, step, context, outputs, violation === null ? [] : [violation]);
    if (event !== 'step.done' || !context.isFromOldValues(step)) return event;
  }
  const openCall = earlierCall?.state === 'open' ? earlierCall : null;
  if (context.isReadOnly && earlierCall !== undefined) return refuseChange(step, context);
  const { values } = context;
  if (context.lacksInput(step)) {
    if (openCall !== null) return reconcileFirst(context, openCall, previewArguments(step, values));
    if (context.renewInputs(step)) return 'step.renew';
  }
  const missing = missingSteps(step, context.steps);
  if (missing.length > 0) return judgeMissingInput(run, step, context, missing);
  if (step.when !== null && step.when.evaluate(values) !== true) {
    context.leaveOut(step, falseCondition(step));
    return 'step.left-out';
  }
  if (context.isReadOnly && step.spec.effect !== 'read') return refuseChange(step, context);
  if (step.approval !== null) await run.approvals.pass([step]);
  try {
    requireInputs(step, values.inputs);
    // A condition can have another result than in the plan, for example because a device has lost a mechanism.
    if (step.exposesPlaintext && !run.plan.exposesPlaintext)
      throw new KeyferryError(
        'plaintext-not-allowed',
        `step ${step.id} (${step.target}.${step.action}) would expose a key in plaintext, and the plan did not announce this`,
        { scope: 'item', hint: 'Make a new plan.' },
      );
    const args: Record<string, unknown> = {};
    for (const [name, template] of Object.entries(step.with)) args[name] = templateValue(template, values);
    if (openCall !== null) return reconcileFirst(context, openCall, args);
    const oldObject = context.objectToReplace(step);
    if (oldObject !== undefined) await deleteCreatedObject(run, oldObject, context);
    if (step.spec.role?.kind === 'compare')
      return recordResult(run, step, context, await sameKey(run, step, args, context), []);
    const bound = boundDevice(run.targets, step.target);
    await run.limiter.acquire(step.spec, bound.description);
    if (run.stop.isInterrupted) throw new Suspension('stopped', null);
    if (hasExpired(args, run.clock.now()) && context.renewInputs(step)) return 'step.renew';
    if (step.spec.effect !== 'read') {
      const sideLoss = await whySideLoss(run, step, context, args);
      if (sideLoss !== null) return refuseSideLoss(run, step, sideLoss);
      const passage = await (setsAttribute(step.spec) ? passAttributeChange : passGate)(run, step, context, args);
      if (passage === null) return 'step.left-out';
      if (!('withdrawn' in passage)) return await changeDevice(run, step, context, { args, passage });
      context.withdraw(passage.withdrawn);
      run.observer.notice(`${context.planned && itemName(context.planned)} stays: ${passage.withdrawn}`);
      return 'step.skip';
    }
    const reading = bound.device.perform({ action: step.action, args, salt: run.salt });
    const { outputs, violations } = await withTimeout(step, bound.settings.name, reading);
    if (violations.length > 0) throw violationError(step, violations, 'not-applied');
    return recordResult(run, step, context, adoptOutputs(outputs, step.target), []);
  } catch (error) {
    return await judgeFailure(run, step, context, error);
  }
}

const isCleanUp = ({ block }: Step): boolean => block === 'after-each' || block === 'finally';

/** A step is left out together with a step that it needs. Any other missing output makes it fail. */
function judgeMissingInput(
  { playbook }: StepRun,
  step: Step,
  context: SequenceContext,
  missing: readonly string[],
): SequenceEvent {
  // A clean-up also follows a failure, so it takes only what exists.
  if (isCleanUp(step)) return 'step.left-out';
  const [inherited] = missing.flatMap((id) => context.whyLeftOut(id) ?? []);
  const cause = inherited ?? whyLeftOut(step, playbook, context.values);
  if (cause !== null) {
    context.leaveOut(step, cause);
    return 'step.left-out';
  }
  context.fail(
    new KeyferryError(
      'argument-invalid',
      `step ${step.id} (${step.target}.${step.action}) did nothing, because it lacks the outputs of ${missing.join(' and ')}`,
      { hint: 'Let the earlier steps run again: keyferry retry RUN' },
    ),
  );
  return 'step.failed';
}

/** A clean-up also follows a failure or a cancellation, so it is no further failure if its step must not run. */
function refuseSideLoss({ observer }: StepRun, step: Step, reason: string): SequenceEvent {
  if (!isCleanUp(step)) throw new KeyferryError('data-at-risk', `${reason}. It changed nothing.`);
  observer.notice(`${reason}, so the step is left out`);
  return 'step.left-out';
}

function refuseChange({ id, target, action }: Step, context: SequenceContext): SequenceEvent {
  context.explain(`the journal has no result of step ${id} (${target}.${action}) that this process can use`);
  return 'step.failed';
}

/** The device is asked about a call that an earlier process began before anything else happens. */
function reconcileFirst(
  context: SequenceContext,
  earlierCall: Extract<EarlierCall, { state: 'open' }>,
  args: OpenCall['args'],
): SequenceEvent {
  context.inheritCall(earlierCall, args);
  return 'step.unknown';
}

async function judgeFailure(
  run: StepRun,
  step: Step,
  context: SequenceContext,
  error: unknown,
): Promise<SequenceEvent> {
  if (!(error instanceof KeyferryError)) throw error;
  if (error.scope === 'run') throw suspensionOf(error);
  if (EXPIRED_INPUT.has(error.code) && context.renewInputs(step)) return 'step.renew';
  if (error.scope === 'transient') slowDownAfter(run, step, error);
  const limit = error.scope === 'transient' ? attemptsOf(step) : 1;
  if (context.attemptOf(step) < limit) {
    context.scheduleRetry(step, run.clock.random());
    return 'step.retry';
  }
  await requireDevicesAfter(error, run);
  if (step.spec.role?.kind === 'check' && step.otherwise === 'skip') {
    context.explain(error.message);
    return 'step.skip';
  }
  if (!isCleanUp(step)) {
    context.fail(error);
    return 'step.failed';
  }
  // In clean-up steps, an object that no longer exists counts as deleted.
  if (step.spec.effect === 'destroy' && error.code === 'key-not-found') return 'step.done';
  run.leftovers.add(step.target, `${step.target}.${step.action} (step ${step.id})`, error.message);
  return 'step.failed';
}

function slowDownAfter(run: StepRun, step: Step, error: KeyferryError): void {
  const bound = run.targets.get(step.target);
  const notice = bound === undefined ? null : run.limiter.noteFailure(error, bound.description);
  if (notice !== null) run.observer.notice(notice);
}

/** Returns the steps that this step refers to, in its arguments and its condition, and that have not run. */
export const missingSteps = (step: Step, steps: Readonly<Record<string, unknown>>): string[] =>
  namedSteps(step).filter((name) => !(name in steps));

/**
 * Secret inputs are never stored, so the operator has to pass them again when a run resumes. Throws `input-invalid` if
 * one is missing. This error stops the whole run.
 */
function requireInputs(step: Step, inputs: Readonly<Record<string, unknown>>): void {
  const missing = namedInputs(step).filter((name) => !Object.hasOwn(inputs, name));
  if (missing.length === 0) return;
  const options = missing.map((name) => `-i ${name}=prompt`).join(' ');
  throw new KeyferryError(
    'input-invalid',
    `step ${step.id} (${step.target}.${step.action}) needs ${missing.join(' and ')}, which keyferry never stores and which was not passed again; the step did nothing`,
    { hint: `Add ${options} (or env:VAR, file:PATH) to the command.` },
  );
}

/** Names of the inputs that a step uses. They are cached, because they are needed for every step of every item. */
const INPUTS = new WeakMap<Step, readonly string[]>();

function namedInputs(step: Step): readonly string[] {
  const cachedNames = INPUTS.get(step);
  if (cachedNames !== undefined) return cachedNames;
  const references = Object.values(step.with).flatMap(templateReferences);
  const named = [...new Set(references.flatMap((reference) => (reference.kind === 'input' ? [reference.name] : [])))];
  INPUTS.set(step, named);
  return named;
}
