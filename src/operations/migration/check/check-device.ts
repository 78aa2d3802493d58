/**
 * Asks the gate about every object of an old device, for `keyferry check`. It reads the devices as they are now, and
 * changes nothing on them.
 */

import { randomBytes } from 'node:crypto';
import { carriesKeys, logsUse } from '../../../device/abilities.ts';
import { type BoundDevice, isPublicObject, isWholeList, type OtherObject } from '../../../device/adapter.ts';
import type { FileStates } from '../../../device/built-in/file-states.ts';
import { fullName, ObjectsOfKeys } from '../../../device/certificate-owners.ts';
import { allOf, inOrder, keysAtOnce, whileReadingAhead } from '../../../device/in-parallel.ts';
import { canSwitchOffKeys } from '../../../device/migration-abilities.ts';
import { metaTargetOf, UNUSED_META_OBJECT } from '../../../device/names/meta-object.ts';
import { isNShield, kmdataWarning } from '../../../device/nshield.ts';
import { materialOf, refOn, saltBytes } from '../../../device/proof/material.ts';
import { logPositionOf, removedStatementOf, requestOf } from '../../../gate/assessment/recorded.ts';
import { receiptsSince } from '../../../gate/at-risk.ts';
import type { OpenFolders } from '../../../gate/backups/folder-pairs.ts';
import { Gate } from '../../../gate/gate.ts';
import { GroundsCounter } from '../../../gate/grounds.ts';
import { nullForKey } from '../../../gate/names/renamed-arrivals.ts';
import { renamedCopies } from '../../../gate/names/renamed-copies.ts';
import { followRenamedKeys } from '../../../gate/names/renamed-keys.ts';
import type { KeyQuestion } from '../../../gate/questions.ts';
import { isPretence, pretenceOf } from '../../../gate/substitutes/find-substitute.ts';
import { type Answers, statementBehind, type Verdict, warningsIn } from '../../../gate/verdict.ts';
import { compareLocators } from '../../../plan/selection/sources.ts';
import { quantity } from '../../../primitives/encoding/quantities.ts';
import { capitalised, firstNames } from '../../../primitives/encoding/wording.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { compactLocator, onlyCopy } from '../../../primitives/keys/compact-record.ts';
import { FINGERPRINT_METHODS } from '../../../primitives/keys/fingerprint.ts';
import { type KeyRecord, shownName } from '../../../primitives/keys/key-record.ts';
import { askedObject, inputAnswer } from '../../../records/decisions/answer.ts';
import { keysWithOtherMaterial } from '../../../records/decisions/answer-seals.ts';
import { recordAnswers } from '../../../records/decisions/record-answers.ts';
import { answeredDevice, isNeededKey, type SeenObject } from '../../../records/decisions/seen-device.ts';
import { renameNotes } from '../../../records/identity/rename-notes.ts';
import type { Choices, Consent } from '../../../records/ledger/current-migration.ts';
import { viewOf } from '../../../records/ledger/entry.ts';
import { FINDINGS } from '../../../records/ledger/findings.ts';
import { keepFoundCopies } from '../../../records/ledger/found-copies.ts';
import { GivenUpObjects, type Outcome } from '../../../records/ledger/given-up.ts';
import type { LeaveList } from '../../../records/ledger/leave-list.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import { isStray, standsAlone } from '../../../records/ledger/lone-objects.ts';
import type { CheckResult, ListedObject, RecordHead } from '../../../records/ledger/records.ts';
import { workedField } from '../../../records/ledger/working-again.ts';
import { listedRecord } from '../../../records/plans/digest.ts';
import { namedKey } from '../../../records/plans/key-list.ts';
import { withRetry } from '../../../workflows/calls/retry.ts';
import { type CallClock, systemClock } from '../../../workflows/clock.ts';
import { requireDecisions } from '../../project/decision-mistakes.ts';
import { type DataToDestroy, outcomeForAll, separateDataToDestroy } from './data-to-destroy.ts';

