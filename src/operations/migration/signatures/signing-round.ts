/**
 * A round of signatures has a folder of its own. keyferry writes a text for each approver into it, and takes their
 * signatures from it. The name of the folder has the nonce of the request, so no round sees the files of another one.
 * The folder proves nothing: each signature is checked against the request in the state directory.
 */

import { existsSync, readdirSync, statSync } from 'node:fs';
import { basename, join, relative, resolve } from 'node:path';
import { plainFileName } from '../../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../../primitives/errors/or-error.ts';
import { MAX_SIGNATURE_BYTES } from '../../../primitives/keys/signing-key.ts';
import { readNamedFile } from '../../../primitives/storage/read-file.ts';
import { fileError } from '../../../primitives/storage/write-file.ts';
import { currentApprovals, isUnsigned } from '../../../records/approvals/state.ts';
import { writeStatement } from '../../../records/approvals/statement.ts';
import type { MigrationPlan } from '../../../records/plans/migration-plan.ts';
import { stageOf } from '../../../records/plans/model.ts';
import type { SessionOptions } from '../../caller.ts';
import { recordOf } from '../../project/read-run.ts';
import { approveRun, checkForRun, type Submission, submissionOf } from '../../runs/approve-run.ts';
import { requestApprovals } from '../../runs/request-approvals.ts';
import { approvalOf, requestSignatures, signPlan, standingOf } from './plan-signatures.ts';

const ROUNDS = 'to-sign';
const NONCE_DIGITS = 8;

export type Subject = { readonly run: string } | { readonly path: string; readonly plan: MigrationPlan };

interface OpenText {
  readonly approver: string;
  /** The name of the text and of its signature, without their endings. */
  readonly name: string;
  readonly text: string;
  /** Identifies its request. */
  readonly nonce: string;
  /** The number of signatures that this request still lacks. */
  readonly missing: number;
}

export interface Round {
  readonly folder: string;
  /** Only the texts that nobody has signed yet. */
  readonly texts: readonly OpenText[];
  /** The approvers whose signatures count already. */
  readonly approved: readonly string[];
  readonly quorum: number;
  /** Milliseconds since the epoch. */
  readonly expiresAt: number;
  /** True if the subject has had an earlier request, whose signatures do not count for this one. */
  readonly isRenewed: boolean;
}

export const textFile = ({ folder }: Round, { name }: OpenText): string => join(folder, `${name}.txt`);
export const signatureFile = ({ folder }: Round, { name }: OpenText): string => join(folder, `${name}.sig`);

/** Returns the round that waits for signatures, and renews an expired request. Returns null if no step waits. */
export async function roundOf(subject: Subject, options: SessionOptions): Promise<Round | null> {
  return 'run' in subject ? await roundOfRun(subject.run, options) : await roundOfPlan(subject, options);
}

/** Like `roundOf`, but asks for no new signatures of a plan. */
export async function waitingRoundOf(subject: Subject, options: SessionOptions): Promise<Round | null> {
  if ('run' in subject) return await roundOfRun(subject.run, options);
  const { requests } = await standingOf(subject.plan, options);
  const isWaiting = requests.some(({ state }) => state === 'waiting') && !(await approvalOf(subject.plan, options));
  return isWaiting ? await roundOfPlan(subject, options) : null;
}

/** The nonce finds a folder that exists, so a round survives a new name of its plan file. */
function folderFor(name: string, nonce: string, { folder = '.' }: SessionOptions): string {
  const [rounds, ending] = [resolve(folder, ROUNDS), `-${nonce.slice(0, NONCE_DIGITS)}`];
  const existing = namesIn(rounds).find((each) => each.endsWith(ending));
  return relative('.', join(rounds, existing ?? plainFileName(name) + ending));
}

async function roundOfRun(run: string, options: SessionOptions): Promise<Round | null> {
  const readOpenSteps = async () =>
    currentApprovals((await recordOf(options.home, run)).approvals).filter(({ state }) => state !== 'granted');
  if (!(await readOpenSteps()).some(isUnsigned)) return null;
  const { plan, statements } = await requestApprovals(run, options);
  // A step that has its signatures still counts here, so that the names stay the same during the round.
  const steps = await readOpenSteps();
  const record = steps.find(isUnsigned);
  if (record === undefined) return null;
  const texts = statements.map(({ approver, record: { request, approvers }, text }) => ({
    approver,
    nonce: request.nonce,
    missing: request.quorum - approvers.length,
    name: steps.length === 1 ? approver : `${request.step}-${approver}`,
    text,
  }));
  const [latest = record] = steps.toSorted((one, other) => other.request.expiresAt - one.request.expiresAt);
  const { quorum, expiresAt } = record.request;
  const folder = folderFor(stageOf(plan) || plan.playbook, latest.request.nonce, options);
  return { folder, texts, approved: record.approvers, quorum, expiresAt, isRenewed: record.earlier.length > 0 };
}

