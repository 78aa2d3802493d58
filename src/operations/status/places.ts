/**
 * Gives every object of the old devices exactly one place, from the facts of the ledger. All screens and pages count
 * these places, so they have one total.
 */

import { isPublicObject } from '../../device/adapter.ts';
import type { KeyEntry, ObjectEntry } from '../../records/ledger/entry.ts';
import type { Outcome } from '../../records/ledger/facts.ts';
import { FINDINGS } from '../../records/ledger/findings.ts';
import type { Ledger, ReadDevice } from '../../records/ledger/ledger.ts';
import { objectName } from '../../records/ledger/record-facts.ts';
import { byRank, isAtLeast, outranks } from '../../records/order/moment.ts';
import { stepsInForce } from './retirement.ts';

/** `style` is for the bar on a page. On a terminal, `symbol` makes its parts differ without colours too. */
export const PLACES = {
  moved: { name: 'moved', style: 'moved', symbol: '█', colour: 'green' },
  otherFormat: { name: 'moved, old key may be needed', style: 'to-do', symbol: '▒', colour: 'yellow' },
  openData: { name: 'replaced, old key may be needed', style: 'to-do', symbol: '▒', colour: 'yellow' },
  uncertified: { name: 'replaced, certificate missing', style: 'to-do', symbol: '▒', colour: 'yellow' },
  openTrust: { name: 'replaced, old key may be trusted', style: 'to-do', symbol: '▒', colour: 'yellow' },
  replaced: { name: 'replaced', style: 'replaced', symbol: '▓', colour: 'green' },
  retired: { name: 'switched off', style: 'already-there', symbol: '■', colour: 'cyan' },
  destroyed: { name: 'destroyed', style: 'rolled-back', symbol: '·', colour: 'dim' },
  packed: { name: 'packed, arrival not confirmed', style: 'left-out', symbol: '○', colour: 'cyan' },
  backedUp: { name: 'backed up', style: 'left-out', symbol: '○', colour: 'green' },
  leftBehind: { name: 'left behind by a decision', style: 'already-there', symbol: '·', colour: 'cyan' },
  cannotLeave: { name: 'non-exportable', style: 'cannot-leave', symbol: '▒', colour: 'red' },
  leftOut: { name: 'left out', style: 'left-out', symbol: '░', colour: 'yellow' },
  toDo: { name: 'only on the old device', style: 'to-do', symbol: '░', colour: 'dim' },
  needsAttention: { name: 'failed or missing', style: 'failed', symbol: 'x', colour: 'red' },
} as const;

export type Place = keyof typeof PLACES;

export interface PlacedKey {
  readonly entry: KeyEntry;
  readonly place: Place;
  /** Says whether the key or a successor is on another device. Retiring the old key does not change this. */
  readonly arrival: 'moved' | 'replaced' | null;
}

export interface PlacedObject {
  readonly entry: ObjectEntry;
  readonly place: Extract<Place, 'moved' | 'leftBehind' | 'toDo'>;
}

export interface Places {
  readonly keys: readonly PlacedKey[];
  readonly objects: readonly PlacedObject[];
  /** The keys that a plan has counted and no inventory names. */
  readonly unnamed: readonly { readonly device: ReadDevice; readonly count: number }[];
}

export function placesIn(ledger: Ledger): Places {
  const old = new Map(ledger.oldDevices.map((device) => [device.device.serial, device]));
  const named = new Map<string, number>();
  const keys: PlacedKey[] = [];
  for (const entry of ledger.keys()) {
    const { locator, destroyed, seen } = entry;
    const device = old.get(locator.serial);
    if (device === undefined) {
      if (destroyed !== undefined && ledger.isCounted(locator)) keys.push(placed(entry, ledger));
      continue;
    }
    const wasCounted =
      locator.class !== 'public' && !entry.isLogin && (destroyed === undefined || outranks(destroyed, device.counted));
    if (wasCounted) named.set(locator.serial, (named.get(locator.serial) ?? 0) + 1);
    // Somebody has deleted the key, and no fact makes it part of the migration.
    const isGone = outranks(device.listed, seen) && destroyed === undefined && entry.arrivals.length === 0;
    if (!isGone && !entry.isLogin && ledger.isCounted(locator)) keys.push(placed(entry, ledger));
  }
  // A key stays destroyed when an application creates another key with its name.
  for (const entry of ledger.keyObjects.displaced())
    if (entry.destroyed !== undefined && ledger.isCounted(entry.locator)) keys.push(placed(entry, ledger));
  const destroyed = new Map([...old.keys()].map((serial) => [serial, ledger.destroyedPairs(serial)]));
  const objects = [...ledger.objects.values()]
    .filter(({ serial, object }) => old.has(serial) && !ledger.isTemporary(object))
    .filter(({ serial, object }) => !isPublicObject(object) || destroyed.get(serial)?.(object) !== true)
    .map(
      (entry): PlacedObject => ({
        entry,
        place: isCopied(entry, ledger) ? 'moved' : entry.decision ? 'leftBehind' : 'toDo',
      }),
    );
  const unnamed = [...old.values()].flatMap((device) => {
    const { counted, listed } = device;
    const count =
      counted === undefined || isAtLeast(listed, counted) ? 0 : counted.keys - (named.get(device.device.serial) ?? 0);
    return count > 0 ? [{ device, count }] : [];
  });
  return { keys, objects, unnamed };
}

