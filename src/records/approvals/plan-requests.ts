/**
 * Stores the requests to approve the plan of a migration, and their signatures. They exist before any run, so they lie
 * in the state directory: one folder for each digest, with one file for each request and each signature. No file is
 * ever changed, so no lock is needed. Each reading verifies all signatures again.
 */

import { existsSync } from 'node:fs';
import { mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { isSignatureOf } from '../../primitives/keys/signing-key.ts';
import { openHome } from '../../primitives/storage/home.ts';
import { readRegularFile } from '../../primitives/storage/read-file.ts';
import { STATE_RECORDS, stateFolder } from '../../primitives/storage/state-records.ts';
import { fileError, writeWholeFile } from '../../primitives/storage/write-file.ts';
import type { PlanApproval } from '../plans/model.ts';
import type { SubmittedSignature } from './signature.ts';
import { isSignedBy } from './state.ts';
import { planStatementText, statementSha256 } from './statement.ts';

const FORMAT = STATE_RECORDS['plan-approval'].version;

export interface PlanRequest extends Omit<PlanApproval, 'step'> {
  /** The runs whose journals could not be read when the request was made. They cannot have used it. */
  readonly unreadableRuns: readonly string[];
  /** True if a command has made the request for its round, and not because somebody has asked for it. */
  readonly isForRound?: true;
}

export interface RequestPlace {
  readonly home: string;
  /** The digest of the plan. */
  readonly digest: string;
}

type Signature = PlanApproval['signatures'][number];

const folderOf = async ({ home, digest }: RequestPlace): Promise<string> =>
  stateFolder((await openHome(home)).path, 'plan-approval', digest);

async function store(place: RequestPlace, name: string, content: object): Promise<void> {
  const folder = await folderOf(place);
  try {
    await mkdir(folder, { recursive: true, mode: 0o700 });
    await writeWholeFile(join(folder, `${name}.json`), `${JSON.stringify({ format: FORMAT, ...content })}\n`);
  } catch (error) {
    throw fileError(error, `The approval cannot be recorded in ${folder}`);
  }
}

export const storeRequest = (place: RequestPlace, request: Omit<PlanRequest, 'signatures'>): Promise<void> =>
  store(place, request.nonce, { request });

export function isForRequest(
  digest: string,
  request: PlanRequest,
  { approver, key, signature }: SubmittedSignature,
): boolean {
  return isSignatureOf(planStatementText(digest, approver, request), signature, key.key);
}

export function storeSignature(
  place: RequestPlace,
  request: PlanRequest,
  { approver, key, signature }: SubmittedSignature,
  now: number,
): Promise<void> {
  const stored: Signature = {
    at: now,
    approver,
    publicKey: Buffer.from(key.spki).toString('base64'),
    keySha256: key.sha256,
    signature: Buffer.from(signature).toString('base64'),
    statementSha256: statementSha256(planStatementText(place.digest, approver, request)),
  };
  // With the key in the name, two approvers who have the same key count once.
  return store(place, `${request.nonce}-${key.sha256}`, { signature: stored });
}

/**
 * Returns the requests in the order in which they expire. Only signatures by these approvers count. A file that is
 * damaged counts for nothing, so that people can sign again.
 */
export async function readRequests(
  place: RequestPlace,
  approvers: Readonly<Record<string, string>>,
): Promise<readonly PlanRequest[]> {
  const folder = await folderOf(place);
  const names = await (existsSync(folder) ? readdir(folder) : Promise.resolve([])).catch((error: unknown) => {
    throw fileError(error, `${folder} cannot be read`);
  });
  const whole = <Value>(name: string, use: (file: { request: PlanRequest; signature: Signature }) => Value[]) => {
    try {
      const file = JSON.parse(readRegularFile(join(folder, name)).toString());
      return file.format === FORMAT ? use(file) : [];
    } catch {
      return [];
    }
  };
  const signaturesOf = (request: PlanRequest): Signature[] =>
    Object.values(approvers)
      .filter((key, at, all) => all.indexOf(key) === at)
      .flatMap((key) =>
        whole(`${request.nonce}-${key}.json`, ({ signature }) => {
          const text = planStatementText(place.digest, signature.approver, request);
          return signature.keySha256 === key && isSignedBy(signature, text, approvers) ? [signature] : [];
        }),
      )
      .sort((one, other) => one.at - other.at);
  return names
    .filter((name) => /^[0-9a-f]+\.json$/.test(name))
    .flatMap((name) => whole(name, ({ request }) => [{ ...request, signatures: signaturesOf(request) }]))
    .sort((one, other) => one.expiresAt - other.expiresAt);
}
