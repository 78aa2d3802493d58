/**
 * Sends a throw-away key, the canary, before the first real key moves. It is generated on the source, transferred by
 * the same steps as real keys, compared, and deleted on both sides. Some HSMs give a mechanism number a different
 * meaning, and the canary shows this. One more canary follows for each other kind of key in the plan, and each is
 * deleted before the next one is generated. In a run that retires keys, the usage of the canary is disabled and on
 * again, because a device may refuse either.
 *
 * A canary that fails ends the run. But a run that leaves out blocked keys goes on with the kinds that have passed.
 */

import type { Outputs } from '../../device/adapter.ts';
import { keyScope } from '../../plan/selection/sources.ts';
import { whyWorkIsLeftOut } from '../../plan/steps/left-out-steps.ts';
import { canaryKindOf, canaryName, canaryStep, ownCanaryName } from '../../playbook/canary-kinds.ts';
import type { Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isKeyRef, type KeyRecord, type KeyRef } from '../../primitives/keys/key-record.ts';
import { CANARY_ITEM } from '../../records/journal/entry.ts';
import { workSteps } from '../../records/plans/work.ts';
import { withRetry } from '../calls/retry.ts';
import { boundDevice } from '../calls/run-devices.ts';
import { Suspension } from '../calls/suspension.ts';
import { type EarlierCall, type HistoryRun, readEarlierCalls } from '../step/earlier-calls.ts';
import { type ItemRun, readSource, sourceRole } from '../step/item-context.ts';
import { recallSteps } from '../step/recall-steps.ts';
import type { SequenceOutcome } from '../step/sequence.machine.ts';
import { SequenceContext } from '../step/sequence-context.ts';
import { Sequence, type StepRun, undoSteps } from '../step/step-runner.ts';
import { undo } from '../step/undo.ts';

type CanaryRun = StepRun &
  ItemRun &
  HistoryRun & {
    readonly ownObjects: {
      forgetDeleted(earlierCalls: Map<string, EarlierCall>, steps: readonly Step[], root: Step): Promise<void>;
    };
  };

/** The check that says that all canaries have passed, or that one has failed. */
const CHECK = 'canary';
/** The check after a canary that others follow. They all use the same item and steps in the journal. */
const PART_CHECK = 'canary-kind';

interface Canary {
  readonly step: Step;
  /** The kind of key. Null for the canary of the playbook. */
  readonly kind: string | null;
  /** The value of `mechanism: auto`. */
  readonly mechanism: string | undefined;
}

interface Remaining {
  readonly canaries: readonly Canary[];
  /** The number of the journal entry after which the calls of the first remaining canary begin. */
  readonly afterSeq: number;
}

type Prepared = Readonly<Record<string, Outputs>>;

type Failure = Pick<SequenceContext, 'failure' | 'reason'>;

/** `untested`: why the canary did not take the way of the real keys. */
type Result = Pick<SequenceContext, 'verification'> | { readonly untested: string };

/** The fields of a check that say how a canary has ended. */
interface CheckDetail {
  readonly generation?: number;
  readonly kind?: string;
  readonly why?: string;
  readonly untested?: string;
  /** Set if the canary has failed, and the run has gone on without its kind. */
  readonly isLeftOut?: true;
}

