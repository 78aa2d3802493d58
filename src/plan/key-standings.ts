/**
 * Knows where each key stands after all runs of a home folder. Plans, runs and reports that need to know this ask here,
 * so that no two of them disagree.
 *
 * | state | meaning |
 * |---|---|
 * | open | no run has processed the key yet, or its copy was rolled back |
 * | moved | the same key is on the target |
 * | packed | a parcel has the wrapped key, and no receipt says that it has arrived |
 * | replaced | a new key has taken its place, and data that was encrypted before still needs the old key |
 * | stays | the key cannot leave its device, or was left out |
 * | needs-attention | a run failed for this key, or `keyferry verify` did not find its copy |
 * | retired | a run has switched off uses of the key on its old device |
 * | destroyed | a run has deleted the key on its old device |
 *
 * Files have a standing too. There, `moved` means that a run has encrypted the file again, or has put the result in its
 * place.
 */
import { addTo } from '../collections/lists-by-key.ts';
import { type KeyRecord, type Locator, locatorName } from '../keys/key-record.ts';
import { DataStandings, isDataDone, type OldData } from './data-standings.ts';
import { plannedLocator, plannedRecord } from './digest.ts';
import { type HandoverKey, Handovers } from './handovers.ts';
import { isPacking, outcomeWord, type PlanHead, type PlanItem, workInPlace } from './model.ts';

export type KeyState = 'open' | 'moved' | 'packed' | 'replaced' | 'stays' | 'needs-attention' | 'retired' | 'destroyed';

/** What the journal of a run says about one of its items. */
export interface RecordedItem {
  readonly item: PlanItem;
  readonly state: string;
  readonly reason: string | null;
  /** Milliseconds since the epoch. */
  readonly at: number | null;
  readonly target: unknown;
}

export interface RecordedRun<Item extends RecordedItem> {
  readonly run: string;
  readonly plan: PlanHead;
  items(): AsyncIterable<Item>;
  /** Returns null for runs that have not opened a handover. */
  handoverKey?(): HandoverKey | null;
}

/** The latest state of a key or file, for one set of devices. A key can be moved to several devices. */
export interface Standing {
  /** The run that caused the state. */
  readonly run: string;
  /** The state of the item in the journal of that run. */
  readonly itemState: string;
  /** Says what the run did with its items, or null if it moved keys. See `outcomeWord`. */
  readonly work: string | null;
  readonly state: KeyState;
  /**
   * Says whether the key or a successor is on the target, or null if neither is. Retiring the old key does not change
   * this.
   */
  readonly arrival: 'moved' | 'replaced' | null;
}

/** A key on the target: the copy of an old key, or the new key that took its place. */
export interface ArrivedKey {
  /** The run that created it, or found it on the target. */
  readonly run: string;
  /** Has the fingerprint of the key, if the run could compute one. */
  readonly locator: Locator;
  /** The salt of the fingerprint, in hex. */
  readonly salt: string;
  /** The check value of the old key, if its device shows one. */
  readonly oldKcv: string | null;
}

/**
 * A key service that has the material of a key. It may lose the material, and nobody can use its key before the same
 * material is imported again.
 */
export interface ServiceCopy {
  readonly run: string;
  /** Name of the service in the devices file. */
  readonly service: string;
}

/** The steps that give the material of a key to a service. Their names are in the plans of all releases. */
const TO_SERVICE = /^(.+)\.import-(?:key|clear|new)-material$/;

/** Returns the name of the service that gets the material of the keys, or null if the run gives it to none. */
function serviceOf({ each, devices }: PlanHead): string | null {
  const role = each.flatMap((line) => TO_SERVICE.exec(line.do)?.[1] ?? [])[0];
  return role === undefined ? null : (devices.find((device) => device.role === role)?.name ?? role);
}

/** The latest run that switched off the decryption of a key, or found it switched off. */
export interface Retirement {
  readonly run: string;
  /** When the last use of the key was switched off, in milliseconds since the epoch. */
  readonly at: number;
  /** False if the run can still be resumed or cancelled. */
  readonly isOver: boolean;
}

/** `isFound`: the target had the key before. */
interface ItemResult {
  readonly state: string;
  readonly isFound: boolean;
}

