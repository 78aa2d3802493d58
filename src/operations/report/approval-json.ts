/** Describes an approval for other programs. */
import { isUnsigned } from '../../records/approvals/state.ts';
import { type ApprovalRecord, expiryText } from '../../records/approvals/statement.ts';
import type { PlanHead } from '../../records/plans/model.ts';

export type PlanSteps = Pick<PlanHead, 'prepare' | 'each' | 'afterEach' | 'finally' | 'approvers'>;

/** Returns the approvers who have not signed yet. */
export function mayStillSign({ approvers }: ApprovalRecord, plan: Pick<PlanHead, 'approvers'>): string[] {
  return Object.keys(plan.approvers).filter((name) => !approvers.includes(name));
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