async function roundOfPlan({ path, plan }: Exclude<Subject, { run: string }>, options: SessionOptions): Promise<Round> {
  const request = await requestSignatures(plan, { ...options, as: undefined, isForRound: true });
  const { statements, nonce, approved, quorum, expires } = request;
  const { requests } = await standingOf(plan, options);
  const missing = quorum - approved.length;
  return {
    folder: folderFor(basename(path, '.plan'), nonce, options),
    texts: Object.entries(statements).map(([approver, text]) => ({ approver, name: approver, text, nonce, missing })),
    approved,
    quorum,
    expiresAt: Date.parse(expires),
    isRenewed: requests.some(({ state }) => state !== 'waiting'),
  };
}

export async function writeTexts(round: Round): Promise<void> {
  for (const each of round.texts) await writeStatement(resolve(textFile(round, each)), each.text);
}

export interface TakenSignatures {
  /** The approvers whose signatures were recorded. */
  readonly recorded: readonly string[];
  /** One error for each file that does not count. */
  readonly refusals: readonly KeyferryError[];
  /** The signatures whose names fit no approver. */
  readonly strayFiles: readonly string[];
}

/** Records each signature in `folder` that counts. A file that is refused does not hold up the others. */
export async function takeSignatures(
  subject: Subject,
  { round, folder }: { readonly round: Round; readonly folder: string },
  options: SessionOptions,
): Promise<TakenSignatures> {
  const files = signaturesIn(folder);
  const recorded: string[] = [];
  const refusals: KeyferryError[] = [];
  let open = round.texts;
  for (const { approver, name, text } of round.texts) {
    if (!open.some((each) => each.text === text)) continue;
    const errors: KeyferryError[] = [];
    for (const file of files.filter((each) => ownerOf(each, round) === name)) {
      const isComplete = await handIn(subject, approver, file, options).catch(refusalOf(file));
      if (isComplete instanceof KeyferryError) {
        errors.push(isComplete);
        continue;
      }
      recorded.push(approver);
      errors.length = 0;
      // A step that has its quorum takes no further signature.
      if (isComplete) open = ('run' in subject && (await roundOf(subject, options))?.texts) || [];
      break;
    }
    refusals.push(...errors);
  }
  return { recorded, refusals, strayFiles: files.filter((file) => ownerOf(file, round) === undefined) };
}

/** True if the folder of the round has all signatures that some step of the run still lacks. Records nothing. */
export async function isCompletedBy(run: string, round: Round, options: SessionOptions): Promise<boolean> {
  const files = signaturesIn(round.folder);
  const signed = new Set<OpenText>();
  for (const text of round.texts)
    for (const file of files.filter((each) => ownerOf(each, round) === text.name)) {
      const check = async () => await checkForRun(options.home, run, await submissionIn(file, text.approver, options));
      if (!((await check().catch(refusalOf(file))) instanceof KeyferryError)) signed.add(text);
    }
  return [...signed].some(
    ({ nonce, missing }, _at, all) => all.filter((each) => each.nonce === nonce).length >= missing,
  );
}

function namesIn(folder: string): readonly string[] {
  try {
    return existsSync(folder) && statSync(folder).isDirectory() ? readdirSync(folder).sort() : [];
  } catch (error) {
    throw fileError(error, `${folder} cannot be read`);
  }
}

const signaturesIn = (folder: string): readonly string[] =>
  namesIn(folder).flatMap((name) => (/^[^.].*\.sig$/i.test(name) ? join(folder, name) : []));

const submissionIn = (file: string, approver: string, { devices }: SessionOptions): Promise<Submission> =>
  submissionOf(devices, approver, readNamedFile(file, 'The signature', MAX_SIGNATURE_BYTES), file);

/** The name of a signature ends with that of its text, as in `auditor.sig` or `approval-RUN-STEP-auditor.txt.sig`. */
function ownerOf(file: string, { texts, approved }: Round): string | undefined {
  const names = [...texts.map(({ name }) => name), ...approved];
  const stem = `-${basename(file).replace(/(\.txt)?\.sig$/i, '')}`;
  return names.filter((name) => stem.endsWith(`-${name}`)).sort((one, other) => other.length - one.length)[0];
}

/** Returns true if the request has all its signatures afterwards. */
async function handIn(subject: Subject, approver: string, file: string, options: SessionOptions): Promise<boolean> {
  const read = () => submissionIn(file, approver, options);
  if ('run' in subject) return (await approveRun(options.home, subject.run, read)).record?.state === 'approved';
  return (await signPlan(subject.plan, (await read()).submission, options)).state === 'approved';
}

const refusalOf =
  (file: string) =>
  (thrown: unknown): KeyferryError => {
    const error = operatorError(thrown);
    if (error.code !== 'approval-refused' && error.code !== 'file-unreadable') throw error;
    return new KeyferryError('approval-refused', `${file}: ${error.message.replace(/ Nothing was recorded\.$/, '')}`);
  };
