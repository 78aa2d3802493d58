/**
 * A resumed item repeats its readings, because the journal has no results of them. But a key that an earlier process
 * has changed or deleted may no longer allow them. The readings before such a call have succeeded, so they are omitted.
 */
import { arrivalOf, setsAttribute } from '../../device/action-spec.ts';
import { isSourceKey, provesCopy } from '../../plan/steps/comparisons.ts';
import { namedSteps, previewArguments } from '../../plan/steps/preview-arguments.ts';
import { deletesSource } from '../../plan/steps/routes.ts';
import type { Step } from '../../playbook/model.ts';
import { isRenaming } from '../../primitives/keys/attribute-change.ts';
import type { Verification } from '../../records/journal/entry.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import type { SequenceContext } from './sequence-context.ts';

type Run = Pick<RunBasis, 'playbook' | 'journal' | 'generation'>;

const begunSteps = ({ playbook }: Run, { earlierCalls }: SequenceContext): readonly Step[] =>
  [...playbook.each, ...playbook.afterEach].filter(({ id }) => earlierCalls.has(id));

/** True if an earlier process has begun to delete or rename the source key, which explains why it is not found. */
export function explainsMissingSource(run: Run, context: SequenceContext): boolean {
  const renames = (step: Step): boolean =>
    setsAttribute(step.spec) &&
    isSourceKey(step.with.key, run.playbook) &&
    isRenaming({ name: String(previewArguments(step, context.values).name) });
  return begunSteps(run, context).some((step) => (step.block === 'each' && deletesSource(step)) || renames(step));
}

/** Also gives the item the comparison that the earlier process has recorded. */
export function omitPassedReadings(run: Run, context: SequenceContext, isSourceMissing: boolean): void {
  const { playbook } = run;
  const last = begunSteps(run, context).findLast(
    (step) => setsAttribute(step.spec) || (isSourceMissing && deletesSource(step)),
  );
  if (last === undefined) return;
  const verification = recordedVerification(run, context);
  // The steps of `after-each` also follow a failure, so only a recorded comparison shows that the others have passed.
  if (last.block !== 'each' && verification === undefined && !isSourceMissing) return;
  const isSpent = ({ id }: Step): boolean =>
    [...playbook.each, ...playbook.afterEach].every(
      (user) => !namedSteps(user).includes(id) || context.earlierCalls.get(user.id)?.state === 'applied',
    );
  const isPassed = (step: Step): boolean =>
    provesCopy(step, playbook) ? verification !== undefined && isSpent(step) : isSpent(step);
  const earlier = last.block === 'each' ? playbook.each.slice(0, playbook.each.indexOf(last)) : playbook.each;
  for (const step of earlier) {
    const isReading = step.spec.effect === 'read' && !context.earlierCalls.has(step.id);
    if (isReading && (isSourceMissing || isPassed(step))) context.passStep(step);
  }
  if (verification !== undefined) context.recallVerification(verification);
}

function recordedVerification(
  { journal, generation, playbook }: Run,
  { item }: SequenceContext,
): Verification | undefined {
  const creating = new Set(playbook.each.flatMap(({ id, spec }) => (arrivalOf(spec) === null ? [] : id)));
  let verification: Verification | undefined;
  for (const { entry } of journal.entries({
    kinds: ['intent'],
    scopes: ['each', 'after-each'],
    item: item ?? undefined,
  }))
    if (entry.kind === 'intent' && entry.call.generation === generation)
      // A call that creates something may bring another copy, about which the comparison says nothing.
      verification = entry.verified ?? (creating.has(entry.call.step) ? undefined : verification);
  return verification;
}
