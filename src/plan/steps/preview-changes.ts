/** Previews the steps that change attributes: those that run once, and those for an item. */
import { setsAttribute } from '../../device/action-spec.ts';
import type { Finding } from '../../device/adapter.ts';
import type { Playbook, Scope, Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { AttributeChange } from '../../primitives/keys/attribute-change.ts';
import { isKeyRef, locatorName } from '../../primitives/keys/key-record.ts';
import type { Draft } from '../draft.ts';
import type { PreviewedCall } from '../forecast/predict-call.ts';
import { ChangedKeys, changedKeyOf, type PreparedChanges } from './changed-keys.ts';
import { whyLockIsEarly } from './early-locks.ts';
import { whyLeftOut } from './left-out-steps.ts';
import { producerIn } from './own-keys.ts';
import { isTemplateKnown, mayRun, previewArguments } from './preview-arguments.ts';
import { type SideLoss, sideLossOf } from './side-losses.ts';
import { type PreviewContext, previewCalls } from './step-preview.ts';

export const changesAttributes = ({ prepare, each, afterEach, finally: last }: Playbook): boolean =>
  [...prepare, ...each, ...afterEach, ...last].some(({ spec }) => setsAttribute(spec));

const findsKey = ({ spec }: Step): boolean =>
  spec.effect === 'read' && Object.values(spec.outputs).some(({ type }) => type === 'key');

export function destroysFoundKey(playbook: Playbook): boolean {
  const { prepare, each, afterEach, finally: last } = playbook;
  return [...prepare, ...each, ...afterEach, ...last].some(({ spec, with: { key } }) => {
    const finder = spec.effect === 'destroy' ? producerIn(key, playbook)?.step : undefined;
    return finder !== undefined && findsKey(finder);
  });
}

export async function previewPreparedChanges(context: PreviewContext): Promise<PreparedChanges> {
  const { playbook, planScope } = context;
  const steps: Record<string, Scope['steps'][string]> = {};
  const calls = new Map<Step, PreviewedCall>();
  const sideLosses: SideLoss[] = [];
  const scope = { ...planScope, steps };
  const follow = async (step: Step, keys: ChangedKeys): Promise<void> => {
    if (!mayRun(step, scope)) return;
    const isKnown = Object.values(step.with).every((template) => isTemplateKnown(template, scope));
    const args = keys.applyTo(step, previewArguments(step, scope));
    const sideLoss = sideLossOf({ step, args }, null, playbook);
    if (sideLoss !== null) sideLosses.push(sideLoss);
    if (!setsAttribute(step.spec) && !(findsKey(step) && isKnown)) return;
    const [findings = []] = await previewCalls(step, [args], [], context);
    const call = { step, args, findings };
    const outputs = findsKey(step) ? findings.find((each) => each.outputs)?.outputs : changedKeyOf(call);
    if (outputs !== undefined) steps[step.id] = outputs;
    if (findsKey(step)) return;
    const planned = await keys.predict(call);
    calls.set(step, { ...call, findings: [], planned });
    if (planned.change !== null) await keys.add(call, planned.change);
  };
  const prepared = new ChangedKeys(context);
  for (const step of playbook.prepare) await follow(step, prepared).catch(passOverExpression);
  const finished = new ChangedKeys(context, prepared);
  for (const step of playbook.finally) await follow(step, finished).catch(passOverExpression);
  return { steps, keys: prepared, calls, sideLosses };
}

/** plan-findings.ts blocks the plan for an expression that fails. */
function passOverExpression(error: unknown): void {
  if (!(error instanceof KeyferryError) || error.code !== 'argument-invalid') throw error;
}

/** Completes the preview of a step for an item with what the changes of attributes mean for that step. */
export async function withChanges(
  call: PreviewedCall,
  draft: Draft,
  keys: ChangedKeys,
  context: PreviewContext,
): Promise<PreviewedCall> {
  const sideLoss = sideLossOf(call, draft.record, context.playbook);
  if (sideLoss !== null) context.prepared?.sideLosses.push(sideLoss);
  const findings = keys.review(call);
  if (!setsAttribute(call.step.spec)) return { ...call, findings };
  const planned = await keys.predict(call);
  const { change, isIdle } = planned;
  // A copy from an earlier run may have all its changes, and may be unmodifiable because of them.
  const isDone = draft.there !== null && findings.some(({ level }) => level === 'duplicate');
  if (isDone) return { ...call, findings };
  const reason = planned.refusal ?? (isIdle ? null : await whyEarly(call, planned.change, draft, context));
  if (reason === null && change !== null) await keys.add(call, change);
  const own: Finding = { level: reason === null ? 'note' : 'block', reason: reason ?? '', outputs: changedKeyOf(call) };
  // The first outputs count. Those of the device have a name that the key will get only in the run.
  return { ...call, findings: [own, ...findings], planned };
}

async function whyEarly(
  { step, args: { key } }: PreviewedCall,
  change: AttributeChange | null,
  { record, scope }: Draft,
  context: PreviewContext,
): Promise<string | null> {
  if (change === null || record === null || !isKeyRef(key)) return null;
  if (locatorName(key.locator) !== locatorName(record.locator)) return null;
  const { playbook } = context;
  const all = [...playbook.each, ...playbook.afterEach];
  const steps = all.filter((each) => whyLeftOut(each, playbook, scope) === null);
  const isDone = (each: Step): boolean => all.indexOf(each) < all.indexOf(step);
  const reason = await whyLockIsEarly({ change, key, scope, steps, isDone }, context);
  return reason && `step ${step.id} (${step.target}.${step.action}) ${reason}`;
}
