/**
 * The state of approvals: which steps wait for signatures, who has signed, and whether a step may begin. It is
 * computed from the run's journal. Each time it is computed, all signatures are verified again with the keys that the
 * plan pins. So nobody can fake an approval by changing the journal. src/workflows/calls/approval-gate.ts makes a
 * run wait for its approvals.
 */
import { assign, getInitialSnapshot, setup, transition } from 'xstate';
import type { Step } from '../../playbook/model.ts';
import { shownName } from '../../primitives/keys/key-record.ts';
import { type ApproverKey, isSignatureOf, readApproverKey } from '../../primitives/keys/signing-key.ts';
import type { Entry } from '../journal/entry.ts';
import type { Journal } from '../journal/journal.ts';
import { type Decision, decisionsIn } from '../plans/decision.ts';
import type { PlanHead } from '../plans/model.ts';
import { inWaveOrder } from '../plans/wave-order.ts';
import { workOf } from '../plans/work.ts';
import { DecidedKeys } from './decided-keys.ts';
import { type AcceptedSignature, acceptSignature, type SubmittedSignature } from './signature.ts';
import {
  type ApprovalGround,
  type ApprovalRecord,
  type ApprovalRequest,
  DEFAULT_VALID_FOR_MS,
  hasExpired,
  type ItemFacts,
  newRequest,
  statementText,
  subjectOf,
} from './statement.ts';

/**
 * The state of one step's approval. The machine has no timers: deadlines are in the journal, and the caller that reads
 * the clock sends `expired`. The caller also verifies a signature before it sends `signed`.
 *
 *   unrequested ──requested──▶ waiting ──signed, enough──▶ approved ──granted──▶ granted
 *                                 │ expired                   │ expired
 *                                 ▼                           ▼
 *                              expired ──requested──▶ waiting, without signatures
 */
export interface ApprovalContext {
  readonly request: ApprovalRequest | null;
  readonly approvers: readonly string[];
  /** SHA-256 of the public keys that have signed. A second approver with the same key does not count. */
  readonly keys: readonly string[];
  /** Requests for the same step that a newer request replaced. */
  readonly earlier: readonly ApprovalRequest[];
}

export type ApprovalMachineEvent =
  | { readonly type: 'requested'; readonly request: ApprovalRequest }
  | { readonly type: 'signed'; readonly nonce: string; readonly approver: string; readonly keySha256: string }
  | { readonly type: 'expired' }
  | { readonly type: 'granted'; readonly nonce: string };

type Signed = Extract<ApprovalMachineEvent, { type: 'signed' }>;

/** A signature counts if it is for the current request and neither the approver nor the key has signed before. */
function counts({ request, approvers, keys }: ApprovalContext, event: Signed): boolean {
  return event.nonce === request?.nonce && !approvers.includes(event.approver) && !keys.includes(event.keySha256);
}

export const approvalMachine = setup({
  types: { context: {} as ApprovalContext, events: {} as ApprovalMachineEvent },
  guards: {
    counts: ({ context, event }) => event.type === 'signed' && counts(context, event),
    suffices: ({ context, event }) =>
      event.type === 'signed' &&
      counts(context, event) &&
      context.approvers.length + 1 >= (context.request?.quorum ?? Number.POSITIVE_INFINITY),
    isThisRequest: ({ context, event }) => event.type === 'granted' && event.nonce === context.request?.nonce,
  },
  actions: {
    ask: assign(({ context, event }) =>
      event.type === 'requested'
        ? {
            request: event.request,
            approvers: [],
            keys: [],
            earlier: context.request === null ? context.earlier : [...context.earlier, context.request],
          }
        : context,
    ),
    count: assign(({ context, event }) =>
      event.type === 'signed'
        ? { ...context, approvers: [...context.approvers, event.approver], keys: [...context.keys, event.keySha256] }
        : context,
    ),
  },
}).createMachine({
  id: 'approval',
  context: { request: null, approvers: [], keys: [], earlier: [] },
  initial: 'unrequested',
  states: {
    unrequested: { on: { requested: { target: 'waiting', actions: 'ask' } } },
    waiting: {
      on: {
        signed: [
          { guard: 'suffices', target: 'approved', actions: 'count' },
          { guard: 'counts', actions: 'count' },
        ],
        expired: 'expired',
        requested: { target: 'waiting', actions: 'ask' },
      },
    },
    approved: {
      on: {
        granted: { guard: 'isThisRequest', target: 'granted' },
        expired: 'expired',
        requested: { target: 'waiting', actions: 'ask' },
      },
    },
    expired: { on: { requested: { target: 'waiting', actions: 'ask' } } },
    granted: { type: 'final' },
  },
});

type ApprovalEntry = Extract<Entry, { kind: 'approval' }>;
type Reader = Pick<Journal, 'run' | 'entries' | 'head'>;

