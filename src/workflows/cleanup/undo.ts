/**
 * Deletes the objects that a failed or cancelled item created, newest first. It touches only objects that this run
 * created according to its journal.
 */
import type { ActionCall, Device, Outputs, Reconciliation } from '../../device/adapter.ts';
import { type CallOutcome, KeyferryError } from '../../errors/keyferry-error.ts';
import { CANARY_ITEM, type CallId } from '../../journal/entry.ts';
import { isKeyRef, isObjectClass, labelText } from '../../keys/key-record.ts';
import { OBJECT_NOUNS } from '../../keys/other-object.ts';
import { isKept } from '../../plan/routes.ts';
import { adoptOutputs } from '../../plan/sources.ts';
import type { Playbook, Step } from '../../playbook/model.ts';
import { whyResultsStay } from '../checks/pass-gate.ts';
import { suspensionOf } from '../run/run.machine.ts';
import type { RunContext } from '../run/run-context.ts';
import { boundDevice, requireDevices, requireDevicesAfter } from '../run/run-devices.ts';
import { BACKOFF, backoffMs, patiently, TRANSIENT_ATTEMPTS } from '../step/retry.ts';
import type { SequenceEvent } from '../step/sequence.machine.ts';
import type { CreatedObject, SequenceContext } from '../step/sequence-context.ts';

type Undoing = Extract<SequenceEvent, 'undone' | 'undo.failed'>;

export async function undo(run: RunContext, context: SequenceContext): Promise<Undoing> {
  const final = whyFinal(run.playbook, new Set(Object.keys(context.steps))) ?? (await whyCopyStays(run, context));
  return final === null ? await undoAll(run, context) : await keepInUse(run, context, final);
}

/** The source key may have been deleted or replaced since the copy was made, even by an earlier step. */
async function whyCopyStays(run: RunContext, context: SequenceContext): Promise<string | null> {
  const { planned, createdObjects } = context;
  if (planned === null) return null;
  try {
    const reason = await whyResultsStay(run, planned, createdObjects, { context, isRollback: false });
    return reason === null ? null : `its copy stays, because ${reason}`;
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    if (error.scope === 'run') throw suspensionOf(error);
    await requireDevicesAfter(error, run);
    return `its copy stays, because its source key cannot be read: ${error.message}`;
  }
}

/** Call this only for objects that have passed the gate. */
export async function undoAll(run: RunContext, context: SequenceContext): Promise<Undoing> {
  let isClean = true;
  for (const object of context.createdObjects.toReversed()) {
    // If new material could not be taken back from a key service, the HSM has the only copy of it.
    if (!isClean && object.step.spec.role?.kind === 'renew') {
      run.leftovers.add(
        object.step.target,
        describeObject(object.outputs.key),
        'a key service may still have this material',
      );
    } else if (!(await undoStep(run, object, context.item))) isClean = false;
  }
  // These files stay, because a retry accepts them and the operator may have used them already.
  listFiles(
    run,
    run.playbook.each.filter(({ exposesPlaintext }) => exposesPlaintext),
    context.steps,
  );
  if (isClean) context.completeUndo(reasonAfterUndo(context));
  context.releaseObjects();
  return isClean ? 'undone' : 'undo.failed';
}

/**
 * Returns null unless a step has changed the item's key for good. What the run created for the key is in use then.
 * `steps` contains the ids of the steps that have run.
 */
export function whyFinal({ each }: Pick<Playbook, 'each'>, steps: ReadonlySet<string>): string | null {
  const isFinal = ({ id, spec }: Step): boolean =>
    steps.has(id) && spec.effect === 'change' && spec.pointOfNoReturn === true;
  const step = each.find(isFinal);
  if (step === undefined) return null;
  return `step ${step.id} (${step.target}.${step.action}) cannot be undone, so everything that the run created for this key stays`;
}

/** Deletes only temporary objects, such as wrapping keys. */
async function keepInUse(run: RunContext, context: SequenceContext, final: string): Promise<'undo.failed'> {
  const temporary = context.createdObjects.filter(({ step }) => !isKept(step, run.playbook));
  for (const object of temporary.toReversed()) await undoStep(run, object, context.item);
  const why = context.reason ?? context.failure?.message ?? 'a later step failed';
  context.explain(`${why.replace(/[.]?$/, '')}; ${final}`);
  context.releaseObjects();
  return 'undo.failed';
}

/**
 * Lists the files that these steps have written, because only the operator knows whether somebody needs them. `outputs`
 * maps ids of steps.
 */
export function listFiles(run: RunContext, steps: readonly Step[], outputs: Readonly<Record<string, Outputs>>): void {
  for (const { id, target, spec, exposesPlaintext } of steps) {
    const path = spec.leaves === undefined ? undefined : outputs[id]?.[spec.leaves];
    const content = exposesPlaintext ? 'it contains a key in clear' : 'written before the run was cancelled';
    if (typeof path === 'string') run.leftovers.add(target, path, `${content}; delete it if nobody needs it`);
  }
}

/**
 * Deletes the objects that one step created, or takes back its change of a key. Returns false if that failed. The
 * object is then listed as a leftover.
 */
