/**
 * Finds the successors whose CSRs are lost, or were written with inputs that people have corrected since. They get
 * stages of their own, which find the successors and only write their files.
 */

import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { omitParts, omittedNames, type RequestInfo, requestIn } from '../../../device/certificate-files.ts';
import { inParallel, keysAtOnce } from '../../../device/in-parallel.ts';
import { subjectOf } from '../../../device/names/request-names.ts';
import { saltBytes } from '../../../device/proof/material.ts';
import { objectionTo, type RecordedRequest, requestOf, retiredAt } from '../../../gate/assessment/recorded.ts';
import { CertificateFolder } from '../../../gate/certificates/certificate-folder.ts';
import { DeviceIndex } from '../../../gate/substitutes/device-index.ts';
import { recordedSuccessor } from '../../../plan/target/namesakes.ts';
import { quantity } from '../../../primitives/encoding/quantities.ts';
import { firstNames } from '../../../primitives/encoding/wording.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { orError } from '../../../primitives/errors/or-error.ts';
import { fingerprintOf } from '../../../primitives/keys/fingerprint.ts';
import { type KeyRecord, type KeyRef, shownName } from '../../../primitives/keys/key-record.ts';
import { pemFromSpki } from '../../../primitives/keys/public-key.ts';
import { groupBy } from '../../../primitives/lists-by-key.ts';
import { readNamedFile } from '../../../primitives/storage/read-file.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import type { Listing } from '../../../records/plans/key-list.ts';
import { namedKey } from '../../../records/plans/key-list.ts';
import { withRetry } from '../../../workflows/calls/retry.ts';
import { systemClock } from '../../../workflows/clock.ts';
import { deviceOpener, withOpenDevice } from '../../devices/open-devices.ts';
import { decidedKeys, type OpenMigration } from '../progress.ts';
import { playbookOf } from '../stages/playbook-changes.ts';
import { givenInputs, type Stage } from '../stages/stage.ts';

type Inputs = Readonly<Record<string, string>>;

/** The inputs that shape only the CSR, each with the value that asks for nothing. */
const REQUEST_INPUTS: Inputs = { subject: '', names: '', without_csr: 'false', csr_without: '' };

/** A replaced key pair whose CSR may be due. */
interface Doubt {
  readonly record: KeyRecord;
  readonly entry: RecordedRequest;
  readonly cause: 'lost' | 'corrected' | 'asked';
  /** True if the last check has refused the certificate that answers the CSR. */
  readonly isRefused: boolean;
}

export interface DueRequests {
  readonly stages: readonly Stage[];
  readonly labels: readonly string[];
  /** Sentences about the corrections that no stage makes. */
  readonly notes: readonly string[];
}

/** `pairs` are old private keys for which the ledger has successors. */
export async function dueRequests(
  work: OpenMigration,
  pairs: readonly KeyRecord[],
  { ledger, listed }: { readonly ledger: Ledger; readonly listed: ReadonlyMap<string, Listing> | null },
): Promise<DueRequests> {
  const given = givenInputs(work);
  const folder = new RequestFolder(work.migration.requests);
  const doubts: Doubt[] = [];
  for (const record of pairs) {
    const entry = requestOf(ledger, record);
    const isRetired = ledger.whereabouts.find(record)?.isSwitchedOff || retiredAt(ledger, record) !== undefined;
    if (entry === undefined || isRetired) continue;
    const subject = work.decisions.valueFor('subject', namedKey(record));
    const cause = causeOf(entry, subject === undefined ? given : { ...given, subject, without_csr: 'false' }, folder);
    const objection = objectionTo(ledger, record);
    const isRefused = objection?.finding === 'uncertified' && objection.changed !== undefined;
    if (cause !== undefined) doubts.push({ record, entry, cause, isRefused });
  }
  const notes = [...idleInputNotes(pairs, given, ledger)];
  if (doubts.length === 0) return { stages: [], labels: [], notes };

  const playbook = await playbookOf(work, 'replace-pairs');
  const states = await statesOf(work, doubts, { ledger, folder });
  const isOutdated = ({ cause, entry }: Doubt): boolean => cause === 'corrected' && folder.requestOf(entry) !== null;
  const isStuck = (doubt: Doubt): boolean => !Object.hasOwn(playbook.inputs, 'rewrite_csr') && isOutdated(doubt);
  const open = doubts.filter((_, at) => states[at] === 'due');
  const answered = doubts.filter(({ cause }, at) => states[at] === 'answered' && cause === 'corrected');
  const [stuck, due] = [open.filter(isStuck), open.filter((doubt) => !isStuck(doubt))];
  if (answered.length > 0)
    notes.push(
      `The inputs ${CORRECTABLE} ask for another CSR for ${named(answered)}, but a certificate has answered the earlier one. If you need another certificate, run migrate with -i rewrite_csr=true.`,
    );
  if (stuck.length > 0)
    notes.push(
      `The inputs ${CORRECTABLE} ask for another CSR for ${named(stuck)}, but the playbook ${playbook.name} lacks the input rewrite_csr. Move the earlier CSR to another folder, and repeat this command.`,
    );

  const alike = groupBy(due, ({ entry }) => JSON.stringify(keptInputs(entry, given)));
  const stages = [...alike].map(
    ([kept, group]): Stage => ({
      name: 'replace-pairs',
      playbook,
      keyList: decidedKeys(
        work,
        group.map(({ record }) => record),
        listed,
      ),
      input: { ...JSON.parse(kept), folder: work.migration.requests, replace_alias: 'false', rewrite_csr: 'true' },
      note: `This stage generates no key. It writes the missing or outdated files of ${named(group)} again, and keeps an earlier CSR in ${join(basename(work.migration.requests), 'replaced')}.`,
    }),
  );
  return { stages, labels: due.map(({ record }) => shownName(record)), notes };
}

