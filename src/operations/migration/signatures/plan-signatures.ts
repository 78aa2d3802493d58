/**
 * People sign the plan of a migration once, before the day. Their signatures cover one run of each stage, with its
 * resumes, until the request expires. The journals show which stages have had their run. Only the stage that waits for
 * certificates may run again, because they arrive one by one.
 */

import { randomBytes } from 'node:crypto';
import { DAY_MS } from '../../../gate/retirement/waiting-time.ts';
import { finalSentencesOfAll } from '../../../plan/forecast/highlights.ts';
import { isInWave } from '../../../plan/selection/read-key-list.ts';
import { quantity } from '../../../primitives/encoding/quantities.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../../primitives/errors/or-error.ts';
import { locatorName } from '../../../primitives/keys/key-record.ts';
import { suggestion } from '../../../primitives/schema/nearest.ts';
import { DecidedKeys } from '../../../records/approvals/decided-keys.ts';
import {
  isForRequest,
  type PlanRequest,
  readRequests,
  storeRequest,
  storeSignature,
} from '../../../records/approvals/plan-requests.ts';
import { approvalRefused, requirePinnedKey, type SubmittedSignature } from '../../../records/approvals/signature.ts';
import {
  ascii,
  effectsToSign,
  expiryAfter,
  expiryText,
  hasExpired,
  legible,
  linesToSign,
  lossesToSign,
  planStatementText,
} from '../../../records/approvals/statement.ts';
import { decisionsIn } from '../../../records/plans/decision.ts';
import { oldKeysSentence } from '../../../records/plans/effects.ts';
import { furtherDifferences } from '../../../records/plans/final-sentences.ts';
import { type MigrationPlan, promisedItems, sizeOf } from '../../../records/plans/migration-plan.ts';
import { itemName } from '../../../records/plans/model.ts';
import { GET_NEW_CSR, onlyWritesRequests } from '../../../records/plans/rewriting.ts';
import { nounOf, verbsOf } from '../../../records/plans/work.ts';
import type { SessionOptions } from '../../caller.ts';
import { runsIn } from '../../project/find-run.ts';
import { readDevices } from '../../project/read-devices.ts';
import { recordOf } from '../../project/read-run.ts';
import type { PlanApprovalDocument } from '../../report/documents.ts';
import { stageInWords } from '../../report/migration-plan-lines.ts';

/** Change boards meet once a week. */
const DEFAULT_DAYS = 7;
const MAX_DAYS = 90;

export interface RequestStanding extends PlanRequest {
  /** `ended`: one of its runs was cancelled, retried or rolled back, or may have been. */
  readonly state: PlanApprovalDocument['state'];
  /** The positions of the stages that have had their run. */
  readonly usedBy: ReadonlySet<number>;
}

interface Standing {
  /** The approvers of the plan who still have the same key in the devices file. */
  readonly approvers: Readonly<Record<string, string>>;
  readonly requests: readonly RequestStanding[];
  readonly unreadableRuns: readonly string[];
}

export async function standingOf({ head }: Pick<MigrationPlan, 'head'>, options: SessionOptions): Promise<Standing> {
  const { home } = options;
  const today = (await readDevices(options)).approvers;
  const approvers = Object.fromEntries(
    Object.entries(head.approvers).filter(([name, key]) => today[name]?.spkiSha256 === key),
  );
  const unreadableRuns: string[] = [];
  const uses: { readonly nonce: string; readonly stage: number; readonly isEnding: boolean }[] = [];
  for (const run of await runsIn(home)) {
    const record = await recordOf(home, run).catch(operatorError);
    if (record instanceof KeyferryError) {
      unreadableRuns.push(run);
      continue;
    }
    const { approval, stage = 0 } = record.plan.migrationPlan ?? {};
    const isEnding = record.isRollback || record.state.startsWith('cancel') || record.approvals.generation > 1;
    if (approval !== undefined) uses.push({ nonce: approval.nonce, stage, isEnding });
  }
  const requests = (await readRequests({ home, digest: head.digest }, approvers)).map((request): RequestStanding => {
    const own = uses.filter(({ nonce }) => nonce === request.nonce);
    const hasEnded =
      own.some(({ isEnding }) => isEnding) || unreadableRuns.some((run) => !request.unreadableRuns.includes(run));
    const open = request.signatures.length >= head.quorum ? 'approved' : 'waiting';
    const state = hasEnded ? 'ended' : hasExpired(request, Date.now()) ? 'expired' : open;
    return { ...request, quorum: head.quorum, state, usedBy: new Set(own.map(({ stage }) => stage)) };
  });
  return { approvers, requests, unreadableRuns };
}

export const coverOf = ({ requests }: Standing, stage: number, mayRepeat: boolean): RequestStanding | undefined =>
  requests.find(({ state, usedBy }) => state === 'approved' && (mayRepeat || !usedBy.has(stage)));

