/** The command `approval-request`: writes the files that approvers sign, for a run or for the plan of a migration. */
import { join, resolve } from 'node:path';
import { requestSignatures } from '../../operations/migration/signatures/plan-signatures.ts';
import { findRun } from '../../operations/project/find-run.ts';
import { planToSign } from '../../operations/project/plan-to-sign.ts';
import { requestApprovals } from '../../operations/runs/request-approvals.ts';
import { namedMigrationPlan } from '../../plan/saved/migration-plan-file.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { writeStatement } from '../../records/approvals/statement.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { ApprovalView, type StatementFile, type WrittenStatement } from '../views/approval-view.ts';

export interface ApprovalRequestOptions {
  readonly as?: string;
  readonly out: string;
  readonly days?: number;
}

export async function approvalRequest(
  shell: Shell,
  given: string | undefined,
  options: CommonOptions & ApprovalRequestOptions,
): Promise<number> {
  const view = new ApprovalView(createScreen(shell.io), options.json);
  const write = async (subject: string, approver: string, text: string): Promise<StatementFile> => {
    const file = join(options.out, `approval-${subject}-${approver}.txt`);
    return { approver, file, sha256: await writeStatement(resolve(file), text) };
  };
  const name = given ?? (await planToSign(shell, options));
  const saved = await namedMigrationPlan(name);
  if (name !== undefined && saved !== null) {
    const { statements, ...request } = await requestSignatures(saved, options);
    const files: StatementFile[] = [];
    for (const [approver, text] of Object.entries(statements))
      files.push(await write(`plan-${request.digest.slice(0, 8)}`, approver, text));
    await view.writtenForPlan(request, files, name);
    return 0;
  }
  if (options.days !== undefined)
    throw new KeyferryError('usage', '--days is for the plan of a migration. For a run, its playbook sets valid-for.');
  const run = await findRun(options.home, name);
  const { plan, statements } = await requestApprovals(run, options);
  const files: WrittenStatement[] = [];
  for (const { approver, record, text } of statements)
    files.push({ record, ...(await write(`${run}-${record.request.step}`, approver, text)) });
  await view.written(run, plan, files);
  return 0;
}
