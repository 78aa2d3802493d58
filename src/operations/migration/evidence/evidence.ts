/**
 * Creates the evidence of a run: a folder with the record, the approvals, and a list of all files. The operator signs
 * this list. VERIFY.txt tells an auditor how to check the folder without keyferry. evidence-check.ts does the same
 * checks. The evidence of a whole migration (evidence-of-migration.ts) has the files of each run in `runs/RUN/`.
 */
import { createHash } from 'node:crypto';
import { pemFromSpki } from '../../../primitives/keys/public-key.ts';
import { inBlocks, type NewFile } from '../../../primitives/storage/write-file.ts';
import { statementText } from '../../../records/approvals/statement.ts';
import { htmlReport } from '../../report/html.ts';
import { jsonReport } from '../../report/json.ts';
import type { Overview } from '../../status/overview.ts';
import type { RunRecord } from '../../status/run-record.ts';
import { BUILD_FILE, runningBuild } from './build.ts';

/** The list of all files with their SHA-256, in the format of `sha256sum`. The operator signs this file. */
export const LIST = 'SHA256SUMS';
export const SIGNATURE = 'SHA256SUMS.sig';

/**
 * The state of the journal at the time when the evidence was created. The hash of an entry covers all entries before
 * it. The journal itself is not in the folder, because it contains the salt of the fingerprints. With the salt, short
 * secrets would be easier to guess from their fingerprints.
 */
export interface JournalProof {
  readonly run: string;
  /** Digest of the plan, hex. */
  readonly plan: string;
  /** Only for a stage of a saved plan: the digest of that plan, hex. */
  readonly migrationPlan?: string | undefined;
  readonly entries: number;
  /** Hash of the last entry, hex. */
  readonly hash: string;
}

export const PROOF = 'journal.txt';
const proofText = ({ run, plan, entries, hash, migrationPlan }: JournalProof): string =>
  `keyferry-journal-v1\nrun: ${run}\nplan: ${plan}\nentries: ${entries}\nhash: ${hash}\n` +
  (migrationPlan === undefined ? '' : `migration-plan: ${migrationPlan}\n`);

/** Returns null if the text is not a proof. */
export function parseProof(text: string): JournalProof | null {
  const form =
    /^keyferry-journal-v1\nrun: (\S+)\nplan: ([0-9a-f]{64})\nentries: (\d+)\nhash: ([0-9a-f]{64})\n(?:migration-plan: ([0-9a-f]{64})\n)?$/;
  const [, run, plan, entries, hash, migrationPlan] = form.exec(text) ?? [];
  if (run === undefined || plan === undefined || hash === undefined) return null;
  return { run, plan, entries: Number(entries), hash, migrationPlan };
}

/** The folder with one folder for each run, in the evidence of a whole migration. */
export const RUNS = 'runs';
/** Only the evidence of a whole migration has this file. */
export const OVERVIEW = 'overview.json';

/** Yields the files of one run. `whole`: see `HtmlOptions`. Without it, the run gets no page. */
export async function* runFiles(record: RunRecord, proof: JournalProof, whole?: Overview): AsyncIterable<NewFile> {
  yield { name: 'record.json', content: inBlocks(jsonReport(record)) };
  if (whole !== undefined) yield { name: 'report.html', content: inBlocks(htmlReport(record, { whole })) };
  yield { name: PROOF, content: proofText(proof) };
  yield* approvalFiles(record);
}

/** The parts of VERIFY.txt that differ between the evidence of a run and of a whole migration. */
export interface Subject {
  /** Says what the folder shows. */
  readonly opening: string;
  /** Says where the statements of approvers are, and what they must name. */
  readonly approvals: string;
  readonly noApprovals: string;
  /** Says where the hashes of the journals are. */
  readonly journal: string;
}

export const subjectOfRun = ({ run, plan, migrationPlan }: JournalProof): Subject => ({
  opening: `This folder shows the result of the keyferry run ${run}.
report.html is for reading, and record.json has all details.`,
  approvals: `Each .txt file in the folder "approvals" is a statement that an approver signed.
It must name the run ${run} and the plan
${plan}${migrationPlan === undefined ? '' : `,\nor only the plan of the whole migration,\n${migrationPlan}`}.`,
  noApprovals: 'Nobody: the playbook needed no approval.',
  journal: `${PROOF} has the hash of the last entry in the journal of the run.`,
});

/**
 * Yields the files, then build.json and VERIFY.txt, and at last the list of them all. `now` is in milliseconds since
 * the epoch.
 */
export async function* withList(files: AsyncIterable<NewFile>, subject: Subject, now: number): AsyncIterable<NewFile> {
  const sums = new Map<string, string>();
  async function* hashed(name: string, parts: AsyncIterable<string>): AsyncIterable<string> {
    const hash = createHash('sha256');
    for await (const part of parts) {
      hash.update(part);
      yield part;
    }
    sums.set(name, hash.digest('hex'));
  }
  const listed = ({ name, content }: NewFile): NewFile => {
    if (typeof content !== 'string' && !(content instanceof Uint8Array))
      return { name, content: hashed(name, content) };
    sums.set(name, createHash('sha256').update(content).digest('hex'));
    return { name, content };
  };
  for await (const file of files) yield listed(file);
  yield listed({ name: BUILD_FILE, content: `${JSON.stringify(await runningBuild(), null, 2)}\n` });
  yield listed({ name: GUIDE, content: guide(subject, [GUIDE, ...sums.keys()], now) });
  yield { name: LIST, content: [...sums].map(([name, sum]) => `${sum}  ${name}\n`).join('') };
}

