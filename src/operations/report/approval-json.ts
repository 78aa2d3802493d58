/** Describes an approval for other programs. */
import { isUnsigned } from '../../records/approvals/state.ts';
import { type ApprovalRecord, expiryText } from '../../records/approvals/statement.ts';
import type { PlanHead } from '../../records/plans/model.ts';

export type PlanSteps = Pick<PlanHead, 'prepare' | 'each' | 'afterEach' | 'finally' | 'approvers' | 'migration'>;

/** Returns the approvers who have not signed yet. */
export function mayStillSign({ approvers }: ApprovalRecord, plan: Pick<PlanHead, 'approvers'>): string[] {
  return Object.keys(plan.approvers).filter((name) => !approvers.includes(name));
}

/** `plan` lacks the approvers who have left. Returns null if the step can still get its signatures. */
export function whyUnapprovable(record: ApprovalRecord, plan: Pick<PlanHead, 'approvers'>): string | null {
  const { state, approvers, request } = record;
  if (state === 'granted') return null;
  const gone = approvers.find((name) => !Object.hasOwn(plan.approvers, name));
  if (gone !== undefined && state !== 'expired')
    return `The devices file no longer has the key with which ${gone} has signed, so that signature does not count.`;
  return Object.keys(plan.approvers).length < request.quorum
    ? 'The devices file no longer has enough approvers of this run.'
    : null;
}

export function actionOf(step: string, plan: PlanSteps): string {
  const lines = [...plan.prepare, ...plan.each, ...(plan.afterEach ?? []), ...plan.finally];
  return lines.find(({ id }) => id === step)?.do ?? '';
}

export function approvalJson(record: ApprovalRecord, plan: PlanSteps): Readonly<Record<string, unknown>> {
  const { request, approvers, state } = record;
  return {
    step: request.step,
    do: actionOf(request.step, plan),
    state,
    quorum: request.quorum,
    approved: approvers,
    expires: expiryText(request.expiresAt),
    mayStillSign: isUnsigned(record) ? mayStillSign(record, plan) : [],
  };
}
