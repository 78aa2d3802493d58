/** With `approval`, each wave has one saved plan, so that its approvers sign once. This file finds the way to it. */

import type { FollowedMigration } from './followed-migration.ts';
import type { KnownRuns, PlanFile } from './known-runs.ts';
import { TASK_KINDS, type TaskKind } from './tasks.ts';

const WITHOUT_RUN: readonly TaskKind[] = ['compare', 'cut-over', 'decision', 'simulated', 'unlisted'];

/** A plan that has had its first run can still do these tasks. */
const OF_SAME_PLAN: readonly TaskKind[] = ['plaintext', 'file-cut-over'];
const OF_CERTIFICATES: readonly TaskKind[] = ['certificates', 'changed-certificates'];

/** False if no run can follow from the task, so that it needs no signatures. */
export const needsRun = (kind: TaskKind): boolean => !TASK_KINDS[kind].isStatement && !WITHOUT_RUN.includes(kind);

export const isAboutCertificates = (kind: TaskKind): boolean => OF_CERTIFICATES.includes(kind);

/** Returns the newest plan that approvers have got for the wave, or undefined if the due tasks need another one. */
export function planOfWave(
  { planFiles = [], records }: KnownRuns,
  migration: FollowedMigration,
  { wave, due }: { readonly wave: string | undefined; readonly due: readonly TaskKind[] },
): PlanFile | undefined {
  const isOwn = ({ head, isRequested }: PlanFile): boolean =>
    isRequested &&
    head.migration === migration.name &&
    head.quorum === migration.choices.quorum &&
    (head.wave === null || head.wave.toLowerCase() === wave?.toLowerCase());
  const plan = planFiles.findLast(isOwn);
  if (plan === undefined || plan.head.isIdle) return undefined;
  const runs = records.filter((record) => record.plan.migrationPlan?.digest === plan.head.digest);
  if (runs.length === 0 || runs.some(({ isOver }) => !isOver)) return plan;
  // The approvers must sign again anyway, and should then read what is left.
  if (!plan.isSigned) return undefined;
  const canDo = (kind: TaskKind): boolean =>
    OF_SAME_PLAN.includes(kind) || (plan.head.awaitsCertificates === true && isAboutCertificates(kind));
  const left = due.filter(needsRun);
  return left.some(canDo) && left.every((kind) => canDo(kind) || kind === 'shared-iv') ? plan : undefined;
}
