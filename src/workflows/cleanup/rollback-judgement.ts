/**
 * Decides what a rollback does with the objects of one key. An object is deleted only if the journal proves that this
 * run created it, if it has not changed since, and if the gate lets it go. Everything else stays, with a reason.
 */

import { arrivalOf, isUndoable } from '../../device/action-spec.ts';
import type { Expectation, Outputs } from '../../device/adapter.ts';
import { FILES } from '../../device/built-in/built-ins.ts';
import { readIfThere, refOn } from '../../device/proof/material.ts';
import { prove } from '../../device/proof/prove.ts';
import { adoptOutputs } from '../../plan/selection/sources.ts';
import { type Keeping, keepingOf } from '../../plan/steps/lasting-steps.ts';
import { isTemplateKnown, namedSteps, previewArguments } from '../../plan/steps/preview-arguments.ts';
import { isKept } from '../../plan/steps/routes.ts';
import type { Scope, Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { valueIn, withNameOf } from '../../primitives/keys/attribute-change.ts';
import { isKeyRef, type KeyRecord, type KeyRef, locatorName } from '../../primitives/keys/key-record.ts';
import type { CallId, Verification } from '../../records/journal/entry.ts';
import { type StoredItem, targetKeyOf } from '../../records/journal/journal.ts';
import { onlyCompletesCopy } from '../../records/plans/facts.ts';
import { itemName, type PlanItem } from '../../records/plans/model.ts';
import { workOf } from '../../records/plans/work.ts';
import { compareKeys, sideOf, verificationOf } from '../calls/comparison.ts';
import { describeObject } from '../calls/leftovers.ts';
import { hasOnlyResumed } from '../calls/pause-calls.ts';
import { withRetry } from '../calls/retry.ts';
import { boundDevice, requireDevices, requireDevicesAfter } from '../calls/run-devices.ts';
import { suspensionOf } from '../calls/suspension.ts';
import { type ChangedKey, presentName } from '../step/attribute-history.ts';
import { type MarkingRun, requestFor, sourceFingerprint } from '../step/device-call.ts';
import { type HistoryRun, reconcileUndo } from '../step/earlier-calls.ts';
import { type ItemRun, itemContext, readSource } from '../step/item-context.ts';
import { type GatedRun, whyResultsStay } from '../step/pass-gate.ts';
import type { Restoration } from '../step/restore-attributes.ts';
import type { SequenceContext, SourceKey } from '../step/sequence-context.ts';
import { keysIn, requireDeletable, secretKeys } from './deletable-keys.ts';
import { renamedSource, withKeyNamed, withSourceNamed } from './renamed-source.ts';
import { endOfPauses, type PausedKey, readPauses, requireWayToEnd } from './rollback-pause.ts';

export interface JudgedRun extends GatedRun, ItemRun, HistoryRun, MarkingRun {
  readonly laterCopies: LaterCopies;
}

/** An object that the run created and that is still on a device. */
export interface RollbackObject {
  /** Role in the playbook. */
  readonly device: string;
  readonly object: string;
}

/** Says which objects the run created for one key, and whether the rollback deletes them or leaves them. */
export interface RollbackItem {
  /**
   * The index of the key in the plan of the run, or null for objects that belong to no key. The attributes of a key
   * have an index of their own, below 0.
   */
  readonly index: number | null;
  readonly key: string;
  readonly label: string;
  /** Only for a key without a label: the name that screens show. */
  readonly name?: string | undefined;
  /** In the order in which they are deleted. Empty: somebody has deleted them already. */
  readonly objects: readonly RollbackObject[];
  /** Why the objects stay, or null if they are deleted. */
  readonly stays: string | null;
  /** Set if the gate refuses, and the operator overrides it: the reason of the gate. */
  readonly overridden?: string;
  /** True if a device only schedules the deletion of these objects. */
  readonly isScheduled?: true;
  /** Set if the key is only disabled for now, because a use may still be reported. Null: the pause has not begun. */
  readonly pausedUntil?: number | null;
  /** True if the objects stay, and a key that an earlier rollback has disabled is enabled again. */
  readonly isResumed?: true;
  /** True if the run has only recorded the statement that the key is unused. */
  readonly isStatement?: true;
  /** True if the copy is from an earlier run and stays, and only what this run has added to it goes. */
  readonly isAddition?: true;
  /** True if `objects` are attributes of a key that existed before the run, which get their earlier values back. */
  readonly isRestoration?: true;
}

/**
 * Maps `locatorName` to a later run that created a key with this name, for example because somebody had deleted the
 * copy of this run.
 */
export type LaterCopies = ReadonlyMap<string, string>;

/** A call of the run that took effect. */
interface RecordedCall {
  readonly step: Step;
  /** The outputs of the call, except those whose objects were deleted later. */
  readonly outputs: Outputs;
  readonly expectation: Expectation | null;
  /**
   * True if a process ended while it deleted the object. The object may be half deleted, so it is not compared again.
   */
  readonly isCutOff: boolean;
  /** Set if later steps of the run have changed attributes of the key that the call has created. */
  readonly changed?: ChangedKey;
}

interface Judgement {
  readonly item: RollbackItem;
  readonly context: SequenceContext;
  /** The objects to delete, oldest first. */
  readonly creations: readonly RecordedCall[];
}

export interface JudgeOptions {
  readonly prepared: Scope['steps'];
  /**
   * True while planning. Calls without an answer are then not reconciled, because reconciling writes to the journal.
   */
  readonly isPlan: boolean;
  /** The reason with which the operator overrides the gate. */
  readonly override?: string | undefined;
  /** Maps `locatorName` to the keys that the run has created under that name, and has changed afterwards. */
  readonly ownKeys: ReadonlyMap<string, ChangedKey>;
  /** Maps `locatorName` to the source keys that have other attributes now, and will get their earlier ones back. */
  readonly restorations?: ReadonlyMap<string, Restoration>;
}

const ONLY_RESUMED = 'this run has only enabled its copy again, so roll back the earlier run that has created the copy';

/**
 * Decides what happens to the objects of one key. Returns null if the run created none for this key, or has already
 * deleted them.
 */
export async function judgeItem(run: JudgedRun, planned: StoredItem, options: JudgeOptions): Promise<Judgement | null> {
  const { calls: journalled, unclear } = await recordedCalls(run, planned.item, options);
  const { stored, calls } = await underPresentName(
    run,
    planned,
    journalled.map((call) => withLaterChanges(call, options.ownKeys)),
  );
  const { item } = stored;
  const restored = restoredSource(item, options);
  const created = calls.filter(
    (call) => isUndoable(call.step.spec) && isKept(call.step, run.playbook) && !wasInPlace(run, call, stored),
  );
  const recorded = created.filter(({ step, outputs }) => {
    const deletions = step.spec.undo ?? [];
    return deletions.length === 0 || deletions.some(({ output }) => outputs[output] !== undefined);
  });
  // An interrupted rollback may have deleted the objects of a key without recording that the key is rolled back.
  const isDeleted = recorded.length === 0 && created.length > 0 && (stored.state === 'migrated' || stored.wasMigrated);
  const whyKept = (results: readonly RecordedCall[], yieldsTo: Keeping['yieldsTo']): string | null => {
    const keeping = keepingOf(run.playbook, { source: item.source, called: stepsOf(calls), created: stepsOf(results) });
    return keeping?.yieldsTo === yieldsTo ? keeping.reason : null;
  };
  const isPrepared = calls.length > 0 && item.source.kind === 'key' && item.source.preparedKey !== undefined;
  const isIdle = recorded.length === 0 && unclear === null && !isPrepared && !isDeleted;
  if (isIdle && !hasOnlyResumed(run.journal, item.index)) return null;
  let source: SourceKey | null = null;
  let creations: readonly RecordedCall[] = recorded;
  let overridden: string | null = null;
  let stays = isIdle ? ONLY_RESUMED : (unclear ?? whyKept(recorded, 'nothing') ?? reasonToStay(run, item, recorded));
  const steps: Record<string, Outputs> = Object.fromEntries(calls.map(({ step, outputs }) => [step.id, outputs]));
  const newContext = (): SequenceContext =>
    itemContext(run, item, { source, prepared: { ...options.prepared, ...steps } });
  let pauses: readonly PausedKey[] = [];
  const mustWait = (): boolean => options.override === undefined && pauses.some(({ isOver }) => !isOver);
  try {
    pauses = await readPauses(run, recorded);
    if (stays === null && !isDeleted) {
      Object.assign(steps, await findKeysAgain(run, recorded, newContext()));
      const kept = whyKept(recorded, 'deletion') && whyKept(await remaining(run, newContext(), recorded), 'deletion');
      if (kept !== null) throw new KeyferryError('data-at-risk', kept);
      const objection =
        whyKept(recorded, 'override') ??
        (await whyResultsStay(run, item, recorded, {
          context: newContext(),
          isRollback: true,
          restored,
          finishedAt: recorded.some(({ step }) => makesKey(step)) ? endOfWork(run, item) : undefined,
        }));
      if (objection !== null && options.override === undefined) throw new KeyferryError('data-at-risk', objection);
      overridden = objection;
      // A source that still lacks its name or its uses cannot be compared. The journal has its fingerprint.
      if (item.source.kind === 'key' && overridden === null && restored === undefined)
        source = await sourceOf(run, item.source.record);
      const context = newContext();
      if (!recorded.some(({ isCutOff }) => isCutOff)) {
        creations = await remaining(run, context, recorded);
        await requireDeletable(run, item, creations);
        await requireCopies(run, context, { stored, source, calls, creations });
      }
      const ownAliases = created.flatMap(({ step, outputs }) => [
        outputs.alias,
        ...objectsOf(step, outputs).map(({ object }) => object),
      ]);
      await requireWayToEnd(run, pauses, { pauses: mustWait(), ownAliases });
    }
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    if (error.scope === 'run') throw suspensionOf(error);
    await requireDevicesAfter(error, run);
    stays = error.message;
  }
  const objects = creations
    .toReversed()
    .flatMap(({ step, outputs }) => objectsOf(step, run.moved?.valuesToday(outputs) ?? outputs));
  const { index, key, label } = item;
  const shown = label === '' && { name: itemName(item) };
  const more = overridden === null || stays !== null ? {} : { overridden };
  const isScheduled = created.some(
    ({ step }) => run.devices.get(step.target)?.description.capabilities.schedulesDeletion && makesKey(step),
  );
  const called = calls.map(({ step }) => step.id);
  const kind = {
    ...(onlyCompletesCopy(run.plan.each, called) && { isAddition: true as const }),
    ...(isScheduled && { isScheduled }),
    ...(stays === null && mustWait() && { pausedUntil: endOfPauses(pauses) }),
    ...(stays !== null && pauses.some(({ isOwn }) => isOwn) && { isResumed: true as const }),
    ...(item.unused !== undefined && { isStatement: true as const }),
  };
  return {
    item: { index, key, label, ...shown, objects, stays, ...more, ...kind },
    context: newContext(),
    creations,
  };
}

const makesKey = ({ spec }: Step): boolean => Object.values(spec.outputs).some(({ type }) => type === 'key');

/** Returns when the run recorded the end of its calls for the item. Later commands record further states. */
function endOfWork({ journal }: JudgedRun, { index }: PlanItem): number {
  let [end, isWorking] = [0, false];
  for (const { entry, at } of journal.entries({ kinds: ['intent', 'item'], item: index })) {
    const isCall = entry.kind === 'intent' && entry.call.scope !== 'undo';
    if (isCall || (isWorking && entry.kind === 'item')) [end, isWorking] = [at, isCall];
  }
  return end;
}

const stepsOf = (calls: readonly RecordedCall[]): readonly Step[] => calls.map(({ step }) => step);

/** If the search fails for this key, the judgement meets the failure again, and reports it. */
async function underPresentName(
  run: JudgedRun,
  stored: StoredItem,
  calls: readonly RecordedCall[],
): Promise<Pick<Copies, 'stored' | 'calls'>> {
  const { source } = stored.item;
  const present = await renamedSource(run, stored).catch((error: unknown) => {
    if (!(error instanceof KeyferryError)) throw error;
    if (error.scope === 'run') throw suspensionOf(error);
    return null;
  });
  if (present === null || source.kind !== 'key') return { stored, calls };
  return {
    stored: withSourceNamed(stored, present),
    calls: calls.map((call) => ({ ...call, outputs: withKeyNamed(call.outputs, source.record.locator, present) })),
  };
}

/** Gives the key that a call has created the name that it has at the end of the run. */
function withLaterChanges(call: RecordedCall, ownKeys: JudgeOptions['ownKeys']): RecordedCall {
  if (ownKeys.size === 0 || call.step.spec.effect !== 'create') return call;
  let result = call;
  for (const [name, key] of Object.entries(call.outputs)) {
    const changed = isKeyRef(key) ? ownKeys.get(locatorName(key.locator)) : undefined;
    if (changed === undefined) continue;
    const outputs = { ...result.outputs, [name]: withNameOf(key, changed.names[0], presentName(changed)) };
    result = { ...result, outputs, changed };
  }
  return result;
}

function restoredSource({ source }: PlanItem, { restorations }: JudgeOptions) {
  const { key, changes = [] } = (source.kind === 'key' && restorations?.get(locatorName(source.record.locator))) || {};
  if (!key || changes.length === 0) return undefined;
  return { locator: key.locator, uses: changes.filter(({ value }) => value === true).map(({ name }) => name) };
}

/** The call that has created the key no longer describes it, so the key is compared with the later changes. */
async function isAsChanged(run: JudgedRun, changed: ChangedKey): Promise<boolean> {
  const holder = boundDevice(run.devices, changed.holder);
  const record = await withRetry(run.clock, () => readIfThere(holder, refOn(holder, presentName(changed))));
  if (record === null) {
    await requireDevices(run);
    return false;
  }
  const other = changed.attributes.find(({ name, after }) => valueIn(record, name) !== after);
  if (other === undefined) return true;
  throw new KeyferryError('key-stale', `it has changed on ${changed.holder} since: ${other.name} is not the same`);
}

/**
 * True for a call that has changed nothing, because its alias in a key service pointed to the copy before. Other calls
 * may expect the id of the copy too: those that create it, and those that store its certificate on an HSM.
 */
function wasInPlace({ playbook }: JudgedRun, { step, expectation }: RecordedCall, stored: StoredItem): boolean {
  if (expectation?.kind !== 'marker' || expectation.id !== targetKeyOf(stored)?.locator.id) return false;
  if (Object.values(step.spec.outputs).some(({ type }) => type === 'key')) return false;
  return playbook.each.some(({ target, spec }) => target === step.target && spec.establishes === 'service-copy');
}

/**
 * The journal has no outputs of steps that only read. So the steps that have found a key for these calls run again,
 * such as the one that finds the pair of a folder. A key that no longer exists is left out.
 */
async function findKeysAgain(
  run: JudgedRun,
  calls: readonly RecordedCall[],
  { values }: SequenceContext,
): Promise<Scope['steps']> {
  const named = new Set(calls.flatMap(({ step }) => (step.target === FILES ? [] : namedSteps(step))));
  const found: Record<string, Outputs> = {};
  for (const step of [...run.playbook.prepare, ...run.playbook.each]) {
    const isFinding =
      step.spec.effect === 'read' && Object.values(step.spec.outputs).some(({ type }) => type === 'key');
    if (!isFinding || !named.has(step.id) || !Object.values(step.with).every((each) => isTemplateKnown(each, values)))
      continue;
    const call = { action: step.action, args: previewArguments(step, values), salt: run.salt };
    try {
      const { outputs } = await withRetry(run.clock, () => boundDevice(run.targets, step.target).device.perform(call));
      found[step.id] = adoptOutputs(outputs, step.target);
    } catch (error) {
      if (!(error instanceof KeyferryError) || error.code !== 'key-not-found') throw error;
    }
  }
  return found;
}

function reasonToStay(run: JudgedRun, { source }: PlanItem, creations: readonly RecordedCall[]): string | null {
  const { laterCopies } = run;
  const names =
    source.kind === 'key' && workOf(run.plan).isInPlace ? run.gate.ledger.names.allNames(source.record.locator) : [];
  const [further] = names.flatMap((name) => laterCopies.get(locatorName(name)) ?? []);
  if (further !== undefined) return `run ${further} retired this key further; roll back that run first`;
  const [later] = keysIn(creations).flatMap(({ locator }) => laterCopies.get(locatorName(locator)) ?? []);
  return later === undefined ? null : `run ${later} has moved this key to the same place later`;
}

export const objectsOf = ({ spec, target }: Step, outputs: Outputs): RollbackObject[] =>
  (spec.undo ?? []).flatMap(({ output }) =>
    outputs[output] === undefined ? [] : [{ device: target, object: describeObject(outputs[output]) }],
  );

/**
 * Reads from the journal what the run did for an item, in all generations. If that is uncertain, `unclear` contains the
 * reason.
 */
async function recordedCalls(
  run: JudgedRun,
  { index }: PlanItem,
  { isPlan }: JudgeOptions,
): Promise<{ readonly calls: readonly RecordedCall[]; readonly unclear: string | null }> {
  const { each, afterEach } = run.playbook;
  const steps = new Map([...each, ...afterEach].map((step) => [step.id, step]));
  const calls = new Map<string, RecordedCall>();
  const expectations = new Map<string, Expectation | null>();
  const openDeletions = new Map<string, CallId>();
  const change = (id: string, output: string, isDeleted: boolean, isCutOff: boolean): void => {
    const call = calls.get(id);
    if (call === undefined) return;
    const outputs = isDeleted ? { ...call.outputs, [output]: undefined } : call.outputs;
    calls.set(id, { ...call, outputs, isCutOff });
  };
  const scopes = ['each', 'after-each', 'undo'] as const;
  for (const { entry } of run.journal.entries({ kinds: ['intent', 'outcome'], scopes, item: index })) {
    if (entry.kind !== 'intent' && entry.kind !== 'outcome') continue;
    const { call } = entry;
    const [id = '', output = ''] = call.step.split('.');
    if (call.scope === 'undo') {
      if (entry.kind === 'intent') openDeletions.set(call.step, call);
      else if (entry.result !== 'unknown' || entry.settled) {
        openDeletions.delete(call.step);
        // An outcome without an error comes from a later process, which asked the device about an interrupted call.
        change(id, output, entry.result === 'applied', entry.result === 'not-applied' && entry.error === null);
      }
    } else if (entry.kind === 'intent') expectations.set(id, entry.expectation);
    else if (entry.result !== 'unknown') {
      const expectation = expectations.get(id) ?? null;
      expectations.delete(id);
      const step = steps.get(id);
      if (entry.result !== 'applied' || step === undefined) continue;
      // The newest object comes last, because the objects are deleted in reverse order.
      calls.delete(id);
      calls.set(id, { step, outputs: entry.outputs ?? {}, expectation, isCutOff: false });
    }
  }
  for (const [name, call] of openDeletions) {
    const [id = '', output = ''] = name.split('.');
    const { step, outputs = {} } = calls.get(id) ?? {};
    const of = { state: 'applied', outputs, violation: null } as const;
    const isDeleted = !isPlan && (await reconcileUndo(run, call, { step, output, of }));
    change(id, output, isDeleted, !isDeleted);
  }
  const [lost] = expectations.keys();
  const unclear =
    lost === undefined ? null : `keyferry does not know what step ${lost} did on ${steps.get(lost)?.target}`;
  return { calls: [...calls.values()], unclear };
}

/** Rejects if the key no longer exists or has other material. */
async function sourceOf(run: JudgedRun, record: KeyRecord): Promise<SourceKey> {
  try {
    return await readSource(run, record);
  } catch (error) {
    if (!(error instanceof KeyferryError) || error.code !== 'key-not-found') throw error;
    throw new KeyferryError('key-not-found', 'it no longer exists', { device: error.device, cause: error });
  }
}

/**
 * Checks the objects on their devices, in the same way as after a call whose answer was lost. Returns the calls whose
 * objects still exist. Rejects if an object has changed since the run created it.
 */
async function remaining(
  run: JudgedRun,
  context: SequenceContext,
  creations: readonly RecordedCall[],
): Promise<readonly RecordedCall[]> {
  const present: RecordedCall[] = [];
  for (const creation of creations) if (await isUnchanged(run, context, creation)) present.push(creation);
  return present;
}

/** Returns false if the object no longer exists. */
async function isUnchanged(run: JudgedRun, context: SequenceContext, call: RecordedCall): Promise<boolean> {
  if (call.changed !== undefined) return await isAsChanged(run, call.changed);
  const { step, outputs, expectation } = call;
  const { device } = boundDevice(run.targets, step.target);
  const args = previewArguments(step, context.values);
  const request = {
    ...requestFor(run, step, context, { args, expectation }),
    wasAnswered: true,
    answer: outputs,
  } as const;
  const answer = await withRetry(run.clock, () => device.reconcile(request, sourceFingerprint(run, step, context)));
  if (answer.state === 'absent') {
    // A device that cannot be reached may also report that an object does not exist.
    await requireDevices(run);
    return false;
  }
  const where = step.target === FILES ? '' : ` on ${step.target}`;
  const changed = (how: string) => new KeyferryError('key-stale', `it has changed${where} since: ${how}`);
  if (answer.state === 'ambiguous') throw changed(answer.reason);
  if (answer.state === 'unfinished') throw changed('it can no longer be used');
  // The journal has only the digest of an imported public key, which is compared with the other outputs.
  const violation = answer.violations.find(({ code }) => code !== 'wrapping-key-swapped');
  if (violation !== undefined) throw changed(violation.message);
  for (const [name, value] of Object.entries(outputs)) {
    if (value === undefined || isSame(value, answer.outputs[name])) continue;
    throw changed(`${name.replaceAll('_', ' ')} is not the same`);
  }
  return true;
}

const isSame = (before: unknown, now: unknown): boolean =>
  isKeyRef(before) && isKeyRef(now)
    ? locatorName(before.locator) === locatorName(now.locator)
    : JSON.stringify(before) === JSON.stringify(now);

type Copies = Readonly<
  Record<'calls' | 'creations', readonly RecordedCall[]> & { stored: StoredItem; source: SourceKey | null }
>;

/** Rejects unless every secret key among the objects is a copy of the source key. */
async function requireCopies(run: JudgedRun, context: SequenceContext, copies: Copies): Promise<void> {
  const { stored, source, calls, creations } = copies;
  const { item } = stored;
  // The item has the fingerprint of a key that was compared only after it had arrived.
  const recorded = targetKeyOf(stored);
  const proven = new Set<string>();
  for (const call of calls) {
    const arrival = arrivalOf(call.step.spec);
    const target = arrival === null ? undefined : call.outputs[arrival.key];
    if (!isKeyRef(target) || !secretKeys(creations).some((key) => isSame(key, target))) continue;
    // A `renew` step generates new material, so there is no source key to compare it with. The key that gets the
    // material does not use it yet.
    if (call.step.spec.role?.kind === 'renew') proven.add(locatorName(target.locator));
    if (proven.has(locatorName(target.locator))) continue;
    const result = await comparisonOf(run, source, recorded !== null && isSame(recorded, target) ? recorded : target);
    if (result === 'different')
      throw new KeyferryError('key-stale', `its key material on ${target.device} is different now`);
    if (result === 'same') proven.add(locatorName(target.locator));
    // Some key services allow no comparison but report which material a key has. The source key must then still have
    // the imported material.
    const isSourceAsPlanned = item.source.kind === 'key' && item.source.record.locator.fingerprint !== null;
    if (result === 'same' || call.step.spec.effect !== 'change' || !isSourceAsPlanned) continue;
    if (!(await isUnchanged(run, context, call)))
      throw new KeyferryError('key-stale', `its material on ${target.device} has expired, or somebody has deleted it`);
    proven.add(locatorName(target.locator));
  }
  const unproven = secretKeys(creations).find(({ locator }) => !proven.has(locatorName(locator)));
  if (unproven === undefined) return;
  const message = `nothing proves that the key on ${unproven.device} is a copy of its source`;
  throw new KeyferryError('key-stale', message);
}

/** If the source cannot be compared, for example because its folder hides the fingerprint, the journal counts. */
async function comparisonOf(run: JudgedRun, source: SourceKey | null, target: KeyRef): Promise<Verification['result']> {
  if (source !== null)
    return (await compareKeys('rollback', run, { source: source.ref, target, known: source.fingerprint })).result;
  return verificationOf(await prove('rollbackByRecord', { copy: sideOf(run, target), salt: run.salt })).result;
}
