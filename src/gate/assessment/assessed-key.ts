/**
 * Answers all that a screen may ask about a key of the ledger. Its place follows from the forecasts of the needs, and
 * each key has exactly one, so all screens have one total.
 */

import type { Justification, KeyEntry, Objection } from '../../records/ledger/entry.ts';
import type { Arrival, Dated, Outcome, Witness } from '../../records/ledger/facts.ts';
import { FINDINGS, type Finding } from '../../records/ledger/findings.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { byRank, isAtLeast, outranks } from '../../records/order/moment.ts';
import { arrivalOf, type Dossier, discardOf, needsSuccessor } from './dossier.ts';
import { findingsOf } from './foresee.ts';
import { type Retirement, retirementOf } from './retirement.ts';

/** The places of the keys for which a forecast shows an open need. */
export const OPEN_PLACES = {
  uncertified: 'uncertified',
  'open-data': 'openData',
  'other-format': 'otherFormat',
  'open-trust': 'openTrust',
} as const satisfies Partial<Record<Finding, string>>;

export type Place =
  | (typeof OPEN_PLACES)[keyof typeof OPEN_PLACES]
  | ('moved' | 'replaced' | 'retired' | 'destroyed' | 'needsAttention')
  | ('packed' | 'backedUp' | 'leftBehind' | 'toDestroy' | 'cannotLeave' | 'leftOut' | 'toDo');

export class AssessedKey implements Dossier {
  readonly ledger: Ledger;
  readonly ledgerEntry: KeyEntry;
  readonly arrival: Dossier['arrival'];
  /** The findings that the records show without a check. */
  readonly findings: readonly Finding[];
  readonly retirement: Retirement;
  readonly place: Place;

  constructor(ledger: Ledger, entry: KeyEntry) {
    this.ledger = ledger;
    this.ledgerEntry = entry;
    this.arrival = arrivalOf(entry) ?? (hasArrivedByFolder(entry, ledger) ? 'moved' : null);
    this.findings = findingsOf(this);
    this.retirement = retirementOf(entry);
    this.place = placeOf(this);
  }

  get view(): Dossier['view'] & { readonly label: string } {
    return this.ledgerEntry;
  }

  get isReplaced(): boolean {
    return this.arrival === null ? needsSuccessor(this, this.objection) : this.arrival === 'replaced';
  }

  get isCertified(): boolean | undefined {
    return this.ledgerEntry.isCertified;
  }

  get isTrustAnchor(): boolean {
    return this.ledgerEntry.isTrustAnchor === true;
  }

  /** The first of `findings` that has a place of its own. */
  get finding(): keyof typeof OPEN_PLACES | undefined {
    return this.findings.find((finding): finding is keyof typeof OPEN_PLACES => finding in OPEN_PLACES);
  }

  /** Why the newest check has kept the key, unless a run has finished it since. */
  get objection(): (Dated & Objection) | undefined {
    return this.ledgerEntry.objection;
  }

  get decision(): Justification | undefined {
    return this.ledgerEntry.decision;
  }

  /** The decision to destroy the key, whether or not it has a copy. */
  get discard(): Justification | undefined {
    return this.isDestroyed ? this.ledgerEntry.discard : discardOf(this.ledger, this.ledgerEntry);
  }

  get isDestroyed(): boolean {
    return this.ledgerEntry.destroyed !== undefined;
  }

  /** The copy or successor that applications can use, under its present name. */
  get substitute(): Arrival | undefined {
    return this.place === 'needsAttention' && this.objection?.lost === undefined ? undefined : this.ledgerEntry.arrival;
  }

  /** The uses, users and restrictions that the copy or successor is known to lack. */
  get lacks(): readonly string[] {
    return (this.arrival !== null && (this.isDestroyed || this.isChecked) && this.ledgerEntry.lacks) || [];
  }

  /** The path that the newest CSR of the successor had when a run wrote it. */
  get requestPath(): string | undefined {
    return this.ledgerEntry.requestFile?.path;
  }

  /** When its copy expires, in milliseconds since the epoch. */
  get expiresAt(): number {
    return this.ledgerEntry.expiresAt ?? Number.POSITIVE_INFINITY;
  }

  /** How the newest run has ended for the key. A failure counts first. */
  get outcome(): Outcome | undefined {
    const { outcomes } = this.ledgerEntry;
    return outcomes.find(({ state }) => state === 'failed') ?? outcomes.toSorted((a, b) => byRank(b, a))[0];
  }

  /** True for a key with `destroy` that no run has moved. It can still have a copy through a key with its material. */
  get isDiscardedTwin(): boolean {
    return this.discard !== undefined && this.ledgerEntry.arrivals.every(({ by }) => !by.run);
  }

