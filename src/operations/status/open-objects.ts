/**
 * Lists the objects for which the old device is still needed. A check, the ledger and a survey know different things
 * about them, and this file gives all three one form.
 */
import { type AssessedKey, assess } from '../../gate/assessment/assessed-key.ts';
import { type Dossier, dossierOf } from '../../gate/assessment/dossier.ts';
import {
  isCleared,
  isSettled,
  lastObjectionTo,
  ONLY_HERE,
  presentObjectionTo,
} from '../../gate/assessment/open-keys.ts';
import type { Places } from '../../gate/assessment/places.ts';
import { nextStepOf } from '../../gate/assessment/retirement.ts';
import type { Versioned } from '../../primitives/keys/key-name.ts';
import { type Locator, shownName } from '../../primitives/keys/key-record.ts';
import { shownObject } from '../../primitives/keys/other-object.ts';
import type { ObjectEntry, Objection } from '../../records/ledger/entry.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { CheckResult, ListedObject } from '../../records/ledger/records.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import type { FollowedMigration } from './followed-migration.ts';
import type { TaskKind, TaskObject } from './tasks.ts';

export interface OpenObject extends TaskObject {
  /** Null if only a new check can say whether the object is still needed. */
  readonly objection: Objection | null;
  /** The task for which the stage of the object waits. */
  readonly obstacle?: TaskKind | undefined;
  /** True if the objection holds up only the destruction, so that the wave of the key can go on. */
  readonly isSettled?: true;
  /** True if the destruction is the next step of such a key. */
  readonly awaitsDestruction?: boolean;
  /** True if a check has cleared the key for its copy, so that only the work on its listed files is left. */
  readonly isCleared?: true;
  /** Absent for other objects, and for keys of which only the name is known. */
  readonly key?: Dossier;
}

export const nameOfObject = (object: ListedObject): TaskObject['name'] =>
  'key' in object ? namedKey(object.key) : { ...object.other, class: object.other.kind };

function otherObject(other: ObjectEntry['object'], objection: Objection): OpenObject {
  return { name: nameOfObject({ other }), label: shownObject(other), hasArrived: false, objection };
}

export function openKey(key: Dossier, objection: Objection | null): OpenObject {
  const { view, arrival } = key;
  const question = objection?.cause?.code === 'lacks-input' ? objection.cause.question : undefined;
  const obstacle = question === 'subject' ? undefined : question;
  return { name: namedKey(view), label: shownName(view), hasArrived: arrival !== null, objection, obstacle, key };
}

/** For an object that a check has just found to be needed. */
export function checkedObject(object: ListedObject & { readonly result: CheckResult }, ledger: Ledger): OpenObject {
  const { result: objection } = object;
  if ('other' in object) return otherObject(object.other, objection);
  const { key, isCertified, isTrustAnchor = false } = object;
  return openKey(dossierOf(ledger, key, { objection, isCertified, isTrustAnchor }), objection);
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
    const last = lastObjectionTo(key);
    if (isUndecided(key, serial) && !isSettled(key, migration)) yield unsettledKey(key);
    else if (isLeftWithResults(key, migration)) yield openKey(key, null);
    else if (last !== undefined && isUndecided(key, serial))
      yield { ...openKey(key, last), isSettled: true, awaitsDestruction: nextStepOf(key, migration) === 3 };
  }
  for (const { entry, place } of places.objects)
    if (entry.serial === serial && place === 'toDo') yield otherObject(entry.object, entry.objection ?? ONLY_HERE);
  for (const locator of seenKeys)
    if (ledger.isCounted(locator) && assess(ledger, { locator }) === undefined)
      yield { name: locator, label: shownName({ locator }), hasArrived: false, objection: ONLY_HERE };
}

/** Returns the keys of the migration that need nothing but their retirement. */
export function settledKeys(places: Places, migration: FollowedMigration): readonly AssessedKey[] {
  const serial = migration.old?.device.serial;
  return places.keys.filter((key) => isUndecided(key, serial) && isSettled(key, migration) && isChosen(key, migration));
}

/** False if the key is left behind, or if the list of keys does not name it. `retire` never takes such a key. */
export const isChosen = ({ view }: AssessedKey, { choices }: FollowedMigration): boolean =>
  choices.whyLeft(namedKey(view)) === null && choices.waveOf(namedKey(view)) !== undefined;

const isUndecided = ({ view, isDestroyed, decision }: AssessedKey, serial: string | undefined): boolean =>
  view.locator.serial === serial && !isDestroyed && decision === undefined;

/** The results of a re-encryption wait for their cut-over, even if their old key stays behind. */
const isLeftWithResults = ({ ledger, view, decision }: AssessedKey, { old, choices }: FollowedMigration): boolean =>
  decision !== undefined &&
  view.locator.serial === old?.device.serial &&
  choices.waveOf(namedKey(view)) !== undefined &&
  ledger.filesOf(view).some(({ place }) => place === 'ready');

function unsettledKey(key: AssessedKey): OpenObject {
  const object = openKey(key, presentObjectionTo(key));
  const hasClearedCopy = key.arrival === 'moved' && object.objection === null && isCleared(key);
  return hasClearedCopy ? { ...object, isCleared: true } : object;
}
