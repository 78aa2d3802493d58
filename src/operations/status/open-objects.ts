/**
 * Lists the objects for which the old device is still needed. A check, the ledger and a survey know different things
 * about them, and this file gives all three one form.
 */

import type { Versioned } from '../../primitives/keys/key-name.ts';
import { type Locator, shownName } from '../../primitives/keys/key-record.ts';
import { shownObject } from '../../primitives/keys/other-object.ts';
import { isOff, type KeyEntry, type KeyView, type ObjectEntry, type Objection } from '../../records/ledger/entry.ts';
import { FINDINGS, type Finding } from '../../records/ledger/findings.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { ListedFile } from '../../records/ledger/listed-files.ts';
import type { CheckResult, ListedObject } from '../../records/ledger/records.ts';
import { isAtLeast, outranks } from '../../records/order/moment.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import { awaitsConversion, type FollowedMigration } from './followed-migration.ts';
import { outcomeOf, type Place, type PlacedKey, type Places } from './places.ts';
import type { TaskKind, TaskObject } from './tasks.ts';
import { isEditedSince } from './verdicts.ts';

export interface OpenKey {
  readonly view: Pick<KeyView, 'locator' | 'kind' | 'kcv' | 'uses' | 'versionOf' | 'versions'>;
  readonly entry: KeyEntry | undefined;
  /** True if the key has a successor, or will get one. */
  readonly isReplaced: boolean;
  /** Undefined if nobody has looked for a certificate. */
  readonly isCertified: boolean | undefined;
  /** True if the key has a CA certificate or a self-signed one. */
  readonly isTrustAnchor: boolean;
  /** True if the copy of this RSA key will probably lack a padding. Only a survey foresees that. */
  readonly lacksPadding?: boolean;
  /** True if AWS KMS will get this HMAC key with a guessed hash. Only a survey foresees that. */
  readonly lacksHash?: boolean;
}

export interface OpenObject extends TaskObject {
  /** Null if only a new check can say whether the object is still needed. */
  readonly objection: Objection | null;
  /** The task for which the stage of the object waits. */
  readonly obstacle?: TaskKind | undefined;
  /** True if the objection holds up only the destruction, so that the wave of the key can go on. */
  readonly isSettled?: true;
  /** True if a check has cleared the key for its copy, so that only the work on its listed files is left. */
  readonly isCleared?: true;
  /** Absent for other objects, and for keys of which only the name is known. */
  readonly key?: OpenKey;
}

export const objectionOf = (finding: Finding): Objection => ({ finding, reason: '' });

export const ONLY_HERE = objectionOf('only-here');

export const nameOfObject = (object: ListedObject): TaskObject['name'] =>
  'key' in object ? namedKey(object.key) : { ...object.other, class: object.other.kind };

function otherObject(other: ObjectEntry['object'], objection: Objection): OpenObject {
  return { name: nameOfObject({ other }), label: shownObject(other), hasArrived: false, objection };
}

const questionIn = (objection: Objection | null): TaskKind | undefined =>
  objection?.cause?.code === 'lacks-input' ? objection.cause.question : undefined;

const needsSuccessor = ({ exportable }: Pick<KeyView, 'exportable'>, objection: Objection | undefined): boolean =>
  !exportable || objection?.cause?.code === 'needs-successor';

/** For an object that a check has just found to be needed. */
export function checkedObject(object: ListedObject & { readonly result: CheckResult }, ledger: Ledger): OpenObject {
  const { result } = object;
  if ('other' in object) return otherObject(object.other, result);
  const { key: view, isCertified, isTrustAnchor = false } = object;
  const entry = ledger.find(view);
  const arrival = entry?.arrival;
  const isReplaced = arrival === undefined ? needsSuccessor(view, result) : arrival.kind === 'successor';
  return {
    name: namedKey(view),
    label: shownName(view),
    hasArrived: arrival !== undefined,
    objection: result,
    obstacle: questionIn(result),
    key: { view, entry, isReplaced, isCertified, isTrustAnchor },
  };
}

