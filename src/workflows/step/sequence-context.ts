/**
 * The state of one key, or of one block, while its steps run. Only the methods of `SequenceContext` change it, so this
 * file shows everything that can influence the verdict of a key.
 */
import { arrivalOf, isUndoable, setsAttribute } from '../../device/action-spec.ts';
import type { Expectation, Outputs } from '../../device/adapter.ts';
import { previewArguments } from '../../plan/steps/preview-arguments.ts';
import type { Scope, Step } from '../../playbook/model.ts';
import type { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { withNameOf } from '../../primitives/keys/attribute-change.ts';
import type { Fingerprint } from '../../primitives/keys/fingerprint.ts';
import { isKeyRef, type KeyRef, type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import type { CallId, EntryScope, Verification } from '../../records/journal/entry.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { backoffMs } from '../calls/retry.ts';
import type { EarlierCall } from './earlier-calls.ts';
import { NO_CHAIN, type ValueChain } from './expiring-values.ts';

export interface SourceKey {
  readonly ref: KeyRef;
  /** The fingerprint that this process has read from the source, or null if the device cannot compute one. */
  readonly fingerprint: Fingerprint | null;
}

/** A call whose result is not known yet. */
export interface OpenCall {
  readonly call: CallId;
  readonly args: Readonly<Record<string, unknown>>;
  readonly expectation: Expectation | null;
  /**
   * Resolves when the device has returned from the call, with success or an error. null if an earlier process made the
   * call.
   */
  readonly end: Promise<unknown> | null;
  /** When the answer was lost, in milliseconds since the epoch. */
  readonly lostAt: number;
  /** The device has reported success, and only reading the new object has failed. */
  readonly isAfterSuccess?: true | undefined;
}

/** The outputs of a step that created an object. */
export interface CreatedObject {
  readonly step: Step;
  readonly outputs: Outputs;
}

export interface ContextSeed {
  readonly scope: EntryScope;
  readonly item: number | null;
  /** Inputs, outputs of other blocks, and the key or file of the item. */
  readonly values: Scope;
  readonly planned?: PlanItem;
  readonly source?: SourceKey | null;
  /** The context removes each call from this map when it handles the call, so the caller sees which calls are left. */
  readonly earlierCalls?: Map<string, EarlierCall>;
  readonly chain?: ValueChain;
  /** If true, a step that would change a device fails, unless the journal has its result. */
  readonly isReadOnly?: boolean;
}

/**
 * Number of times that expired inputs are requested again for one item. They are valid for hours, so a fourth expiry
 * has another cause.
 */
const RENEWALS = 3;

export class SequenceContext {
  readonly scope: EntryScope;
  readonly item: number | null;
  /** The item as the plan has it. Null for the canary, and for steps that run once. */
  readonly planned: PlanItem | null;
  /** Everything that the expressions of the playbook can refer to. Contains `steps`. */
  readonly values: Scope;
  readonly source: SourceKey | null;
  readonly isReadOnly: boolean;
  readonly #steps: Record<string, Outputs> = {};
  readonly #earlierCalls: Map<string, EarlierCall>;
  readonly #chain: ValueChain;
  /** Steps of the chain whose outputs no remaining step needs. */
  readonly #unneededSteps: Set<string>;
  /** Steps that this process has completed. When the chain runs again, those outside the chain are skipped. */
  readonly #finishedSteps = new Set<string>();
  /** Maps the ids of the steps that are left out to their causes. */
  readonly #leftOutSteps = new Map<string, string>();
  /** The readings that an earlier process has completed. Their outputs are lost. */
  readonly #passedSteps = new Set<string>();
  readonly #attempts = new Map<string, number>();
  readonly #existingObjects: CreatedObject[] = [];
  #createdObjects: CreatedObject[] = [];
  #renewals = 0;
  #retryDelayMs = 0;
  #openCall: OpenCall | null = null;
  #failure: KeyferryError | null = null;
  #reason: string | null = null;
  #target: KeyRef | null = null;
  #isReplaced = false;
  #isWorkLeftOut = false;
  #doubt: string | null = null;
  #withdrawal: string | null = null;
  #whyKept: string | null = null;
  #verification: Verification | null = null;
  #recalledVerification: Verification | null = null;

  constructor(seed: ContextSeed) {
    const { scope, item, values, planned, source, earlierCalls = new Map(), chain = NO_CHAIN } = seed;
    this.isReadOnly = seed.isReadOnly ?? false;
    this.scope = scope;
    this.item = item;
    this.planned = planned ?? null;
    this.source = source ?? null;
    Object.assign(this.#steps, values.steps);
    this.values = { ...values, steps: this.#steps };
    this.#earlierCalls = earlierCalls;
    this.#chain = chain;
    this.#unneededSteps = chain.unneededSteps(earlierCalls);
  }

  /** Maps the ids of the steps that have run to their outputs. */
  get steps(): Readonly<Record<string, Outputs>> {
    return this.#steps;
  }

  /** Maps step ids to calls of earlier processes that this process has not handled yet. */
  get earlierCalls(): ReadonlyMap<string, EarlierCall> {
    return this.#earlierCalls;
  }

  /** The objects that an undo deletes, oldest first. */
  get createdObjects(): readonly CreatedObject[] {
    return this.#createdObjects;
  }

  /** Objects that existed before this run and that the run finishes. They are never deleted. */
  get existingObjects(): readonly CreatedObject[] {
    return this.#existingObjects;
  }

  get retryDelayMs(): number {
    return this.#retryDelayMs;
  }

  get openCall(): OpenCall | null {
    return this.#openCall;
  }

  get failure(): KeyferryError | null {
    return this.#failure;
  }

  get reason(): string | null {
    return this.#reason;
  }

  get target(): KeyRef | null {
    return this.#target;
  }

  /** True if `target` is the successor of the source key, and not a copy. */
  get isReplaced(): boolean {
    return this.#isReplaced;
  }

  /** Why the key may belong to another run, or null. Set only if an earlier process ended during this item. */
  get doubt(): string | null {
    return this.#doubt;
  }

  /** Why an undo has left the lasting objects alone, or null. */
  get whyKept(): string | null {
    return this.#whyKept;
  }

  get verification(): Verification | null {
    return this.#verification ?? this.#recalledVerification;
  }

  get isWorkLeftOut(): boolean {
    return this.#isWorkLeftOut;
  }

  isToRun({ id }: Step): boolean {
    return !this.#finishedSteps.has(id) && !this.#unneededSteps.has(id);
  }

  /** `isOwn` is false for an object that existed before this run. */
  completeStep(step: Step, outputs: Outputs, isOwn: boolean): void {
    this.#steps[step.id] = outputs;
    this.#finishedSteps.add(step.id);
    this.#leftOutSteps.delete(step.id);
    this.#followRenaming(step, outputs);
    if (isUndoable(step.spec)) (isOwn ? this.#createdObjects : this.#existingObjects).push({ step, outputs });
    const arrival = arrivalOf(step.spec);
    const key = arrival === null ? null : outputs[arrival.key];
    if (!isKeyRef(key)) return;
    this.recordArrival(step, key.locator);
    // An earlier comparison was about another key.
    this.#verification = null;
  }

  /** Keeps the result of an earlier process only so that clean-up steps and an undo can find its objects. */
  recallStep(step: Step, outputs: Outputs): void {
    this.#steps[step.id] = outputs;
    this.#followRenaming(step, outputs);
    if (isUndoable(step.spec)) this.#createdObjects.push({ step, outputs });
  }

  /** An undo and the journal must know a new key by the name that a later step has given to it. */
  #followRenaming(step: Step, { key: renamed }: Outputs): void {
    if (!setsAttribute(step.spec) || !isKeyRef(renamed)) return;
    const { key: earlier } = previewArguments(step, this.values);
    if (!isKeyRef(earlier)) return;
    const follow = <Value>(key: Value): Value => withNameOf(key, earlier.locator, renamed.locator);
    this.#target = follow(this.#target);
    this.#createdObjects = this.#createdObjects.map((created) => ({
      step: created.step,
      outputs: Object.fromEntries(Object.entries(created.outputs).map(([name, value]) => [name, follow(value)])),
    }));
  }

  /** The item will be skipped for this reason. */
  leaveOutWork(reason: string): void {
    this.#isWorkLeftOut = true;
    this.#reason = reason;
  }

  /** Leaves out a step before the sequence reaches it. The steps that need its outputs are left out with it. */
  omitStep(step: Step): void {
    this.#finishedSteps.add(step.id);
    this.leaveOut(step, `this process omits step ${step.id}`);
  }

  /** Omits a reading that an earlier process has completed. */
  passStep({ id }: Step): void {
    this.#finishedSteps.add(id);
    this.#passedSteps.add(id);
    this.leaveOut({ id }, `this process omits step ${id}`);
  }

  /** True if the step has succeeded, in this process or an earlier one. */
  hasPassed({ id }: Step): boolean {
    return id in this.#steps || this.#passedSteps.has(id) || this.#unneededSteps.has(id);
  }

  /** `cause` is a clause that can follow "because". */
  leaveOut({ id }: Pick<Step, 'id'>, cause: string): void {
    this.#leftOutSteps.set(id, cause);
  }

  /** Returns null if the step has run, has failed, or has not been reached. */
  whyLeftOut(id: string): string | null {
    return this.#leftOutSteps.get(id) ?? null;
  }

  forgetEarlierCall({ id }: Step): void {
    this.#earlierCalls.delete(id);
  }

  /** Counts from 1. */
  attemptOf({ id }: Step): number {
    return this.#attempts.get(id) ?? 1;
  }

  /** `random` is between 0 and 1. If it is null, the next attempt begins at once. */
  scheduleRetry(step: Step, random: number | null): void {
    const attempt = this.attemptOf(step);
    this.#attempts.set(step.id, attempt + 1);
    this.#retryDelayMs = random === null ? 0 : backoffMs(step.retry, attempt, random);
  }

  /**
   * Marks all steps of the chain that this step depends on, so that they run again. Returns false if they cannot run
   * again, or if they have already run again too often.
   */
  renewInputs(step: Step): boolean {
    const dependencies = this.#chain.dependenciesOf(step.id);
    const hasWayBack = step.block === 'each' || step.block === 'prepare';
    if (!hasWayBack || dependencies.size === 0 || this.#renewals >= RENEWALS) return false;
    this.#renewals += 1;
    for (const name of dependencies) {
      this.#finishedSteps.delete(name);
      this.#unneededSteps.delete(name);
    }
    return true;
  }

  /** True if the step uses an output that this process has not requested, because no step seemed to need it. */
  lacksInput({ id }: Step): boolean {
    return this.#chain.inputsOf(id).some((name) => this.#unneededSteps.has(name));
  }

  /** Returns the object that this step created from an expired input. It must be deleted before the step runs again. */
  objectToReplace(step: Step): CreatedObject | undefined {
    if (step.spec.effect !== 'create' || !this.#chain.has(step.id)) return undefined;
    return this.#createdObjects.find((created) => created.step === step);
  }

  /** True if an object from an earlier process was created from values that this process has replaced. */
  isFromOldValues({ id, spec }: Step): boolean {
    if (spec.effect !== 'create' || !this.#chain.has(id)) return false;
    return [...this.#chain.dependenciesOf(id)].some((name) => this.#finishedSteps.has(name));
  }

  loseAnswer(call: OpenCall, error: KeyferryError): void {
    this.#openCall = call;
    this.#failure = error;
  }

  /** Takes over a call that an earlier process began, so that `reconcileCall` can ask the device about it. */
  inheritCall(
    { call, expectation, at, isAfterSuccess }: Extract<EarlierCall, { state: 'open' }>,
    args: OpenCall['args'],
  ): void {
    this.#earlierCalls.delete(call.step);
    this.#openCall = { call, expectation, args, end: null, lostAt: at, isAfterSuccess };
  }

  /** The device has said what the open call did. */
  closeCall(): void {
    this.#openCall = null;
  }

  /**
   * The lost call had no effect and is repeated. It may have used up a value that works only once, so from now on the
   * attempts limit how often that value is requested again.
   */
  forgiveLostCall(): void {
    this.#failure = null;
    this.#renewals = 0;
  }

  fail(error: KeyferryError): void {
    if (this.#isWorkLeftOut) this.#reason = null;
    this.#failure = error;
  }

  /** Says why the sequence ends as it does. People see this text in place of the message of `failure`. */
  explain(reason: string): void {
    this.#reason = reason;
  }

  /** Says why the gate has found that the migration no longer lets the key go. Null if it has not. */
  get withdrawal(): string | null {
    return this.#withdrawal;
  }

  withdraw(reason: string): void {
    this.#withdrawal = reason;
    this.#reason = reason;
  }

  /** The step has created the key, or has found it. `locator` is null if only the public key of a pair is there. */
  recordArrival(step: Step, locator: Locator | null): void {
    this.#isReplaced = step.spec.role?.kind === 'replace';
    if (locator !== null) this.locateTarget(step.target, locator);
  }

  locateTarget(device: string, locator: Locator): void {
    this.#target = { kind: 'key', device, locator };
  }

  /** `doubt` says why the key may belong to another run. It is null if the key belongs to this run. */
  contest(doubt: string | null): void {
    this.#doubt = doubt;
  }

  /** This run has created the object itself, so the key belongs to no other run. */
  claim(): void {
    this.#doubt = null;
  }

  /** An earlier process has compared the copy. The step that has created the copy is recalled after this. */
  recallVerification(verification: Verification): void {
    this.#recalledVerification = verification;
  }

  recordVerification(verification: Verification): void {
    this.#verification = verification;
  }

  /**
   * A key that came from a file may have no fingerprint before it is compared. Later steps and the journal get the
   * fingerprint with the key, so that they mean this material and not only its name.
   */
  addFingerprint({ locator }: KeyRef): void {
    const lacksIt = (key: unknown): key is KeyRef =>
      isKeyRef(key) && key.locator.fingerprint === null && locatorName(key.locator) === locatorName(locator);
    if (lacksIt(this.#target)) this.locateTarget(this.#target.device, locator);
    for (const [step, outputs] of Object.entries(this.#steps))
      if (lacksIt(outputs.key)) this.#steps[step] = { ...outputs, key: { ...outputs.key, locator } };
  }

  /** Lets the next undo delete objects that the journal lists. */
  adoptObjects(objects: readonly CreatedObject[]): void {
    this.#createdObjects.push(...objects);
  }

  /** No later undo touches these objects, because they are deleted or have to stay. Default: all objects. */
  releaseObjects(isReleased: (object: CreatedObject) => boolean = () => true): void {
    this.#createdObjects = this.#createdObjects.filter((object) => !isReleased(object));
  }

  keepObjects(reason: string): void {
    this.#whyKept = reason;
    this.releaseObjects();
  }

  /** All created objects are deleted. The item keeps its target only if that existed before this run. */
  completeUndo(reason: string | null): void {
    if (this.#existingObjects.length === 0) this.#target = null;
    this.#reason = reason;
  }
}
