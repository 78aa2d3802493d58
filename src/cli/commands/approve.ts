/**
 * The command `approve`: hands in signatures, for a run or for the plan of a migration. It takes the signature of one
 * approver, or all signatures in the folder of a round.
 */

import { statSync } from 'node:fs';
import { approvalOf, signPlan } from '../../operations/migration/signatures/plan-signatures.ts';
import {
  roundOf,
  type Subject,
  signatureFile,
  takeSignatures,
  textFile,
  writeTexts,
} from '../../operations/migration/signatures/signing-round.ts';
import { findRun } from '../../operations/project/find-run.ts';
import { planToSign } from '../../operations/project/plan-to-sign.ts';
import { recordOf } from '../../operations/project/read-run.ts';
import { approveRun, planOfOpenRun, submissionOf } from '../../operations/runs/approve-run.ts';
import { withoutLeftApprovers } from '../../operations/runs/present-approvers.ts';
import { nextArguments } from '../../operations/status/standing.ts';
import { namedMigrationPlan } from '../../plan/saved/migration-plan-file.ts';
import { isRetiring } from '../../playbook/stages.ts';
import { quotedPath } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { MAX_SIGNATURE_BYTES } from '../../primitives/keys/signing-key.ts';
import { readNamedFile } from '../../primitives/storage/read-file.ts';
import { currentApprovals } from '../../records/approvals/state.ts';
import { migrationOf, type PlanHead, stageOf } from '../../records/plans/model.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { createScreen, type Screen } from '../terminal/screen.ts';
import { ApprovalView, approvalLine } from '../views/approval-view.ts';
import { findStanding } from '../views/next-view.ts';
import { showRound, showTaken } from '../views/round-view.ts';

export interface ApproveOptions {
  readonly as?: string;
  /** With `as`, it is a file. Without `as`, it is a folder that takes the place of the folder of the round. */
  readonly signature?: string;
}

const WAITING = 4;

const isFolder = (path: string | undefined): boolean =>
  path !== undefined && statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;

export async function approve(
  shell: Shell,
  given: string | undefined,
  options: CommonOptions & ApproveOptions,
): Promise<number> {
  const namesFolder = options.signature === undefined && isFolder(given);
  const { as } = options;
  const signature = namesFolder ? given : options.signature;
  const isForOne = signature !== undefined && !isFolder(signature);
  if (isForOne !== (as !== undefined))
    throw new KeyferryError('usage', 'A single signature needs both --as NAME and --signature FILE.', {
      hint: 'To take all signatures from the folder of the round, leave out both options.',
    });
  const name = (namesFolder ? undefined : given) ?? (await planToSign(shell, options));
  const plan = await namedMigrationPlan(name);
  const subject: Subject =
    name !== undefined && plan !== null ? { path: name, plan } : { run: await findRun(options.home, name) };
  const screen = createScreen(shell.io);
  if (as === undefined || signature === undefined) return await approveRound(screen, subject, signature, options);

  const read = () =>
    submissionOf(options.devices, as, readNamedFile(signature, 'The signature', MAX_SIGNATURE_BYTES), signature);
  const view = new ApprovalView(screen, options.json);
  if ('run' in subject) {
    const { run } = subject;
    const { plan, record, isOwned } = await approveRun(options.home, run, read);
    if (record === null) await view.handedOver(as, run);
    else await view.taken(as, record, { plan, run, isOwned, next: await continuation(run, plan, options) });
  } else {
    const request = await signPlan(subject.plan, (await read()).submission, options);
    await view.takenForPlan(as, request, subject.path, subject.plan.head);
  }
  return 0;
}

/** Exits with 0 only if no signature is missing any more, also if an earlier call has recorded them. */
async function approveRound(
  screen: Screen,
  subject: Subject,
  folder: string | undefined,
  options: CommonOptions,
): Promise<number> {
  if ('run' in subject) await planOfOpenRun(options.home, subject.run);
  const findRound = async () =>
    'plan' in subject && (await approvalOf(subject.plan, options)) ? null : await roundOf(subject, options);
  const before = await findRound();
  const taken = before && (await takeSignatures(subject, { round: before, folder: folder ?? before.folder }, options));
  const { recorded = [], refusals = [] } = taken ?? {};
  if (taken !== null) await showTaken(screen, taken, options.json);

  const round = await findRound();
  if (round === null) {
    await showApproved(screen, subject, recorded, options);
    return 0;
  }
  await writeTexts(round);
  if (options.json) {
    const requests = round.texts.map((text) => ({
      approver: text.approver,
      file: textFile(round, text),
      signature: signatureFile(round, text),
    }));
    await screen.json({ state: 'waiting', recorded, folder: round.folder, requests });
  } else {
    await showRound(screen, round);
    await screen.next(escapeControls(`approve ${'run' in subject ? subject.run : quotedPath(subject.path)}`));
  }
  return refusals[0]?.exitCode ?? WAITING;
}

async function showApproved(
  screen: Screen,
  subject: Subject,
  recorded: readonly string[],
  options: CommonOptions,
): Promise<void> {
  const view = new ApprovalView(screen, options.json);
  if ('plan' in subject) {
    const request = await approvalOf(subject.plan, options);
    if (options.json) await screen.json({ recorded, ...request });
    else if (request !== undefined) await view.afterPlanSignature(request, subject.path, subject.plan.head);
    return;
  }
  const { run } = subject;
  const { plan, approvals, isOwned, isOver } = await withoutLeftApprovers(await recordOf(options.home, run), options);
  const record = currentApprovals(approvals).at(-1);
  if (record === undefined)
    throw new KeyferryError('approval-refused', `Run ${run} does not wait for an approval now.`, {
      hint: `See what it does: keyferry status ${run}`,
    });
  if (options.json) return await screen.json({ state: 'approved', recorded, run });
  await screen.result(approvalLine(record, plan, screen.styles));
  // A process that has waited for the signatures may have finished the run by now.
  if (isOver) return;
  await view.afterSignature(record, { plan, run, isOwned, next: await continuation(run, plan, options) });
}

/**
 * `migrate` and `retire` continue their own runs, and then do the rest of their work. A run of a saved plan is resumed,
 * because its journal does not have the path of the plan file.
 */
async function continuation(run: string, plan: PlanHead, options: CommonOptions): Promise<string> {
  const isOfMigration = plan.migration !== undefined && plan.migrationPlan === undefined && !options.json;
  const standing = isOfMigration ? await findStanding(options, { name: migrationOf(plan) }) : undefined;
  const command = standing && nextArguments(standing);
  const stage = stageOf(plan);
  const first = isRetiring(stage) ? `retire --step ${stage.at(-1)}` : 'migrate';
  return command?.startsWith(first) ? command : `resume ${run}`;
}
