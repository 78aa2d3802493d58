/** Shows approvals: what the run waits for, who has signed, when the request expires, and what to do next. */

import {
  actionOf,
  approvalJson,
  mayStillSign,
  type PlanSteps,
  whyUnapprovable,
} from '../../operations/report/approval-json.ts';
import type { PlanApprovalDocument } from '../../operations/report/documents.ts';
import { quantity, time } from '../../primitives/encoding/quantities.ts';
import { quotedPath } from '../../primitives/encoding/shell-word.ts';
import { isUnsigned } from '../../records/approvals/state.ts';
import { type ApprovalRecord, expiryText, releasesRun, WHOLE_RUN } from '../../records/approvals/statement.ts';
import { type MigrationPlanHead, runOfPlan } from '../../records/plans/migration-plan.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import { workOf } from '../../records/plans/work.ts';
import { escapeControls } from '../terminal/display-width.ts';
import type { Screen } from '../terminal/screen.ts';
import type { Styles } from '../terminal/styles.ts';

/** A file that an approver has to sign. */
export interface StatementFile {
  readonly approver: string;
  readonly file: string;
  /** SHA-256 of the file, in hex. */
  readonly sha256: string;
}

export interface WrittenStatement extends StatementFile {
  readonly record: ApprovalRecord;
}

interface SignedRun {
  readonly plan: PlanHead;
  readonly run: string;
  /** True if a process is waiting for this approval. That process continues without a resume. */
  readonly isOwned: boolean;
  /** The command that continues the run otherwise. */
  readonly next: string;
}

const stepName = (step: string, plan: PlanSteps): string =>
  releasesRun(step, plan) ? WHOLE_RUN : escapeControls(`step ${step} (${actionOf(step, plan)})`);

export function approvalLine(record: ApprovalRecord, plan: PlanSteps, styles: Styles): string {
  const { request, approvers, state } = record;
  const step = stepName(request.step, plan);
  const until = time(request.expiresAt);
  if (state === 'granted') return styles.dim(`Approved: ${step}, by ${escapeControls(approvers.join(', '))}`);
  if (state === 'expired') return `${styles.yellow('Not approved in time')}: ${step}, until ${until}`;
  if (state === 'approved' && whyUnapprovable(record, plan) !== null)
    return `${styles.yellow('No longer approved')}: ${step}`;
  if (state === 'approved')
    return `${styles.green('Approved')}: ${step}, by ${escapeControls(approvers.join(', '))}, which must start before ${until}`;
  const signers = approvers.length === 0 ? 'nobody yet' : escapeControls(approvers.join(', '));
  return (
    `${styles.yellow('Waits for approval')} of ${step} until ${until}: ${approvers.length} of ${request.quorum} ` +
    `(${signers}); may still sign: ${escapeControls(mayStillSign(record, plan).join(', ') || 'nobody')}`
  );
}

/** Returns null if all steps can still get their signatures. */
export function restartAdvice(records: readonly ApprovalRecord[], plan: PlanSteps): string | null {
  const [why] = records.flatMap((record) => whyUnapprovable(record, plan) ?? []);
  return why === undefined ? null : `${escapeControls(why)} End the run, start it again, and collect new signatures.`;
}

export class ApprovalView {
  readonly #screen: Screen;
  readonly #isJson: boolean;

  constructor(screen: Screen, isJson: boolean) {
    this.#screen = screen;
    this.#isJson = isJson;
  }

  async written(run: string, plan: PlanHead, statements: readonly WrittenStatement[]): Promise<void> {
    if (this.#isJson) {
      const requests = statements.map(({ approver, record, file, sha256 }) => {
        const { step, quorum, nonce, expiresAt } = record.request;
        return { step, approver, quorum, nonce, expires: expiryText(expiresAt), file, sha256 };
      });
      await this.#screen.json({ run, requests });
      return;
    }
    const { styles } = this.#screen;
    for (const record of new Set(statements.map((statement) => statement.record)))
      await this.#screen.result(approvalLine(record, plan, styles));
    await this.#howToSign(run, statements);
  }

