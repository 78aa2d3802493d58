/** The command `approve`: hands in the signature of an approver, for a run or for the plan of a migration. */

import { signPlan } from '../../operations/migration/plan-signatures.ts';
import { findRun } from '../../operations/project/find-run.ts';
import { planToSign } from '../../operations/project/plan-to-sign.ts';
import { approveRun, submissionOf } from '../../operations/runs/approve-run.ts';
import { nextArguments } from '../../operations/status/standing.ts';
import { namedMigrationPlan } from '../../plan/saved/migration-plan-file.ts';
import { isRetiring } from '../../playbook/stages.ts';
import { MAX_SIGNATURE_BYTES } from '../../primitives/keys/signing-key.ts';
import { readNamedFile } from '../../primitives/storage/read-file.ts';
import { migrationOf, type PlanHead, stageOf } from '../../records/plans/model.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { ApprovalView } from '../views/approval-view.ts';
import { findStanding } from '../views/next-view.ts';

export interface ApproveOptions {
  readonly as: string;
  readonly signature: string;
}

export async function approve(
  shell: Shell,
  given: string | undefined,
  options: CommonOptions & ApproveOptions,
): Promise<number> {
  const { home, devices, as, signature } = options;
  const read = () =>
    submissionOf(devices, as, readNamedFile(signature, 'The signature', MAX_SIGNATURE_BYTES), signature);
  const view = new ApprovalView(createScreen(shell.io), options.json);
  const name = given ?? (await planToSign(shell, options));
  const saved = await namedMigrationPlan(name);
  if (name !== undefined && saved !== null) {
    await view.takenForPlan(as, await signPlan(saved, (await read()).submission, options), name, saved.head);
    return 0;
  }
  const run = await findRun(home, name);
  const { plan, record, isOwned } = await approveRun(home, run, read);
  if (record === null) await view.handedOver(as, run);
  else await view.taken(as, record, { plan, run, isOwned, next: await continuation(run, plan, options) });
  return 0;
}

/**
 * `migrate` and `retire` continue their own runs, and then do the rest of their work. A run of a saved plan is resumed,
 * because its journal does not have the path of the plan file.
 */
async function continuation(run: string, plan: PlanHead, options: CommonOptions): Promise<string> {
  const isOfMigration = plan.migration !== undefined && plan.migrationPlan === undefined && !options.json;
  const standing = isOfMigration ? await findStanding(options, { name: migrationOf(plan) }) : undefined;
  const command = standing && nextArguments(standing, options.folder);
  const stage = stageOf(plan);
  const first = isRetiring(stage) ? `retire --step ${stage.at(-1)}` : 'migrate';
  return command?.startsWith(first) ? command : `resume ${run}`;
}
