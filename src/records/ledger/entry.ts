/**
 * Holds the facts about one object of a device. Every fact has a moment, because a rollback, a retry or `verify` can
 * change an old run after newer runs have ended. records/order says which fact counts.
 */

import type { OtherObject } from '../../device/adapter.ts';
import type { PairProof } from '../../device/proof/own-public-key.ts';
import { hasFixedUses } from '../../device/properties/working-key.ts';
import { sharedText } from '../../primitives/keys/compact-record.ts';
import { OPAQUE } from '../../primitives/keys/data-readers.ts';
import type { Fingerprint } from '../../primitives/keys/fingerprint.ts';
import type { Versioned } from '../../primitives/keys/key-name.ts';
import {
  type KeyRecord,
  keyKind,
  type Locator,
  labelText,
  shownLabel,
  USAGE_ATTRIBUTES,
  type Usage,
  usesIn,
} from '../../primitives/keys/key-record.ts';
import { recogniseKey } from '../../primitives/keys/recognise-key.ts';
import type { Names } from '../identity/names.ts';
import { byRank, isAtLeast, type Moment, outranks, prevailing } from '../order/moment.ts';
import type { KeyCause } from '../plans/causes.ts';
import { arrivalsColumn, type Column, markColumn, outcomesColumn, plainColumn, unusedColumn } from './fact-columns.ts';
import type {
  Arrival,
  CertificateState,
  Dated,
  Mark,
  NamedDevice,
  Outcome,
  SwitchOff,
  UnusedStatement,
  Witness,
} from './facts.ts';
import type { Finding } from './findings.ts';
import { outOfService } from './out-of-service.ts';

/** See prepared-keys.ts. */
export interface PreparedKey {
  readonly id: string;
  /** The id or the alias by which the list has named it. */
  readonly name?: string | undefined;
}

/** Says who has decided that an object gets no copy, and why. */
export interface Justification {
  readonly by: string;
  readonly reason: string;
}

/** Says why an object still needs its old device. The fields are those of a result of a check. */
export interface Objection {
  readonly finding: Finding;
  readonly reason: string;
  readonly lost?: readonly string[] | undefined;
  readonly cause?: KeyCause | undefined;
  readonly blocked?: string | undefined;
  readonly hasRoute?: true | undefined;
  readonly changed?: readonly string[] | undefined;
  readonly file?: string | undefined;
  readonly needsNewStatement?: true | undefined;
}

/** The ledger keeps this about a key that was seen on its device. */
export interface KeyView extends Versioned {
  readonly locator: Locator;
  /** For example `aes-256`. */
  readonly kind: string;
  readonly kcv: string | null;
  readonly exportable: boolean;
  readonly uses: readonly Usage[];
  /** True if the object does not count: it is a login, or the certificate or meta object of a key. */
  readonly isLogin?: true | undefined;
  /** See KeyRecord. */
  readonly isLoneCertificate?: true | undefined;
  /** True if the key has uses that can never be disabled. */
  readonly hasFixedUses?: true | undefined;
  /** See KeyRecord. */
  readonly certificateLabel?: string | undefined;
  /** See KeyRecord. */
  readonly aliases?: readonly string[] | undefined;
}

export const viewOf = (record: KeyRecord): KeyView => ({
  locator: record.locator,
  kind: record.isOpaque ? OPAQUE : sharedText(keyKind(record)),
  kcv: record.kcv,
  exportable: record.exportable,
  uses: sharedUses(usesIn(record.attributes)),
  isLogin: record.isLogin ?? record.isCertificate ?? record.isMetaObject,
  ...(record.isLoneCertificate && { isLoneCertificate: true }),
  ...(hasFixedUses(record) && { hasFixedUses: true }),
  ...(record.versionOf === undefined ? {} : { versionOf: record.versionOf }),
  ...(record.versions === undefined ? {} : { versions: record.versions }),
  ...(record.certificateLabel === undefined ? {} : { certificateLabel: record.certificateLabel }),
  ...(record.aliases === undefined ? {} : { aliases: record.aliases }),
});

/** Thousands of keys have the same few uses, so each list is kept in memory only once. */
const SHARED_USES = new Map<number, readonly Usage[]>();
const USE_BITS: ReadonlyMap<string, number> = new Map(USAGE_ATTRIBUTES.map((use, at) => [use, 1 << at]));

