/** Finds the saved plans that the runs of a migration have followed, and the people who have signed them. */
import type { RecordedSignature, RunRecord } from './run-record.ts';

export interface FollowedPlan {
  /** The digest that the printed plan shows. */
  readonly digest: string;
  readonly runs: string[];
  /** Each signature is listed once, although every run of the plan has recorded it. */
  readonly signatures: RecordedSignature[];
}

/** True if the request with this nonce is for the plan of the whole migration, and not for a step of the run. */
export const isAboutWholePlan = ({ plan }: Pick<RunRecord, 'plan'>, nonce: string): boolean =>
  plan.migrationPlan?.approval?.nonce === nonce;

export function followedPlans(records: readonly RunRecord[]): readonly FollowedPlan[] {
  const plans = new Map<string, FollowedPlan>();
  for (const record of records) {
    const digest = record.plan.migrationPlan?.digest;
    if (digest === undefined) continue;
    const plan = plans.get(digest) ?? { digest, runs: [], signatures: [] };
    plans.set(digest, plan);
    plan.runs.push(record.run);
    for (const signed of record.signatures) {
      const isListed = plan.signatures.some(({ signature }) => signature === signed.signature);
      if (!isListed && isAboutWholePlan(record, signed.nonce)) plan.signatures.push(signed);
    }
  }
  return [...plans.values()];
}