const CORRECTABLE = 'subject, names and csr_without';

const named = (keys: readonly Pick<Doubt, 'record'>[]): string =>
  `${quantity(keys.length, 'key')} (${firstNames(
    keys.map(({ record }) => shownName(record)),
    3,
  )})`;

const writerOf = ({ requestFile, successor }: RecordedRequest) => requestFile?.by ?? successor?.by;

/** The subject of the last CSR can have come from a decision about its key. */
function usedInputs(entry: RecordedRequest): Inputs {
  const subject = entry.requestFile?.subject;
  return { ...writerOf(entry)?.inputs, ...(subject !== undefined && { subject, without_csr: 'false' }) };
}

/** Returns the inputs of the last CSR that still count although they are absent now, because they came with `-i`. */
function carriedInputs(entry: RecordedRequest, given: Inputs): Inputs {
  const [inputs, typedInputs] = [usedInputs(entry), writerOf(entry)?.typedInputs];
  const isCarried = (name: string): boolean =>
    Object.hasOwn(REQUEST_INPUTS, name) &&
    given[name] === undefined &&
    (name === 'subject' || typedInputs?.includes(name) !== false);
  return Object.fromEntries(Object.entries(inputs).filter(([name]) => isCarried(name)));
}

/** The successor is found only with the inputs that it was generated with. late-corrections.ts names the changes. */
function keptInputs(entry: RecordedRequest, given: Inputs): Inputs {
  const used = Object.entries(entry.successor?.by.inputs ?? {});
  const isKept = (name: string): boolean =>
    !Object.hasOwn(REQUEST_INPUTS, name) && name !== 'prefix' && name !== 'folder';
  return { ...Object.fromEntries(used.filter(([name]) => isKept(name))), ...carriedInputs(entry, given) };
}

/** A run records the content of a CSR only if the old key has no certificate. */
const followsInputs = ({ request, isCertified }: RecordedRequest): boolean =>
  request !== undefined || isCertified === false;

/** Asks no device, so that a migration whose CSRs are in order makes no further calls. */
function causeOf(entry: RecordedRequest, given: Inputs, folder: RequestFolder): Doubt['cause'] | undefined {
  const used = { ...REQUEST_INPUTS, ...usedInputs(entry) };
  const wanted = { ...REQUEST_INPUTS, ...carriedInputs(entry, given), ...given };
  const isFromText = followsInputs(entry);
  if (isFromText && wanted.without_csr === 'true') return undefined;
  if (given.rewrite_csr === 'true') return 'asked';
  if (isFromText && (subjectOf(wanted.subject) !== subjectOf(used.subject) || wanted.names !== used.names))
    return 'corrected';

  const request = folder.requestOf(entry);
  const [before, now] = [omittedNames(used.csr_without), omittedNames(wanted.csr_without)];
  if (before.some((name) => !now.includes(name))) return 'corrected';
  const omitsMore = now.some((name) => !before.includes(name));
  if (omitsMore && (request === null || omitParts(request, wanted.csr_without).omitted.length > 0)) return 'corrected';
  return request === null ? 'lost' : undefined;
}