function sharedUses(...lists: readonly (readonly string[])[]): readonly Usage[] {
  let bits = 0;
  for (const list of lists) for (const use of list) bits |= USE_BITS.get(use) ?? 0;
  const known = SHARED_USES.get(bits);
  if (known !== undefined) return known;
  const uses = USAGE_ATTRIBUTES.filter((_, at) => (bits & (1 << at)) !== 0);
  SHARED_USES.set(bits, uses);
  return uses;
}

export const isOff = (step: SwitchOff | undefined): step is SwitchOff =>
  step !== undefined && step.state !== 'restored';

const NONE: readonly never[] = [];

/** The fields of `KeyEntry` that are stored in columns. */
const COLUMNS = {
  mark: markColumn,
  compared: markColumn,
  checkedMark: markColumn,
  recordedArrivals: arrivalsColumn,
  outcomes: outcomesColumn,
  packings: arrivalsColumn,
  packaged: plainColumn,
  receipt: plainColumn,
  trial: plainColumn,
  service: plainColumn,
  certificate: plainColumn,
  encryption: plainColumn,
  decryption: plainColumn,
  unused: unusedColumn,
  destroyed: plainColumn,
  statement: plainColumn,
  trust: plainColumn,
  objection: plainColumn,
  untriedFile: plainColumn,
} satisfies { [Field in keyof KeyEntry]?: () => Column<KeyEntry[Field]> };

/** The facts about all keys of one ledger. */
export class FactTable {
  /** In the order of `COLUMNS`. */
  readonly columns: readonly Column<unknown>[] = Object.values(COLUMNS).map((newColumn) => newColumn());
  readonly names: Names;
  rows = 0;

  constructor(names: Names) {
    this.names = names;
  }
}

/** Each reading of a fact gives a new object, so do not compare facts with `===`. */
export class KeyEntry {
  static {
    for (const [at, field] of Object.keys(COLUMNS).entries())
      Object.defineProperty(KeyEntry.prototype, field, {
        get(this: KeyEntry): unknown {
          return this.#table.columns[at]?.get(this.id, this.#firstName);
        },
        set(this: KeyEntry, value: unknown): void {
          this.#table.columns[at]?.set(this.id, this.#firstName, value);
        },
      });
  }