export interface CheckOptions {
  readonly old: BoundDevice;
  readonly others: readonly BoundDevice[];
  /** Devices that may have a second copy of a key whose material a key service needs. They count for nothing else. */
  readonly spares: readonly BoundDevice[];
  readonly escrows?: readonly BoundDevice[];
  readonly readers?: ReadonlyMap<string, BoundDevice> | undefined;
  readonly ledger: Ledger;
  readonly fileStates?: FileStates | undefined;
  readonly openFolders?: OpenFolders;
  /** Without a list, the decisions of the last check still count. */
  readonly leave: LeaveList | null;
  /** True if that list comes from the command line. */
  readonly isLeaveTyped?: boolean;
  readonly home: string;
  /** Those of the migration of the old device, if it has one. */
  readonly choices?: Choices | undefined;
  readonly consent?: Consent;
  /** The label or id of the objects whose needs and proofs are kept. */
  readonly explain?: string | undefined;
  /** `total` is null while the keys are read. */
  readonly onProgress: (count: number, total: number | null) => void;
  readonly clock?: CallClock;
}

export type CheckedObject = ListedObject & { readonly result: CheckResult };

export interface CheckedDevice {
  readonly head: RecordHead;
  readonly objects: readonly CheckedObject[];
  /** Maps each object that `explain` names to the answers of the gate. Only a key that could be read has answers. */
  readonly explained: ReadonlyMap<CheckedObject, Answers | undefined>;
}