/** When runs have switched off uses of a key. */
interface Uses {
  decryption: Retirement | null;
  /** When the newest rollback switched decryption on again. */
  returnedAt: number;
  encryptionAt: number;
}

/** Holds all facts about one key, because one map for each fact would need much more memory. */
class KnownKey {
  arrival: Standing['arrival'] = null;
  successor: ArrivedKey | undefined;
  copy: ArrivedKey | undefined;
  serviceCopy: ServiceCopy | undefined;
  /** The newest other place that has the same key and is not a service: its copy, or its origin. */
  backup: ArrivedKey | undefined;
  /** The key from which this one was copied. */
  origin: KnownKey | undefined;
  /** True if the key could read data when a run saw it. A retired key cannot, but its data is still there. */
  isReader = false;
  uses: Uses | undefined;
  /** See `OldData`. */
  elsewhere: string | null = null;
}

export interface LabelledKey {
  readonly locator: Locator;
  readonly label: string;
}

export class KeyStandings {
  /** Runs whose journals cannot be read. What they did is not known here. */
  readonly unreadable: string[] = [];
  readonly handovers = new Handovers();
  /** Maps `locatorName` to the key. */
  readonly #keys = new Map<string, KnownKey>();
  readonly #standings: Standing[] = [];
  /** For each set of devices: maps a key, or the path of a file, to its index in `#standings`. */
  readonly #indexes = new Map<string, Map<KnownKey | string, number>>();
  readonly #replaced = new Map<KnownKey, LabelledKey>();
  readonly #data = new DataStandings();
  /** For each device that keys come from: the keys that runs have processed. */
  readonly #processed = new Map<string, Set<KnownKey>>();
  readonly #unprocessed = new Map<string, number>();
  /** Runs that have changed keys or files. */
  readonly #changing = new Set<string>();
  /** For each device that keys come from: the newest run that has counted its keys. */
  readonly #counting = new Map<string, string>();

  get all(): readonly Standing[] {
    return this.#standings;
  }