/** Returns undefined if the plan lacks signatures, or if a stage has asked for new ones since it got them. */
export async function approvalOf(
  plan: MigrationPlan,
  options: SessionOptions,
): Promise<PlanApprovalDocument | undefined> {
  const standing = await standingOf(plan, options);
  const request = standing.requests.findLast(({ state }) => state === 'approved');
  if (request === undefined) return undefined;
  const isAskedAgain = standing.requests.some(
    ({ state, expiresAt }) => state === 'waiting' && expiresAt >= request.expiresAt,
  );
  return isAskedAgain && request.usedBy.size > 0 ? undefined : documentOf(plan, standing, request);
}

/** Says why no request covers a stage. */
export function whyUnsigned(standing: Standing, quorum: number): string {
  const latest = waitingRequest(standing, { isForRound: true }) ?? standing.requests.at(-1);
  const names = latest?.signatures.map(({ approver }) => approver) ?? [];
  if (latest === undefined || latest.state === 'waiting')
    return `The plan needs ${quantity(quorum, 'signature')}, and ${names.join(' and ') || 'nobody'} ${names.length > 1 ? 'have' : 'has'} signed.`;
  if (latest.state === 'expired') return `The request to sign the plan expired at ${expiryText(latest.expiresAt)}.`;
  return latest.state === 'ended'
    ? 'The signatures of the plan no longer count, because one of its runs was cancelled, retried or rolled back, or a journal cannot be read.'
    : 'The signatures of the plan cover one run of each stage, and this stage has had its run.';
}

function documentOf({ head }: MigrationPlan, { approvers }: Standing, request: RequestStanding): PlanApprovalDocument {
  const { state, quorum, nonce, expiresAt, signatures } = request;
  const approved = signatures.map(({ approver }) => approver);
  const mayStillSign = state === 'waiting' ? Object.keys(approvers).filter((name) => !approved.includes(name)) : [];
  return { digest: head.digest, state, quorum, nonce, expires: expiryText(expiresAt), approved, mayStillSign };
}

const refusal = (message: string, hint?: string): KeyferryError =>
  new KeyferryError('approval-refused', message, { hint });

export interface RequestOptions extends SessionOptions {
  /** Only for this approver. */
  readonly as?: string | undefined;
  /** For how many days a new request holds. */
  readonly days?: number | undefined;
  readonly isForRound?: true;
}

/**
 * Returns the request that is closest to its quorum. Somebody who asks for a request gets the whole time for it, so the
 * unsigned request of a round counts for them only on its first day.
 */
function waitingRequest(
  { requests }: Standing,
  { days, isForRound }: Pick<RequestOptions, 'days' | 'isForRound'>,
): RequestStanding | undefined {
  const hasWholeTime = ({ expiresAt }: PlanRequest): boolean =>
    days === undefined && expiresAt > Date.now() + (DEFAULT_DAYS - 1) * DAY_MS;
  const rank = (request: PlanRequest): number => 2 * request.signatures.length + (request.isForRound ? 0 : 1);
  return requests
    .filter((each) => each.state === 'waiting' && (isForRound || rank(each) > 0 || hasWholeTime(each)))
    .sort((one, other) => rank(one) - rank(other))
    .at(-1);
}

/** Returns the request that waits for signatures, which may be a new one, and the text that each approver signs. */
export async function requestSignatures(
  plan: MigrationPlan,
  options: RequestOptions,
): Promise<PlanApprovalDocument & { readonly statements: Readonly<Record<string, string>> }> {
  const { digest, quorum } = plan.head;
  const { as, home, days = DEFAULT_DAYS } = options;
  if (!Number.isInteger(days) || days < 1 || days > MAX_DAYS)
    throw new KeyferryError('usage', `A request can hold for 1 to ${MAX_DAYS} days.`);
  if (quorum === 0)
    throw refusal('The plan needs no signatures.', 'To ask for them, set approval in migration.yaml and plan again.');
  const standing = await standingOf(plan, options);
  const names = Object.keys(standing.approvers);
  if (as !== undefined && !names.includes(as))
    throw refusal(`${as} is no approver of the plan, or has another key now.`, suggestion(as, names));
  if (new Set(Object.values(standing.approvers)).size < quorum)
    throw refusal(
      `The plan needs ${quantity(quorum, 'signature')}, and too few of its approvers have their key in the devices file.`,
      'Correct the approvers in the devices file, and make a new plan.',
    );
  const unused = standing.requests.find(({ state, usedBy }) => state === 'approved' && usedBy.size === 0);
  if (unused !== undefined)
    throw refusal(`The plan has all its signatures, which are valid until ${expiryText(unused.expiresAt)}.`);
  let request = waitingRequest(standing, options);
  if (request === undefined) {
    const { unreadableRuns } = standing;
    const nonce = randomBytes(16).toString('hex');
    const stored = { nonce, quorum, expiresAt: expiryAfter(Date.now(), days * DAY_MS), about: subjectOf(plan) };
    await storeRequest(
      { home, digest },
      { ...stored, unreadableRuns, ...(options.isForRound && { isForRound: true }) },
    );
    request = { ...stored, unreadableRuns, signatures: [], state: 'waiting', usedBy: new Set() };
  }
  const document = documentOf(plan, standing, request);
  const asked = document.mayStillSign.filter((name) => (as ?? name) === name);
  if (asked.length === 0) throw refusal(`${as} has already signed the plan.`);
  const statements = Object.fromEntries(asked.map((name) => [name, planStatementText(digest, name, request)]));
  return { ...document, statements };
}

