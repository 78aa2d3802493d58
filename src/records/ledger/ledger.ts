/**
 * The ledger knows where each object of the old devices stands, and what proves it. Every object begins as "only on the
 * old device", and only a fact changes that. Facts come from runs (run-facts.ts), and from inventories and checks
 * (records.ts). The migrations add what people have written down (current-migration.ts). Screens and pages are views of
 * the ledger, and the gate reads it.
 */

import { dirname, resolve } from 'node:path';
import type { BoundDevice, OtherObject } from '../../device/adapter.ts';
import { isPublicObject } from '../../device/adapter.ts';
import type { ManifestRows } from '../../device/built-in/file-states.ts';
import { metaTargetOf } from '../../device/names/meta-object.ts';
import type { DecisionKind } from '../../playbook/answers/decision-kinds.ts';
import type { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { fingerprintOf } from '../../primitives/keys/fingerprint.ts';
import { formsOfKey, underAliases, type Versioned } from '../../primitives/keys/key-name.ts';
import {
  carriesMark,
  type Locator,
  labelHex,
  locatorIn,
  locatorName,
  pairOf,
} from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { type Answer, type AskedObject, inputAnswer, type Route } from '../decisions/answer.ts';
import { AnswerRecord } from '../decisions/answer-record.ts';
import { type Judged, Statements } from '../decisions/statements.ts';
import { Names, type Rename } from '../identity/names.ts';
import { KeyObjects } from '../identity/objects.ts';
import { isAtLeast, type Moment, outranks, rankOf } from '../order/moment.ts';
import { Positions } from '../order/positions.ts';
import { valueAmong } from '../plans/decision.ts';
import { namedKey } from '../plans/key-list.ts';
import { EarlierAnswers } from '../upgrade/answers/earlier-answers.ts';
import type { Choices, CurrentMigration } from './current-migration.ts';
import type { KeyEntry, KeyView, ObjectEntry } from './entry.ts';
import type { Dated, LoggedStatement, NamedDevice, Witness } from './facts.ts';
import { Folders } from './folders.ts';
import { LedgerKeyFacts } from './key-facts.ts';
import { type ListedFile, ListedFiles } from './listed-files.ts';
import { NO_PROJECT, type Project } from './project.ts';
import type { CheckedObject, CheckResult, Grounds, RecordHead, StoredRecord } from './records.ts';
import type { Whereabouts } from './whereabouts.ts';

/** A device whose keys runs or checks have read. */
export interface ReadDevice {
  readonly device: NamedDevice;
  /**
   * True if the device was checked, or if runs have moved, replaced or retired its keys. A backup or an export of
   * public keys does not count.
   */
  isLeaving: boolean;
  /** The newest run or check that has read it, among those for which `isLeaving` is true if there are any. */
  by: Witness;
  /** The newest inventory with names. */
  listed?: Dated & { readonly isComplete: boolean };
  /** The newest plan that has counted its keys. Earlier releases and other machines leave no names. */
  counted?: Dated & { readonly keys: number };
}

export interface CheckSummary extends Dated {
  readonly device: NamedDevice;
  readonly others: readonly NamedDevice[];
  /** The names of the devices that are simulated. */
  readonly simulated: readonly string[];
  readonly total: number;
  /** The number of objects for which the device was still needed. */
  readonly open: number;
  /** Sentences about the limits of the check, and about what stays behind. */
  readonly notes: readonly string[];
  /** See RecordHead. */
  readonly edition?: string | undefined;
  readonly grounds?: Grounds | undefined;
  readonly hasLeaveOfMigration?: true | undefined;
}

/** The devices between which a run of a migration has copied keys, with the names that they had then. */
export interface Transfer {
  readonly migration: string;
  readonly from: NamedDevice;
  readonly to: NamedDevice;
}

export type FoundRename = Omit<Rename, 'at' | 'displacedAt'> & Partial<Pick<Rename, 'displacedAt'>>;

/** The records of the other computers that share a database with this one. other-computers.ts implements it. */
export interface SharedRecords {
  readonly problem: KeyferryError | undefined;
  records(onError: (error: unknown) => undefined): Promise<readonly StoredRecord[]>;
  against(key: Locator, seenAt?: number): Promise<readonly Pick<CheckResult, 'finding' | 'reason'>[]>;
  refresh(): Promise<void>;
  publish(): Promise<void>;
  beginCheck(ledger: Ledger, serial: string, dismissed: string | undefined): void;
  endCheck(
    ledger: Ledger,
    head: RecordHead,
    objects: readonly CheckedObject[],
  ): Promise<{ readonly head: RecordHead; readonly objects: readonly CheckedObject[] }>;
}

export class Ledger {
  /** Runs whose journals cannot be read. What they did is not known here. */
  readonly unreadable: string[] = [];
  /** The error of each record that is damaged, of an unknown kind or of a newer version. It blocks the gate. */
  readonly unknownRecords: KeyferryError[] = [];
  readonly folders = new Folders();
  readonly files = new ListedFiles();
  readonly devices = new Map<string, ReadDevice>();
  /** The newest transfer of each migration between two devices, in either direction. */
  readonly transfers = new Map<string, Transfer>();
  /** Maps `objectName` to the entry. */
  readonly objects = new Map<string, ObjectEntry>();
  /** How the newest run that copied an object has ended for it, by the same names. */
  readonly objectCopies = new Map<string, Dated & { readonly holds: boolean }>();
  /** The newest check of each device. */
  readonly checks = new Map<string, CheckSummary>();
  /** Runs that have changed keys or files, or that know since when a key is unused. */
  readonly lastingRuns = new Set<string>();
  /** The marks of the keys that runs create for themselves. */
  readonly runMarks: string[] = [];
  /** The wrapping keys that runs have generated without a mark, and have left on a device. */
  readonly wrappingKeys: Locator[] = [];
  /** The moment of the newest record. */
  newest: Moment | undefined;
  /** True if a service has got the material of any key. */
  hasServices = false;
  readonly project: Project;
  readonly positions: Positions;
  readonly names: Names;
  readonly keyObjects: KeyObjects;
  readonly answers: AnswerRecord;
  readonly earlierAnswers: EarlierAnswers;
  readonly keyFacts: LedgerKeyFacts = new LedgerKeyFacts(this);
  /** Set if the state directory shares a database with other computers. */
  others: SharedRecords | undefined;
  readonly statements: Statements = new Statements(this);
  /** Adds what other commands and computers have found since. A run can wait for days before it destroys a key. */
  readAgain: () => Promise<void> = () => Promise.resolve();
  readonly #loggedStatements = new Map<string, LoggedStatement[]>();
  /** The names that each device has had in devices files, by its serial number. */
  readonly #deviceNames = new Map<string, Set<string>>();
  /** The names of the migrations whose runs have used each device, by its serial number. */
  readonly #deviceUsers = new Map<string, Set<string | null>>();
  readonly #openSerials = new Set<string>();
  #pairs: ReadonlyMap<string, KeyEntry> | undefined;
  #oldest: ReadonlyMap<string, KeyEntry> | undefined;
  #origins: ReadonlyMap<string, KeyEntry> | undefined;
  #predecessors: ReadonlyMap<string, KeyEntry> | undefined;

  constructor(project = NO_PROJECT, positions = new Positions(), names = new Names()) {
    this.project = project;
    this.positions = positions;
    this.names = names;
    this.keyObjects = new KeyObjects(names);
    this.answers = new AnswerRecord(names, positions);
    this.earlierAnswers = new EarlierAnswers(names);
  }

  noteRecord(moment: Moment): void {
    this.positions.noteRecord(moment);
    if (!outranks(this.newest, moment)) this.newest = moment;
  }

  /** The rest of the program sees the keys only through this view, or through the gate. */
  get whereabouts(): Whereabouts {
    return this;
  }

  get migrations(): readonly CurrentMigration[] {
    return this.project.migrations;
  }

  /** Returns the facts about a key, or undefined if there are none, or if they are about another key with its name. */
  find(key: Pick<KeyView, 'locator'> & Partial<Pick<KeyView, 'kcv' | 'versions'>>): KeyEntry | undefined {
    return this.keyObjects.find(key);
  }

  /**
   * Like `find`. But if a different key now has the name, returns the facts about the earlier key. Use this only to
   * withdraw a fact.
   */
  findOrNamesake(key: Pick<KeyView, 'locator' | 'kcv'>): KeyEntry | undefined {
    return this.find(key) ?? this.keyObjects.withName(key.locator)[0];
  }

  keys(): Iterable<KeyEntry> {
    return this.keyObjects.named();
  }

  /** Like `keys`, and with the entries whose names other keys have taken. */
  *allKeys(): Iterable<KeyEntry> {
    yield* this.keys();
    yield* this.keyObjects.displaced();
  }

  /** Records renames that devices have just proven. The records before `moment` have the former names. */
  async follow(found: readonly FoundRename[], moment?: Moment): Promise<void> {
    if (found.length === 0) return;
    const [at, after] = [rankOf(moment ?? this.positions.next()), this.names.newestAt];
    const bare = (key: Locator): Locator => locatorIn(locatorName(key));
    const renames = found.map((each) => ({
      displacedAt: null,
      ...each,
      from: bare(each.from),
      to: bare(each.to),
      at,
      after,
    }));
    await this.project.recordRenames(renames);
    this.keyObjects.rename(renames);
    this.#noteLeftBehind();
    [this.#pairs, this.#oldest, this.#origins, this.#predecessors] = [undefined, undefined, undefined, undefined];
  }

  /** Call this once, after all facts are added. */
  finish(): void {
    const { names } = this;
    const { doubted } = names;
    // The entries also have keys that are gone, so only the newest list of each device counts.
    for (const { locator, destroyed, seen } of names.keys.length === 0 ? [] : this.keys()) {
      const listed = this.devices.get(locator.serial)?.listed ?? seen;
      const isListed = listed !== undefined && isAtLeast(seen, listed) && rankOf(listed) >= names.newestAt;
      // The row of a destroyed key does not pass to a key that had this name before it.
      if (destroyed !== undefined || (isListed && !doubted.has(locatorName(locator)))) names.notePresent(locator);
    }
    this.#noteLeftBehind();
    this.#forgetRestoredDevices();
  }

  /** The lists outlive the ledger in a command, and know only the names. */
  #noteLeftBehind(): void {
    const { leftBehind, renames } = this.names;
    leftBehind.clear();
    for (const { to: locator } of renames) {
      const entry = this.find({ locator });
      const reason = entry?.decision?.reason ?? entry?.keptFor;
      if (reason !== undefined) leftBehind.set(locatorName(locator), reason);
    }
  }

  /** A device whose keys have all come back under another serial number is no old device of its own any more. */
  #forgetRestoredDevices(): void {
    const leaving = [...this.devices.values()].filter(({ isLeaving }) => isLeaving);
    const former = new Set(leaving.flatMap(({ device }) => this.names.serialsOf(device.serial).slice(1)));
    for (const { locator } of former.size === 0 ? [] : this.keys())
      if (this.isCounted(locator)) former.delete(locator.serial);
    for (const serial of former) {
      this.devices.delete(serial);
      this.checks.delete(serial);
    }
  }

  /** Returns the entry of the key that this one may be under a new name. Only its demands hold. */
  doubtAbout(key: Locator): KeyEntry | undefined {
    const recorded = this.names.hintedName(key);
    return recorded && this.keyObjects.everNamed(recorded)[0];
  }

  /** Returns the serial numbers that the name of this device has stood for, unless such a device is open too. */
  formerSerials({ settings, description }: BoundDevice, open: readonly BoundDevice[]): readonly string[] {
    const present = [description.serial, ...open.map((each) => each.description.serial)];
    return this.#serialsNamed(settings.name).filter((serial) => !present.includes(serial));
  }

  #serialsNamed(name: string): readonly string[] {
    return [...this.#deviceNames].flatMap(([serial, names]) => (names.has(name) ? serial : []));
  }

  noteName({ name, serial }: Pick<NamedDevice, 'name' | 'serial'>): void {
    this.#deviceNames.set(serial, (this.#deviceNames.get(serial) ?? new Set<string>()).add(name));
  }

  /** For a device that the running command has opened. */
  noteOpen(device: Pick<NamedDevice, 'name' | 'serial'>): void {
    this.noteName(device);
    this.#openSerials.add(device.serial);
  }

  noteUse(serial: string, migration: string): void {
    this.#deviceUsers.set(serial, (this.#deviceUsers.get(serial) ?? new Set<string | null>()).add(migration));
  }

  /** Runs must be added from the oldest to the newest. */
  noteTransfer(transfer: Transfer): void {
    const { migration, from, to } = transfer;
    this.transfers.set(JSON.stringify([migration, ...[from.serial, to.serial].sort()]), transfer);
  }

  isUsedBy(serial: string, { name }: CurrentMigration): boolean {
    return this.#deviceUsers.get(serial)?.has(name) === true;
  }

  /** True if a devices file has given this name to the device, now or in an earlier run. */
  hasHadName(serial: string, name: string): boolean {
    return this.#deviceNames.get(serial)?.has(name) === true;
  }

  /** Returns the migrations whose old device this is, or could be. */
  migrationsOf(serial: string): readonly CurrentMigration[] {
    return this.migrations.filter(({ from }) => from === null || this.hasHadName(serial, from));
  }

  /** Changes whenever people edit a migration of this device, or one of its lists. */
  editionOf(serial: string): string {
    const digests = this.migrationsOf(serial).map((migration) => migration.digest?.() ?? 'unreadable');
    return [...new Set(digests)].sort().join();
  }

  /** True if any run or migration has a list of files. */
  get namesFiles(): boolean {
    return this.files.hasLists || this.migrations.some((each) => manifestsIn(each).length > 0);
  }

  manifestsOf(serial: string): readonly ManifestRows[] {
    return this.migrationsOf(serial).flatMap(manifestsIn);
  }

  /** True if a migration names the list of this file under `deks`. */
  isDataKey({ manifest }: ListedFile): boolean {
    return this.migrations.some(({ deks }) => deks !== undefined && deks.path === manifest);
  }

  choicesOf(serial: string): readonly Choices[] {
    return this.migrationsOf(serial).flatMap(({ choices }) => choices ?? []);
  }

  /**
   * Like `choicesOf`, for what lets a key go. Folders that share a state directory can give one name to different
   * devices. A name is enough for a demand, but a consent must come from a folder that works with this device.
   */
  consentsOf(serial: string): readonly Choices[] {
    const possible = this.migrationsOf(serial);
    const working = possible.filter((each) => this.#worksWith(each, serial));
    if (working.length === possible.length) return this.choicesOf(serial);
    const folderOf = ({ file }: CurrentMigration): string => dirname(resolve(file));
    const folders = working.map(folderOf);
    const isOnlyDevice = ({ from, hasOtherDevices }: CurrentMigration): boolean =>
      !hasOtherDevices && this.#serialsNamed(from ?? '').length === 1;
    const own = possible.filter((each) => (folders.length > 0 ? folders.includes(folderOf(each)) : isOnlyDevice(each)));
    return own.flatMap(({ choices }) => choices ?? []);
  }

  #worksWith(migration: CurrentMigration, serial: string): boolean {
    if (this.names.serialsOf(serial).some((each) => this.isUsedBy(each, migration))) return true;
    if (migration.isOfCommand !== true && migration.isOfFolder !== true) return false;
    // The devices file of the command says which device has the name today.
    const named = this.#serialsNamed(migration.from ?? '');
    const open = named.filter((each) => this.#openSerials.has(each));
    return open.length > 0 ? open.includes(serial) : !named.some((each) => this.isUsedBy(each, migration));
  }

  /** Returns the files that runs have read or put under this key, and those that a manifest lists for it now. */
  filesOf(key: Pick<KeyView, 'locator' | 'kcv' | 'versionOf'>): readonly ListedFile[] {
    const { locator, versionOf } = key;
    // A row names a key with all its versions, and its file may need any of them.
    const own =
      versionOf === undefined
        ? [...this.names.allNames(locator), ...underAliases(locator, this.find(key)?.aliases)]
        : [locator, { ...locator, id: '', label: labelHex(versionOf) }];
    const files = new Map(own.flatMap((name) => this.files.of(name)).map((file) => [file.path, file]));
    for (const manifest of this.manifestsOf(locator.serial)) {
      // People also write the new name of a key into a manifest.
      const names = [...own, ...(this.find(key)?.arrivals.map((arrival) => arrival.locator) ?? [])];
      for (const name of manifest.namesOf(names.flatMap(formsOfKey)))
        for (const row of manifest.byName.get(name) ?? []) {
          const path = manifest.pathOf(row);
          const listed = { path, manifest: manifest.path, algorithm: row.algorithm, place: this.files.placeOf(path) };
          files.set(path, files.has(path) ? { ...listed, isSeen: true } : listed);
        }
    }
    for (const file of own.flatMap((name) => this.files.under(name)))
      files.set(file.path, { ...file, ...files.get(file.path), place: file.place });
    return [...files.values()];
  }

  /** Judges the answers of one kind in all migrations of the key's device, and the input `typed` of the command. */
  answersTo(
    kind: DecisionKind,
    key: AskedObject,
    { typed, route }: { typed?: Answer | undefined; route?: Route | undefined } = {},
  ): Judged {
    const isListed = (choices: Choices): boolean => kind !== 'elsewhere' || choices.whyUnlisted(namedKey(key)) === null;
    const consents = this.consentsOf(key.locator.serial).filter(isListed);
    const all = consents.map((choices) => this.statements.judged(kind, key, choices, route));
    const doubts = all.flatMap(({ doubt }) => doubt ?? []);
    const counting = all.flatMap((each) => each.counting);
    const isOpen = doubts.some(({ standing, answer }) => standing === 'no-statement' && answer.place !== undefined);
    if (typed === undefined || (isOpen && counting.length === 0)) return { counting, doubt: doubts[0] };
    const standing = this.statements.standingOf(typed, key, { route });
    if (standing === 'counts') return { counting: [typed, ...counting], doubt: doubts[0] };
    return { counting, doubt: doubts[0] ?? { answer: typed, standing } };
  }

  /**
   * Judges the statements about all data that no list names. The statement in a migration counts for its keys as long
   * as it stands there, although a run may have recorded it. `typed` is the input of the running command.
   */
  dataStatements(key: AskedObject, typed?: string, route?: Route): Judged {
    const asTyped = (text: string | null | undefined): Answer | undefined =>
      text ? inputAnswer('elsewhere', text, true) : undefined;
    const judged = this.answersTo('elsewhere', key, { typed: asTyped(typed), route });
    const { text, migration } = (judged.counting.length === 0 && this.find(key)?.statement) || {};
    if (!text || this.migrations.some(({ name }) => name === migration)) return judged;
    const recorded = this.answersTo('elsewhere', key, { typed: asTyped(text), route });
    return { ...recorded, doubt: judged.doubt ?? recorded.doubt };
  }

  statementOf(key: AskedObject, typed?: string): string | null {
    return this.dataStatements(key, typed).counting[0]?.value ?? null;
  }

  /** Returns when the input `elsewhere` was first recorded with this text, or infinity. */
  timeOfStatement(text: string): number {
    const readings = this.answers.readingsOf(this.answers.idOf(inputAnswer('elsewhere', text)));
    return Math.min(this.earlierAnswers.timeOf(text), ...readings.map(({ file }) => file.at));
  }

  /** Writes what was added to the record of answers. Returns false without a state directory. */
  async saveAnswers(): Promise<boolean> {
    const { writeAnswers } = this.project;
    if (writeAnswers !== undefined) await this.answers.save(writeAnswers);
    return writeAnswers !== undefined;
  }

  noteLoggedStatement(serial: string, statement: LoggedStatement): void {
    addTo(this.#loggedStatements, serial, statement);
  }

  /** Returns all statements of step 2 on a device with an audit log. No rollback or restore undoes a logged use. */
  loggedStatementsOf(serial: string): readonly LoggedStatement[] {
    return this.names.serialsOf(serial).flatMap((each) => this.#loggedStatements.get(each) ?? []);
  }

  /** Returns the value of the decisions of this kind that count for the key. */
  decidedFor(kind: DecisionKind, key: AskedObject): string | undefined {
    return valueAmong(this.answersTo(kind, key).counting, kind);
  }

  /** Returns the words of `allow_lost` that the migrations of its device give this object. */
  lossesOf(key: AskedObject): readonly string[] {
    return this.consentsOf(key.locator.serial).flatMap((choices) => this.statements.losses(key, choices));
  }

  namedSuccessorOf(key: Locator & Versioned): string | undefined {
    return this.consentsOf(key.serial).flatMap((choices) => choices.namedSuccessorOf(key) ?? [])[0];
  }

  noteDevice(device: NamedDevice, by: Witness, isLeaving: boolean): ReadDevice {
    const known = this.devices.get(device.serial) ?? { device, by, isLeaving };
    if (isLeaving || !known.isLeaving) Object.assign(known, { by, isLeaving });
    this.devices.set(device.serial, known);
    return known;
  }

  /**
   * The old devices of the migration. A folder is an old device only at the site that unpacks it. If no key has left
   * any device yet, returns all devices that runs have read.
   */
  get oldDevices(): readonly ReadDevice[] {
    const read = [...this.devices.values()].filter(({ device }) => !this.folders.isPackedHere(device.serial));
    const leaving = read.filter(({ isLeaving }) => isLeaving);
    return leaving.length > 0 ? leaving : read;
  }

  /** False for keys that nobody has to move: public keys, the temporary keys of runs, and the pairs of handovers. */
  isCounted(key: Locator): boolean {
    if (key.class === 'public' || this.isTemporary(key) || this.#namesDestroyedKey(key)) return false;
    return (
      !this.folders.owns(key) || (this.folders.opensBackup(key) && this.devices.get(key.serial)?.isLeaving === true)
    );
  }

  /**
   * Finds the public keys and certificates of the pairs on this device whose private keys were destroyed by a run. They
   * stay there, and nobody has to move them: the gate has judged them together with the private key. Without an id, the
   * label decides, unless a check has seen an object with that label which belongs to no key. The recorded public key
   * finds them under any name. It does so from step 1 on, because a disabled EC key no longer shows what belongs to it.
   */
  destroyedPairs(serial: string): IsOfPair {
    const isDestroyedPair = ({ locator, destroyed }: KeyEntry): boolean =>
      destroyed !== undefined && locator.serial === serial && locator.class === 'private';
    // Earlier releases have destroyed exportable keys of a YubiHSM without a look at their certificates.
    const isYubiHsm = this.devices.get(serial)?.device.adapter === 'yubihsm';
    const entries = [...this.keys()].filter((entry) => isDestroyedPair(entry) && !(isYubiHsm && entry.exportable));
    const pairs = entries.map(({ locator }) => locator);
    const disabled = [...this.keys()].filter(
      ({ locator, isSwitchedOff }) => isSwitchedOff && locator.serial === serial && locator.class === 'private',
    );
    // The certificates of a moved key must still be beside its copy.
    const uncopied = disabled.filter(({ arrival }) => arrival === undefined || arrival.kind === 'successor');
    const publicKeys = {
      ofHalves: publicKeysOf([...entries, ...disabled]),
      ofAll: publicKeysOf([...entries, ...uncopied]),
    };
    const ids = new Set(pairs.map(({ id }) => id));
    const labels = new Set(pairs.flatMap(({ id, label }) => (id === '' && label !== '' ? label : [])));
    const needed = new Set<string>();
    for (const { serial: place, object, objection } of this.objects.values()) {
      if (place !== serial || !isPublicObject(object)) continue;
      if (object.id === '') labels.delete(object.label);
      else if (objection !== undefined) needed.add(`${object.id}/${object.label}`);
    }
    return except(needed, isAmong(ids, labels, publicKeys));
  }

  /**
   * A YubiHSM lists certificates among its keys. True if a run has destroyed the key with the id of this one.
   * The certificate of an exportable key still counts, until a check finds it elsewhere.
   */
  isOfDestroyedPair({ locator, isLoneCertificate }: Pick<KeyView, 'locator' | 'isLoneCertificate'>): boolean {
    const hasOwned = ({ locator: { serial, id, class: keyClass }, destroyed, exportable }: KeyEntry): boolean =>
      serial === locator.serial &&
      id === locator.id &&
      keyClass === 'private' &&
      !exportable &&
      destroyed !== undefined;
    return this.#namesDestroyedKey(locator) || (isLoneCertificate === true && [...this.keys()].some(hasOwned));
  }

  /** True for the meta object of a key that a run has destroyed. It stays on the device, and names nothing any more. */
  #namesDestroyedKey(object: Locator): boolean {
    const target = metaTargetOf(object);
    const isTarget = ({ locator: { serial, id }, destroyed }: KeyEntry): boolean =>
      destroyed !== undefined && serial === object.serial && Number.parseInt(id, 16) === target?.id;
    return target !== undefined && [...this.keys()].some(isTarget);
  }

  /** True for a key that keyferry has generated for its own work, in a run or for a folder. */
  isOwnKey(key: Locator): boolean {
    const isLeft = ({ serial, id, label }: Locator): boolean =>
      serial === key.serial && id === key.id && label === key.label;
    return this.isTemporary(key) || this.folders.owns(key) || this.wrappingKeys.some(isLeft);
  }

  isTemporary(object: Pick<Locator, 'id' | 'label'>): boolean {
    // Searching each of 100,000 labels for the marks of all runs would take seconds.
    if (!object.label.includes('20')) return this.runMarks.some((mark) => object.id.startsWith(mark));
    return carriesMark(object, ...this.runMarks);
  }

  /** The key from which this one was copied, or which was packed into this file. Ask only after all facts are added. */
  originOf(key: Locator): KeyEntry | undefined {
    this.#origins ??= new Map(
      [...this.keys()].flatMap((entry) =>
        [...entry.arrivals, ...entry.packings].flatMap(({ kind, state, locator }): [string, KeyEntry][] =>
          kind === 'copy' && state !== 'deleted' ? [[locatorName(locator), entry]] : [],
        ),
      ),
    );
    return this.#origins.get(locatorName(key));
  }

  /** The old key that this key replaces. Ask only after all facts are added. */
  predecessorOf(key: Locator): KeyEntry | undefined {
    this.#predecessors ??= new Map(
      [...this.keys()].flatMap((entry): [string, KeyEntry][] =>
        entry.successor?.state === 'holds' ? [[locatorName(entry.successor.locator), entry]] : [],
      ),
    );
    return this.#predecessors.get(locatorName(key));
  }

  /** Returns the oldest version of the key to which this later version belongs. Ask only after all runs are added. */
  oldestOf({ locator, versionOf }: KeyEntry): KeyEntry | undefined {
    if (versionOf === undefined) return undefined;
    const oldest = [...(this.#oldest === undefined ? this.keys() : [])].filter(
      ({ versions }) => versions !== undefined,
    );
    this.#oldest ??= new Map(oldest.map((key) => [`${key.locator.serial}/${key.locator.label}`, key]));
    return this.#oldest.get(`${locator.serial}/${labelHex(versionOf)}`);
  }

  /**
   * Returns the private key that belongs to a public key. A plan pairs them by their material, and gives the name of
   * the private key if that differs. Ask only after all facts are added.
   */
  privateKeyOf(publicKey: Locator, name?: Pick<Locator, 'id' | 'label'>): KeyEntry | undefined {
    const [paired] = this.keyObjects.withName({ ...publicKey, ...name, class: 'private' });
    if (paired !== undefined || name !== undefined) return paired;
    // The plans of earlier releases give no name, and neither does a plan that no longer finds the private key.
    const nameOf = (key: Locator): string => `${key.serial}/${pairOf(key)}`;
    this.#pairs ??= new Map(
      [...this.keys()].filter(({ locator }) => locator.class === 'private').map((key) => [nameOf(key.locator), key]),
    );
    return this.#pairs.get(nameOf(publicKey));
  }

  /** Undefined if no service has the material of this key, or of a key from which it was copied. */
  serviceOf(key: Pick<KeyView, 'locator' | 'kcv'>): KeyEntry['service'] {
    const own = this.find(key)?.service;
    if (own !== undefined || !this.hasServices) return own;
    return this.originsOf(key.locator).find(({ service }) => service !== undefined)?.service;
  }

  /** Returns the key from which this one was copied, the key from which that one was copied, and so on. */
  originsOf(key: Locator): readonly KeyEntry[] {
    const origins: KeyEntry[] = [];
    // A key that was copied back to its first device is a copy of its own copy.
    for (let from = this.originOf(key); from && !origins.includes(from); from = this.originOf(from.locator))
      origins.push(from);
    return origins;
  }

  /** The runs on which the facts of the ledger depend. */
  get neededRuns(): ReadonlySet<string> {
    const runs = new Set([...this.lastingRuns, ...this.files.runs]);
    const add = (fact: Pick<Dated, 'by'> | undefined): unknown => fact?.by.run && runs.add(fact.by.run);
    for (const device of this.devices.values()) [device, device.counted].forEach(add);
    for (const key of this.keys())
      [...key.arrivals, ...key.packings, ...key.outcomes, key.packaged, key.receipt, key.trial].forEach(add);
    return runs;
  }
}

export const manifestsIn = ({ manifest, deks }: CurrentMigration): readonly ManifestRows[] =>
  [manifest, deks].filter((each) => each !== undefined);

export type IsOfPair = (
  object: Pick<OtherObject, 'id' | 'label'> & Partial<Pick<OtherObject, 'kind' | 'certifiedKeys'>>,
) => boolean;

/** Maps each salt to the fingerprints with that salt. */
type PublicKeys = ReadonlyMap<string, ReadonlySet<string>>;

function publicKeysOf(entries: readonly KeyEntry[]): PublicKeys {
  const publicKeys = new Map<string, Set<string>>();
  for (const { mark } of entries)
    if (mark?.fingerprint.method === 'public-key')
      publicKeys.set(mark.by.salt, (publicKeys.get(mark.by.salt) ?? new Set<string>()).add(mark.fingerprint.value));
  return publicKeys;
}

/** This is outside the class, because a closure there would keep the ledger in memory. */
function isAmong(
  ids: ReadonlySet<string>,
  labels: ReadonlySet<string>,
  { ofHalves, ofAll }: Readonly<Record<'ofHalves' | 'ofAll', PublicKeys>>,
): IsOfPair {
  const isIn = (publicKeys: PublicKeys, spki: string): boolean =>
    [...publicKeys].some(([salt, values]) =>
      values.has(fingerprintOf('public-key', Buffer.from(salt, 'hex'), Buffer.from(spki, 'hex')).value),
    );
  return ({ kind, id, label, certifiedKeys = [] }) =>
    (id === '' ? labels.has(label) : ids.has(id)) ||
    certifiedKeys.some((spki) => isIn(kind === 'public-key' ? ofHalves : ofAll, spki));
}

/** An object that a check has missed on the new device is still needed when a key with its id is destroyed. */
function except(needed: ReadonlySet<string>, isOfPair: IsOfPair): IsOfPair {
  return (object) => !needed.has(`${object.id}/${object.label}`) && isOfPair(object);
}