export async function undoStep(
  run: RunContext,
  { step, outputs }: CreatedObject,
  item: number | null,
): Promise<boolean> {
  const calls = step.spec.undo ?? [];
  if (calls.length === 0) {
    run.leftovers.add(step.target, `what step ${step.id} created`, 'the action has no undo');
    return false;
  }
  let isClean = true;
  for (const undo of calls) {
    const value = outputs[undo.output];
    if (value === undefined) continue;
    const name = { scope: 'undo', item, step: `${step.id}.${undo.output}` } as const;
    const request = { action: undo.action, args: { ...undo.with, [undo.argument]: value }, salt: run.salt };
    const failure = await deleteObject(run, name, step.target, request);
    if (failure === null) {
      run.leftovers.remove(step.target, describeObject(value));
      continue;
    }
    isClean = false;
    // The canary itself is deleted next, so a change of its attributes leaves nothing behind.
    if (item === CANARY_ITEM && step.spec.effect === 'change') continue;
    run.leftovers.add(
      step.target,
      describeObject(value),
      `${step.spec.effect === 'create' ? 'could not be deleted' : 'was not switched on again'}: ${failure.message}`,
    );
  }
  return isClean;
}

/**
 * Deletes the incomplete objects of an interrupted call. Call this before the outcome of the call is recorded. Then, if
 * the process ends too early, the call is still open, and the next process asks the device again. Returns null if the
 * call may be repeated, or else the reason why not.
 */
export async function deleteIncompleteObjects(
  run: RunContext,
  reconciliation: Extract<Reconciliation, { state: 'absent' | 'unfinished' }>,
  step: Step,
  item: number | null,
): Promise<string | null> {
  if (reconciliation.state === 'unfinished') {
    const outputs = adoptOutputs(reconciliation.outputs, step.target);
    const isDeleted = await undoStep(run, { step, outputs }, item);
    return isDeleted ? null : 'the call was interrupted, and its unfinished objects could not be deleted';
  }
  run.ownObjects.hasLostCalls = true;
  if (reconciliation.hasUnnamed === true) run.ownObjects.leaveUnnamed(step.target);
  return null;
}

/**
 * Deletes one object and records the call in the journal. If the answer is lost, asks the device whether the object
 * still exists, and repeats the call only in that case. Returns null if the object is deleted, or else the error.
 */
export async function deleteObject(
  run: RunContext,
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
      await device.perform(run.inTime(request));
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
        const state = await settleDeletion(run, device, request);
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
async function settleDeletion(
  run: RunContext,
  device: Device,
  request: ActionCall,
): Promise<Reconciliation['state'] | null> {
  try {
    const { state } = await patiently(run.clock, () => device.reconcile(request, null));
    if (state === 'done') await requireDevices(run);
    return state;
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    await requireDevicesAfter(error, run);
    if (error.scope === 'run') throw suspensionOf(error);
    return null;
  }
}

/** Deletes an object that this run created, and forgets it. */
export async function deleteCreatedObject(
  run: RunContext,
  object: CreatedObject,
  context: SequenceContext,
): Promise<void> {
  await undoStep(run, object, context.item);
  context.releaseObjects((each) => each === object);
}

export function describeObject(value: unknown): string {
  if (typeof value === 'string') return value;
  if (!isKeyRef(value)) return nameIn(value) ?? 'an object';
  const { locator } = value;
  const label = labelText(locator.label) ?? `hex ${locator.label}`;
  const what = isObjectClass(locator.class) ? OBJECT_NOUNS[locator.class] : `${locator.class} key (${locator.type})`;
  return `${what} label "${label}"${locator.id === '' ? '' : ` id ${locator.id}`}`;
}

/** Outputs that are maps begin with the name of their object, for example the alias that a step has moved. */
function nameIn(value: unknown): string | undefined {
  const [name] = typeof value === 'object' && value !== null ? Object.values(value) : [];
  return typeof name === 'string' ? name : undefined;
}

/**
 * Adds to the reason of a failure which objects were deleted. Without this, the operator would look for leftovers that
 * do not exist.
 */
function reasonAfterUndo({ reason, failure, createdObjects, existingObjects }: SequenceContext): string | null {
  const why = reason ?? failure?.message;
  if (why === undefined || createdObjects.length + existingObjects.length === 0) return reason;
  const unfinished = existingObjects.map(
    ({ step, outputs }) =>
      ` On ${step.target}, the ${describeObject(outputs.key)} existed before this run and is not finished.`,
  );
  const sentence = `${why.replace(/[.]?$/, '.')}`;
  if (createdObjects.length === 0) return `${sentence}${unfinished.join('')}`;
  const calls = createdObjects
    .toReversed()
    .flatMap(({ step, outputs }) =>
      (step.spec.undo ?? []).flatMap(({ action, output }) =>
        outputs[output] === undefined ? [] : [`${step.target}.${action}`],
      ),
    );
  return `${sentence} The run undid its changes with: ${[...new Set(calls)].join(', ')}.${unfinished.join('')}`;
}