  /** True if a run has worked on the key, or a check has found its copy. */
  get hasBegun(): boolean {
    return this.ledgerEntry.arrivals.length + this.ledgerEntry.outcomes.length > 0;
  }

  /** The run or check that knows the devices of the key, and the serial number of its new device. */
  get journey(): { readonly by: Witness | undefined; readonly to: string | undefined } {
    const { arrivals, receipt } = this.ledgerEntry;
    const arrival = this.ledgerEntry.arrival ?? arrivals.find(({ state }) => state === 'lost');
    return { by: (arrival ?? receipt ?? this.outcome)?.by, to: arrival?.locator.serial };
  }

  /** True if a check of the old device is at least as new as the copy, the successor or the receipt. */
  get isChecked(): boolean {
    const { locator, arrival, receipt } = this.ledgerEntry;
    const check = this.ledger.checks.get(locator.serial);
    return check !== undefined && isAtLeast(check, arrival ?? receipt);
  }

  /** The run whose copy no check has compared since. */
  get uncheckedRun(): string | undefined {
    return this.isChecked ? undefined : (this.ledgerEntry.arrival?.by.run ?? undefined);
  }

  /**
   * True if the last check has not seen the key, because somebody has deleted it or because only another login sees it.
   * This only chooses the next command, and lets no key go.
   */
  get isUnseen(): boolean {
    return outranks(this.ledger.checks.get(this.view.locator.serial), this.ledgerEntry.seen);
  }

  /** Like `isUnseen`, for the newest list of the device. */
  get isUnlisted(): boolean {
    return outranks(this.ledger.devices.get(this.view.locator.serial)?.listed, this.ledgerEntry.seen);
  }
}

/** Returns nothing for a key that no run or check has seen. */
export function assess(ledger: Ledger, key: Parameters<Ledger['find']>[0]): AssessedKey | undefined {
  const entry = ledger.find(key);
  return entry && new AssessedKey(ledger, entry);
}

/** The other site has signed a receipt, or a run of this state directory has unpacked the key. */
function hasArrivedByFolder({ receipt, packings, locator }: KeyEntry, ledger: Ledger): boolean {
  // A receipt is ignored at the site that unpacks the folder, because the copy itself is known there.
  if (receipt !== undefined && ledger.folders.get(locator.serial) === undefined) return true;
  return packings.some((packing) => {
    const unpacked = packing.state === 'holds' ? ledger.find({ locator: packing.locator })?.arrival : undefined;
    return unpacked !== undefined && isAtLeast(unpacked, packing) && unpacked.locator.serial !== locator.serial;
  });
}

/** A key that is still in use, or lacks only a second copy, a confirmation or a later setting, has not failed. */
const HARMLESS_TASKS: readonly string[] = [
  'in-use',
  'escrow-device',
  'escrow',
  'guessed-hash',
  'old-versions',
  'limits',
  'rotation',
];

function placeOf(key: AssessedKey): Place {
  const { arrival, outcome, finding, objection, retirement } = key;
  const isLost = arrival === null && key.ledgerEntry.arrivals.some(({ state }) => state === 'lost');
  if (key.isDestroyed) return isLost && outcome?.state === 'failed' ? 'needsAttention' : 'destroyed';
  if (key.decision !== undefined && arrival !== 'moved') return 'leftBehind';
  const isDiscarded = key.discard !== undefined;
  if (outcome?.state === 'failed' || (isLost && !isDiscarded && outcome?.state !== 'open')) return 'needsAttention';
  if (finding === 'uncertified' || finding === 'open-data') return OPEN_PLACES[finding];
  if (arrival === 'moved' && objection?.finding === 'unread-data') return 'otherFormat';
  const isFaulty = objection !== undefined && !HARMLESS_TASKS.includes(FINDINGS[objection.finding].task);
  if (arrival !== null && isFaulty) return 'needsAttention';
  // Open needs come first, so that a key with such a need is never shown as "retired".
  if (finding !== undefined) return OPEN_PLACES[finding];
  if (retirement.stepsInForce > 0 || retirement.isStatedUnused) return 'retired';
  return arrival ?? (isDiscarded ? 'toDestroy' : placeBeforeArrival(key));
}

function placeBeforeArrival({ ledger, ledgerEntry, outcome, view }: AssessedKey): Place {
  const folders = ledgerEntry.packings.filter(({ state }) => state === 'holds').map(({ locator }) => locator.serial);
  const areBackups = folders.every((serial) => ledger.folders.get(serial)?.isBackup === true);
  if (ledgerEntry.packaged !== undefined || !areBackups) return 'packed';
  if (folders.length > 0) return 'backedUp';
  if (outcome?.state !== 'left-out') return 'toDo';
  return view.exportable ? 'leftOut' : 'cannotLeave';
}
