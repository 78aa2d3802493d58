/**
 * Says which tasks one object needs. The gate names only the first need that is open, and that task is due. This file
 * also foresees the later needs, so that people hear of them before the first key moves. It decides nothing: only the
 * gate lets a key go.
 */
import {
  canCopyObjects,
  canReencryptFiles,
  canSwitchOffKeys,
  readsOnlyOwnFormat,
} from '../../device/migration-abilities.ts';
import { isAesCipher } from '../../gate/needs/unlisted-data.ts';
import { ROUTES } from '../../playbook/shipped.ts';
import { allowedChanges, isAllowedChange } from '../../primitives/keys/certificate-changes.ts';
import { formsOfKey } from '../../primitives/keys/key-name.ts';
import { canReadData } from '../../primitives/keys/key-record.ts';
import type { Objection } from '../../records/ledger/entry.ts';
import { FINDINGS } from '../../records/ledger/findings.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { ListedFile } from '../../records/ledger/listed-files.ts';
import { isSigner, isTrustedDirectly } from '../../records/ledger/trust-rule.ts';
import { consentWordsIn, lacksCutOver } from '../../records/plans/causes.ts';
import { awaitsConversion, type FollowedMigration } from './followed-migration.ts';
import type { OpenKey, OpenObject } from './open-objects.ts';
import type { TaskKind } from './tasks.ts';

export interface Context {
  readonly ledger: Ledger;
  readonly migration: FollowedMigration;
  /** Set directly after `migrate` has done all that it can. An object that is left then needs a person. */
  readonly attempt?: Attempt;
  /**
   * The paths of the files that a plan has found in place, although the ledger knows no conversion of them. They need
   * only a cut-over, which records them.
   */
  readonly forgottenCutOvers?: ReadonlySet<string> | undefined;
}

export interface Attempt {
  /** True if a stage has not run only because its option is missing. */
  readonly lacksOption: boolean;
}

export interface Need {
  readonly kind: TaskKind;
  readonly isDue: boolean;
  /** The listed files, if the need is about them and not about the object itself. */
  readonly files?: readonly ListedFile[];
}

/** Nothing can be foreseen for an object with one of these tasks. */
const DEAD_ENDS: readonly TaskKind[] = ['decision', 'simulated', 'new-versions', 'unlisted-versions'];

export function needsOf(object: OpenObject, context: Context): readonly Need[] {
  const files = object.key === undefined ? NO_FILES : filesOf(object.key, context);
  const due = object.obstacle ?? dueTask(object, files, context);
  if (due !== null && DEAD_ENDS.includes(due)) return [{ kind: due, isDue: true }];
  const foreseen = [
    ...needsBeforeArrival(object, context),
    ...fileNeeds(object, files),
    ...(isLeftBehind(object) ? [] : statementNeeds(object, files, context)),
  ];
  // After an attempt, the plans of the stages say which of these needs are due.
  const others = foreseen
    .filter(({ kind }) => kind !== due)
    .map((need) => (context.attempt === undefined ? need : { ...need, isDue: false }));
  return due === null ? others : [{ kind: due, isDue: true }, ...others];
}

const isLeftBehind = ({ key, objection }: OpenObject): boolean =>
  objection === null && key?.entry?.decision !== undefined;

/** Returns null if the object waits for its files. */
function dueTask(object: OpenObject, files: Files, context: Context): TaskKind | null {
  const { objection } = object;
  if (objection === null) return files.old.length + files.ready.length > 0 ? taskOfFiles(files, context) : 'compare';
  const { choices } = context.migration;
  const isTried = context.attempt !== undefined;
  if (objection.finding === 'unread-data') return taskOfFiles(files, context);
  if (objection.finding === 'untried-data' && context.attempt?.lacksOption) return null;
  const { task } = FINDINGS[objection.finding];
  switch (task) {
    case 'rollover':
      return choices.namedSuccessorOf(object.name) === undefined ? 'compare' : task;
    case 'move':
      if (object.key?.isReplaced && choices.namedSuccessorOf(object.name) !== undefined) return 'rollover';
      return isTried || choices.whyLeft(object.name) !== null ? 'decision' : 'move';
    case 'escrow-device':
      if (choices.escrow === undefined) return task;
      return isTried ? 'decision' : 'escrow';
    case 'uses':
      if (objection.lost === undefined) return 'decision';
      return !isTried && objection.lost.every((use) => choices.allowedLosses?.includes(use)) ? 'compare' : 'uses';
    case 'old-versions':
      // Applications can test the results only after the cut-over.
      if (context.attempt?.lacksOption) return null;
      return !isTried && consentWordsIn(objection.cause).every((word) => choices.allowedLosses?.includes(word))
        ? 'compare'
        : task;
    case 'guessed-hash':
      return !isTried && (choices.listedHashOf(object.name) ?? choices.hmacHash) !== undefined ? 'compare' : task;
    case 'data':
      return object.key === undefined ? 'decision' : taskOfData(object.key, objection, files, context);
    case 'certificates': {
      if (objection.changed === undefined) return 'certificates';
      const isAccepted = objection.changed.every((name) => isAllowedChange(name, allowedChanges(choices.inputs)));
      return !isTried && isAccepted ? 'compare' : 'changed-certificates';
    }
    // working-keys.ts creates this task when the key needs nothing else.
    case 'in-use':
      return 'compare';
    default:
      return task;
  }
}

function taskOfData(key: OpenKey, objection: Objection, files: Files, context: Context): TaskKind | null {
  const data = context.ledger.openDataOf(key.entry);
  const areInPlace = objection.file === undefined && data?.files.every(({ place }) => place === 'in-place') === true;
  if (areInPlace && data.elsewhere === null) return 'data';
  if (lacksCutOver(objection.cause) && files.ready.length === 0) return 'cut-over';
  // Without a reason, the objection comes from the ledger, which has the statement and lacks the cut-over.
  if (areInPlace && objection.reason === '') return 'cut-over';
  return taskOfFiles(files, context);
}