export interface Approvals {
  readonly ground: ApprovalGround;
  /** The latest generation of the run. */
  readonly generation: number;
  /** Approvals of all generations, in the order of their first requests. */
  readonly records: readonly ApprovalRecord[];
}

/** Computes the approvals of a run from its journal. `now` is in milliseconds since the epoch. */
export function readApprovals(journal: Reader, now: number): Approvals {
  const plan = journal.head().plan as PlanHead;
  const ground = { run: journal.run, digest: plan.digest, approvers: plan.approvers };
  const initial = getInitialSnapshot(approvalMachine);
  const snapshots = new Map<string, typeof initial>();
  const signed = signedPlanOf(plan, ground);
  if (signed.length > 0)
    snapshots.set(
      `1/${plan.migrationPlan?.approval?.step}`,
      signed.reduce((before, event) => transition(approvalMachine, before, event)[0], initial),
    );
  let generation = 1;
  for (const { entry } of journal.entries({ kinds: ['approval', 'phase', 'reset'] })) {
    if (entry.kind !== 'approval' && entry.kind !== 'phase' && entry.kind !== 'reset') continue;
    generation = Math.max(generation, entry.generation);
    if (entry.kind !== 'approval') continue;
    const name = `${entry.generation}/${entry.step}`;
    const before = snapshots.get(name) ?? initial;
    if (entry.event === 'signed' && !isValid(entry, before.context.request, ground)) continue;
    const [after] = transition(approvalMachine, before, eventOf(entry));
    snapshots.set(name, after);
  }
  const records = [...snapshots.values()].flatMap((snapshot) => {
    const { request } = snapshot.context;
    if (request === null) return [];
    const [last] = hasExpired(request, now) ? transition(approvalMachine, snapshot, { type: 'expired' }) : [snapshot];
    return [recordOf(String(last.value), request, last.context)];
  });
  return { ground, generation, records };
}

/** A run of a signed plan begins with the approval of that plan. It was complete and open when the run started. */
function signedPlanOf({ migrationPlan }: PlanHead, ground: ApprovalGround): readonly ApprovalMachineEvent[] {
  if (migrationPlan?.approval === undefined) return [];
  const { signatures, ...asked } = migrationPlan.approval;
  const request = { ...asked, generation: 1, migrationPlan: migrationPlan.digest };
  const { nonce } = request;
  const valid = signatures.filter((signature) => isValid({ ...signature, nonce }, request, ground));
  return [
    { type: 'requested', request },
    ...valid.map(({ approver, keySha256 }) => ({ type: 'signed', nonce, approver, keySha256 }) as const),
    { type: 'granted', nonce },
  ];
}

/** The approvals of the run's latest generation. */
export const currentApprovals = ({ records, generation }: Approvals): readonly ApprovalRecord[] =>
  records.filter(({ request }) => request.generation === generation);

/** True if signatures are still missing. An expired request has to be replaced before anyone can sign. */
export const isUnsigned = ({ state }: ApprovalRecord): boolean => state === 'waiting' || state === 'expired';

export interface RequestOptions {
  readonly journal: Journal;
  readonly generation: number;
  /** Milliseconds since the epoch. */
  readonly now: number;
}

const NAMED_KEYS = 3;

async function itemFactsOf(journal: Journal): Promise<ItemFacts> {
  const plan = journal.head().plan as PlanHead;
  const labels: string[] = [];
  const waves = new Map<string, string>();
  const decided = new DecidedKeys();
  // A step of the retirement also counts for a key that has no use left to disable.
  const isRetirement = workOf(plan).kind === 'retire';
  // The head of such a plan has sentences of its own about trust.
  const isUnquoted = ({ kind }: Decision): boolean => kind !== 'trust-statement' || !plan.trustStatements?.length;
  for await (const { item } of journal.items()) {
    const { action, source, label } = item;
    const name = label || (source.kind === 'key' ? shownName(source.record) : '');
    if (action === 'move' && labels.length < NAMED_KEYS) labels.push(name);
    if (source.kind !== 'key' || !(action === 'move' || (isRetirement && action === 'duplicate'))) continue;
    if (source.wave) waves.set(source.wave.toLowerCase(), source.wave);
    const facts = { isData: source.record.class === 'data', hasSubstitute: item.hasSubstitute === true };
    if (source.record.class !== 'public') decided.add(name, decisionsIn(source).filter(isUnquoted), facts);
  }
  return { labels, waves: inWaveOrder([...waves.values()]), decisions: decided.sentences };
}