/** `seenKeys` are the keys that the old device has now, if the command has read them. */
export function* recordedObjects(
  ledger: Ledger,
  places: Places,
  migration: FollowedMigration,
  seenKeys: readonly (Locator & Versioned)[] = [],
): Iterable<OpenObject> {
  if (migration.old === undefined) return;
  const { serial } = migration.old.device;
  for (const key of places.keys) {
    if (isUndecided(key, serial) && !isSettled(key, ledger, migration)) yield unsettledKey(key, ledger);
    else if (isLeftWithResults(key.entry, ledger, migration)) yield { ...recordedKey(key, ledger), objection: null };
    else if (key.entry.untriedFile !== undefined && isUndecided(key, serial))
      yield { ...recordedKey(key, ledger), objection: key.entry.untriedFile, isSettled: true };
  }
  for (const { entry, place } of places.objects)
    if (entry.serial === serial && place === 'toDo') yield otherObject(entry.object, entry.objection ?? ONLY_HERE);
  for (const locator of seenKeys)
    if (ledger.isCounted(locator) && ledger.find({ locator }) === undefined)
      yield { name: locator, label: shownName({ locator }), hasArrived: false, objection: ONLY_HERE };
}

/** Returns the keys of the migration that need nothing but their retirement. */
export function settledKeys(ledger: Ledger, places: Places, migration: FollowedMigration): readonly KeyEntry[] {
  const serial = migration.old?.device.serial;
  return places.keys
    .filter((key) => isUndecided(key, serial) && isSettled(key, ledger, migration) && isChosen(key.entry, migration))
    .map(({ entry }) => entry);
}

/**
 * True if the last check has not seen the key, because somebody has deleted it or because only another login sees it.
 * This only chooses the next command, and lets no key go.
 */
export const isUnseen = ({ locator, seen }: KeyEntry, { checks }: Ledger): boolean =>
  outranks(checks.get(locator.serial), seen);

/** False if the key is left behind, or if the list of keys does not name it. `retire` never takes such a key. */
export const isChosen = (entry: KeyEntry, { choices }: FollowedMigration): boolean =>
  choices.whyLeft(namedKey(entry)) === null && choices.waveOf(namedKey(entry)) !== undefined;

const isUndecided = ({ entry }: PlacedKey, serial: string | undefined): boolean =>
  entry.locator.serial === serial && entry.destroyed === undefined && entry.decision === undefined;

/** The results of a re-encryption wait for their cut-over, even if their old key stays behind. */
const isLeftWithResults = (entry: KeyEntry, ledger: Ledger, { old, choices }: FollowedMigration): boolean =>
  entry.decision !== undefined &&
  entry.locator.serial === old?.device.serial &&
  choices.waveOf(namedKey(entry)) !== undefined &&
  ledger.filesOf(entry).some(({ place }) => place === 'ready');

const FINISHED: readonly Place[] = ['moved', 'replaced', 'retired'];

function isSettled(key: PlacedKey, ledger: Ledger, migration: FollowedMigration): boolean {
  // A key that is switched off cannot decrypt its files for a conversion any more.
  const isOpen = (file: ListedFile): boolean =>
    file.place === 'ready' || (!isOff(key.entry.decryption) && awaitsConversion(file, ledger, migration));
  return isCleared(key, ledger) && !ledger.filesOf(key.entry).some(isOpen);
}

function isCleared({ entry, place, arrival }: PlacedKey, ledger: Ledger): boolean {
  // A key that an application still uses needs only a step of its retirement again.
  const isObjected = entry.objection !== undefined && entry.objection.finding !== 'in-use';
  // No later check can clear a key that somebody has deleted, so its failure or its task would last for ever.
  const isFinished = FINISHED.includes(place) || isUnseen(entry, ledger);
  if (arrival === null || !isFinished || isObjected) return false;
  if (ledger.awaitsAdoption(entry)) return false;
  const check = ledger.checks.get(entry.locator.serial);
  return check !== undefined && isAtLeast(check, entry.arrival ?? entry.receipt);
}