  /** `path` is the plan file. */
  async writtenForPlan(request: PlanApprovalDocument, files: readonly StatementFile[], path: string): Promise<void> {
    if (this.#isJson) return await this.#screen.json({ ...request, requests: files });
    await this.#screen.result(this.#planLine(request));
    await this.#howToSign(quotedPath(path), files);
  }

  async takenForPlan(
    approver: string,
    request: PlanApprovalDocument,
    path: string,
    head: MigrationPlanHead,
  ): Promise<void> {
    if (this.#isJson) return await this.#screen.json({ approver, ...request });
    await this.#screen.result(
      `${this.#screen.styles.green('Recorded:')} ${escapeControls(approver)} approves the plan.`,
    );
    await this.afterPlanSignature(request, path, head);
  }

  async afterPlanSignature(request: PlanApprovalDocument, path: string, head: MigrationPlanHead): Promise<void> {
    await this.#screen.result(this.#planLine(request));
    if (request.state === 'approved') await this.#screen.next(runOfPlan(path, head));
    else if (request.state === 'waiting') await this.#nextSignature(quotedPath(path), request.mayStillSign);
  }

  async #nextSignature(subject: string, [approver]: readonly string[]): Promise<void> {
    if (approver === undefined) return;
    await this.#screen.next(escapeControls(`approve ${subject} --as ${approver} --signature ${approver}.sig`));
  }

  #planLine({ state, digest, expires, approved, quorum, mayStillSign: open }: PlanApprovalDocument): string {
    const { styles } = this.#screen;
    const [plan, until] = [`the plan ${digest.slice(0, 16)}`, time(Date.parse(expires))];
    const signers = escapeControls(approved.join(', ') || 'nobody yet');
    if (state === 'approved')
      return `${styles.green('Approved')}: ${plan}, by ${signers}. Its stages must start before ${until}.`;
    return `${styles.yellow('Waits for approval')} of ${plan} until ${until}: ${approved.length} of ${quorum} (${signers}); may still sign: ${escapeControls(open.join(', '))}`;
  }

  /** `subject` is the run or the plan file, as a word of a command. */
  async #howToSign(subject: string, statements: readonly StatementFile[]): Promise<void> {
    for (const { approver, file } of statements)
      await this.#screen.result(`  ${escapeControls(file)}  for ${escapeControls(approver)}`);
    const [first] = statements;
    if (first === undefined) return;
    const name = escapeControls(first.approver);
    await this.#screen.result('Each approver reads the file and signs it with their own key, for example:');
    await this.#screen.text(
      `  openssl dgst -sha256 -sign ${name}.key -out ${name}.sig ${escapeControls(quotedPath(first.file))}\n`,
    );
    await this.#nextSignature(subject, [first.approver]);
  }

  async taken(approver: string, record: ApprovalRecord, to: SignedRun): Promise<void> {
    if (this.#isJson) {
      await this.#screen.json({ run: to.run, approver, ...approvalJson(record, to.plan) });
      return;
    }
    const { styles } = this.#screen;
    const { request, approvers } = record;
    await this.#screen.result(
      `${styles.green('Recorded:')} ${escapeControls(approver)} approves ${stepName(request.step, to.plan)}, ${Math.min(approvers.length, request.quorum)} of ${request.quorum}.`,
    );
    if (isUnsigned(record) || restartAdvice([record], to.plan) !== null)
      await this.#screen.result(`  ${approvalLine(record, to.plan, styles)}`);
    await this.afterSignature(record, to);
  }

  async afterSignature(record: ApprovalRecord, to: SignedRun): Promise<void> {
    const advice = restartAdvice([record], to.plan);
    if (advice !== null) {
      await this.#screen.result(advice);
      await this.#screen.next(`cancel ${to.run}`);
    } else if (isUnsigned(record)) await this.#nextSignature(to.run, mayStillSign(record, to.plan));
    else if (to.isOwned) await this.#screen.result('The waiting process continues by itself.');
    else {
      const keys = quantity(to.plan.summary.move, 'key');
      if (workOf(to.plan).kind === 'destroy')
        await this.#screen.result(`The next command goes on to destroy ${keys}, and does not ask again.`);
      await this.#screen.next(escapeControls(to.next));
    }
  }

  /** Shown if the signature is valid but the process that owns the run has not recorded it yet. */
  async handedOver(approver: string, run: string): Promise<void> {
    if (this.#isJson) return await this.#screen.json({ run, approver, state: 'handed-over' });
    await this.#screen.result(
      `The signature is valid. The process that owns run ${run} has received it, but not recorded it yet. See: keyferry status ${run}`,
    );
  }
}