/** People may expect these inputs to change the CSR of a key that has a certificate. */
function idleInputNotes(pairs: readonly KeyRecord[], given: Inputs, ledger: Ledger): readonly string[] {
  const entries = pairs.flatMap((record) => requestOf(ledger, record) ?? []);
  const isChanged = (name: string): boolean =>
    entries.every(
      (entry) => entry.hasRequest && !followsInputs(entry) && writerOf(entry)?.inputs?.[name] !== given[name],
    );
  const isWaiting = entries.some(({ certificate }) => certificate?.isMissing);
  return ['subject', 'names']
    .filter((name) => isWaiting && given[name] && isChanged(name))
    .map(
      (name) =>
        `The input ${name} has no effect on ${named(pairs.map((record) => ({ record })))}, because a CSR follows the old certificate. To change that, ask your CA, and accept its certificate with allow_changed.`,
    );
}

/** answered: the successor has a certificate. fine: no file is due, or the check will report the successor. */
type State = 'due' | 'answered' | 'fine';

async function statesOf(
  { caller, options, migration, to }: OpenMigration,
  doubts: readonly Doubt[],
  { ledger, folder }: { readonly ledger: Ledger; readonly folder: RequestFolder },
): Promise<readonly State[]> {
  const certificates = await CertificateFolder.read(migration.certificates);
  return await withOpenDevice(caller, to, await deviceOpener(caller, { options }), async (bound) => {
    const index = new DeviceIndex(bound);
    const isCertified = async ({ locator }: KeyRef): Promise<boolean> =>
      (await certificates.filesOf(bound, locator)).length > 0 ||
      (await index.certificatesWithKeyOf(locator)).length > 0;

    const stateOf = async ({ record, cause, isRefused }: Doubt): Promise<State> => {
      const successor = await recordedSuccessor(ledger, record, bound);
      if (successor === null) return 'fine';
      const { attributes, unusableState } = await bound.device.read(successor, { kcv: false });
      if (unusableState !== undefined) return 'fine';
      const canSign = attributes.sign === true && record.attributes.sign === true;
      if (canSign && cause === 'asked') return 'due';
      // A certificate that the last check has refused is no answer.
      if (!isRefused && (await isCertified(successor))) return canSign ? 'answered' : 'fine';
      if (canSign && cause === 'corrected') return 'due';
      return folder.has(canSign ? 'request' : 'public-key', await bound.device.publicKey(successor)) ? 'fine' : 'due';
    };
    const clock = systemClock();
    return await inParallel(doubts, keysAtOnce([bound]), (doubt) =>
      withRetry(clock, () => stateOf(doubt)).catch(leftToCheck),
    );
  });
}

/** The check reports a successor that cannot be read. The other keys go on. */
function leftToCheck(error: unknown): State {
  if (error instanceof KeyferryError && error.scope === 'item') return 'fine';
  throw error;
}

function isOfOtherKey({ spki }: RequestInfo, successor: RecordedRequest['successor']): boolean {
  if (successor?.locator.fingerprint?.method !== 'public-key') return false;
  return fingerprintOf('public-key', saltBytes(successor.by.salt), spki).value !== successor.locator.fingerprint.value;
}

const MAX_PUBLIC_KEY_BYTES = 16_384;

class RequestFolder {
  readonly #path: string;
  /** Has the kind and the public key (PEM) of each file. */
  #contents: ReadonlySet<string> | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  /** Returns the CSR under the name that its run has recorded. The project may have moved since. */
  requestOf({ requestFile, successor }: RecordedRequest): RequestInfo | null {
    if (requestFile === undefined) return null;
    const { path } = requestFile;
    // A single playbook may have written it into a folder of its own.
    const hasOwnFolder = basename(dirname(path)) !== basename(this.#path);
    const ownIn = (file: string): RequestInfo | null => {
      const request = requestIn(file);
      return request === null || isOfOtherKey(request, successor) ? null : request;
    };
    return ownIn(join(this.#path, basename(path))) ?? (hasOwnFolder ? ownIn(path) : null);
  }

  /** Goes by content, because people rename files. */
  has(kind: 'request' | 'public-key', spki: Uint8Array): boolean {
    this.#contents ??= new Set(
      existsSync(this.#path) ? readdirSync(this.#path).flatMap((name) => this.#read(name)) : [],
    );
    return this.#contents.has(`${kind} ${pemFromSpki(spki)}`);
  }

  #read(name: string): readonly string[] {
    const path = join(this.#path, name);
    const request = requestIn(path);
    if (request !== null) return [`request ${pemFromSpki(request.spki)}`];
    const bytes = orError(() => readNamedFile(path, 'The public key', MAX_PUBLIC_KEY_BYTES));
    return bytes instanceof KeyferryError ? [] : [`public-key ${Buffer.from(bytes).toString('latin1')}`];
  }
}