const GUIDE = 'VERIFY.txt';

/** Matches the name of a statement that an approver has signed. The group is the folder of its run. */
export const STATEMENT = /^(.*)approvals\/.*\.txt$/;

/** Returns the folders that contain these files, at any depth. */
export const foldersOf = (names: Iterable<string>): ReadonlySet<string> =>
  new Set([...names].flatMap((name) => [...name.matchAll(/\//g)].map(({ index }) => name.slice(0, index))));

/**
 * Returns three files for each approval: the signed statement (.txt), the signature (.sig) and the public key (.pem).
 */
function approvalFiles({ run, plan, approvals, signatures }: RunRecord): readonly NewFile[] {
  const requests = new Map(approvals.records.map(({ request }) => [request.nonce, request]));
  return signatures.flatMap(({ nonce, approver, publicKey, signature }, index) => {
    const request = requests.get(nonce);
    if (request === undefined) return [];
    // A plan may contain any name, but these file names become part of the shell commands in VERIFY.txt. So unsafe
    // characters are replaced.
    const name = `approvals/${index + 1}-${`${request.step}-${approver}`.replace(/[^\w.-]/g, '_')}`;
    return [
      { name: `${name}.txt`, content: statementText({ run, digest: plan.digest, approver, request }) },
      { name: `${name}.sig`, content: Buffer.from(signature, 'base64') },
      { name: `${name}.pem`, content: pemFromSpki(Buffer.from(publicKey, 'base64')) },
    ];
  });
}

/** DER of a TimeStampReq for a SHA-256 digest, up to the digest (RFC 3161 §2.4.1). */
const REQUEST_START = '30390201013031300d060960864801650304020105000420';
/** `certReq` is true, so the answer contains the certificate of the authority. */
const REQUEST_END = '0101ff';

/** Returns the request for a time stamp of the list. */
export const timeStampRequest = (list: string | Uint8Array): Uint8Array =>
  Buffer.from(`${REQUEST_START}${createHash('sha256').update(list).digest('hex')}${REQUEST_END}`, 'hex');

/** Returns the text of VERIFY.txt. Tests execute its indented lines. */
function guide(subject: Subject, names: readonly string[], now: number): string {
  const statements = names.filter((name) => STATEMENT.test(name)).map((name) => name.slice(0, -4));
  const expected = [...names, ...foldersOf(names), LIST, SIGNATURE].map((name) => `! -path ./${name}`);
  const approvals = statements.map(
    (name) => `openssl dgst -sha256 -verify ${name}.pem -signature ${name}.sig ${name}.txt`,
  );
  return `How to check this evidence

${subject.opening}
${BUILD_FILE} names the build of keyferry that has written this folder.

Check the folder before you rely on it. You do not need keyferry: open a
terminal in this folder, and enter the indented commands.


1. Who signed it?

Get the operator's public key from the operator, not from this folder. Save it
next to this folder as operator.pub.

    openssl dgst -sha256 -verify ../operator.pub -signature ${SIGNATURE} ${LIST}

The answer must be "Verified OK". Otherwise, somebody has changed the folder or
signed it with another key.


2. Was a file changed or removed?

    sha256sum --check --strict ${LIST}

Every line must end with "OK". If your computer has no sha256sum, use:
shasum -a 256 --check ${LIST}


3. Was a file added?

    find . -mindepth 1 ${expected.join(' \\\n      ')}

This must print nothing, except the files that section 6 describes.


4. Who approved the run?

${
  approvals.length === 0
    ? subject.noApprovals
    : `${subject.approvals}

    ${approvals.join('\n    ')}

Every answer must be "Verified OK". Ask the approvers whether the .pem files are
their public keys.`
}


5. Does the result come from the original journal?

${subject.journal}
This hash depends on all entries. The operator, who has the journal, can
compare it with:
keyferry evidence verify FOLDER --key operator.pub --with-journal


6. Files that may be added later

A witness can sign the same list with another key. Get the public key from the
witness.

    openssl dgst -sha256 -sign ../witness.pem -out ${LIST}.witness.sig ${LIST}
    openssl dgst -sha256 -verify ../witness.pub -signature ${LIST}.witness.sig ${LIST}

${LIST}.tsr is a time stamp (RFC 3161). It proves that the evidence existed
at that time. Get the root certificate from the time-stamp authority. The number
in the command is the time when the evidence was made. Because of it, the stamp
stays valid after its certificate has expired.

    openssl ts -verify -data ${LIST} -in ${LIST}.tsr -CAfile ../authority.pem -attime ${Math.floor(now / 1000)}
`;
}