/** Rejects if a device cannot be used. A single key that cannot be read gets the finding `unreadable`. */
export async function checkDevice(
  options: CheckOptions,
): Promise<CheckedDevice & { readonly trustNotes: readonly string[] }> {
  const { old, others, ledger, onProgress, clock = systemClock() } = options;
  const at = clock.now();
  const { serial } = old.description;
  // A folder knows fingerprints with one salt only. The salt of the last check shows whether a decision still fits.
  const fixed = [old, ...others].flatMap(({ description }) => description.salt ?? [])[0];
  const salt =
    fixed ?? ledger.checks.get(serial)?.by.salt ?? ledger.answers.saltOf(serial) ?? randomBytes(16).toString('hex');
  const listOf = ({ device }: BoundDevice, listSalt = salt): Promise<readonly OtherObject[] | undefined> =>
    withRetry(clock, async () => await device.otherObjects?.(saltBytes(listSalt)));
  const check = new Check(options, salt, clock, async (other) => (await listOf(old, other)) ?? []);
  const edition = ledger.editionOf(serial);
  await keepFoundCopies(options.home, ledger, serial);
  // A check speaks for all objects that exist now, also for those that have appeared since a survey.
  await allOf(
    [old, ...others, ...options.spares, ...(options.escrows ?? [])].map(({ device }) => device.forgetLists?.()),
  );
  const keys = await whileReadingAhead(
    old,
    others,
    withRetry(clock, () => check.readKeys()),
  );
  await withRetry(clock, () => followRenamedKeys({ ledger, old, keys, hasPublicKeys: false, others, salt }));
  const regenerated = await withRetry(clock, () => keysWithOtherMaterial({ old, ledger, salt }, keys));
  await ledger.follow(regenerated.map(({ locator, kcv }) => ({ from: locator, to: locator, kcv, isOtherKey: true })));
  // The results have the names that this check finds for the copies, so those names come before it.
  const [naming, { position }] = [ledger.positions.next(), ledger.positions.next()];
  const listed = await listOf(old);
  const { records: dataToDestroy, others: all } = await withRetry(clock, () =>
    separateDataToDestroy(old, listed ?? [], { leave: options.leave, salt }),
  );
  const device = { name: old.settings.name, serial, keys, otherObjects: async () => listed ?? [] };
  const trustNotes = options.choices === undefined ? [] : await requireDecisions(options.choices, device, ledger);
  const statement = options.consent?.statement;
  const inputs = statement === undefined ? [] : [inputAnswer('elsewhere', statement, true)];
  const typed = (seen: SeenObject) => [...inputs, ...check.givenUp.remembered(seen)];
  const leave = (options.isLeaveTyped && options.leave) || undefined;
  recordAnswers(ledger, { device: answeredDevice(old), keys, objects: listed ?? [] }, { typed, leave });
  for (const record of dataToDestroy.keys()) keys.push(record);
  check.dataToDestroy = dataToDestroy;
  const certificates = new ObjectsOfKeys(all);
  // A certificate goes with its key even if a row names it. Such a row is no typing mistake, so it counts as used.
  for (const object of all) if (object.owners.length > 0) options.leave?.find(object);
  const destroyed = ledger.destroyedPairs(serial);
  const lone = all.filter((object) => standsAlone(object, ledger, destroyed));
  options.leave?.noteObjects([...keys.map(namedKey), ...new Set([...lone, ...all.filter(isStray)])]);
  if (options.explain !== undefined) {
    const { namedObjects } = await import('./named-objects.ts');
    check.named = namedObjects(options.explain, { device: old.settings.name, keys, all, lone });
  }
  const objects: CheckedObject[] = [];
  const judge = async (record: KeyRecord): Promise<CheckedObject> => {
    const digests = certificates.takenBy(record.locator).map(({ digest }) => digest ?? '');
    const result = await check.judgeKey(record, digests);
    const chains = certificates.chainsOf(record.locator);
    const object = { key: viewOf(record), isCertified: chains.length > 0, result, ...workedField(ledger, record) };
    const isTrustAnchor = chains.some(({ role }) => role?.isAuthority || role?.isSelfSigned);
    return check.keepIfNamed(record, isTrustAnchor ? { ...object, isTrustAnchor } : object);
  };
  const total = keys.length;
  for await (const object of inOrder(drained(keys), keysAtOnce([old, ...others]), judge))
    onProgress(objects.push(object), total);
  lone.push(...straysWithoutCopy(all, objects));
  const elsewhere = new Map<string, BoundDevice>();
  // A folder takes the place of no device, for these objects as for keys.
  const holders = others.filter(({ device }) => !carriesKeys(device));
  for (const other of lone.some(({ digest }) => digest !== null) ? holders.toReversed() : [])
    for (const object of (await listOf(other)) ?? [])
      if (object.digest !== null) elsewhere.set(contentOf(object), other);
  // The issuers of a moved key stand alone once that key is destroyed.
  const hasIssuers = lone.some((object) => object.kind === 'certificate' && !elsewhere.has(contentOf(object)));
  for (const escrow of hasIssuers ? (options.escrows ?? []) : [])
    for (const object of (await listOf(escrow)) ?? [])
      if (object.kind === 'certificate' && object.owners.length > 0 && !elsewhere.has(contentOf(object)))
        elsewhere.set(contentOf(object), escrow);
  const job = hasIssuers ? await import('../../../gate/certificates/certificate-folder.ts') : undefined;
  const fileOf = await job?.keptCertificates(ledger.choicesOf(serial));
  const receipts =
    hasIssuers && holders.length < others.length
      ? await import('../../../gate/certificates/confirmed-issuers.ts')
      : undefined;
  const confirmed = await receipts?.confirmedIssuers(old, others, ledger, receiptsSince(at));
  const outsideOfDevices = (object: OtherObject): CheckResult => {
    const [file, lack] = [fileOf?.(object), confirmed?.get(object.digest)];
    if (file !== undefined) return { finding: 'same', reason: `the same content is in ${file}` };
    if (lack === null) return { finding: 'same', reason: 'a receipt shows the same content at the other site' };
    const wayOn = object.owners.length > 0 ? '; no key takes it along, so copy it with the tools of the devices' : '';
    return { finding: 'only-here', reason: lack ?? `no other device has the same content${wayOn}` };
  };
  const judgeObject = (object: OtherObject) =>
    check.judgeObject(object, elsewhere.get(contentOf(object)), outsideOfDevices(object));
  for await (const object of inOrder(lone, OBJECTS_AT_ONCE, judgeObject))
    onProgress(objects.push(object), total + lone.length);
  const isComplete = isWholeList(listed);
  const notes = await withRetry(clock, () => notesAbout(old, listed !== undefined));
  const isReplaced = ({ result }: CheckedObject): boolean => FINDINGS[result.finding].hasSuccessor;
  const laterNotes: string[] = [];
  if (!canSwitchOffKeys(old.settings) && objects.some(isReplaced))
    laterNotes.push(
      `The replaced keys on ${old.settings.name} still work, because keyferry cannot disable them there. An application may still use them without your knowledge. Repeat this check just before anything is deleted.`,
    );
  notes.push(...(await withRetry(clock, () => usageNotes(objects, options))));
  notes.push(...[...check.warnings].toSorted().map((warning) => `${capitalised(warning)}.`));
  if (check.recertified.length > 0) laterNotes.push(pinningNote(check.recertified));
  notes.push(...(await withRetry(clock, () => requestNotes(objects, options))));
  for (const other of others)
    laterNotes.push(...(await withRetry(clock, () => formatNotes(old, other, objects, salt))));
  laterNotes.push(...(old.description.lastWarnings ?? []));
  notes.push(...laterNotes);
  for (const { settings, description } of others)
    if (isNShield(description)) notes.push(`${kmdataWarning(settings.name)}.`);
  check.givenUp.finish();
  await ledger.saveAnswers();
  const named = ({ settings, description }: BoundDevice) => ({
    name: settings.name,
    adapter: description.adapter,
    serial: description.serial,
  });
  await ledger.follow(await withRetry(clock, () => renamedCopies(objects, ledger, options)), naming);
  notes.push(...renameNotes(ledger, [old, ...others].map(named)));
  const simulated = [old, ...others].flatMap(({ settings, description }) =>
    description.trust === 'simulated' ? [settings.name] : [],
  );
  const devices = { device: named(old), others: others.map(named), simulated };
  const { grounds } = check.counter;
  const head = {
    kind: 'check',
    at,
    position,
    ...devices,
    salt,
    isComplete,
    total: objects.length,
    notes,
    laterNotes,
    hasRemains: all.some((object) => isPublicObject(object) && destroyed(object)),
    edition,
    grounds,
  } as const;
  return { head, objects, explained: check.explained, trustNotes };
}