function unsettledKey(key: PlacedKey, ledger: Ledger): OpenObject {
  const object = recordedKey(key, ledger);
  const hasClearedCopy = key.arrival === 'moved' && object.objection === null && isCleared(key, ledger);
  return hasClearedCopy ? { ...object, isCleared: true } : object;
}

function recordedKey(placed: PlacedKey, ledger: Ledger): OpenObject {
  const { entry, arrival } = placed;
  const isReplaced = arrival === null ? needsSuccessor(entry, entry.objection) : arrival === 'replaced';
  const { isCertified, isTrustAnchor = false } = entry;
  const objection = recordedObjection(placed, ledger);
  return {
    name: namedKey(entry),
    label: shownName(entry),
    hasArrived: arrival !== null,
    objection,
    obstacle: questionIn(objection),
    key: { view: entry, entry, isReplaced, isCertified, isTrustAnchor },
  };
}

/** The ledger follows runs and edits, so it knows these needs without a check. */
const FINDING_OF_PLACE: Readonly<Partial<Record<Place, Objection>>> = {
  uncertified: objectionOf('uncertified'),
  openData: objectionOf('open-data'),
  openTrust: objectionOf('open-trust'),
  otherFormat: objectionOf('other-format'),
};

const objectionOfLedger = ({ place, arrival }: PlacedKey): Objection | null =>
  FINDING_OF_PLACE[place] ?? (arrival === null ? ONLY_HERE : null);

function recordedObjection(key: PlacedKey, ledger: Ledger): Objection | null {
  const { entry, place } = key;
  if (ledger.awaitsAdoption(entry)) return objectionOf('unadopted');
  const { objection, locator } = entry;
  // Only a new plan can say whether an edit has answered the question of the last one.
  const check = objection?.cause?.code === 'lacks-input' ? ledger.checks.get(locator.serial) : undefined;
  if (check !== undefined && isEditedSince(check, ledger)) return objectionOfLedger(key);
  const isCertifiedSince = objection?.finding === 'uncertified' && place !== 'uncertified';
  if (objection !== undefined && !isCertifiedSince) return objection;
  const isStatedSince = !entry.hasAmbiguousName && ledger.trustIn(namedKey(entry)).length > 0;
  if (place === 'openTrust' && isStatedSince) return null;
  return objectionOfLedger(key);
}

/** Single playbooks end without a check, so the ledger counts before the last check. Null: no task is open. */
export function taskAfterPlaybooks(key: PlacedKey, ledger: Ledger): TaskKind | null {
  const { entry, place, arrival } = key;
  // concerns.ts reports failed keys, packed keys, and retired keys without a copy.
  if (place === 'needsAttention') return outcomeOf(entry)?.state === 'failed' ? null : 'decision';
  if (place === 'packed' || (place === 'retired' && arrival === null)) return null;
  if (entry.destroyed !== undefined || entry.decision !== undefined) return null;
  if (place === 'backedUp' && !ledger.devices.get(entry.locator.serial)?.isLeaving) return null;
  const objection = objectionOfLedger(key) ?? entry.objection;
  if (objection !== undefined) return FINDINGS[objection.finding].task;
  return place === 'moved' && isOnlyInService(entry, ledger) ? FINDINGS['service-need'].task : null;
}

const isOnlyInService = ({ service, arrivals, receipt, packings }: KeyEntry, ledger: Ledger): boolean =>
  service !== undefined &&
  receipt === undefined &&
  !arrivals.some(({ kind, state }) => kind === 'copy' && state === 'holds') &&
  !packings.some(({ state, locator }) => state === 'holds' && ledger.find({ locator })?.trial !== undefined);