  /**
   * Runs must be added from the oldest to the newest. `isOver`: the run can neither be resumed nor cancelled. The items
   * are not kept, because they would double the memory. `onStanding` gets each item that causes a standing, with the
   * index of this standing in `all`.
   */
  async add<Item extends RecordedItem>(
    record: RecordedRun<Item>,
    isOver: boolean,
    onStanding?: (standing: Standing, stored: Item, index: number) => void,
  ): Promise<void> {
    const { run, plan } = record;
    // A trial changes nothing.
    if (workInPlace(plan) === 'tried') return;
    if (workInPlace(plan) === 'rotated') return await this.#addRotations(record);
    const devices = JSON.stringify(plan.devices.map(({ serial }) => serial).sort());
    const indexes = this.#indexes.get(devices) ?? new Map<KnownKey | string, number>();
    this.#indexes.set(devices, indexes);
    await this.#addHandover(record);
    const work = outcomeWord(plan);
    const isReplacing = plan.each.some((line) => line.work === 'replace');
    const service = serviceOf(plan);
    const list = new Map<string, string[]>();
    const { inventory } = plan;
    const processed = new Set(this.#processed.get(inventory?.serial ?? ''));
    const destroyed: KnownKey[] = [];
    if (plan.each.some((line) => line.work !== undefined && LASTING.has(line.work))) this.#changing.add(run);
    for await (const read of record.items()) {
      const stored = withSharedParts(read);
      const { source, label } = stored.item;
      if (!isPacking(plan) && CHANGED.has(stored.state)) this.#changing.add(run);
      const result = { state: stored.state, isFound: stored.state === 'skipped' && isAlreadyThere(stored) };
      const subject = source.kind === 'key' ? this.#note(source.record.locator) : source.path;
      const index = indexes.get(subject) ?? this.#standings.length;
      const earlier = this.#standings[index];
      if (earlier === undefined || saysMore(stored.state, earlier.itemState)) {
        const state = stateOf(stored, work, isReplacing);
        const isKept = (workInPlace(plan) !== null || isPacking(plan)) && earlier !== undefined;
        const hasArrived = source.kind === 'key' && (state === 'moved' || state === 'replaced');
        const arrival = hasArrived ? state : isKept ? earlier.arrival : null;
        indexes.set(subject, index);
        const standing = { run, itemState: stored.state, work, state, arrival };
        this.#standings[index] = standing;
        if (subject instanceof KnownKey) subject.arrival = arrival;
        onStanding?.(standing, stored, index);
      }
      if (source.kind === 'key') {
        const { locator } = source.record;
        const key = this.#note(locator);
        noteArrival(key, record, stored, source.record);
        if (service !== null) noteServiceCopy(key, { run, service }, result);
        else if (work === null && !isReplacing) this.#noteBackup(key, record, stored, source.record);
        noteUses(key, record, stored, isOver);
        noteStatement(key, plan, result);
        key.isReader ||= canReadData(source.record);
        if (key.arrival === 'replaced') this.#replaced.set(key, { locator, label });
        if (locator.class !== 'public') processed.add(key);
        if (work === 'destroyed' && stored.state === 'migrated') destroyed.push(key);
      } else if (source.row !== undefined) {
        addTo(list, source.row.values.key ?? '', source.path);
        this.#data.addFile(record, source.path, result);
      }
    }
    if (list.size > 0) this.#data.addList(plan, list);
    if (inventory === undefined) return;
    // A run that only retires or destroys keys does not say that the other keys of this device should leave it.
    if (workInPlace(plan) === null || this.#unprocessed.has(inventory.serial))
      this.#unprocessed.set(inventory.serial, Math.max(0, inventory.keys - processed.size));
    for (const key of destroyed) processed.delete(key);
    this.#processed.set(inventory.serial, processed);
    this.#counting.set(inventory.serial, run);
  }

  /** A handover's key pair is on the device, but nobody has to move it. */
  async #addHandover(record: RecordedRun<RecordedItem>): Promise<void> {
    await this.handovers.add(record);
    const locator = record.handoverKey?.()?.locator;
    if (locator === undefined) return;
    this.#changing.add(record.run);
    const processed = this.#processed.get(locator.serial) ?? new Set();
    this.#processed.set(locator.serial, processed.add(this.#note(locator)));
  }

  /**
   * The runs without which keyferry would say something else about a key or file, or about the keys that no run has
   * processed. Runs that changed keys or files always count. Packed keys are an exception, because a later run can pack
   * them again.
   */
  get neededRuns(): ReadonlySet<string> {
    return new Set([...this.#changing, ...this.#counting.values(), ...this.all.map(({ run }) => run)]);
  }

  /**
   * Maps the serial number of a device to the number of its keys that no run has processed. Only runs that read the
   * device know it.
   */
  get unprocessed(): ReadonlyMap<string, number> {
    return this.#unprocessed;
  }

  /** All keys that were replaced at some time. `openDataOf` says whether data still needs them. */
  get replacedKeys(): Iterable<LabelledKey> {
    return this.#replaced.values();
  }

  /** True if the same key is on another device, which can then read everything that the old one can. */
  isMoved(key: Locator): boolean {
    return this.#find(key)?.arrival === 'moved';
  }

  /** The newest key that took the place of this one. */
  successorOf(key: Locator): ArrivedKey | undefined {
    return this.#find(key)?.successor;
  }

  /** The newest copy of this key that a run has brought to another device. */
  copyOf(key: Locator): ArrivedKey | undefined {
    return this.#find(key)?.copy;
  }

  /** Undefined if no service has the material of this key, or of the key from which it was copied. */
  serviceCopyOf(key: Locator): ServiceCopy | undefined {
    const seen = new Set<KnownKey>();
    for (let known = this.#find(key); known !== undefined; known = known.origin) {
      // A key that was copied back to its first device is a copy of its own copy.
      if (known.serviceCopy !== undefined || seen.has(known)) return known.serviceCopy;
      seen.add(known);
    }
    return undefined;
  }

  /** Another key from which a service could get the same material again. */
  backupOf(key: Locator): ArrivedKey | undefined {
    return this.#find(key)?.backup;
  }

  /**
   * Returns the data that may still need this old key, or null if none does: its copy can read everything, or somebody
   * has confirmed that all is done.
   */
  openDataOf(key: Locator): OldData | null {
    const known = this.#find(key);
    if (known?.arrival !== 'replaced' || !known.isReader) return null;
    const data = { files: this.#data.filesOf(key), elsewhere: known.elsewhere };
    return isDataDone(data) ? null : data;
  }

  /** Undefined if no run has switched off the decryption of the key, or if that was rolled back. */
  retirementOf(key: Locator): Retirement | undefined {
    return retirementIn(this.#find(key)?.uses);
  }

  /**
   * The files that the newest lists name as encrypted with this key. A list names a key by its label, or by its id in
   * hex.
   */
  filesOf(key: Locator): readonly string[] {
    return this.#data.filesOf(key).map(({ path }) => path);
  }

  /**
   * The runs that have encrypted one of these files again, or put the result in place. Newest first, which is the order
   * to roll them back.
   */
  writersOf(paths: readonly string[]): readonly string[] {
    return this.#data.writersOf(paths);
  }

  /**
   * The items of such a run are keys of a service, which stay as they are. Their targets are the keys from which they
   * got new material.
   */
  async #addRotations({ run, plan, items }: RecordedRun<RecordedItem>): Promise<void> {
    const service = serviceOf(plan) ?? '';
    for await (const stored of items()) {
      const { locator } = targetOf(stored);
      if (locator === undefined) continue;
      this.#note(locator).serviceCopy = { run, service };
      const processed = this.#processed.get(locator.serial) ?? new Set();
      this.#processed.set(locator.serial, processed.add(this.#note(locator)));
    }
  }

  #find(locator: Locator): KnownKey | undefined {
    return this.#keys.get(locatorName(locator));
  }

  /** Like `#find`, but adds the key if no run has named it yet. */
  #note(locator: Locator): KnownKey {
    const name = locatorName(locator);
    const key = this.#keys.get(name) ?? new KnownKey();
    this.#keys.set(name, key);
    return key;
  }

  /** A copy that the target had before the run has the name and the material of its source. */
  #noteBackup(key: KnownKey, { run, plan }: Run, stored: RecordedItem, record: KeyRecord): void {
    const { locator: source, kcv: oldKcv } = record;
    const { locator: arrived } = targetOf(stored);
    const serial = plan.devices.find((device) => device.serial !== source.serial)?.serial;
    const found =
      isAlreadyThere(stored) && serial !== undefined
        ? plannedLocator({ ...source, serial }, key.backup?.locator)
        : undefined;
    const locator = arrived ?? found;
    if (locator !== undefined) {
      // V8 would describe the form of each object anew if it was made with a spread, which needs more memory than this.
      const { salt } = plan;
      key.backup = key.copy?.locator === locator ? key.copy : { run, locator, salt, oldKcv };
      const copy = this.#note(locator);
      copy.backup = { run, locator: source, salt, oldKcv };
      copy.origin = key;
    } else if (stored.state === 'rolled-back' && key.backup?.run === run) key.backup = undefined;
  }
}

type Run = Pick<RecordedRun<RecordedItem>, 'run' | 'plan'>;

const targetOf = ({ target }: Pick<RecordedItem, 'target'>): Readonly<{ isReplaced?: boolean; locator?: Locator }> =>
  target ?? {};

function noteServiceCopy(key: KnownKey, copy: ServiceCopy, { state, isFound }: ItemResult): void {
  if (isFound || state === 'migrated' || state === 'needs-attention') key.serviceCopy = copy;
  else if (state === 'rolled-back') key.serviceCopy = undefined;
}

/** Notes what somebody has said about the data of a key. A rollback takes it back. */
function noteStatement(key: KnownKey, { inputs: { elsewhere } }: PlanHead, { state, isFound }: ItemResult): void {
  if (typeof elsewhere !== 'string' || elsewhere.trim() === '') return;
  if (state === 'rolled-back') key.elsewhere = null;
  else if (state === 'migrated' || isFound) key.elsewhere = elsewhere;
}

function noteArrival(key: KnownKey, { run, plan }: Run, stored: RecordedItem, { kcv }: KeyRecord): void {
  if (stored.state === 'rolled-back') {
    if (key.successor?.run === run) key.successor = undefined;
    if (key.copy?.run === run) key.copy = undefined;
    return;
  }
  const { isReplaced = false, locator } = targetOf(stored);
  if (locator !== undefined) key[isReplaced ? 'successor' : 'copy'] = { run, locator, salt: plan.salt, oldKcv: kcv };
}

function noteUses(key: KnownKey, { run, plan }: Run, { item, state, at }: RecordedItem, isOver: boolean): void {
  const stage = plan.each.flatMap((line) => /\.(stop-(?:en|de)crypting)$/.exec(line.do)?.[1] ?? [])[0];
  if (stage === undefined || at === null) return;
  key.uses ??= { decryption: null, returnedAt: 0, encryptionAt: 0 };
  const { uses } = key;
  if (stage === 'stop-encrypting') {
    if (state === 'migrated') uses.encryptionAt = at;
  } else if (state === 'rolled-back') uses.returnedAt = at;
  else if (state === 'migrated') uses.decryption = { run, at, isOver };
  // The plan says `duplicate` if every use was off already. An earlier run may know since when.
  else if (state === 'skipped' && item.action === 'duplicate' && retirementIn(uses) === undefined)
    uses.decryption = { run, at, isOver };
}

function retirementIn(uses: Uses | undefined): Retirement | undefined {
  const { decryption = null, returnedAt = 0, encryptionAt = 0 } = uses ?? {};
  if (decryption === null || decryption.at <= returnedAt) return undefined;
  // If the clock was wrong and a key stopped encrypting after it stopped decrypting, the later time counts.
  return { ...decryption, at: Math.max(decryption.at, encryptionAt) };
}

/**
 * Items that were read from a journal have their own copies of texts and attributes that most keys have in common, and
 * of the id, label and fingerprint that a copy has in common with its source.
 */
function withSharedParts<Item extends RecordedItem>(stored: Item): Item {
  const { item } = stored;
  if (item.source.kind !== 'key') return stored;
  const record = plannedRecord(item.source.record);
  const { locator } = targetOf(stored);
  const target =
    locator === undefined ? stored.target : { ...targetOf(stored), locator: plannedLocator(locator, record.locator) };
  return { ...stored, item: { ...item, source: { kind: 'key', record } }, target };
}

/**
 * States of items that a run has changed. The newest state of an item counts anyway, so a rollback is not among them.
 */
const CHANGED: ReadonlySet<string> = new Set(['migrated', 'replaced']);

/**
 * Later plans need runs with this work even if they found everything done. For example, they know since when a key is
 * unused.
 */
const LASTING: ReadonlySet<string> = new Set(['retire', 'replace', 'reencrypt', 'commit']);

/**
 * Decides whether a later run replaces the state of a key. It does not if it never processed the key, or if it skipped
 * a key that an earlier run had moved.
 */
function saysMore(state: string, earlierState: string): boolean {
  if (state === 'pending') return earlierState === 'pending';
  return state !== 'skipped' || !CHANGED.has(earlierState);
}

/** Says why an item was skipped: the target had it before, or the run left it out. */
export const isAlreadyThere = ({ item, reason }: Pick<RecordedItem, 'item' | 'reason'>): boolean =>
  item.action === 'duplicate' || reason?.startsWith('already-there: ') === true;

function stateOf({ state, reason, item }: RecordedItem, work: string | null, isReplacing: boolean): KeyState {
  if (state === 'replaced') return 'replaced';
  const done = work === 'retired' || work === 'destroyed' || work === 'packed' ? work : 'moved';
  if (state === 'migrated') return done;
  if (state === 'failed' || state === 'needs-attention') return 'needs-attention';
  if (state !== 'skipped') return 'open';
  if (!isAlreadyThere({ item, reason })) return 'stays';
  return isReplacing ? 'replaced' : done;
}

/** False for private keys that only sign. Everybody can check their signatures with the public key. */
export const canReadData = ({ class: keyClass, attributes }: KeyRecord): boolean =>
  keyClass === 'secret' || attributes.decrypt === true || attributes.unwrap === true || attributes.derive === true;