/** Takes each value out of the list, so that its memory is free as soon as it has been used. */
function* drained<Value>(values: Value[]): Iterable<Value> {
  values.reverse();
  for (let value = values.pop(); value !== undefined; value = values.pop()) yield value;
}

/** A certificate that only has the id of a key stands alone if that key is replaced or left behind. */
function straysWithoutCopy(all: readonly OtherObject[], checked: readonly CheckedObject[]): readonly OtherObject[] {
  const strays = all.filter(isStray);
  const staying = new Set<string>();
  for (const object of strays.length === 0 ? [] : checked) {
    const { finding, copy, decision, discard } = object.result;
    const stays = decision !== undefined || ((discard !== undefined || FINDINGS[finding].hasSuccessor) && !copy);
    if ('key' in object && stays) staying.add(fullName(object.key.locator));
  }
  return strays.filter(({ bonds }) => bonds?.every((bond) => staying.has(fullName(bond))));
}

const WITH_SAMPLE = { keepsSample: true };

/** Node.js computes the tags of decisions in four threads. */
const OBJECTS_AT_ONCE = 4;

async function notesAbout(
  { settings: { name }, description, device }: BoundDevice,
  hasList: boolean,
): Promise<string[]> {
  const { adapter, scope } = description;
  const unlisted = `keyferry has seen only keys on ${name}, because the adapter ${adapter} does not declare that it lists everything. Look for certificates and other objects with the tools of the device.`;
  return [
    ...(hasList ? [] : [unlisted]),
    ...(scope === undefined ? [] : [`The check of ${name} speaks only for ${scope}.`]),
    ...((await device.notes?.()) ?? []),
  ];
}

const pinningNote = (names: readonly string[]): string =>
  `A CA has certified the successors of ${quantity(names.length, 'signing key')} (${firstNames(names.toSorted(), 3)}). A verifier that has pinned an old key or certificate still needs the new one.`;

async function usageNotes(
  objects: readonly CheckedObject[],
  { old, ledger }: CheckOptions,
): Promise<readonly string[]> {
  if (!logsUse(old.device)) return [];
  const keys = objects.flatMap((object) => ('key' in object ? object.key : []));
  const stated = keys.filter((key) => logPositionOf(ledger, key) !== undefined);
  return stated.length === 0
    ? []
    : await (await import('../../../plan/retirement/working-keys.ts')).logNotes(old, stated, ledger);
}

async function requestNotes(
  objects: readonly CheckedObject[],
  { ledger, others }: CheckOptions,
): Promise<readonly string[]> {
  const keys = objects.flatMap((object) => {
    const isBare = 'key' in object && object.result.finding === 'replaced' && !object.isCertified;
    const entry = isBare ? requestOf(ledger, object.key) : undefined;
    return entry?.hasRequest ? entry : [];
  });
  if (keys.length === 0) return [];
  return await (await import('../../../gate/certificates/unanswered-requests.ts')).unansweredRequests(
    keys,
    others,
    ledger,
  );
}