/** The newer one of a run and a check counts. */
function isCopied({ serial, object, copy, checked }: ObjectEntry, { objectCopies }: Ledger): boolean {
  const run = objectCopies.get(objectName(serial, object));
  return run !== undefined && outranks(run, checked) ? run.holds : copy !== undefined;
}

/** How the newest run has ended for the key. */
export const outcomeOf = ({ outcomes }: KeyEntry): Outcome | undefined =>
  outcomes.find(({ state }) => state === 'failed') ?? outcomes.toSorted((a, b) => byRank(b, a))[0];

function placed(entry: KeyEntry, ledger: Ledger): PlacedKey {
  const kind = entry.arrival?.kind ?? (hasArrivedByFolder(entry, ledger) ? 'copy' : undefined);
  const arrival = kind === undefined ? null : kind === 'successor' ? 'replaced' : 'moved';
  return { entry, arrival, place: placeOf(entry, arrival, ledger) };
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

const lacksFormatStatement = (entry: KeyEntry, ledger: Ledger): boolean =>
  entry.hasOtherFormat === true && entry.decision === undefined && ledger.statementOf(entry) === null;

/** A key that is still in use, or lacks only a second copy or a confirmed hash, has not failed or gone missing. */
function isFaulty({ objection }: KeyEntry): boolean {
  return (
    objection !== undefined &&
    !['in-use', 'escrow-device', 'escrow', 'guessed-hash', 'old-versions'].includes(FINDINGS[objection.finding].task)
  );
}

function placeOf(entry: KeyEntry, arrival: PlacedKey['arrival'], ledger: Ledger): Place {
  const outcome = outcomeOf(entry);
  const isLost = arrival === null && entry.arrivals.some(({ state }) => state === 'lost');
  if (entry.destroyed !== undefined) return isLost && outcome?.state === 'failed' ? 'needsAttention' : 'destroyed';
  if (entry.decision !== undefined && arrival !== 'moved') return 'leftBehind';
  if (outcome?.state === 'failed' || (isLost && outcome?.state !== 'open')) return 'needsAttention';
  // Open problems come first, so that a key with such a problem is never shown as "retired".
  const needsCertificate = entry.isCertified !== false || entry.objection?.changed !== undefined;
  if (arrival === 'replaced' && needsCertificate && entry.certificate?.isMissing) return 'uncertified';
  if (ledger.openDataOf(entry) !== null) return 'openData';
  if (arrival !== null && isFaulty(entry)) return 'needsAttention';
  if (arrival === 'moved' && lacksFormatStatement(entry, ledger)) return 'otherFormat';
  if (ledger.awaitsTrust(entry)) return 'openTrust';
  if (stepsInForce(entry) > 0 || entry.isStatedUnused) return 'retired';
  if (arrival !== null) return arrival;
  const packings = entry.packings.filter(({ state }) => state === 'holds');
  const isBackup = ({ locator }: (typeof packings)[number]): boolean =>
    ledger.folders.get(locator.serial)?.isBackup === true;
  if (entry.packaged !== undefined || !packings.every(isBackup)) return 'packed';
  if (packings.length > 0) return 'backedUp';
  if (outcome?.state !== 'left-out') return 'toDo';
  return entry.exportable ? 'leftOut' : 'cannotLeave';
}
