/**
 * Sends a throw-away key, the canary, before the first real key moves. It is generated on the source, transferred by
 * the same steps as real keys, compared, and deleted on both sides. Some HSMs give a mechanism number a different
 * meaning, and the canary shows this. One more canary follows for each other kind of key in the plan, and each is
 * deleted before the next one is generated. In a run that retires keys, the usage of the canary is switched off and on
 * again, because a device may refuse either.
 */

import type { Outputs } from '../../device/adapter.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { CANARY_ITEM } from '../../journal/entry.ts';
import { isKeyRef, type KeyRef } from '../../keys/key-record.ts';
import { keyScope } from '../../plan/sources.ts';
import { canaryName, canaryStep, ownCanaryName } from '../../playbook/canary-kinds.ts';
import type { Step } from '../../playbook/model.ts';
import { withRetry } from '../calls/retry.ts';
import { boundDevice } from '../calls/run-devices.ts';
import { Suspension } from '../calls/suspension.ts';
import { type EarlierCall, type HistoryRun, readEarlierCalls } from '../step/earlier-calls.ts';
import { type ItemRun, readSource, sourceRole } from '../step/item-context.ts';
import { recallSteps } from '../step/recall-steps.ts';
import type { Verdict } from '../step/sequence.machine.ts';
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

/** `untested`: why the canary did not take the way of the real keys. */
type Result = Pick<SequenceContext, 'verification'> | { readonly untested: string };

export async function sendCanary(run: CanaryRun, prepared: Prepared): Promise<void> {
  const { canaries, afterSeq } = remainingCanaries(run);
  for (const [index, canary] of canaries.entries()) {
    const { step, kind } = canary;
    const earlierCalls = index === 0 ? await historyOf(run, step, afterSeq) : new Map<string, EarlierCall>();
    const result = await send(run, canary, prepared, earlierCalls);
    await run.journal.append({
      kind: 'check',
      name: index === canaries.length - 1 ? CHECK : PART_CHECK,
      result: 'passed',
      detail: { generation: run.generation, ...(kind === null ? {} : { kind }), ...result },
    });
    run.observer.notice(`canary: ${inWords(run, canary, result)}`);
  }
}

const isRetiring = ({ playbook }: CanaryRun): boolean => playbook.each.some(({ spec }) => spec.role?.kind === 'retire');

const nameOf = ({ kind }: Canary): string => (kind === null ? 'throw-away key' : `throw-away ${kind} key`);

function inWords(run: CanaryRun, canary: Canary, result: Result): string {
  if ('untested' in result) return `${canary.kind} keys move without a test: ${result.untested}`;
  return isRetiring(run)
    ? 'the usage of a throw-away key was switched off and on again, and the key was deleted'
    : `a ${nameOf(canary)} was moved by all steps and deleted again`;
}

async function send(
  run: CanaryRun,
  canary: Canary,
  prepared: Prepared,
  earlierCalls: Map<string, EarlierCall>,
): Promise<Result> {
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
    throw await recordFailure(run, canary, creation);
  }

  const transfer = await transferContext(run, { ...canary, key }, prepared, earlierCalls);
  const sequence = new Sequence({ onFailure: 'stop', undo: true }, each, afterEach);
  let verdict: Verdict;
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
    const reason = `${key.device} switched off the usage of the throw-away key, but not on again; no real key was changed`;
    throw await recordFailure(run, canary, { failure: null, reason });
  }
  // The author of the playbook has chosen only the first canary to fit its checks.
  if (kind !== null && verdict === 'skipped') return { untested: transfer.reason ?? 'a check skipped the canary' };
  if (verdict !== 'done' || transfer.verification?.result === 'different')
    throw await recordFailure(run, canary, transfer);
  return { verification: transfer.verification };
}

function createdKey({ steps }: SequenceContext, { id }: Step): KeyRef | null {
  const key = steps[id]?.key ?? steps[id]?.private_key;
  return isKeyRef(key) ? key : null;
}

/**
 * An earlier process may have switched off the usage of its canary. What the canary could do before is then no longer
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

/** Returns the canaries that have not passed in this generation, in the order of the plan. */
function remainingCanaries({ playbook, plan, journal, generation }: CanaryRun): Remaining {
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
  for (const { entry, seq } of journal.entries({ kinds: ['check'] })) {
    if (entry.kind !== 'check' || entry.result !== 'passed') continue;
    if ((entry.detail as { generation?: number } | null)?.generation !== generation) continue;
    if (entry.name === CHECK) return { canaries: [], afterSeq };
    if (entry.name !== PART_CHECK) continue;
    canaries.shift();
    afterSeq = seq;
  }
  return { canaries, afterSeq };
}

async function recordFailure(
  run: CanaryRun,
  canary: Canary,
  { failure, reason }: Pick<SequenceContext, 'failure' | 'reason'>,
): Promise<Suspension> {
  const why = failure?.message ?? reason ?? 'it was skipped';
  await run.journal.append({
    kind: 'check',
    name: CHECK,
    result: 'failed',
    detail: { generation: run.generation, ...(canary.kind === null ? {} : { kind: canary.kind }), why },
  });
  return new Suspension(
    'refused',
    new KeyferryError('canary-failed', `the ${nameOf(canary)} did not pass all steps: ${why}`, {
      ...(failure === null ? {} : { cause: failure, hint: failure.hint, native: failure.native }),
    }),
  );
}
