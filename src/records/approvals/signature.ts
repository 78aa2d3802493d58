/** Decides whether the signatures of approvers count. */

import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type ApproverKey, isSignatureOf, keyProblem } from '../../primitives/keys/signing-key.ts';
import {
  type ApprovalGround,
  type ApprovalRecord,
  type ApprovalRequest,
  expiryText,
  hasExpired,
  statementSha256,
  statementText,
} from './statement.ts';

/** A signature that an approver submits. */
export interface SubmittedSignature {
  readonly approver: string;
  readonly key: ApproverKey;
  readonly signature: Uint8Array;
}

export interface AcceptOptions {
  readonly ground: ApprovalGround;
  /** All approvals of the run, including those of earlier generations. */
  readonly records: readonly ApprovalRecord[];
  /** The run's latest generation. Requests of earlier generations can no longer be signed. */
  readonly generation: number;
  /** Milliseconds since the epoch. */
  readonly now: number;
  /** The keys of the other approvers. They are used to find out who made a signature that was refused. */
  readonly others?: ReadonlyMap<string, ApproverKey>;
}

export interface AcceptedSignature {
  readonly record: ApprovalRecord;
  /** SHA-256 of the signed statement, hex. */
  readonly statementSha256: string;
}

/**
 * Decides whether a signature counts. It must sign an open request of this run with the key that the plan pins for the
 * approver, before the request expires. Each approver counts once. Throws `approval-refused` with the most specific
 * reason that can be found.
 */
export function acceptSignature(submission: SubmittedSignature, options: AcceptOptions): AcceptedSignature {
  requirePinnedKey(submission, options.ground);
  const signs = (request: ApprovalRequest, approver = submission.approver, key = submission.key): boolean =>
    isSignatureOf(textOf(request, approver, options.ground), submission.signature, key.key);
  const current = options.records.filter((record) => record.request.generation === options.generation);
  const record = current.find(({ request }) => signs(request));
  if (record !== undefined) {
    const { request } = record;
    requireOpen(submission, record, options);
    return { record, statementSha256: statementSha256(textOf(request, submission.approver, options.ground)) };
  }
  const replacedRequests = options.records.flatMap((each) =>
    each.request.generation === options.generation ? each.earlier : [each.request, ...each.earlier],
  );
  const replacedRequest = replacedRequests.find((request) => signs(request));
  if (replacedRequest !== undefined) {
    const why = hasExpired(replacedRequest, options.now)
      ? `expired at ${expiryText(replacedRequest.expiresAt)}`
      : 'is over';
    throw approvalRefused(
      submission,
      `it signs a request for step ${replacedRequest.step} that ${why} and was replaced by a newer request`,
      renewalHint(options.ground.run),
    );
  }
  throw approvalRefused(submission, foreignReason(submission, { ...options, records: current }, signs));
}

/**
 * Throws `approval-refused` if the plan does not pin this key for the approver. This check comes first, so that no
 * unknown key is used to verify anything.
 */
export function requirePinnedKey(
  { approver, key }: Omit<SubmittedSignature, 'signature'>,
  ground: Pick<ApprovalGround, 'approvers'>,
): void {
  const pinned = Object.hasOwn(ground.approvers, approver) ? ground.approvers[approver] : undefined;
  const submission = { approver };
  if (pinned === undefined) {
    const names = Object.keys(ground.approvers);
    throw approvalRefused(
      submission,
      `the plan has no approver ${approver}`,
      `The plan's approvers are: ${names.length === 0 ? 'none' : names.join(', ')}.`,
    );
  }
  if (pinned !== key.sha256) {
    throw approvalRefused(
      submission,
      `the public key of ${approver} in the devices file (SHA-256 ${key.sha256}) is not the key that the plan names (${pinned})`,
      'Find out who changed the key. A new approver needs a new plan.',
    );
  }
  const problem = keyProblem(key.key);
  if (problem !== null)
    throw approvalRefused(
      submission,
      `the key of ${approver} cannot sign approvals: ${problem}`,
      'Give the approver another key in the devices file and make a new plan.',
    );
}

function requireOpen(submission: SubmittedSignature, record: ApprovalRecord, { ground, now }: AcceptOptions): void {
  const { request, approvers, state } = record;
  if (approvers.includes(submission.approver))
    throw approvalRefused(
      submission,
      `${submission.approver} has already approved step ${request.step}, and each approver counts once`,
      'Ask another approver to sign.',
    );
  if (state === 'granted')
    throw approvalRefused(
      submission,
      `step ${request.step} was approved and has begun, so it needs no more signatures`,
    );
  if (state === 'expired' || hasExpired(request, now))
    throw approvalRefused(
      submission,
      `the request for step ${request.step} expired at ${expiryText(request.expiresAt)}`,
      renewalHint(ground.run),
    );
  if (state === 'approved')
    throw approvalRefused(
      submission,
      `step ${request.step} already has all of its ${request.quorum} approvals`,
      `Continue the run: keyferry resume ${ground.run}`,
    );
}

/**
 * Finds out why a signature matches no request to this approver. Another approver may have signed, or the signature may
 * come from another approver's key.
 */
function foreignReason(
  submission: SubmittedSignature,
  { ground, records, others }: AcceptOptions,
  signs: (request: ApprovalRequest, approver?: string, key?: ApproverKey) => boolean,
): string {
  const { approver } = submission;
  for (const { request } of records) {
    for (const name of Object.keys(ground.approvers)) {
      if (name !== approver && signs(request, name))
        return `it signs the request to ${name} for step ${request.step}, not the request to ${approver}`;
    }
    for (const [name, key] of others ?? []) {
      if (name === approver) continue;
      if (signs(request, name, key)) return `it is the signature of ${name}, not of ${approver}`;
      if (signs(request, approver, key)) return `it was made with the key of ${name}, not with that of ${approver}`;
    }
  }
  if (records.length === 0) return `run ${ground.run} has not requested any approval`;
  return `it matches no request to ${approver} in this run: the file or the signature was altered, or the signature belongs to another run or key`;
}

const textOf = (request: ApprovalRequest, approver: string, { run, digest }: ApprovalGround): string =>
  statementText({ run, digest, approver, request });

const renewalHint = (run: string): string => `Write a new request and sign it: keyferry approval-request ${run}`;

export const approvalRefused = (
  { approver }: { readonly approver: string },
  why: string,
  hint?: string,
): KeyferryError =>
  new KeyferryError('approval-refused', `The approval of ${approver} was refused: ${why}. Nothing was recorded.`, {
    hint,
  });