/** A digest means nothing to a person, so the statement also says what the plan does. */
function subjectOf(plan: MigrationPlan): PlanRequest['about'] {
  const { head, stages } = plan;
  const working = stages.flatMap((stage) => {
    const { head: own } = stage.plan;
    const size = sizeOf(stage);
    const will = onlyWritesRequests(stage) ? GET_NEW_CSR : verbsOf(own).will;
    return size === 0 ? [] : { stage, own, text: `${quantity(size, nounOf(own))} will ${will}` };
  });
  const heads = working.map(({ own }) => own);
  const action = legible(`migration ${head.migration}${head.wave === null ? '' : `, wave ${head.wave}`}`);
  const playbook = ascii(working.map(({ own }) => own.playbook).join(', ')) || 'none';
  const devices = ascii(
    head.devices.map(({ name, serial, trust }) => `${name} (serial ${serial}, ${trust})`).join(', '),
  );
  const keys = ascii(working.map(({ text }) => text).join('; ')) || 'none';
  const sentences = [
    `I approve one run of each of these stages, from ${head.from} to ${head.to}.`,
    ...working.map(({ stage, own }, at) => `Stage ${at + 1}: ${stageInWords(stage, head)} ${effectsToSign(own)}`),
    ...decisionsToSign(plan),
    ...lossesToSign(finalSentencesOfAll(heads), heads),
    ...heads.flatMap((own) => furtherDifferences(own)),
    oldKeysSentence(
      head.from,
      working.flatMap(({ own }) => own.effects ?? []),
    ),
  ];
  const lines = linesToSign({ action, playbooks: playbook, devices, work: keys }, sentences);
  return { action, playbook, devices, keys, lines };
}

/** Covers the keys that the stages work on, and those of the wave that a decision leaves out. */
function decisionsToSign({ head, stages, others }: MigrationPlan): readonly string[] {
  const decided = new DecidedKeys();
  const seen = new Set<string>();
  for (const item of stages.flatMap(promisedItems)) {
    const { source } = item;
    if (source.kind !== 'key' || source.record.class === 'public') continue;
    const name = locatorName(source.record.locator);
    // A key with an escrow copy is in two stages.
    if (!seen.has(name)) decided.add(itemName(item), decisionsIn(source));
    seen.add(name);
  }
  for (const other of others)
    if (other.decision !== undefined && isInWave(other, head.wave ?? undefined))
      decided.add(other.label, [other.decision], {
        isData: other.type === 'data',
        hasSubstitute: other.hasSubstitute === true,
      });
  return decided.sentences;
}

/** Records the signature if it counts. Otherwise rejects with `approval-refused`, and records nothing. */
export async function signPlan(
  plan: MigrationPlan,
  submission: SubmittedSignature,
  options: SessionOptions,
): Promise<PlanApprovalDocument> {
  const { head } = plan;
  const { approver, key } = submission;
  requirePinnedKey(submission, head);
  const { requests } = await standingOf(plan, options);
  const request = requests.find((each) => isForRequest(head.digest, each, submission));
  const renewal = 'Write the files to sign with: keyferry approve PLAN';
  if (request === undefined) {
    const why =
      requests.length === 0
        ? 'nobody has asked for signatures of this plan in this state directory'
        : `it matches no request to ${approver} for this plan: the file or the signature was altered, or it belongs to another plan, approver or key`;
    throw approvalRefused(submission, why, renewal);
  }
  const earlier = request.signatures.find(({ keySha256 }) => keySha256 === key.sha256);
  if (earlier !== undefined)
    throw approvalRefused(submission, `${earlier.approver} has already signed with this key`, 'Ask another approver.');
  if (request.state === 'approved') throw approvalRefused(submission, 'the plan has all its signatures already');
  if (request.state !== 'waiting') throw approvalRefused(submission, `its request has ${request.state}`, renewal);
  await storeSignature({ home: options.home, digest: head.digest }, request, submission, Date.now());
  const after = await standingOf(plan, options);
  return documentOf(plan, after, after.requests.find(({ nonce }) => nonce === request.nonce) ?? request);
}