export async function sendCanary(run: CanaryRun, prepared: Prepared): Promise<void> {
  const { canaries, afterSeq } = remainingCanaries(run);
  for (const [index, canary] of canaries.entries()) {
    const { step, kind } = canary;
    const earlierCalls = index === 0 ? await historyOf(run, step, afterSeq) : new Map<string, EarlierCall>();
    const result = await send(run, canary, prepared, earlierCalls);
    const detail = { generation: run.generation, ...(kind === null ? {} : { kind }) };
    const { passed, failed } = outcomes(run);
    const isLast = index === canaries.length - 1;
    const isLastChance = isLast && passed.size === 0;
    if (!('failure' in result)) {
      const name = isLast && failed.size === 0 ? CHECK : PART_CHECK;
      if (isLastChance && failed.size > 0 && 'untested' in result) throw refusal([...failed.values()].join('; '), null);
      await run.journal.append({ kind: 'check', name, result: 'passed', detail: { ...detail, ...result } });
      run.observer.notice(`canary: ${inWords(run, canary, result)}`, 'untested' in result ? undefined : 'routine');
      continue;
    }
    const why = result.failure?.message ?? result.reason ?? 'it was skipped';
    const isLeftOut = run.plan.skipsBlocked === true && !isLastChance && !isRetiring(run);
    const failure = { ...detail, why, ...(isLeftOut && { isLeftOut }) };
    await run.journal.append({ kind: 'check', name: CHECK, result: 'failed', detail: failure });
    if (!isLeftOut) throw refusal(failureInWords(kind, why), result.failure);
    run.observer.notice(`canary: ${failureInWords(kind, why)} No key of this kind moves.`);
  }
}

const failureInWords = (kind: string | null, why: string): string =>
  `the ${nameOf({ kind })} did not pass all steps: ${why}`;

const refusal = (message: string, cause: KeyferryError | null): Suspension =>
  new Suspension(
    'refused',
    new KeyferryError(
      'canary-failed',
      message,
      cause === null ? {} : { cause, hint: cause.hint, native: cause.native },
    ),
  );

type CheckedRun = Pick<CanaryRun, 'journal' | 'generation' | 'playbook' | 'plan'>;

/** Yields the checks of the canaries of this generation that do not have to be sent again. */
function* endedCanaries({ journal, generation }: CheckedRun) {
  for (const { entry, seq } of journal.entries({ kinds: ['check'] })) {
    if (entry.kind !== 'check' || (entry.name !== CHECK && entry.name !== PART_CHECK)) continue;
    const detail = (entry.detail ?? {}) as CheckDetail;
    const hasPassed = entry.result === 'passed';
    if (detail.generation === generation && (hasPassed || detail.isLeftOut === true))
      yield { seq, detail, hasPassed, isFinal: hasPassed && entry.name === CHECK };
  }
}

/** Returns the kinds whose canaries have gone the whole way, and those that have failed, each with the reason. */
function outcomes(run: CheckedRun): { readonly passed: Set<string>; readonly failed: Map<string, string> } {
  const [passed, failed] = [new Set<string>(), new Map<string, string>()];
  for (const { detail, hasPassed } of endedCanaries(run)) {
    const kind = detail.kind ?? ownCanaryName(run.playbook, run.plan.inputs) ?? '';
    if (!hasPassed) failed.set(kind, failureInWords(detail.kind ?? null, detail.why ?? ''));
    else if (detail.untested === undefined) passed.add(kind);
  }
  return { passed, failed };
}

/**
 * Returns a function that says why a key must not move, or returns null if it may. After a canary has failed, only the
 * kinds whose own canaries have passed move.
 */
export function canaryObjections(run: CheckedRun): (key: KeyRecord) => KeyferryError | null {
  if (run.plan.skipsBlocked !== true) return () => null;
  const { passed, failed } = outcomes(run);
  return (key) => {
    const [first] = failed.values();
    if (first === undefined) return null;
    const kind = canaryKindOf(key);
    const name = kind === null ? '' : canaryName(kind);
    if (passed.has(name)) return null;
    const why = failed.get(name) ?? `no canary is like this key, and ${first}`;
    return new KeyferryError('canary-failed', `the key was not touched, because ${why}`);
  };
}

const isRetiring = ({ playbook }: CanaryRun): boolean => playbook.each.some(({ spec }) => spec.role?.kind === 'retire');

const nameOf = ({ kind }: Pick<Canary, 'kind'>): string =>
  kind === null ? 'throw-away key' : `throw-away ${kind} key`;