function taskOfFiles({ old, exposed, ready }: Files, { attempt }: Context): TaskKind | null {
  if (attempt !== undefined) return attempt.lacksOption ? null : 'decision';
  if (old.length + ready.length === 0) return 'decision';
  return exposed.length === 0 && old.length > 0 ? 'move' : null;
}

/** The listed files of a key that `migrate` must still process. */
interface Files {
  /** Only the old key reads them. */
  readonly old: readonly ListedFile[];
  /** The files in `old` whose conversion shows their plaintext to this computer. */
  readonly exposed: readonly ListedFile[];
  /** Their results lie beside them. */
  readonly ready: readonly ListedFile[];
  readonly hasAny: boolean;
}

const NO_FILES: Files = { old: [], exposed: [], ready: [], hasAny: false };

function filesOf({ view }: OpenKey, { ledger, migration, forgottenCutOvers }: Context): Files {
  if (!ledger.namesFiles) return NO_FILES;
  const { from, to } = migration;
  const isForgotten = ({ path, place }: ListedFile): boolean =>
    place === 'old' && forgottenCutOvers?.has(path) === true;
  const all = ledger.filesOf(view).map((file): ListedFile => (isForgotten(file) ? { ...file, place: 'ready' } : file));
  const old = all.filter((file) => awaitsConversion(file, ledger, migration));
  const canUnwrap = view.uses.includes('unwrap') || Boolean(migration.choices.inputs.allow_unwrap);
  const staysInside = (file: ListedFile): boolean =>
    ledger.isDataKey(file) && canReencryptFiles(from, to) && canUnwrap && KEY_WRAPS.test(file.algorithm);
  return {
    old,
    exposed: old.filter((file) => !staysInside(file)),
    ready: all.filter(({ place }) => place === 'ready'),
    hasAny: all.length > 0,
  };
}

/**
 * Nearly every HSM unwraps keys with AES key wrap and with RSA. A row without an algorithm is a CMS message, which uses
 * RSA. Only the plan of the stage knows for sure, and it needs the successor.
 */
const KEY_WRAPS = /^(aes-kw|rsa-|$)/;

function* needsBeforeArrival({ name, key, hasArrived }: OpenObject, { migration }: Context): Iterable<Need> {
  const { from, to, choices } = migration;
  if (hasArrived) return;
  if (name.class === 'data' && canCopyObjects(from, to)) yield { kind: 'plaintext', isDue: true };
  if (key === undefined) return;
  if (key.isReplaced) {
    const writesRequest = name.class === 'private' && key.view.uses.includes('sign');
    const isAnswered = Boolean(choices.inputs.subject) || choices.inputs.without_csr === 'true';
    if (writesRequest && key.isCertified === false && !isAnswered) yield { kind: 'subject', isDue: true };
    return;
  }
  const route = ROUTES.find((each) => each.exposes && each.from === from.adapter && each.to === to.adapter);
  if (route?.exposes === name.class) yield { kind: 'plaintext', isDue: true };
  if (to.adapter === 'kms' && choices.escrow === undefined) yield { kind: 'escrow-device', isDue: false };
}

function* fileNeeds({ hasArrived }: OpenObject, { old, exposed, ready }: Files): Iterable<Need> {
  if (exposed.length > 0) yield { kind: 'plaintext', isDue: hasArrived, files: exposed };
  if (old.length + ready.length > 0)
    yield { kind: 'file-cut-over', isDue: ready.length > 0, files: [...old, ...ready] };
}

/** A consent covers no later conversion. Only the gate knows whether it covers the finished ones. */
function lacksDigests({ view: { locator } }: OpenKey, { old, ready }: Files, { ledger, migration }: Context): boolean {
  const hasConsent = migration.choices.allowedLosses?.some((word) => word.startsWith('unconfirmed:'));
  if (hasConsent && old.length + ready.length === 0) return false;
  return ledger
    .manifestsOf(locator.serial)
    .some((rows) => [...rows.namesOf(formsOfKey(locator))].some((name) => rows.namesWithoutDigest.has(name)));
}

function* statementNeeds({ name, key, hasArrived }: OpenObject, files: Files, context: Context): Iterable<Need> {
  if (key === undefined) return;
  const { ledger, migration } = context;
  const { from, to, choices } = migration;
  const { view, entry } = key;
  const later = (kind: TaskKind): Need => ({ kind, isDue: false });
  if (key.lacksHash) yield later('guessed-hash');
  if (files.hasAny && lacksDigests(key, files, context)) yield later('old-versions');
  if (!key.isReplaced) {
    // An exportable copy on the escrow device can read the old data too.
    const lacksReader = readsOnlyOwnFormat(from, to) && choices.escrow === undefined;
    const needsStatement = key.lacksPadding || (lacksReader && isAesCipher(view.locator.type, view.uses));
    if (needsStatement && ledger.statementOf(view) === null) yield later('format');
    return;
  }
  if (name.class === 'private' && key.isCertified === true && !hasArrived) yield later('certificates');
  const mayBeTrusted = isSigner(view.locator.class, view.uses) && isTrustedDirectly(key) !== false;
  if (mayBeTrusted && choices.trustIn(name).length === 0) yield later('trust');
  if (!canReadData(view.locator.class, view.uses)) return;
  if (ledger.statementOf(view) === null) yield later('data');
  const lacksCutOver = hasArrived && entry !== undefined ? ledger.awaitsCutOver(entry) : !canSwitchOffKeys(from);
  if (lacksCutOver && !files.hasAny) yield later('cut-over');
}
