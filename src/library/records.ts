/** The methods of a session that open no device: signatures, evidence and the list of runs. */
import { createPrivateKey, createPublicKey, type KeyObject } from 'node:crypto';
import { resolve } from 'node:path';
import type { Caller, SessionOptions } from '../operations/caller.ts';
import {
  type RequestOptions,
  requestSignatures,
  signPlan,
} from '../operations/migration/signatures/plan-signatures.ts';
import { findRun, runsIn } from '../operations/project/find-run.ts';
import { recordOf } from '../operations/project/read-run.ts';
import { mayStillSign } from '../operations/report/approval-json.ts';
import { approveRun, submissionOf } from '../operations/runs/approve-run.ts';
import { requestApprovals } from '../operations/runs/request-approvals.ts';
import { namedMigrationPlan } from '../plan/saved/migration-plan-file.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { operatorError } from '../primitives/errors/or-error.ts';
import { EVIDENCE_CURVES, keyProblem } from '../primitives/keys/signing-key.ts';
import { isUnsigned } from '../records/approvals/state.ts';
import { expiryText } from '../records/approvals/statement.ts';
import { migrationOf } from '../records/plans/model.ts';
import type { ApprovalOutcome, ApprovalStatement, EvidenceOptions, EvidenceOutcome, ListedRun } from './session.ts';

export async function statementsFor(subject: string, options: RequestOptions): Promise<readonly ApprovalStatement[]> {
  const plan = await namedMigrationPlan(subject);
  if (plan !== null) {
    const { statements, expires } = await requestSignatures(plan, options);
    return Object.entries(statements).map(([approver, text]) => ({ approver, text, expires }));
  }
  const { statements } = await requestApprovals(await findRun(options.home, subject), options);
  return statements.map(({ approver, text, record }) => ({
    approver,
    text,
    expires: expiryText(record.request.expiresAt),
  }));
}

export async function handIn(
  subject: string,
  approver: string,
  signature: Uint8Array,
  options: SessionOptions,
): Promise<ApprovalOutcome> {
  if (!(signature instanceof Uint8Array)) throw new KeyferryError('usage', 'The signature must be given as bytes.');
  const read = () => submissionOf(options.devices, approver, signature, 'what was given');
  const saved = await namedMigrationPlan(subject);
  if (saved !== null) {
    const request = await signPlan(saved, (await read()).submission, options);
    return { state: request.state === 'approved' ? 'approved' : 'waiting', mayStillSign: request.mayStillSign };
  }
  const { plan, record } = await approveRun(options.home, await findRun(options.home, subject), read);
  if (record === null) return { state: 'handed-over', mayStillSign: [] };
  return isUnsigned(record)
    ? { state: 'waiting', mayStillSign: mayStillSign(record, plan) }
    : { state: 'approved', mayStillSign: [] };
}

export async function evidenceOf(caller: Caller, home: string, given: EvidenceOptions): Promise<EvidenceOutcome> {
  if (typeof given?.out !== 'string') throw new KeyferryError('usage', 'evidence needs a folder in the option out.');
  const key = signingKey(given.key);
  const run = given.run === undefined ? null : await findRun(home, given.run);
  const folder = resolve(given.out);
  const { writeEvidence } = await import('../operations/migration/evidence/write-evidence.ts');
  const state = await writeEvidence(caller, { home, folder, run, key });
  return {
    folder,
    isSigned: key.type === 'private',
    warnings: [...(state?.warnings ?? []), ...(state?.overrides ?? [])],
  };
}

function signingKey(pem: string): KeyObject {
  let key: KeyObject;
  try {
    key = pem.includes('PRIVATE KEY-----') ? createPrivateKey(pem) : createPublicKey(pem);
  } catch {
    throw new KeyferryError('usage', 'The option key must be a key in PEM without a passphrase.');
  }
  const problem = keyProblem(key, EVIDENCE_CURVES);
  if (problem === null) return key;
  throw new KeyferryError('usage', `The key cannot sign evidence: ${problem}.`);
}

export async function listedRuns(home: string): Promise<readonly ListedRun[]> {
  const listed: ListedRun[] = [];
  for (const run of await runsIn(home)) {
    const read = await recordOf(home, run).catch(operatorError);
    const record = read instanceof KeyferryError ? null : read;
    listed.push({
      run,
      state: record?.state ?? null,
      isFinished: record?.isOver === true,
      isOwned: record?.isOwned === true,
      playbook: record?.plan.playbook ?? null,
      migration: (record && migrationOf(record.plan)) ?? null,
    });
  }
  return listed;
}
