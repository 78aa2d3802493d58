/**
 * Checks a folder with evidence in the same way as VERIFY.txt describes: first the signature, then all files, then the
 * approvals.
 */

import { createPublicKey, type KeyObject, verify } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { basename, join, relative } from 'node:path';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { isSignatureOf } from '../../../primitives/keys/signing-key.ts';
import { readRegularFile } from '../../../primitives/storage/read-file.ts';
import { PLAN_STATEMENT_FORMAT } from '../../../records/approvals/statement.ts';
import { fileDigest } from './build.ts';
import { foldersOf, type JournalProof, LIST, OVERVIEW, PROOF, parseProof, SIGNATURE, STATEMENT } from './evidence.ts';

export interface CheckedEvidence {
  /** The id of the run, or null for the evidence of a whole migration. */
  readonly run: string | null;
  /** One for each run. */
  readonly proofs: readonly JournalProof[];
  /** Number of files in the signed list. */
  readonly files: number;
  /** Number of files with an approver's signature. Each run of a signed plan has the signatures of that plan. */
  readonly approvals: number;
  /** Number of different signatures in these files. */
  readonly distinctApprovals: number;
  /** Name of the file with the signature of the given key. */
  readonly signature: string;
  /** Names of the files with other signatures and with a time stamp. The given key cannot verify these files. */
  readonly others: readonly string[];
}

/**
 * The files with signatures and with the answer of a time-stamp authority. They are created from the finished list, so
 * the list cannot contain them.
 */
const OUTSIDE_LIST = /^SHA256SUMS\.(?:(?:[\w-]+\.)?sig|tsr)$/;
/** A line of the list. The pattern allows only file names that stay inside the folder. */
const LINE = /^([0-9a-f]{64}) {2}((?:\w[\w.-]*\/)*\w[\w.-]*)$/;
/** An error message names at most this many files. */
const SHOWN = 10;

/**
 * Rejects with `evidence-altered` if the folder is not as the owner of the key signed it. The error names the changed
 * files. `newSignature` is a signature that is not in the folder yet.
 */
export async function checkEvidence(
  folder: string,
  key: KeyObject,
  newSignature?: Uint8Array,
): Promise<CheckedEvidence> {
  const files = await filesIn(folder);
  if (!files.includes(LIST)) throw altered(folder, [`${LIST} is missing`]);
  const list = readRegularFile(join(folder, LIST));
  const outside = files.filter((name) => OUTSIDE_LIST.test(name));
  const signatures = new Map(outside.map((name) => [name, readRegularFile(join(folder, name))]));
  if (newSignature !== undefined) signatures.set(SIGNATURE, Buffer.from(newSignature));
  const signature = [...signatures.keys()].find((name) => isSignedBy(list, signatures.get(name), key));
  if (signature === undefined)
    throw altered(folder, [signatures.size === 0 ? `${SIGNATURE} is missing` : `${LIST} is not signed with this key`]);
  const sums = parseList(list.toString('latin1'));
  if (sums === null) throw altered(folder, [`${LIST} has an unknown format`]);
  const problems = await differences(folder, sums, files);
  if (problems.length > 0) throw altered(folder, problems);
  /** Maps the folder of each run to its proof. */
  const proofs = new Map<string | undefined, JournalProof>();
  for (const name of [...sums.keys()].filter((each) => basename(each) === PROOF)) {
    const proof = parseProof(readRegularFile(join(folder, name)).toString('latin1'));
    if (proof === null) throw altered(folder, [`${name} has an unknown format`]);
    proofs.set(name.slice(0, -PROOF.length), proof);
  }
  const statements = [...sums.keys()].filter((name) => STATEMENT.test(name));
  const invalid = statements.filter((name) => !isApproval(join(folder, name), proofs.get(STATEMENT.exec(name)?.[1])));
  if (invalid.length > 0)
    throw altered(
      folder,
      invalid.map((name) => `${name} is not a signed approval of this run`),
    );
  const others = outside.filter((name) => name !== signature);
  const run = proofs.get('')?.run ?? null;
  const distinctApprovals = new Set(statements.map((name) => sums.get(name.replace(/txt$/, 'sig')))).size;
  return {
    run,
    proofs: [...proofs.values()],
    files: sums.size,
    approvals: statements.length,
    distinctApprovals,
    signature,
    others,
  };
}

/**
 * Returns the names of all files. A folder gets one slash at its end. A link gets two, so that it never counts as
 * one of the files or folders that were signed.
 */
async function filesIn(folder: string): Promise<readonly string[]> {
  try {
    const entries = await readdir(folder, { recursive: true, withFileTypes: true });
    return entries.map((entry) => {
      const name = relative(folder, join(entry.parentPath, entry.name));
      return entry.isFile() ? name : `${name}${entry.isDirectory() ? '/' : '//'}`;
    });
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    throw new KeyferryError('file-unreadable', `The evidence cannot be read: ${error.message}`, { cause: error });
  }
}

function isSignedBy(list: Uint8Array, signature: Uint8Array = new Uint8Array(), key: KeyObject): boolean {
  try {
    return verify('sha256', list, key, signature);
  } catch {
    // For some bytes that are not a signature, OpenSSL throws instead of returning false.
    return false;
  }
}

/** Returns the SHA-256 of each file in the list, or null if keyferry has not written the list. */
function parseList(text: string): ReadonlyMap<string, string> | null {
  const sums = new Map<string, string>();
  for (const line of text.trimEnd().split('\n')) {
    const [, sum, name] = LINE.exec(line) ?? [];
    if (sum === undefined || name === undefined) return null;
    sums.set(name, sum);
  }
  return sums.has(PROOF) || sums.has(OVERVIEW) ? sums : null;
}

async function differences(
  folder: string,
  sums: ReadonlyMap<string, string>,
  files: readonly string[],
): Promise<string[]> {
  const folders = new Set([...foldersOf(sums.keys())].map((name) => `${name}/`));
  const problems = files
    .filter((name) => !sums.has(name) && !folders.has(name) && name !== LIST && !OUTSIDE_LIST.test(name))
    .map((name) => `${name.replace('//', '/')} was added`);
  for (const [name, sum] of sums) {
    if (!files.includes(name)) problems.push(`${name} is missing`);
    else if ((await fileDigest(join(folder, name))) !== sum) problems.push(`${name} was changed`);
  }
  return problems;
}

function isApproval(path: string, proof: JournalProof | undefined): boolean {
  if (proof === undefined) return false;
  const { run, plan, migrationPlan } = proof;
  const read = (end: string): Buffer => readRegularFile(path.replace(/txt$/, end));
  const text = read('txt').toString();
  const isOfRun = text.includes(`\nrun: ${run}\n`) && text.includes(`\nplan: ${plan}\n`);
  const isOfPlan = migrationPlan !== undefined && text.startsWith(`${PLAN_STATEMENT_FORMAT}\nplan: ${migrationPlan}\n`);
  if (!isOfRun && !isOfPlan) return false;
  try {
    return isSignatureOf(text, read('sig'), createPublicKey(read('pem')));
  } catch {
    // The signature or the key is missing or cannot be read. This happens only if keyferry did not write this folder.
    return false;
  }
}

function altered(folder: string, problems: readonly string[]): KeyferryError {
  const more = problems.length > SHOWN ? `, and ${problems.length - SHOWN} more` : '';
  return new KeyferryError(
    'evidence-altered',
    `The evidence in ${folder} does not match its signature: ${problems.slice(0, SHOWN).join(', ')}${more}.`,
  );
}