function inWords(run: CanaryRun, canary: Canary, result: Result): string {
  if ('untested' in result) return `${canary.kind ?? 'the'} keys move without a test: ${result.untested}`;
  if ([...run.devices.values()].some(({ description }) => description.capabilities.schedulesDeletion))
    return `a ${nameOf(canary)} has passed all steps; where it cannot be deleted at once, its deletion is scheduled`;
  return isRetiring(run)
    ? 'the usage of a throw-away key was disabled and enabled again, and the key was deleted'
    : `a ${nameOf(canary)} was moved by all steps and deleted again`;
}

async function send(
  run: CanaryRun,
  canary: Canary,
  prepared: Prepared,
  earlierCalls: Map<string, EarlierCall>,
): Promise<Result | Failure> {
  const { step, kind } = canary;
  const { afterEach } = run.playbook;
  const retires = isRetiring(run);
  // A canary has no successor, so the checks that choose the keys to retire do not concern it.
  const isNeeded = ({ spec: { role } }: Step): boolean => role?.kind !== 'check' && role?.kind !== 'compare';
  const each = run.playbook.each.filter((step) => !retires || isNeeded(step));
  if (retires && earlierCalls.has(step.id)) await deleteCanary(run, creationContext(run, prepared, earlierCalls));
  await run.ownObjects.forgetDeleted(earlierCalls, [step, ...each, ...afterEach], step);
  const creation = creationContext(run, prepared, earlierCalls);
  const creationVerdict = await new Sequence({ onFailure: 'stop', undo: true }, [step]).walk(run, creation);
  const key = createdKey(creation, step);
  if (creationVerdict !== 'done' || key === null) {
    // A device may hold keys of a kind that it no longer generates, for example in FIPS mode.
    const { failure } = creation;
    if (kind !== null && creationVerdict === 'failed' && failure?.scope === 'item')
      return { untested: failure.message };
    return { failure, reason: creation.reason };
  }

  const transfer = await transferContext(run, { ...canary, key }, prepared, earlierCalls);
  for (const check of run.playbook.each) if (!each.includes(check)) transfer.omitStep(check);
  const work = workSteps(run.plan, each);
  const sequence = new Sequence({ onFailure: 'stop', undo: true, work }, each, afterEach);
  let verdict: SequenceOutcome;
  try {
    verdict = await sequence.walk(run, transfer);
  } catch (error) {
    // A refused run cannot be resumed, so the canary must be deleted now.
    if (error instanceof Suspension && error.event === 'refused') {
      await undo(run, transfer);
      await undo(run, creation);
    }
    throw error;
  }
  const isUndone = (await undo(run, transfer)) === 'undone';
  await undo(run, creation);
  if (retires && verdict === 'done' && !isUndone) {
    const reason = `${key.device} disabled the usage of the throw-away key, but not on again; no real key was changed`;
    return { failure: null, reason };
  }
  const leftOut = whyWorkIsLeftOut(work, ({ id }) => transfer.whyLeftOut(id));
  if (verdict === 'skipped' && leftOut !== null) return { untested: `a throw-away key was generated, but ${leftOut}` };
  // The author of the playbook has chosen only the first canary to fit its checks.
  if (kind !== null && verdict === 'skipped') return { untested: transfer.reason ?? 'a check skipped the canary' };
  if (verdict !== 'done' || transfer.verification?.result === 'different')
    return { failure: transfer.failure, reason: transfer.reason };
  return { verification: transfer.verification };
}

function createdKey({ steps }: SequenceContext, { id }: Step): KeyRef | null {
  const key = steps[id]?.key ?? steps[id]?.private_key;
  return isKeyRef(key) ? key : null;
}

/**
 * An earlier process may have disabled the usage of its canary. What the canary could do before is then no longer
 * known, so it cannot show the way back. The run generates another one.
 */
async function deleteCanary(run: CanaryRun, creation: SequenceContext): Promise<void> {
  const { canary } = run.playbook;
  if (canary === null) return;
  await recallSteps(run, [canary], creation);
  await undo(run, creation);
  creation.forgetEarlierCall(canary);
}

