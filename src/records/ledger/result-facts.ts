/** Turns the result of a check for one key into facts of the ledger. */
import { compactLocator } from '../../primitives/keys/compact-record.ts';
import { lacksStatement } from '../plans/causes.ts';
import { type KeyEntry, type KeyView, newer } from './entry.ts';
import type { Dated } from './facts.ts';
import { FINDINGS, type Finding, isCleared } from './findings.ts';
import type { Ledger } from './ledger.ts';
import type { CheckResult } from './records.ts';

interface CheckedKey {
  readonly ledger: Ledger;
  readonly entry: KeyEntry;
  /** The key as the check has seen it. */
  readonly view: KeyView;
  readonly result: CheckResult;
  readonly fact: Dated;
}

/** The order matters: a refuted copy is lost before a found one arrives, and the objection depends on the outcomes. */
export function addResult(checked: CheckedKey): void {
  noteDecisions(checked);
  noteLosses(checked);
  noteCopy(checked);
  noteSuccessor(checked);
  noteTrust(checked);
  noteConditions(checked);
  noteReceipt(checked);
  forgiveFailures(checked);
  noteUntriedFile(checked);
  noteObjection(checked);
}

const ALWAYS = (): boolean => true;

function noteDecisions({ entry, view, result: { decision, removedStatement } }: CheckedKey): void {
  entry.decision = decision && { ...decision, fingerprint: view.locator.fingerprint };
  const { unused } = entry;
  if (unused !== undefined && unused.by.run === removedStatement) entry.unused = { ...unused, isRemoved: ALWAYS };
}

function noteLosses({ entry, result: { finding, lost }, fact }: CheckedKey): void {
  // This check replaces the one that may have seen these uses.
  entry.noteUses(lost ?? []);
  if (FINDINGS[finding].refutes && lost === undefined) entry.lose(fact.by.devices, fact.at);
}

function noteCopy({ ledger, entry, view, result: { copy }, fact: { by, at } }: CheckedKey): void {
  if (copy === undefined) return;
  const locator = compactLocator(copy);
  const { fingerprint, label, id } = locator;
  // The run that has imported the key into AWS KMS may be in another state directory.
  const service = by.devices.find(({ serial, adapter }) => serial === copy.serial && adapter === 'kms');
  if (service !== undefined && view.exportable) {
    entry.service ??= { by, at, name: service.name };
    ledger.hasServices = true;
  }
  const kind = service === undefined ? 'copy' : 'service-copy';
  const found = { by, at, kind, locator, source: fingerprint, isCompared: true } as const;
  // The run that created the copy knows which differences were meant.
  const earlier = entry.arrivals.find((arrival) => arrival.locator.serial === copy.serial);
  const known = earlier?.by.run && earlier.state !== 'deleted' ? earlier : found;
  // A plan that found the copy has not recorded its name, and people can rename it.
  const isRenamed = known.kind === 'copy' && (known.locator.label !== label || known.locator.id !== id);
  entry.arrive({ ...known, locator: isRenamed ? { ...known.locator, label, id } : known.locator, at, state: 'holds' });
  if (fingerprint !== null) entry.compared = newer(entry.compared, { by, at, fingerprint });
}

function noteSuccessor({ ledger, entry, view, result: { finding }, fact: { by, at } }: CheckedKey): void {
  // A later version has no run of its own, and shares the successor of its key.
  const successor = entry.successor ?? (view.versionOf === undefined ? undefined : ledger.oldestOf(entry)?.successor);
  if (successor === undefined || !FINDINGS[finding].hasSuccessor) return;
  entry.arrive({ ...successor, at, state: 'holds' });
  entry.certificate = newer(entry.certificate, { by, at, isMissing: finding === 'uncertified' });
}

function noteTrust({ entry, result: { finding, trustStatement, cause }, fact: { by, at } }: CheckedKey): void {
  const isOpen = finding === 'open-trust';
  const isSettled = finding === 'replaced' && entry.trust?.isOpen;
  if (isOpen || isSettled || trustStatement !== undefined)
    entry.trust = newer(entry.trust, { by, at, isOpen, statement: trustStatement });
  if (cause?.code === 'void-trust') entry.hasAmbiguousName = true;
}

/** A copy can have another format of ciphertexts, or a day on which it expires. */
function noteConditions({ entry, result: { finding, statement, cause } }: CheckedKey): void {
  if (finding === 'other-format' || (finding !== 'replaced' && statement !== undefined)) entry.hasOtherFormat = true;
  if (cause?.code === 'expiry') entry.expiresAt = Date.parse(cause.at);
}

function noteReceipt({ entry, result: { finding }, fact }: CheckedKey): void {
  if (finding === 'confirmed') entry.receipt = newer(entry.receipt, fact);
  if (finding === 'denied' && (entry.receipt?.at ?? 0) <= fact.at) entry.receipt = undefined;
}

/** The failure of a run no longer counts if a later check has found that the key may go. */
function forgiveFailures({ entry, result: { finding }, fact: { at } }: CheckedKey): void {
  if (!FINDINGS[finding].mayGo) return;
  entry.outcomes = entry.outcomes.map((each) =>
    each.state === 'failed' && each.at <= at ? { ...each, state: 'done', reason: null } : each,
  );
}

function noteUntriedFile({ ledger, entry, result: { finding, reason, file }, fact: { by, at } }: CheckedKey): void {
  const conversion = file === undefined ? undefined : ledger.files.stateOf(file);
  const isConvertedSince = conversion?.state === 'done' && conversion.at > at;
  entry.untriedFile = finding === 'untried-data' && !isConvertedSince ? { by, at, finding, reason } : undefined;
}

function noteObjection(checked: CheckedKey): void {
  const { entry, result, fact } = checked;
  const { finding, reason, cause, lost, changed, blocked, file, needsNewStatement } = result;
  // The ledger itself knows whether a statement is still missing.
  const isWaiting = lacksStatement(cause) || finding === 'open-trust' || finding === 'other-format';
  const isObjecting = !isDoneSince(checked) && !isCleared(result) && !isWaiting;
  entry.objection = isObjecting
    ? { by: fact.by, at: fact.at, finding, reason, cause, lost, changed, blocked, file, needsNewStatement }
    : undefined;
}

/** True if a later run has done what the check has missed, or if its file is no longer listed. */
function isDoneSince({ ledger, entry, result: { finding, file }, fact }: CheckedKey): boolean {
  const isLater = (run: { readonly state: string; readonly at: number } | undefined): boolean =>
    run?.state === 'done' && run.at > fact.at;
  if (file === undefined) return entry.outcomes.some(isLater);
  // A run that only switches the key off does nothing for a file that needs it.
  return !isStillListed(ledger, entry, ledger.files.pathOf(file), finding) || isLater(ledger.files.stateOf(file));
}

/** A converted file still needs the key that decrypted it, even if its row names another key now. */
function isStillListed(ledger: Ledger, entry: KeyEntry, path: string, finding: Finding): boolean {
  if (finding !== 'untried-data' && ledger.files.hasListedResult(path)) return true;
  return ledger.filesOf(entry).some((file) => file.path === path);
}
