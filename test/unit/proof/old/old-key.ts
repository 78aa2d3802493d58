/**
 * An old key as it is on its device now. It decides whether another key is the same. A key that is switched off can no
 * longer compute a fingerprint, so then the records count: first that of the step that switched it off, then that of
 * the move, and at last the check value that the device shows.
 */
import type { BoundDevice } from '../../../../src/device/adapter.ts';
import { FINGERPRINT_METHODS, type FingerprintMethod, sameFingerprint } from '../../../../src/keys/fingerprint.ts';
import {
  isOtherKcv,
  type KeyRecord,
  type KeyRef,
  type Locator,
  USAGE_ATTRIBUTES,
  type Usage,
  usesIn,
} from '../../../../src/keys/key-record.ts';
import type { Arrival, KeyEntry, Mark } from '../../../../src/ledger/entry.ts';
import { crossCompare, hasMaterial, type Material, needsChallenge, readIfThere, refOn, saltBytes } from './material.ts';

/** `material` is the fingerprint that was compared. A comparison by encryption or by the check value has none. */
export type Match = { readonly isSame: boolean; readonly material?: Material } | null;

const materialOf = ({ by, fingerprint }: Pick<Mark, 'by' | 'fingerprint'>): Material => ({
  fingerprint,
  salt: by.salt,
});

export class OldKey {
  readonly bound: BoundDevice;
  /** Read a moment ago. If its locator has a fingerprint, that is as fresh. */
  readonly record: KeyRecord;
  /** Undefined if the ledger knows nothing about the key. */
  readonly entry: KeyEntry | undefined;
  readonly #salt: string;
  readonly #own = new Map<FingerprintMethod, Material | null>();

  constructor(bound: BoundDevice, record: KeyRecord, entry: KeyEntry | undefined, salt: string) {
    this.bound = bound;
    this.record = record;
    this.entry = entry;
    this.#salt = salt;
    const { fingerprint } = record.locator;
    if (fingerprint !== null) this.#own.set(fingerprint.method, { fingerprint, salt });
  }

  /** The uses that applications may rely on: those that the key has now, and those that it has ever had. */
  get uses(): readonly Usage[] {
    return USAGE_ATTRIBUTES.filter((use) => this.record.attributes[use] === true || this.entry?.everUses.includes(use));
  }

  get isSwitchedOff(): boolean {
    return this.entry?.isSwitchedOff === true || usesIn(this.record.attributes).length === 0;
  }

  /** Returns the fingerprints that the key can compute now, among the methods of the other device. */
  async *materials(other: BoundDevice): AsyncIterable<Material> {
    const common = FINGERPRINT_METHODS.filter((method) =>
      [this.bound, other].every(({ description }) => description.capabilities.fingerprints.includes(method)),
    );
    const known = this.record.locator.fingerprint?.method;
    for (const method of common.toSorted((a, b) => Number(b === known) - Number(a === known))) {
      if (!this.#own.has(method)) {
        const request = { key: this.#ref, salt: saltBytes(this.#salt), methods: [method] };
        const fingerprint = await this.bound.device.fingerprint(request);
        this.#own.set(method, fingerprint && { fingerprint, salt: this.#salt });
      }
      const material = this.#own.get(method);
      if (material) yield material;
    }
  }

  /** Returns null if nothing can compare the two keys. */
  async compare(holder: BoundDevice, candidate: Locator): Promise<Match> {
    for await (const material of this.materials(holder)) {
      const isSame = await hasMaterial(holder, candidate, material);
      if (isSame !== null) return { isSame, material };
    }
    // A key that still works gives a new sample, and the step that switches it off records that sample.
    const isSampled = needsChallenge(candidate, holder);
    const recorded = isSampled ? null : await this.#compareRecords(holder, candidate);
    if (recorded !== null) return recorded;
    const key = refOn(holder, { ...candidate, fingerprint: null });
    const copy = await readIfThere(holder, key, true);
    if (copy === null) return { isSame: false };
    const crossed = await crossCompare({ bound: this.bound, key: this.#ref }, { bound: holder, key });
    const { fingerprint } = this.record.locator;
    if (crossed?.isSame && isSampled && fingerprint !== null)
      return { isSame: true, material: { fingerprint: { ...fingerprint, sample: crossed.sample }, salt: this.#salt } };
    if (crossed !== null) return { isSame: crossed.isSame };
    if (isSampled) return await this.#compareRecords(holder, candidate);
    const { kcv } = this.record;
    if (isOtherKcv(kcv, copy.kcv)) return { isSame: false };
    return kcv !== null && kcv === copy.kcv && this.isSwitchedOff ? { isSame: true } : null;
  }

  /**
   * True if this is still the key that a run has copied, replaced or packed. Returns null if nothing shows it, and
   * nothing speaks against it.
   */
  async wasSourceOf({ by, source }: Pick<Arrival, 'by' | 'source'>): Promise<boolean | null> {
    const then = source === null ? null : materialOf({ by, fingerprint: source });
    const isSame = then && (await this.#has(then));
    if (isSame !== null) return isSame;
    if (!(await this.#isAsRecorded())) return false;
    // Runs with a folder share its salt, so their records can be compared with each other.
    const { mark, kcv = null } = this.entry ?? {};
    if (then !== null && mark?.by.salt === then.salt && mark.fingerprint.method === then.fingerprint.method)
      return sameFingerprint(mark.fingerprint, then.fingerprint);
    return kcv !== null && kcv === this.record.kcv ? true : null;
  }

  async #compareRecords(holder: BoundDevice, candidate: Locator): Promise<Match> {
    for await (const material of this.#records(holder)) {
      const isSame = await hasMaterial(holder, candidate, material);
      if (isSame !== null) return { isSame, material };
    }
    return null;
  }

  get #ref(): KeyRef {
    const { locator } = this.record;
    return refOn(
      this.bound,
      locator,
      locator.fingerprint === null ? undefined : { fingerprint: locator.fingerprint, salt: this.#salt },
    );
  }

  async #has(material: Material): Promise<boolean | null> {
    const own = material.salt === this.#salt ? this.#own.get(material.fingerprint.method) : undefined;
    if (own === undefined) return await hasMaterial(this.bound, this.record.locator, material);
    return own && sameFingerprint(own.fingerprint, material.fingerprint);
  }

  /** False if the key has a use or a fingerprint that the recorded key did not have. Then it is another key. */
  async #isAsRecorded(): Promise<boolean> {
    const { entry } = this;
    if (entry === undefined || usesIn(this.record.attributes).some((use) => !entry.uses.includes(use))) return false;
    return entry.mark === undefined || (await this.#has(materialOf(entry.mark))) !== false;
  }

  /** Yields the recorded fingerprints of the key, newest first. Leaves out those of an earlier key with its name. */
  async *#records({ description }: BoundDevice): AsyncIterable<Material> {
    const { entry } = this;
    if (entry === undefined || !(await this.#isAsRecorded())) return;
    const moves = entry.arrivals.flatMap(({ by, at, kind, state, source, locator }) =>
      kind !== 'successor' && state === 'holds' && source !== null && locator.serial === description.serial
        ? [{ by, at, fingerprint: source }]
        : [],
    );
    const marks = [entry.compared ?? [], entry.mark ?? []].flat().sort((a, b) => b.at - a.at);
    for (const mark of [...marks, ...moves]) if ((await this.#has(materialOf(mark))) !== false) yield materialOf(mark);
  }
}
