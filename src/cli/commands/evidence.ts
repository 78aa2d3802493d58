/**
 * The command `evidence`: writes a signed folder about a run or a whole migration for an auditor, and checks such a
 * folder. It needs no device.
 */

import { createPrivateKey, createPublicKey, type KeyObject, verify } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { type JournalProof, LIST, SIGNATURE } from '../../operations/migration/evidence/evidence.ts';
import { checkEvidence } from '../../operations/migration/evidence/evidence-check.ts';
import { type Assignment, writeEvidence } from '../../operations/migration/evidence/write-evidence.ts';
import { findRun, runsIn } from '../../operations/project/find-run.ts';
import { readRun } from '../../operations/project/read-run.ts';
import { NEW_KEY, USUAL_EVIDENCE, USUAL_KEY } from '../../operations/status/next-command.ts';
import { secretReference } from '../../playbook/inputs.ts';
import { resolveSecret } from '../../playbook/resolve-secret.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { quotedPath } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Secret } from '../../primitives/keys/secret.ts';
import { EVIDENCE_CURVES, keyProblem, MAX_SIGNATURE_BYTES, signatureBytes } from '../../primitives/keys/signing-key.ts';
import { pemFrom, readNamedFile } from '../../primitives/storage/read-file.ts';
import { requireTrustworthy } from '../../primitives/storage/trusted-file.ts';
import { writeWholeFile } from '../../primitives/storage/write-file.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { canAsk } from '../terminal/prompt.ts';
import { createScreen } from '../terminal/screen.ts';
import { promptSecret } from '../terminal/secret-prompt.ts';

export interface EvidenceOptions {
  readonly all?: boolean;
  readonly key?: string;
  readonly passphrase?: string;
  readonly out?: string;
  readonly signature?: string;
  readonly timeStamp?: string;
}

export async function evidence(
  shell: Shell,
  requestedRun: string | undefined,
  given: CommonOptions & EvidenceOptions,
): Promise<number> {
  const options = { ...given, ...defaultsOf(given, requestedRun) };
  const { key: keyFile, out, signature, timeStamp } = options;
  if (out === undefined) throw missing('--out <FOLDER>');
  const usualKey = quotedPath(join(options.folder ?? '.', USUAL_KEY));
  if (keyFile === undefined) throw missing('--key <FILE>', `Name your key, or create one: ${NEW_KEY} ${usualKey}`);
  if (options.all && requestedRun !== undefined)
    throw new KeyferryError('usage', '--all covers every run, so it cannot be combined with the name of a run.');
  const key = await readKey(shell, keyFile, options.passphrase);
  const run = options.all ? null : await findRun(options.home, requestedRun);
  const folder = resolve(out);
  if (signature !== undefined) await addSignature(signature, { folder, run, key });
  const assignment = { home: options.home, folder, run, key, timeStamp };
  const state = signature === undefined ? await writeEvidence(shell, assignment) : null;
  const isSigned = key.type === 'private' || signature !== undefined;
  const screen = createScreen(shell.io);
  if (options.json) {
    await screen.json({ run, folder, isSigned, ...state });
    return 0;
  }
  for (const line of state?.checks ?? []) await screen.result(escapeControls(line));
  for (const line of [...(state?.warnings ?? []), ...(state?.overrides ?? [])])
    await screen.result(screen.styles.yellow(escapeControls(line)));
  const shownOut = escapeControls(out);
  if (run !== null && requestedRun === undefined && options.folder !== undefined)
    await screen.result('This covers only the latest run. For the whole migration, add --all.');
  if (isSigned) {
    const isPublic = key.type === 'public' ? '-pubin ' : '';
    await screen.result(`Evidence of ${nameOf(run)} is in ${shownOut}, signed.`);
    await screen.result('Give the auditor your public key too, but not together with the folder:');
    await screen.text(`  openssl pkey ${isPublic}-in ${quotedPath(keyFile)} -pubout -out operator.pub\n`);
    await screen.next(`evidence verify ${quotedPath(out)} --key operator.pub`);
  } else {
    await screen.result(`Evidence of ${nameOf(run)} is in ${shownOut}. It is not signed yet.`);
    await screen.result(`Sign ${shownOut}/${LIST} with the private key: SHA-256 with RSA (PKCS #1 v1.5) or ECDSA.`);
    await screen.next(
      `evidence ${run ?? '--all'} --key ${quotedPath(keyFile)} --out ${quotedPath(out)} --signature FILE`,
    );
  }
  if (timeStamp !== undefined)
    await screen.result(
      `Send ${escapeControls(timeStamp)} to a time-stamp authority, and save its answer as ${shownOut}/${LIST}.tsr.`,
    );
  return 0;
}

