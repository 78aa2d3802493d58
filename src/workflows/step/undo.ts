/**
 * Deletes the objects that a failed or cancelled item created, newest first. It touches only objects that this run
 * created according to its journal. That journal may come from a backup, so the gate decides whether a copy can go.
 */

import type { Outputs } from '../../device/adapter.ts';
import { whyFinal } from '../../plan/steps/lasting-steps.ts';
import { isKept } from '../../plan/steps/routes.ts';
import type { Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isRenaming } from '../../primitives/keys/attribute-change.ts';
import { locatorName } from '../../primitives/keys/key-record.ts';
import { CANARY_ITEM } from '../../records/journal/entry.ts';
import { type DeletingRun, deleteObject } from '../calls/delete-object.ts';
import type { LeftoverList } from '../calls/leftovers.ts';
import { describeObject } from '../calls/leftovers.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { boundDevice, requireDevicesAfter } from '../calls/run-devices.ts';
import { suspensionOf } from '../calls/suspension.ts';
import type { SequenceEvent } from '../step/sequence.machine.ts';
import type { CreatedObject, SequenceContext } from '../step/sequence-context.ts';
import { changedKeysOf } from './attribute-history.ts';
import { type GatedRun, isLasting, whyResultsStay } from './pass-gate.ts';
import { judgeRestoration, restoreAttributes } from './restore-attributes.ts';

export interface UndoRun extends DeletingRun, GatedRun, Pick<RunBasis, 'inputs' | 'observer'> {
  readonly leftovers: LeftoverList;
}

type Undoing = Extract<SequenceEvent, 'undone' | 'undo.failed'>;

export async function undo(run: UndoRun, context: SequenceContext): Promise<Undoing> {
  const final =
    whyFinal(run.playbook.each.filter(({ id }) => Object.hasOwn(context.steps, id))) ??
    (await restoreSource(run, context)) ??
    (await whyCopyStays(run, context));
  if (final !== null) return await keepInUse(run, context, final);
  announceDeletions(run, context);
  return await undoAll(run, context);
}

function announceDeletions(run: UndoRun, { planned, createdObjects }: SequenceContext): void {
  if (planned === null) return;
  for (const { step, outputs } of createdObjects.filter((object) => isLasting(object, run)).toReversed()) {
    const values = (step.spec.undo ?? []).map(({ output }) => outputs[output]).filter((value) => value !== undefined);
    if (values.length === 0) continue;
    const device = boundDevice(run.devices, step.target).settings.name;
    run.observer.notice(`Deleting the unfinished ${values.map(describeObject).join(' and ')} on ${device}`);
  }
}

/** Gives the key of the item its attributes back. Returns null if that has succeeded, or else what has not. */
async function restoreSource(run: UndoRun, { planned, source, item }: SequenceContext): Promise<string | null> {
  const own = planned?.source.kind === 'key' ? planned.source.record.locator : source?.ref.locator;
  if (own === undefined || item === null) return null;
  const plannedItems = new Map(planned === null ? [] : [[item, planned]]);
  const changed = changedKeysOf(run, { item, plannedItems }).findLast(
    ({ names: [first] }) => locatorName(first) === locatorName(own),
  );
  if (changed === undefined) return null;
  // The canary is deleted next, so it only needs its name back.
  const attributes = item === CANARY_ITEM ? changed.attributes.filter(isRenaming) : changed.attributes;
  const restoration = await judgeRestoration(run, { ...changed, attributes });
  const isRestored = await restoreAttributes(run, restoration);
  if (item === CANARY_ITEM || (isRestored && restoration.stays.length === 0)) return null;
  return `the run has changed its source key: ${isRestored ? restoration.stays.join('; ') : 'an attribute could not be restored'}`;
}

/** The source key may have been deleted or replaced since the copy was made, even by an earlier step. */
async function whyCopyStays(run: UndoRun, context: SequenceContext): Promise<string | null> {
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
export async function undoAll(run: UndoRun, context: SequenceContext): Promise<Undoing> {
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

/** Deletes only temporary objects, such as wrapping keys. */
async function keepInUse(run: UndoRun, context: SequenceContext, final: string): Promise<'undo.failed'> {
  const temporary = context.createdObjects.filter(({ step }) => !isKept(step, run.playbook));
  for (const object of temporary.toReversed()) await undoStep(run, object, context.item);
  const why = context.reason ?? context.failure?.message ?? 'a later step failed';
  context.explain(`${why.replace(/[.]?$/, '')}; ${final}`);
  context.keepObjects(final);
  return 'undo.failed';
}

/**
 * Lists the files that these steps have written, because only the operator knows whether somebody needs them. `outputs`
 * maps ids of steps.
 */
export function listFiles(run: UndoRun, steps: readonly Step[], outputs: Readonly<Record<string, Outputs>>): void {
  for (const { id, target, spec, exposesPlaintext } of steps) {
    const path = spec.leaves === undefined ? undefined : outputs[id]?.[spec.leaves];
    const content = exposesPlaintext ? 'it contains a key in plaintext' : 'written before the run was cancelled';
    if (typeof path === 'string') run.leftovers.add(target, path, `${content}; delete it if nobody needs it`);
  }
}

/**
 * Deletes the objects that one step created, or takes back its change of a key. Returns false if that failed. The
 * object is then listed as a leftover.
 */
export async function undoStep(run: UndoRun, { step, outputs }: CreatedObject, item: number | null): Promise<boolean> {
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
      `${step.spec.effect === 'create' ? 'could not be deleted' : 'was not enabled again'}: ${failure.message}`,
    );
  }
  return isClean;
}

/** Deletes an object that this run created, and forgets it. */
export async function deleteCreatedObject(
  run: UndoRun,
  object: CreatedObject,
  context: SequenceContext,
): Promise<void> {
  await undoStep(run, object, context.item);
  context.releaseObjects((each) => each === object);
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
