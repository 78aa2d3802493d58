/** Checks a signature for a run, then records it or passes it to the process that owns the run. */
import { setTimeout as wait } from 'node:timers/promises';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type ApproverKey, approverKey, isSignatureOf, signatureBytes } from '../../primitives/keys/signing-key.ts';
import { suggestion } from '../../primitives/schema/nearest.ts';
import { openHome } from '../../primitives/storage/home.ts';
import { approvalRefused, type SubmittedSignature } from '../../records/approvals/signature.ts';
import { checkApproval, readApprovals, recordApproval, withPresentApprovers } from '../../records/approvals/state.ts';
import { type ApprovalRecord, statementText } from '../../records/approvals/statement.ts';
import { postToInbox } from '../../records/journal/inbox.ts';
import { openRunStore } from '../../records/journal/run-store.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import { runsIn } from '../project/find-run.ts';
import { readDevicesFile } from '../project/read-devices.ts';
import { readRun, recordOf } from '../project/read-run.ts';
import { isOver } from '../status/run-record.ts';

/** The process that owns the run has this long to read its inbox. */
const ANSWER_MS = 10_000;
const LOOK_MS = 200;
/**
 * If a signature does not belong to this run, keyferry searches this many other runs, newest first, to name the right
 * one.
 */
const OTHER_RUNS = 50;

interface Approval {
  readonly run: string;
  readonly home: string;
  readonly submission: SubmittedSignature;
  readonly others: ReadonlyMap<string, ApproverKey>;
}

export type Submission = Pick<Approval, 'submission' | 'others'>;

/** `file` has the signature as openssl writes it, or in base64. `name` says where it comes from. */
export async function submissionOf(devices: string, as: string, file: Uint8Array, name: string): Promise<Submission> {
  const { approvers } = await readDevicesFile(devices);
  const keys = new Map(Object.values(approvers).map(({ name, publicKey }) => [name, approverKey(publicKey)]));
  const key = keys.get(as);
  if (key === undefined)
    throw approvalRefused({ approver: as }, 'the devices file has no such approver', suggestion(as, keys.keys()));
  const bytes = signatureBytes(file);
  if (bytes === null) throw approvalRefused({ approver: as }, `${name} is empty or too long for a signature`);
  return { submission: { approver: as, key, signature: bytes }, others: keys };
}

export interface RunApproval {
  /** It lacks the approvers who have left. */
  readonly plan: PlanHead;
  /** Null if the process that owns the run has got the signature, but not recorded it yet. */
  readonly record: ApprovalRecord | null;
  /** True if a process waits for this approval. */
  readonly isOwned: boolean;
}

/** Returns the plan of a run that may still wait for signatures. */
export async function planOfOpenRun(home: string, run: string): Promise<PlanHead> {
  const { plan, state } = await recordOf(home, run);
  if (isOver(state))
    throw new KeyferryError('run-finished', `Run ${run} is over (${state}), so it waits for no signatures.`, {
      hint: 'If another run waits, name that run. This command lists them all: keyferry runs',
    });
  return plan;
}

export async function approveRun(home: string, run: string, read: () => Promise<Submission>): Promise<RunApproval> {
  const whole = await planOfOpenRun(home, run);
  const approval: Approval = { run, home, ...(await read()) };
  const presentKeys = [...approval.others.values()].map(({ sha256 }) => sha256);
  const plan = withPresentApprovers(whole, presentKeys);
  try {
    const direct = await recordHere(approval);
    return { plan, record: direct ?? (await askOwner(approval)), isOwned: direct === null };
  } catch (error) {
    if (!(error instanceof KeyferryError) || error.code !== 'approval-refused') throw error;
    throw (await refusalForOtherRun(approval)) ?? error;
  }
}

/** Returns the request for which the signature would count, or rejects with `approval-refused`. Records nothing. */
export const checkForRun = (home: string, run: string, { submission, others }: Submission): Promise<ApprovalRecord> =>
  readRun(home, run, async (journal) => checkApproval(submission, { journal, now: Date.now(), others }).record);

/** Returns null if another process owns the run. */
async function recordHere({ run, home, submission, others }: Approval): Promise<ApprovalRecord | null> {
  const store = await openRunStore(home);
  try {
    const owned = await store.open(run);
    try {
      return await recordApproval(submission, { journal: owned.journal, now: Date.now(), others });
    } finally {
      await owned.close();
    }
  } catch (error) {
    if (error instanceof KeyferryError && error.code === 'run-held') return null;
    throw error;
  }
}

/**
 * Returns null if the owner has not recorded the signature in time. The signature stays in the inbox, so this owner or
 * the next one records it.
 */
async function askOwner({ run, home, submission, others }: Approval): Promise<ApprovalRecord | null> {
  const record = await checkForRun(home, run, { submission, others });
  const { approver, key, signature } = submission;
  await postToInbox(await (await openHome(home)).runDir(run), {
    kind: 'approve',
    approver,
    publicKey: Buffer.from(key.spki).toString('base64'),
    signature: Buffer.from(signature).toString('base64'),
  });
  const end = Date.now() + ANSWER_MS;
  while (Date.now() < end) {
    await wait(LOOK_MS);
    const now = await readRun(home, run, async (journal) =>
      readApprovals(journal, Date.now()).records.find(({ request }) => request.nonce === record.request.nonce),
    );
    if (now?.approvers.includes(approver) === true) return now;
  }
  return null;
}

/** If the signature belongs to another run in this state directory, returns an error that names that run. */
async function refusalForOtherRun({ run, home, submission }: Approval): Promise<KeyferryError | null> {
  const others = (await runsIn(home)).filter((other) => other !== run).slice(0, OTHER_RUNS);
  for (const other of others) {
    const step = await stepSignedIn(other, home, submission);
    if (step !== null)
      return approvalRefused(submission, `it approves step ${step} of run ${other}, not of run ${run}`);
  }
  return null;
}

async function stepSignedIn(run: string, home: string, submission: SubmittedSignature): Promise<string | null> {
  try {
    return await readRun(home, run, async (journal) => {
      const { ground, records } = readApprovals(journal, Date.now());
      const requests = records.flatMap(({ request, earlier }) => [request, ...earlier]);
      const signed = requests.find((request) =>
        isSignatureOf(
          statementText({ ...ground, approver: submission.approver, request }),
          submission.signature,
          submission.key.key,
        ),
      );
      return signed?.step ?? null;
    });
  } catch (error) {
    // This search only improves an error message, so a run that cannot be read is skipped.
    if (error instanceof KeyferryError) return null;
    throw error;
  }
}
