/** Runs the `prepare` and `finally` blocks, which create the shared objects of a run and delete them at the end. */
import type { Outputs } from '../../device/adapter.ts';
import { namedSteps, previewArguments, templateReferences } from '../../plan/steps/preview-arguments.ts';
import { effectivePlaybook } from '../../plan/steps/routes.ts';
import type { Playbook, Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { wipeClearKeys } from '../../primitives/keys/clear-key.ts';
import { describeObject, failedStep } from '../calls/leftovers.ts';
import { Suspension } from '../calls/suspension.ts';
import { isComplete } from '../cleanup/cancel.ts';
import { readEarlierCalls } from '../step/earlier-calls.ts';
import { ValueChain } from '../step/expiring-values.ts';
import { recallStep } from '../step/recall-steps.ts';
import { SequenceContext } from '../step/sequence-context.ts';
import { missingSteps, Sequence, undoSteps } from '../step/step-runner.ts';
import type { RunContext } from './run-context.ts';

interface SharedObject {
  readonly step: Step;
  readonly output: string;
  readonly device: string;
  readonly object: string;
}

export class SharedObjects {
  readonly #run: RunContext;
  #context: SequenceContext | null = null;

  constructor(run: RunContext) {
    this.#run = run;
  }

  /** True once this process has read from the journal what the `prepare` block created. */
  get isBegun(): boolean {
    return this.#context !== null;
  }

  /** Maps step ids to the outputs of the `prepare` block. */
  get steps(): Readonly<Record<string, Outputs>> {
    return this.#context?.steps ?? {};
  }

  /**
   * Runs the `prepare` block. Steps that an earlier process completed do not run again. `hasKeys` is false if no keys
   * are left to move. Then the steps that only serve keys do not run. Objects that these steps created earlier are
   * looked up, so that `finally` can delete them.
   *
   * A worker gets the outputs in the same way, but it only reads. It rejects with Suspension if that is not enough.
   */
  async prepare(hasKeys: boolean): Promise<void> {
    const { playbook, isHelper } = this.#run;
    const context = await this.#begin(!isHelper);
    if (isHelper) for (const step of spentReadings(playbook, context)) context.omitStep(step);
    const { prepare } = effectivePlaybook(playbook, hasKeys);
    for (const step of playbook.prepare) if (!prepare.includes(step)) await this.#recall(step, context);
    const verdict = await new Sequence({ onFailure: 'stop', undo: false }, prepare).walk(this.#run, context);
    if (verdict === 'done') {
      this.#wipeUnneededKeys(context);
      return;
    }
    const why = context.reason ?? context.failure?.message ?? 'the result of a step is not known';
    if (isHelper) {
      const message = `this machine cannot get the outputs of prepare, so it takes no items and has changed nothing: ${why}`;
      const hint = 'Check the devices and files of this machine. The owner of the run goes on without it.';
      throw new Suspension('stopped', new KeyferryError('run-stopped', message, { hint, cause: context.failure }));
    }
    const attentionError = new KeyferryError('needs-attention', `prepare: ${why}`, {
      scope: 'run',
      cause: context.failure,
    });
    if (verdict === 'attention') throw new Suspension('stopped', attentionError);
    throw new Suspension('refused', context.failure ?? attentionError);
  }

  /** Wipes plaintext keys from memory if no later block refers to them. */
  #wipeUnneededKeys({ steps }: SequenceContext): void {
    const { each, afterEach, finally: last } = this.#run.playbook;
    const needed = new Set([...each, ...afterEach, ...last].flatMap(namedSteps));
    for (const [step, outputs] of Object.entries(steps)) if (!needed.has(step)) wipeClearKeys(outputs);
  }

  /**
   * Looks up the objects that the `prepare` block created, without creating any. A cancelled run needs this so that
   * `finally` knows which objects to delete.
   */
  async recall(): Promise<void> {
    const context = await this.#begin(false);
    for (const step of this.#run.playbook.prepare) await this.#recall(step, context);
  }

  /**
   * The journal has no outputs of reading steps. So after `recall`, this repeats the readings that these steps need.
   * Resolves with the error of a reading that has failed, or with null.
   */
  async readFor(users: readonly Step[]): Promise<KeyferryError | null> {
    const context = this.#context;
    if (context === null) throw new Error('the prepare block has not been recalled');
    const needed = new Set(users.flatMap(namedSteps));
    const readings: Step[] = [];
    for (const step of this.#run.playbook.prepare.toReversed()) {
      if (step.spec.effect !== 'read' || !needed.has(step.id)) continue;
      readings.unshift(step);
      for (const id of namedSteps(step)) needed.add(id);
    }
    const verdict = await new Sequence({ onFailure: 'stop', undo: false }, readings).walk(this.#run, context);
    return verdict === 'done' ? null : context.failure;
  }

  async #recall(step: Step, context: SequenceContext): Promise<void> {
    const call = context.earlierCalls.get(step.id);
    if (call === undefined) return;
    // An open call can be reconciled only with the outputs of the reading steps that it uses.
    if (call.state === 'open') await this.readFor([step]);
    const isMissing = missingSteps(step, context.steps).length > 0;
    // A file shows by itself what was written to it.
    const file = step.spec.leaves === undefined ? null : previewArguments(step, context.values)[step.spec.leaves];
    const unclear =
      call.state === 'open' && isMissing && typeof file !== 'string'
        ? 'the values that it was created from cannot be read again'
        : await recallStep(this.#run, step, context);
    if (unclear !== null) this.#run.leftovers.add(step.target, `what step ${step.id} created`, unclear);
  }

  /** `isResumed` is true if an earlier process has finished all items, and this one has only recalled `prepare`. */
  async finish(isResumed: boolean): Promise<void> {
    const { playbook, inputs } = this.#run;
    // An earlier process may have completed steps after the one that failed in this process. Their objects must be
    // deleted too.
    const prepared = this.#context;
    for (const step of prepared === null ? [] : playbook.prepare) {
      const wasCompleted = prepared?.earlierCalls.get(step.id)?.state === 'applied';
      if (prepared !== null && wasCompleted && !(step.id in prepared.steps))
        await recallStep(this.#run, step, prepared);
    }
    this.#forgetFailedManifests();
    const query = { scopes: ['finally'], steps: playbook.finally, item: null } as const;
    const earlierCalls = await readEarlierCalls(this.#run, query);
    if (isResumed)
      await this.#readForFinally(playbook.finally.filter(({ id }) => earlierCalls.get(id)?.state !== 'applied'));
    const context = new SequenceContext({
      scope: 'finally',
      item: null,
      values: { inputs, steps: this.steps },
      earlierCalls,
    });
    await new Sequence({ onFailure: 'go-on', undo: false }, playbook.finally).walk(this.#run, context);
  }

  async #readForFinally(openSteps: readonly Step[]): Promise<void> {
    const { plan, leftovers } = this.#run;
    // A plan without keys leaves out the steps that only serve keys.
    for (const step of openSteps.filter(({ id }) => plan.finally.some((line) => line.id === id))) {
      const failure = await this.readFor([step]);
      if (failure !== null) leftovers.add(step.target, failedStep(step), failure.message);
    }
  }

  /** After a rollback, a manifest that the `finally` block has written must say how its files are encrypted now. */
  async rewriteManifests(): Promise<void> {
    const { playbook, inputs } = this.#run;
    const steps = playbook.finally.filter(({ spec }) => spec.isRewritten === true);
    if (steps.length === 0) return;
    this.#forgetFailedManifests();
    const context = new SequenceContext({ scope: 'finally', item: null, values: { inputs, steps: {} } });
    await new Sequence({ onFailure: 'go-on', undo: false }, steps).walk(this.#run, context);
  }

  /** Only the newest attempt to write a manifest counts. */
  #forgetFailedManifests(): void {
    const { playbook, leftovers } = this.#run;
    for (const step of playbook.finally)
      if (step.spec.isRewritten === true) leftovers.remove(step.target, failedStep(step));
  }

  /**
   * Runs when the run is cancelled. Objects that `prepare` creates and `finally` does not delete are the result of the
   * run. If the `prepare` block is incomplete, they are deleted.
   */
  async undoResults(): Promise<void> {
    const context = this.#context;
    if (context === null || isComplete(this.#run.playbook, 'prepare', context)) return;
    const steps = new Set(this.#results().map(({ step }) => step));
    context.releaseObjects(({ step }) => !steps.has(step));
    await undoSteps(this.#run, context);
  }

  /** Lists the results of an unfinished run as leftovers, because probably nobody needs them. */
  reportResults(): void {
    for (const { step, device, object } of this.#results()) {
      const why = `created by step ${step.id} of a run that was not completed; delete it if nothing needs it`;
      this.#run.leftovers.add(device, object, why);
    }
  }

  /** Objects that `prepare` created and `finally` does not delete. */
  #results(): readonly SharedObject[] {
    const deletions = this.#run.playbook.finally.filter((step) => step.spec.effect === 'destroy');
    const references = deletions.flatMap((step) => Object.values(step.with).flatMap(templateReferences));
    return this.list().filter(
      ({ step, output }) =>
        !references.some((each) => each.kind === 'step' && each.step === step.id && each.output === output),
    );
  }

  /** Objects that `prepare` created. While the run is open, they are still on the devices. */
  list(): readonly SharedObject[] {
    return (this.#context?.createdObjects ?? []).flatMap(({ step, outputs }) =>
      (step.spec.undo ?? []).map(({ output }) => {
        return { step, output, device: step.target, object: describeObject(outputs[output]) };
      }),
    );
  }

  /**
   * Reads the calls of the `prepare` block from the journal. With `isCreating`, steps whose objects no longer exist
   * will run again. Without it, no step of the block changes a device.
   */
  async #begin(isCreating: boolean): Promise<SequenceContext> {
    const { inputs, playbook } = this.#run;
    const query = { scopes: ['prepare'], steps: playbook.prepare, item: null } as const;
    const earlierCalls = await readEarlierCalls(this.#run, query);
    if (isCreating) await this.#run.ownObjects.forgetDeleted(earlierCalls, playbook.prepare);
    // The steps for each key may use outputs of this block, so the chain must include them.
    const chain = new ValueChain([...playbook.prepare, ...playbook.each, ...playbook.afterEach]);
    this.#context = new SequenceContext({
      scope: 'prepare',
      item: null,
      values: { inputs, steps: {} },
      earlierCalls,
      chain,
      isReadOnly: !isCreating,
    });
    return this.#context;
  }
}

/**
 * Returns the reading steps of `prepare` whose outputs only completed steps use. A worker does not repeat them, so it
 * never exports a transit key that has arrived already.
 */
function spentReadings({ prepare, each, afterEach }: Playbook, { earlierCalls }: SequenceContext): ReadonlySet<Step> {
  const spent = new Set<Step>();
  const isOver = (step: Step): boolean => spent.has(step) || earlierCalls.get(step.id)?.state === 'applied';
  for (const step of prepare.toReversed()) {
    const users = [...prepare, ...each, ...afterEach].filter((other) => namedSteps(other).includes(step.id));
    if (step.spec.effect === 'read' && users.length > 0 && users.every(isOver)) spent.add(step);
  }
  return spent;
}