/** In the folder of a migration, the command needs no option. With `--out`, it covers one run unless `--all` is set. */
function defaultsOf({ folder, key, out }: CommonOptions & EvidenceOptions, run: string | undefined): EvidenceOptions {
  if (folder === undefined) return {};
  const usualKey = join(folder, USUAL_KEY);
  return {
    ...(key === undefined && existsSync(usualKey) && { key: usualKey }),
    ...(out === undefined && run === undefined && { all: true, out: join(folder, USUAL_EVIDENCE) }),
  };
}

const nameOf = (run: string | null): string => (run === null ? 'the whole migration' : `run ${run}`);

/**
 * Adds a signature that was created outside keyferry, for example with an HSM. First checks the whole folder with this
 * signature.
 */
async function addSignature(file: string, { folder, run, key }: Assignment): Promise<void> {
  const signature = signatureBytes(readNamedFile(file, 'The file', MAX_SIGNATURE_BYTES));
  if (signature === null)
    throw new KeyferryError('file-unreadable', `${file} is empty or too long for a signature. Nothing was changed.`);
  if (existsSync(join(folder, SIGNATURE)))
    throw new KeyferryError('file-unreadable', `The evidence in ${folder} is already signed. Nothing was changed.`, {
      hint: `VERIFY.txt in that folder says how a witness adds a signature.`,
    });
  const bytes = opensslSignature(readNamedFile(join(folder, LIST)), signature, key);
  const checked = await checkEvidence(folder, key, bytes);
  if (checked.run !== run)
    throw new KeyferryError('usage', `${folder} is the evidence of ${nameOf(checked.run)}, not of ${nameOf(run)}.`);
  await writeWholeFile(join(folder, SIGNATURE), bytes, { replace: false });
}

/**
 * Many HSMs return an ECDSA signature as two numbers of equal length (PKCS #11 v3.0 §2.3.1). `openssl` needs them as
 * DER (RFC 3279 §2.2.3).
 */
function opensslSignature(list: Uint8Array, signature: Uint8Array, key: KeyObject): Uint8Array {
  if (key.asymmetricKeyType !== 'ec' || !verify('sha256', list, { key, dsaEncoding: 'ieee-p1363' }, signature))
    return signature;
  const half = signature.length / 2;
  const numbers = [signature.subarray(0, half), signature.subarray(half)].flatMap((number) => {
    const digits = number.subarray(number.findIndex((byte) => byte !== 0));
    // A leading zero keeps the number positive.
    const content = (digits[0] ?? 0) > 0x7f ? [0, ...digits] : [...digits];
    return [0x02, content.length, ...content];
  });
  return Uint8Array.from([0x30, ...(numbers.length > 0x7f ? [0x81] : []), numbers.length, ...numbers]);
}

export async function verifyEvidence(
  shell: Shell,
  folder: string,
  options: CommonOptions & Pick<EvidenceOptions, 'key'> & { readonly withJournal: boolean },
): Promise<number> {
  if (options.key === undefined) throw missing('--key <FILE>');
  const checked = await checkEvidence(folder, readPublicKey(options.key));
  const { run, proofs, files, approvals, signature, others } = checked;
  for (const proof of options.withJournal ? proofs : []) await compareJournal(options.home, proof);
  const runs = proofs.map((proof) => proof.run);
  const isWhole = run === null;
  const laterRuns =
    isWhole && options.withJournal ? (await runsIn(options.home)).filter((id) => !runs.includes(id)) : undefined;
  const screen = createScreen(shell.io);
  if (options.json) {
    await screen.json({ run, signature, files, approvals, others, ...(isWhole ? { runs, laterRuns } : {}) });
    return 0;
  }
  const signed = approvals === 0 ? '' : `, with ${quantity(checked.distinctApprovals, 'valid approval')}`;
  await screen.result(
    `${screen.styles.green('Valid:')} the owner of the key signed all ${files} files about ${nameOf(run)}${signed}.`,
  );
  if (options.withJournal)
    await screen.result(
      `The ${isWhole ? 'journals in the state directory match' : 'journal in the state directory matches'} the evidence.`,
    );
  if (laterRuns?.length) await screen.result(`These runs are not in the evidence: ${laterRuns.join(', ')}.`);
  if (others.length > 0)
    await screen.result(`Not checked with this key: ${others.join(', ')}. VERIFY.txt says how to check them.`);
  return 0;
}

