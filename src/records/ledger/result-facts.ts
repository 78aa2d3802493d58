/** Turns the result of a check for one key into facts of the ledger. */

import { compactLocator } from '../../primitives/keys/compact-record.ts';
import { isAtLeast, type Moment, momentOf, outranks, prevailing } from '../order/moment.ts';
import { lacksStatement } from '../plans/causes.ts';
import type { KeyEntry, KeyView } from './entry.ts';
import { type Dated, isMissing } from './facts.ts';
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

function noteDecisions({ entry, view, result: { decision, discard, keptFor, removedStatement } }: CheckedKey): void {
  entry.decision = decision && { ...decision, fingerprint: view.locator.fingerprint };
  if (entry.destroyed === undefined && discard !== entry.discard) entry.discard = discard;
  if (keptFor !== entry.keptFor) entry.keptFor = keptFor;
  const { unused } = entry;
  if (unused !== undefined && unused.by.run === removedStatement) entry.unused = { ...unused, isRemoved: ALWAYS };
}

function noteLosses({ entry, result: { finding, lost, lacks = lost }, fact }: CheckedKey): void {
  if (entry.destroyed === undefined && lacks !== entry.lacks) entry.lacks = lacks;
  // This check replaces the one that may have seen these uses.
  entry.noteUses(lost ?? []);
  if (FINDINGS[finding].refutes && lost === undefined) entry.lose(fact.by.devices, fact);
}

function noteCopy({ ledger, entry, view, result: { copy }, fact }: CheckedKey): void {
  if (copy === undefined) return;
  const locator = compactLocator(copy);
  const { fingerprint, label, id } = locator;
  // The run that has imported the key into AWS KMS may be in another state directory.
  const service = fact.by.devices.find(({ serial, adapter }) => serial === copy.serial && adapter === 'kms');
  if (service !== undefined && view.exportable) {
    entry.service ??= { ...fact, name: service.name };
    ledger.hasServices = true;
  }
  const kind = service === undefined ? 'copy' : 'service-copy';
  const found = { ...fact, kind, locator, source: fingerprint, isCompared: true } as const;
  // The run that created the copy knows which differences were meant.
  const earlier = entry.arrivals.find((arrival) => arrival.locator.serial === copy.serial);
  const known = earlier?.by.run && earlier.state !== 'deleted' ? earlier : found;
  // A plan that found the copy has not recorded its name, and people can rename it.
  const isRenamed = known.kind === 'copy' && (known.locator.label !== label || known.locator.id !== id);
  entry.arrive({
    ...known,
    locator: isRenamed ? { ...known.locator, label, id } : known.locator,
    ...momentOf(fact),
    state: 'holds',
  });
  if (fingerprint !== null) entry.compared = prevailing(entry.compared, { ...fact, fingerprint });
}

function noteSuccessor({ ledger, entry, view, result: { finding }, fact }: CheckedKey): void {
  // A later version has no run of its own, and shares the successor of its key.
  const successor = entry.successor ?? (view.versionOf === undefined ? undefined : ledger.oldestOf(entry)?.successor);
  if (successor === undefined || !FINDINGS[finding].hasSuccessor) return;
  entry.arrive({ ...successor, ...momentOf(fact), state: 'holds' });
  entry.certificate = prevailing(entry.certificate, { ...fact, isMissing: finding === 'uncertified' }, isMissing);
}

function noteTrust({ entry, result: { finding, trustStatement, cause }, fact }: CheckedKey): void {
  const isOpen = finding === 'open-trust';
  const isSettled = finding === 'replaced' && entry.trust?.isOpen;
  if (isOpen || isSettled || trustStatement !== undefined)
    entry.trust = prevailing(entry.trust, { ...fact, isOpen, statement: trustStatement }, (each) => each.isOpen);
  if (cause?.code === 'void-trust') entry.hasVoidTrust = true;
}

/** A copy can have another format of ciphertexts, or a day on which it expires. */
function noteConditions({ entry, result: { finding, statement, cause } }: CheckedKey): void {
  if (finding === 'other-format' || (finding !== 'replaced' && statement !== undefined)) entry.hasOtherFormat = true;
  if (cause?.code === 'expiry') entry.expiresAt = Date.parse(cause.at);
}

function noteReceipt({ entry, result: { finding }, fact }: CheckedKey): void {
  if (finding === 'confirmed') entry.receipt = prevailing(entry.receipt, fact);
  if (finding === 'denied' && !outranks(entry.receipt, fact)) entry.receipt = undefined;
}

/** The failure of a run no longer counts if a later check has found that the key may go. */
function forgiveFailures({ entry, result: { finding }, fact }: CheckedKey): void {
  if (!FINDINGS[finding].mayGo) return;
  entry.outcomes = entry.outcomes.map((each) =>
    each.state === 'failed' && isAtLeast(fact, each) ? { ...each, state: 'done', reason: null } : each,
  );
}

function noteUntriedFile({ ledger, entry, result: { finding, reason, file }, fact }: CheckedKey): void {
  const conversion = file === undefined ? undefined : ledger.files.stateOf(file);
  const isConvertedSince = conversion?.state === 'done' && outranks(conversion, fact);
  entry.untriedFile = finding === 'untried-data' && !isConvertedSince ? { ...fact, finding, reason } : undefined;
}

function noteObjection(checked: CheckedKey): void {
  const { entry, result, fact } = checked;
  const { finding, reason, cause, lost, changed, blocked, hasRoute, file, needsNewStatement } = result;
  // The ledger itself knows whether a statement is still missing.
  const isWaiting =
    (finding !== 'unreleased' && lacksStatement(cause)) || finding === 'open-trust' || finding === 'other-format';
  const isObjecting = !isDoneSince(checked) && !isCleared(result) && !isWaiting;
  entry.objection = isObjecting
    ? { ...fact, finding, reason, cause, lost, changed, blocked, hasRoute, file, needsNewStatement }
    : undefined;
}

/** True if a later run has done what the check has missed, or if its file is no longer listed. */
function isDoneSince({ ledger, entry, result: { finding, file }, fact }: CheckedKey): boolean {
  const isLater = (run: (Moment & { readonly state: string }) | undefined): boolean =>
    run?.state === 'done' && outranks(run, fact);
  if (file === undefined) return entry.outcomes.some(isLater);
  // A run that only disables the key does nothing for a file that needs it.
  return !isStillListed(ledger, entry, ledger.files.pathOf(file), finding) || isLater(ledger.files.stateOf(file));
}

/** A converted file still needs the key that decrypted it, even if its row names another key now. */
function isStillListed(ledger: Ledger, entry: KeyEntry, path: string, finding: Finding): boolean {
  if (finding !== 'untried-data' && ledger.files.hasListedResult(path)) return true;
  return ledger.filesOf(entry).some((file) => file.path === path);
}