  readonly #table: FactTable;
  /** Identifies the object in this ledger, whatever its name. It is the row of its facts. */
  readonly id: number;
  /** The columns store the name of a copy only if it differs from this one. */
  readonly #firstName: Locator;
  /** The rank of the newest rename that `recordedArrivals` reflects. */
  #arrivalsNamedAt = 0;
  /** The name that the key has today. Only identity/objects.ts changes it. */
  locator: Locator;
  /** The rank of the rename by which another key has taken that name. */
  declare displacedAt: number | undefined;
  kind = '';
  kcv: string | null = null;
  exportable = false;
  /** True for the credentials of the device, which nobody has to move. */
  isLogin = false;
  /** Most keys lack the declared fields, which need memory only where they are set. */
  declare versionOf: Versioned['versionOf'];
  declare versions: Versioned['versions'];
  /** Set if the key was seen exportable before somebody locked it. */
  declare wasExportable: true | undefined;
  /** The statements in other forms that approvers have signed for the key, with the ranks of their plans. */
  declare signedTexts: readonly { readonly text: string; readonly rank: number }[] | undefined;
  /** The run that has generated the successor to which the applications have changed. */
  declare cutOver: string | undefined;
  /** The latest version that the key had at its newest cut-over. */
  declare cutOverVersion: number | undefined;
  /** The latest version that the key had when it was replaced. */
  declare replacedVersion: number | undefined;
  /** Set if the newest check has found no copy that decrypts the data of the old device. */
  declare hasOtherFormat: true | undefined;
  /** The names in `allow_lost` of all that its copy or successor lacked at the newest check, or at the destruction. */
  declare lacks: readonly string[] | undefined;
  /** Set if the key has a CA certificate or a self-signed one, so that verifiers may have stored it. */
  declare isTrustAnchor: true | undefined;
  /** See KeyRecord. It stays when the certificate is deleted, so that the key keeps its name. */
  declare certificateLabel: string | undefined;
  /** See KeyRecord. */
  declare aliases: readonly string[] | undefined;
  /** See KeyView. */
  declare hasFixedUses: true | undefined;
  /** Set if a run has written a CSR for the successor. */
  declare hasRequest: true | undefined;
  /** The signed part of that CSR, in base64. Runs record it for keys without a certificate. */
  declare request: string | undefined;
  /** The run that has written the newest CSR, and the path that the file had then. */
  declare requestFile:
    | { readonly by: Witness; readonly path: string; readonly subject?: string | undefined }
    | undefined;
  /** The hash that a list of keys named when the key got its copy or successor. */
  declare listedHash: string | undefined;
  /** The prepared keys in AWS KMS into which runs were to import this key, oldest first. */
  declare preparedKeys: readonly PreparedKey[] | undefined;
  /** When the copy expires according to the newest check, in milliseconds since the epoch. */
  declare expiresAt: number | undefined;
  /** Set if the newest check has found that a statement about trust was made for another successor. */
  declare hasVoidTrust: true | undefined;
  /** When somebody last saw the key with a use, after step 2 had disabled it. */
  declare worked: Moment | undefined;
  /** The later runs of step 2 that have found the key disabled, oldest first. */
  declare foundOff: readonly SwitchOff[] | undefined;
  /** See pair-proofs.ts. `proof` is undefined if the last proof has ended. */
  declare lastPairProof: (Dated & { readonly proof: PairProof | undefined }) | undefined;
  /** The uses that the key had before its retirement began. */
  uses: readonly Usage[] = NONE;
  /** The uses that the key had when somebody last saw it. */
  lastUses: readonly Usage[] = NONE;
  /** All uses that somebody has ever seen. A state directory may lack the run that has disabled one. */
  everUses: readonly Usage[] = NONE;
  /** When somebody last saw the key on its device. */
  seen: Moment | undefined;
  /** Undefined if no inventory says whether the key has a certificate. */
  isCertified: boolean | undefined;
  /** The newest fingerprint of the key. */
  declare mark: Mark | undefined;
  /** The fingerprint that the key and its copy had in common before a use was disabled. */
  declare compared: Mark | undefined;
  /** The fingerprint in the newest check. All checks of a device have one salt. */
  declare checkedMark: Mark | undefined;
  /** Read `arrivals` instead. */
  declare recordedArrivals: readonly Arrival[];
  /** One for each set of devices. */
  declare outcomes: readonly Outcome[];
  /** The folders that have the wrapped key. Their locators have the serial numbers of the folders. */
  declare packings: readonly Arrival[];
  /** A file for a device that keyferry does not see has the wrapped key. */
  declare packaged: Dated | undefined;
  declare receipt: Dated | undefined;
  /** A run has called the device with this serial number to generate a successor, and has not finished the key. */
  generation: { readonly run: string; readonly serial: string; readonly isOver: boolean } | undefined;
  /** For a key in a folder: the run that has tried or restored it, on the device with the key pair. */
  declare trial: Dated | undefined;
  /** A key service got the material of this key. */
  declare service: (Dated & { readonly name: string }) | undefined;
  declare certificate: CertificateState | undefined;
  declare encryption: SwitchOff | undefined;
  /** For a private key: those of its public keys that a run of step 1 has planned too. */
  declare publicKeys: readonly KeyEntry[] | undefined;
  /** For a private key: the public keys that its newest step 1 has left out, and that no later one has planned. */
  declare missedPublicKeys: readonly Pick<Locator, 'id' | 'label'>[] | undefined;
  declare decryption: SwitchOff | undefined;
  declare unused: UnusedStatement | undefined;
  declare destroyed: Dated | undefined;
  /** The statement about all data that no list names. `migration`: it came from the file of this migration. */
  declare statement: (Dated & { readonly text: string | null; readonly migration?: string | undefined }) | undefined;
  /** The newest answer of the gate about trust in this replaced key, with the statement on which it rests. */
  declare trust: (Dated & { readonly isOpen: boolean; readonly statement?: string | undefined }) | undefined;
  /** See CheckResult. */
  declare keptFor: string | undefined;
  /** Set if the last check has found that the disposition `destroy` covers the key. */
  declare discard: Justification | undefined;
  /** `fingerprint` identifies the key that the decision is about. It has the salt of the check. */
  decision: (Justification & { readonly fingerprint: Fingerprint | null }) | undefined;
  /**
   * The reason why the newest check found that the key is still needed. A later run that finishes the key removes this
   * objection.
   */
  declare objection: (Dated & Objection) | undefined;
  /** Set if the newest check has kept the key for an unconverted file. That holds up only its destruction. */
  declare untriedFile: (Dated & Objection) | undefined;