/**
 * Rejects unless the journal contains the entry that the evidence names as the last one. Newer entries are allowed, for
 * example from `keyferry verify`.
 */
async function compareJournal(home: string, { run, entries, hash }: JournalProof): Promise<void> {
  await readRun(home, run, async (journal) => {
    await journal.verifyChain();
    for (const entry of journal.entries()) if (entry.seq === entries && entry.hash === hash) return;
    throw new KeyferryError('evidence-altered', `The evidence does not match the journal of run ${run} in ${home}.`);
  });
}

/** Reads a PEM file with a private key, or with only the public key if the private key is stored elsewhere. */
async function readKey(shell: Shell, path: string, passphrase: string | undefined): Promise<KeyObject> {
  const pem = pemFrom(readNamedFile(path));
  const key = pem.includes('PRIVATE KEY-----')
    ? await readPrivateKey(shell, path, { pem, passphrase })
    : readPublicKey(path);
  const problem = keyProblem(key, EVIDENCE_CURVES);
  if (problem === null) return key;
  throw new KeyferryError('usage', `The key in ${path} cannot sign evidence: ${problem}.`, {
    hint: 'Name another key with --key.',
  });
}

async function readPrivateKey(
  { io, interrupts }: Shell,
  path: string,
  { pem, passphrase = 'prompt' }: { readonly pem: string; readonly passphrase?: string },
): Promise<KeyObject> {
  requireTrustworthy(path, { isSecret: true });
  if (pem.includes('OPENSSH PRIVATE KEY'))
    throw new KeyferryError(
      'file-unreadable',
      `The private key in ${path} has the form of ssh-keygen, which cannot be read.`,
      {
        hint: `Write a copy in another form: cp ${quotedPath(path)} ${quotedPath(path)}.pem && ssh-keygen -p -m PKCS8 -f ${quotedPath(path)}.pem`,
      },
    );
  let secret: Secret | undefined;
  if (pem.includes('ENCRYPTED')) {
    const reference = secretReference(passphrase, `Passphrase of ${path}`);
    if (reference === undefined || ('prompt' in reference && !canAsk(io)))
      throw new KeyferryError('secret-unavailable', `The key in ${path} needs a passphrase.`, {
        hint: 'Say where keyferry finds the passphrase: --passphrase env:VAR, file:PATH or prompt.',
      });
    const prompt = (question: string) => promptSecret(io, interrupts, question);
    secret = await resolveSecret(reference, { env: io.env, prompt });
  }
  try {
    return createPrivateKey({ key: pem, passphrase: secret?.reveal() });
  } catch (cause) {
    const what = secret === undefined ? 'is damaged' : 'is damaged, or the passphrase is wrong';
    throw new KeyferryError('file-unreadable', `The private key in ${path} ${what}.`, { cause });
  }
}

function readPublicKey(path: string): KeyObject {
  try {
    return createPublicKey(pemFrom(readNamedFile(path)));
  } catch (cause) {
    if (cause instanceof KeyferryError) throw cause;
    throw new KeyferryError('file-unreadable', `${path} is not a public key in PEM format.`, {
      hint: 'The operator creates this file with: openssl pkey -in operator.pem -pubout -out operator.pub',
      cause,
    });
  }
}

const missing = (option: string, hint?: string): KeyferryError =>
  new KeyferryError('usage', `Option '${option}' is missing.`, { hint });