/** Writes a request for the approval of a step to the journal. It replaces an earlier request for the same step. */
export async function requestApproval(step: Step, { journal, generation, now }: RequestOptions): Promise<void> {
  if (step.approval === null) throw new Error(`step ${step.id} needs no approval`);
  const { quorum, validForMs = DEFAULT_VALID_FOR_MS } = step.approval;
  const about = subjectOf(step, journal.head().plan as PlanHead, await itemFactsOf(journal));
  const request = newRequest({ generation, step: step.id, quorum, validForMs, now, about });
  await journal.append({ kind: 'approval', event: 'requested', ...request });
}

export interface SubmitOptions {
  readonly journal: Journal;
  /** Milliseconds since the epoch. */
  readonly now: number;
  /** The keys of the other approvers. They are used to find out who made a signature that was refused. */
  readonly others?: ReadonlyMap<string, ApproverKey>;
}

/**
 * Checks a signature without writing to the journal. Throws `approval-refused` if the signature does not count.
 * Processes that do not own the run can call this too.
 */
export function checkApproval(
  submission: SubmittedSignature,
  { journal, now, others }: SubmitOptions,
): AcceptedSignature {
  const { ground, records, generation } = readApprovals(journal, now);
  return acceptSignature(submission, { ground, records, generation, now, others });
}

/**
 * Writes a valid signature to the journal. Resolves with the new state of the approval when the entry is on disk. If
 * the signature does not count, rejects with `approval-refused` and writes nothing.
 */
export async function recordApproval(submission: SubmittedSignature, options: SubmitOptions): Promise<ApprovalRecord> {
  const { journal, now } = options;
  const { record, statementSha256 } = checkApproval(submission, options);
  const { generation, step, nonce } = record.request;
  await journal.append({
    kind: 'approval',
    generation,
    step,
    event: 'signed',
    nonce,
    approver: submission.approver,
    publicKey: Buffer.from(submission.key.spki).toString('base64'),
    keySha256: submission.key.sha256,
    signature: Buffer.from(submission.signature).toString('base64'),
    statementSha256,
  });
  const after = readApprovals(journal, now).records.find(({ request }) => request.nonce === nonce);
  if (after === undefined) throw new Error('the request is gone from the journal');
  return after;
}

function recordOf(
  state: string,
  request: ApprovalRequest,
  { approvers, earlier }: Pick<ApprovalRecord, 'approvers' | 'earlier'>,
): ApprovalRecord {
  if (state !== 'waiting' && state !== 'approved' && state !== 'expired' && state !== 'granted')
    throw new Error(`an approval that was asked for is ${state}`);
  return { state, request, approvers, earlier };
}

function eventOf(entry: ApprovalEntry): ApprovalMachineEvent {
  const { generation, step, nonce } = entry;
  switch (entry.event) {
    case 'requested':
      return {
        type: 'requested',
        request: {
          generation,
          step,
          nonce,
          quorum: entry.quorum,
          expiresAt: entry.expiresAt,
          ...(entry.about === undefined ? {} : { about: entry.about }),
        },
      };
    case 'signed':
      return { type: 'signed', nonce, approver: entry.approver, keySha256: entry.keySha256 };
    case 'granted':
      return { type: 'granted', nonce };
  }
}

type Signature = Pick<
  Extract<ApprovalEntry, { event: 'signed' }>,
  'approver' | 'publicKey' | 'keySha256' | 'signature'
>;

function isValid(
  entry: Signature & { readonly nonce: string },
  request: ApprovalRequest | null,
  { run, digest, approvers }: ApprovalGround,
): boolean {
  const { approver, nonce } = entry;
  if (request === null || nonce !== request.nonce || !Object.hasOwn(approvers, approver)) return false;
  return isSignedBy(entry, statementText({ run, digest, approver, request }), approvers);
}

/** True if the text was signed with the key that `approvers` has for the approver. */
export function isSignedBy(stored: Signature, text: string, approvers: ApprovalGround['approvers']): boolean {
  const key = readApproverKey(Buffer.from(stored.publicKey, 'base64'));
  if (key === null || key.sha256 !== approvers[stored.approver] || key.sha256 !== stored.keySha256) return false;
  return isSignatureOf(text, Buffer.from(stored.signature, 'base64'), key.key);
}

/**
 * True if people have taken the key that a plan has for this approver out of the devices file. A file without any
 * approver, as on a second computer, says nothing about them.
 */
export const hasLeft = (
  name: string,
  plan: { readonly approvers: Readonly<Record<string, string>> },
  presentKeys: readonly string[],
): boolean => presentKeys.length > 0 && !presentKeys.includes(plan.approvers[name] ?? '');

/** Returns the plan without the approvers who have left, so that nobody is told to ask them. */
export function withPresentApprovers<Plan extends { readonly approvers: Readonly<Record<string, string>> }>(
  plan: Plan,
  presentKeys: readonly string[],
): Plan {
  const present = Object.entries(plan.approvers).filter(([name]) => !hasLeft(name, plan, presentKeys));
  return { ...plan, approvers: Object.fromEntries(present) };
}