/** A key service has the same AES key, but decrypts only what it has encrypted itself. */
async function formatNotes(
  old: BoundDevice,
  other: BoundDevice,
  objects: readonly CheckedObject[],
  salt: string,
): Promise<string[]> {
  const { device, description, settings } = other;
  if (device.describeKek === undefined || description.adapter === old.description.adapter) return [];
  const copies = objects.flatMap((object) => {
    const { copy } = object.result;
    return copy?.serial === description.serial && copy.type === 'aes' ? [copy] : [];
  });
  const [first] = copies;
  // The gate has judged each copy, so a key that does not answer here must not end the check.
  const kek = first && (await device.describeKek(refOn(other, first, materialOf(first, salt))).catch(nullForKey));
  if (kek?.serviceFormat === undefined) return [];
  return [
    `${settings.name} has ${quantity(copies.length, 'AES key')} of ${old.settings.name}, but reads only its own format of ciphertext. If ${old.settings.name} has encrypted data with such a key, re-encrypt that data before ${old.settings.name} goes.`,
  ];
}

/** Applications find a data object by its name, so the name has to be the same too. */
const contentOf = ({ kind, id, label, digest }: OtherObject): string =>
  isPublicObject({ kind }) ? `${kind}/${digest}` : `${kind}/${id}/${label}/${digest}`;

const WITHDRAWN =
  'its decision was withdrawn, because a command here or on another computer has read the migration without it; if it holds, give it a new reason';

type Waiver = Pick<KeyQuestion, 'discard' | 'isLeft'>;

/** `isKept`: the gate has found a need that the decision to leave the key behind does not waive. */
type Asked = CheckResult & { readonly isKept?: true };

class Check {
  readonly counter = new GroundsCounter();
  /** The names of the replaced signing keys that need no statement, because their verifiers trust a CA. */
  readonly recertified: string[] = [];
  readonly warnings = new Set<string>();
  /** The keys and other objects to explain. */
  named: ReadonlySet<object> = new Set();
  readonly explained = new Map<CheckedObject, Answers | undefined>();
  readonly givenUp: GivenUpObjects;
  dataToDestroy: DataToDestroy = new Map();
  readonly #answers = new Map<object, Answers>();
  /** The records of the certificates that the device lists among its keys, by their id and label. */
  readonly #certificates = new Map<string, KeyRecord>();
  readonly #options: CheckOptions;
  readonly #salt: string;
  readonly #clock: CallClock;
  readonly #gate: Gate;
  readonly #gateWithSpares: Gate;

  constructor(
    options: CheckOptions,
    salt: string,
    clock: CallClock,
    listObjects: (salt: string) => Promise<readonly OtherObject[]>,
  ) {
    const { old, others, spares, escrows, readers, ledger, openFolders } = options;
    const gateOver = (devices: readonly BoundDevice[]): Gate =>
      new Gate({
        ledger,
        openFolders,
        escrows,
        readers,
        fileStates: options.fileStates,
        salt,
        devices: new Map(devices.map((bound) => [bound.role, bound])),
        now: () => clock.now(),
      });
    this.#options = options;
    this.#salt = salt;
    this.#clock = clock;
    this.givenUp = new GivenUpObjects({
      old,
      ledger,
      salt,
      leave: options.leave,
      certificates: this.#certificates,
      listObjects,
    });
    this.#gate = gateOver([old, ...others]);
    this.#gateWithSpares = gateOver([old, ...others, ...spares]);
  }