/** When the run is cancelled: deletes the canary of an earlier process on both sides. */
export async function removeCanary(run: CanaryRun, prepared: Prepared): Promise<void> {
  const { canaries, afterSeq } = remainingCanaries(run);
  const [canary] = canaries;
  if (canary === undefined) return;
  const { step } = canary;
  const earlierCalls = await historyOf(run, step, afterSeq);
  const creation = creationContext(run, prepared, earlierCalls);
  const { each, afterEach } = run.playbook;
  try {
    let unclear = await recallSteps(run, [step], creation);
    const key = createdKey(creation, step);
    if (unclear === null && key !== null) {
      const transfer = await transferContext(run, { ...canary, key }, prepared, earlierCalls);
      unclear = await recallSteps(run, each, transfer);
      await undoSteps(run, transfer, afterEach);
    }
    await undoSteps(run, creation);
    if (unclear !== null) run.leftovers.add(sourceRole(run.playbook), 'the throw-away key of the canary', unclear);
  } catch (error) {
    if (!(error instanceof KeyferryError) || error.scope === 'run') throw error;
    // A source may keep its canary only in memory. The copies carry the mark of the run, so they are found without it.
    if (error.code === 'key-not-found')
      await run.ownObjects.forgetDeleted(earlierCalls, [step, ...each, ...afterEach], step);
    if (error.code !== 'key-not-found' || earlierCalls.has(step.id))
      run.leftovers.add(sourceRole(run.playbook), 'the throw-away key of the canary', error.message);
  }
}

const historyOf = (run: CanaryRun, canary: Step, afterSeq: number): Promise<Map<string, EarlierCall>> =>
  readEarlierCalls(run, {
    item: CANARY_ITEM,
    afterSeq,
    steps: [canary, ...run.playbook.each, ...run.playbook.afterEach],
    scopes: ['canary', 'each', 'after-each'],
  });

const creationContext = (
  { inputs }: CanaryRun,
  steps: Prepared,
  earlierCalls: Map<string, EarlierCall>,
): SequenceContext =>
  new SequenceContext({ scope: 'canary', item: CANARY_ITEM, values: { inputs, steps }, earlierCalls });

async function transferContext(
  run: CanaryRun,
  { key, mechanism }: Canary & { readonly key: KeyRef },
  prepared: Prepared,
  earlierCalls: Map<string, EarlierCall>,
): Promise<SequenceContext> {
  const { device } = boundDevice(run.devices, key.device);
  const record = await withRetry(run.clock, () => device.read(key));
  return new SequenceContext({
    scope: 'each',
    item: CANARY_ITEM,
    values: { inputs: run.inputs, steps: prepared, key: keyScope(record, key.device, { mechanism }) },
    source: await readSource(run, record),
    earlierCalls,
  });
}

/** Returns the canaries that have not ended in this generation, in the order of the plan. */
function remainingCanaries(run: CanaryRun): Remaining {
  const { playbook, plan } = run;
  let afterSeq = -1;
  if (playbook.canary === null) return { canaries: [], afterSeq };
  const { canaryMechanisms: mechanisms } = plan;
  const own = mechanisms?.[ownCanaryName(playbook, plan.inputs) ?? ''];
  // With `mechanism: auto`, the playbook's canary may not be able to go where the real keys go.
  const isSent = mechanisms === undefined || own !== undefined;
  const canaries: Canary[] = isSent ? [{ step: playbook.canary, kind: null, mechanism: own }] : [];
  for (const kind of plan.moreCanaries ?? []) {
    const step = canaryStep(playbook, kind);
    if (step !== null) canaries.push({ step, kind: canaryName(kind), mechanism: mechanisms?.[canaryName(kind)] });
  }
  for (const { seq, isFinal } of endedCanaries(run)) {
    if (isFinal) return { canaries: [], afterSeq };
    canaries.shift();
    afterSeq = seq;
  }
  return { canaries, afterSeq };
}