  constructor(locator: Locator, table: FactTable) {
    this.#table = table;
    this.id = table.rows;
    table.rows += 1;
    this.#firstName = locator;
    this.locator = locator;
  }

  /** One for each other device, with the name that the copy or successor has today. */
  get arrivals(): readonly Arrival[] {
    const { names } = this.#table;
    const recorded = this.recordedArrivals;
    if (names.newestAt <= this.#arrivalsNamedAt) return recorded;
    const all = recorded.map((arrival) => {
      const locator =
        arrival.state === 'deleted' ? arrival.locator : names.presentName(arrival.locator, this.#arrivalsNamedAt);
      return locator === arrival.locator ? arrival : { ...arrival, locator: { ...locator, uniqueId: undefined } };
    });
    // An arrival that has come with a restored device takes the place of what was known there.
    const moved = all.filter((arrival) => !recorded.includes(arrival)).map(({ locator }) => locator.serial);
    return all.filter((arrival) => !recorded.includes(arrival) || !moved.includes(arrival.locator.serial));
  }

  set arrivals(arrivals: readonly Arrival[]) {
    this.#arrivalsNamedAt = this.#table.names.newestAt;
    this.recordedArrivals = arrivals;
  }

  /** True if a run has given the key a copy or a successor, or has begun its retirement. */
  get hasWork(): boolean {
    const isOfRun = ({ by, state }: Arrival): boolean => by.run !== null && state !== 'deleted';
    const isRetired = this.isSwitchedOff || this.unused?.isWithdrawn === false;
    return isRetired || this.generation !== undefined || this.arrivals.some(isOfRun) || this.packings.some(isOfRun);
  }

  /** True if more is known about the key than that it was seen. */
  get hasHistory(): boolean {
    return this.hasWork || this.decision !== undefined || this.arrival !== undefined;
  }

  get label(): string {
    const text = labelText(this.locator.label);
    return shownLabel({ label: text ?? this.locator.label, labelIsHex: text === undefined });
  }

  get pairProof(): PairProof | undefined {
    return this.lastPairProof?.proof;
  }

  get isSwitchedOff(): boolean {
    return isOff(this.encryption) || isOff(this.decryption);
  }

  /** True if a statement says that the key is unused, and the newest check has not contradicted it. */
  get isStatedUnused(): boolean {
    const retirement = this.unused && outOfService(this);
    return retirement?.how === 'stated' && !retirement.isDisputed && !retirement.isMisdated;
  }

  /**
   * The newest copy in the state `holds`, or else the newest such successor. A copy on the escrow device does not count
   * as an arrival.
   */
  get arrival(): Arrival | undefined {
    const holding = this.arrivals
      .filter(({ state, by }) => state === 'holds' && !by.isEscrow)
      .sort((a, b) => byRank(b, a));
    return holding.find(({ kind }) => kind !== 'successor') ?? holding[0];
  }

  /** The newest successor, also if it is lost. */
  get successor(): Arrival | undefined {
    const successors = this.arrivals.filter(({ kind, state }) => kind === 'successor' && state !== 'deleted');
    return successors.sort((a, b) => byRank(b, a))[0];
  }

  /** True if the facts cannot be about this key, because another key had its name then. */
  isOther({ kcv, versions }: Pick<KeyView, 'kcv' | 'versions'>): boolean {
    const { locator } = this;
    const recorded = { locator, kcv: this.kcv, createdAt: this.versions?.createdAt };
    return recogniseKey(recorded, { locator, kcv, createdAt: versions?.createdAt }) === 'other';
  }

  /** True if the key has got a new version since its cut-over, which shows that somebody still looks after it. */
  isRotatedSinceCutOver(versions = this.versions): boolean {
    return this.cutOverVersion !== undefined && versions !== undefined && versions.latest > this.cutOverVersion;
  }

  /** `isRetiring`: somebody may have disabled uses by hand just before. */
  see(view: KeyView, fact: Dated, isRetiring = false): void {
    const { fingerprint } = view.locator;
    if (fingerprint !== null) this.mark = prevailing(this.mark, { ...fact, fingerprint });
    this.noteUses(view.uses);
    if (view.uses.length > 0) this.noteWorking(fact);
    if (this.seen !== undefined && view.exportable !== this.exportable) this.wasExportable = true;
    if (outranks(this.seen, fact)) return;
    this.seen = fact;
    this.kind = sharedText(view.kind);
    this.kcv = view.kcv ?? this.kcv;
    this.exportable = view.exportable;
    this.isLogin = view.isLogin === true;
    if (view.versionOf !== this.versionOf) this.versionOf = view.versionOf;
    if (view.versions !== this.versions) this.versions = view.versions;
    if (view.hasFixedUses !== this.hasFixedUses) this.hasFixedUses = view.hasFixedUses;
    if (view.certificateLabel !== undefined) this.certificateLabel = view.certificateLabel;
    if (view.aliases !== this.aliases) this.aliases = view.aliases;
    this.lastUses = sharedUses(view.uses);
    const mayLackUses = isRetiring || this.#mayHaveBeenOff(fact);
    this.uses = sharedUses(view.uses, mayLackUses ? this.uses : NONE);
    if (this.destroyed !== undefined && outranks(fact, this.destroyed)) this.destroyed = undefined;
  }

  /** The sighting counts unless step 2 is known to be later. */
  noteWorking(sighting: Moment): void {
    const { decryption } = this;
    if (isOff(decryption) && !isAtLeast(decryption, sighting)) this.worked = prevailing(this.worked, sighting);
  }

  /** A run is read together with its rollback, so a use that is restored now may have been off at an earlier time. */
  #mayHaveBeenOff(sighting: Moment): boolean {
    return this.isSwitchedOff || [this.encryption, this.decryption].some((step) => outranks(step, sighting));
  }

  /** Ignores names that are no uses. */
  noteUses(names: readonly string[]): void {
    this.everUses = sharedUses(this.everUses, names);
  }

  arrive(arrival: Arrival): void {
    this.arrivals = withArrival(this.arrivals, arrival);
  }

  pack(packing: Arrival): void {
    this.packings = withArrival(this.packings, packing);
  }

  /** Records that the copies and successors on these devices no longer hold. */
  lose(devices: readonly Pick<NamedDevice, 'serial'>[], when: Moment, state: 'lost' | 'deleted' = 'lost'): void {
    const changed = (arrival: Arrival): Arrival =>
      !outranks(arrival, when) &&
      arrival.state !== 'deleted' &&
      devices.some(({ serial }) => serial === arrival.locator.serial)
        ? { ...arrival, at: when.at, position: when.position, state }
        : arrival;
    if (this.arrivals.length > 0) this.arrivals = this.arrivals.map(changed);
    if (this.packings.length > 0) this.packings = this.packings.map(changed);
  }

  end(outcome: Outcome): void {
    const { outcomes } = this;
    const earlier = outcomes.find(({ by }) => serialsOf(by) === serialsOf(outcome.by));
    if (prevailing(earlier, outcome, ({ state }) => state !== 'done') !== outcome) return;
    this.outcomes = outcomes.filter((each) => each !== earlier).concat(outcome);
    if (outcome.state === 'done' && this.objection !== undefined && isAtLeast(outcome, this.objection))
      this.objection = undefined;
  }
}

const SERIALS = new WeakMap<Witness, string>();

function serialsOf(by: Witness): string {
  const serials =
    SERIALS.get(by) ??
    by.devices
      .map(({ serial }) => serial)
      .sort()
      .join();
  SERIALS.set(by, serials);
  return serials;
}

function withArrival(arrivals: readonly Arrival[], next: Arrival): readonly Arrival[] {
  const earlier = arrivals.find(({ locator }) => locator.serial === next.locator.serial);
  if (earlier === undefined) return arrivals.concat(next);
  const counting = prevailing(earlier, next, ({ state }) => state !== 'holds');
  return arrivals.map((each) => (each === earlier ? counting : each));
}

/** A certificate, a public key or a data object that does not move together with a key. */
export interface ObjectEntry {
  readonly serial: string;
  readonly object: Omit<OtherObject, 'owners'>;
  /** The check that found the same object on another device. */
  copy?: Dated;
  /** When the newest check looked for a copy. */
  checked?: Moment;
  /** Set if that check has found no copy. */
  objection?: Objection | undefined;
  decision?: Justification;
}