  /** Returns the keys that somebody may need, sorted by label. Two copies of one key count once. */
  async readKeys(): Promise<KeyRecord[]> {
    const { old, others, ledger, onProgress } = this.#options;
    const knows = ({ description }: BoundDevice) => description.capabilities.fingerprints;
    const own = FINGERPRINT_METHODS.filter((method) => knows(old).includes(method));
    const common = own.filter((method) => others.some((other) => knows(other).includes(method)));
    const fingerprint = { salt: saltBytes(this.#salt), methods: [...new Set([...common, ...own])] };
    const keys: KeyRecord[] = [];
    for await (const batch of old.device.inventory({ classes: ['secret', 'private'], fingerprint })) {
      for (const record of batch) if (record.isCertificate) this.#certificates.set(fullName(record.locator), record);
      onProgress(keys.push(...batch.filter((key) => isNeededKey(key, ledger)).map(listedRecord)), null);
    }
    keys.sort((a, b) => compareLocators(a.locator, b.locator));
    return keys.filter(({ locator }, at) => {
      const before = keys[at - 1];
      return before === undefined || locator.fingerprint === null || compareLocators(before.locator, locator) !== 0;
    });
  }

  async judgeKey(record: KeyRecord, certificates: readonly string[]): Promise<CheckResult> {
    const { ledger } = this.#options;
    const namesakes = this.dataToDestroy.get(record);
    const given = await withRetry(this.#clock, () =>
      namesakes === undefined ? this.givenUp.ofKey(record, certificates) : outcomeForAll(this.givenUp, namesakes),
    );
    const decided = typeof given === 'object' && 'isDestroy' in given ? given : undefined;
    const discard = decided?.isDestroy ? { by: decided.by, reason: decided.reason } : undefined;
    const isLeft = decided?.isDestroy === false;
    const { isKept, ...result } = await this.#ask(record, { discard, isLeft }).catch((error: unknown): Asked => {
      if (!(error instanceof KeyferryError) || error.scope === 'run') throw error;
      return { finding: 'unreadable', reason: error.message.replace(/\.$/, '') };
    });
    const mayBe = ledger.names.hintedName(record.locator);
    const found = mayBe === undefined ? result : { ...result, copy: undefined, mayBe: { ...mayBe, fingerprint: null } };
    const removed = removedStatementOf(ledger, record);
    // The gate could not ask which of its listed files another key reads.
    const isUnsure = result.finding === 'unreadable' && ledger.namesFiles && ledger.filesOf(record).length > 0;
    if (decided !== undefined && isLeft && (isKept || isUnsure)) {
      const reason = `${result.reason}; ${decided.by} leaves it behind, which waives only its copy and the statements`;
      return {
        ...found,
        reason: isUnsure ? `${reason}, and a manifest lists files under it` : reason,
        keptFor: decided.reason,
        ...removed,
      };
    }
    return { ...(discard === undefined ? this.#decided(found, given) : { ...found, discard }), ...removed };
  }

  async judgeObject(
    listed: OtherObject,
    holder: BoundDevice | undefined,
    withoutHolder: CheckResult,
  ): Promise<CheckedObject> {
    const {
      owners: _owners,
      parts: _parts,
      certifiedKeys: _certifiedKeys,
      bonds: _bonds,
      problem,
      loss,
      ...object
    } = listed;
    const { old, ledger, consent = {} } = this.#options;
    const result = ((): CheckResult => {
      if (object.unlisted !== undefined)
        return { finding: 'unreadable', reason: `keyferry could not list ${object.name}` };
      if (object.kind === 'hidden') return { finding: 'hidden', reason: `the login cannot see ${object.name}` };
      if (loss !== undefined && holder === undefined) {
        const written = ledger.lossesOf(askedObject(old.description.serial, object));
        return [...(consent.allowedLosses ?? []), ...written].includes(loss)
          ? { finding: 'same', reason: `the copy lacks this mark, as allow_lost permits` }
          : { finding: 'lost-use', reason: 'no other device has this mark; set it there', lost: [loss] };
      }
      if (object.digest === null)
        return { finding: 'unreadable', reason: problem ?? 'the device does not show its content' };
      if (holder === undefined) return withoutHolder;
      if (isPretence(old, holder)) return { finding: 'simulated', reason: pretenceOf(holder) };
      return { finding: 'same', reason: `the same content is on ${holder.settings.name}` };
    })();
    // With its salt, the digest of a data object would let people guess a short secret.
    const other = isPublicObject(object) ? object : { ...object, digest: null };
    const given = await withRetry(this.#clock, () => this.givenUp.ofObject(listed));
    return this.keepIfNamed(listed, { other, result: this.#decided(result, given) });
  }

  keepIfNamed(listed: object, checked: CheckedObject): CheckedObject {
    if (this.named.has(listed)) this.explained.set(checked, this.#answers.get(listed));
    return checked;
  }

  async #ask(record: KeyRecord, waiver: Waiver): Promise<Asked> {
    if (record.isUnclear) return { finding: 'unreadable', reason: record.reason ?? 'the device cannot read it' };
    const verdict = await this.#withSpares(record, await this.#verdictOf(this.#gate, record, waiver), waiver);
    const { finding, lost, lacks, unshared, file, changed, cause, answers, isBlocked } = verdict;
    if (this.named.has(record)) this.#answers.set(record, answers);
    const isMeta = finding === 'only-here' && metaTargetOf(record.locator) !== undefined;
    const reason = onlyCopy(isMeta ? `it ${UNUSED_META_OBJECT}` : verdict.reason);
    const kept = isBlocked && waiver.isLeft && !verdict.isWaived ? ({ isKept: true } as const) : undefined;
    if (answers.name?.state === 'open' && finding === answers.name.finding) return { finding, reason };
    const copy = this.#keptCopy(verdict);
    const result = {
      finding,
      reason,
      lost,
      unshared,
      ...(lacks && { lacks }),
      ...(copy && { copy }),
      ...(changed && { changed }),
      ...(cause && { cause }),
      ...kept,
    };
    if (answers.applications?.state === 'open' && finding === 'in-use')
      return { ...result, needsNewStatement: answers.applications.needsNewStatement };
    if (isBlocked) return file === undefined ? result : { ...result, file };
    this.counter.add(answers, finding === 'discarded');
    for (const warning of warningsIn(verdict)) this.warnings.add(warning);
    const [statement, trustStatement] = [statementBehind(answers['unlisted-data']), statementBehind(answers.trust)];
    if (answers.trust?.state === 'met' && trustStatement === undefined) this.recertified.push(shownName(record));
    const stated = (statement ?? trustStatement) === undefined ? result : { ...result, statement, trustStatement };
    // The gate has asked for a statement if no other key reads the data of this one.
    const isFed = statement !== undefined && (await this.#gate.hasEncryptingPublicKey(this.#options.old.role, record));
    return isFed ? { ...stated, hasEncryptingPublicKey: true } : stated;
  }

  #verdictOf(gate: Gate, record: KeyRecord, waiver: Waiver): Promise<Verdict> {
    const { old, consent } = this.#options;
    const question = { ...consent, device: old.role, record, loss: 'device', isClaimed: true, ...waiver } as const;
    return withRetry(this.#clock, () => (this.named.has(record) ? gate.explain(question) : gate.judge(question)));
  }

  /** Asks again with the spare devices, if the key has arrived and lacks only a second copy. */
  async #withSpares(record: KeyRecord, verdict: Verdict, waiver: Waiver): Promise<Verdict> {
    const { finding, copy, salt } = verdict;
    const needsSecondCopy = finding === 'service-need' || finding === 'other-format';
    if (!needsSecondCopy || copy === undefined || this.#options.spares.length === 0) return verdict;
    const spare = await this.#verdictOf(this.#gateWithSpares, record, waiver);
    if (spare.finding !== 'same' && spare.finding !== 'lost-use') return verdict;
    return { ...spare, copy, salt, unshared: undefined };
  }

  #keptCopy({ copy, salt }: Verdict): CheckResult['copy'] {
    return copy && compactLocator(salt === this.#salt ? copy : { ...copy, fingerprint: null }, WITH_SAMPLE);
  }

  /** keyferry destroys only keys and data objects, so another object with the disposition `destroy` is left behind. */
  #decided(result: CheckResult, decision: Outcome): CheckResult {
    if (decision === undefined) return result;
    if (FINDINGS[result.finding].mayGo)
      return typeof decision === 'object' && 'reason' in decision ? { ...result, keptFor: decision.reason } : result;
    if (decision === 'changed')
      return { ...result, reason: `${result.reason}; it is new or has changed since the decision`, isChanged: true };
    if (decision === 'withdrawn') return { ...result, reason: `${result.reason}; ${WITHDRAWN}`, isChanged: true };
    if ('refusal' in decision) {
      this.warnings.add(decision.refusal);
      return { ...result, reason: `${result.reason}; ${decision.refusal}` };
    }
    this.counter.addDecision(decision);
    const { by, reason, isDestroy } = decision;
    if (isDestroy)
      this.warnings.add(
        'keyferry destroys only keys and data objects, so other objects with the disposition destroy are left behind',
      );
    return { ...result, decision: { by, reason } };
  }
}
