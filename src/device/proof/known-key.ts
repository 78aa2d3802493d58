/**
 * A key as it is on its device now, together with the records of earlier runs about it. A key that is disabled
 * cannot compute a fingerprint, so its records are used instead. The records are ignored if there is evidence that a
 * different key now has the same name.
 */

import {
  FINGERPRINT_METHODS,
  type Fingerprint,
  type FingerprintMethod,
  sameFingerprint,
} from '../../primitives/keys/fingerprint.ts';
import { type KeyRecord, type KeyRef, type Locator, type Usage, usesIn } from '../../primitives/keys/key-record.ts';
import { confirmKey } from '../../primitives/keys/recognise-key.ts';
import type { BoundDevice } from '../adapter.ts';
import { type Material, materialOf, oldKeyHas, refOn, saltBytes } from './material.ts';

type Dated = Readonly<{ by: { readonly salt: string }; at: number }>;
type Mark = Dated & { readonly fingerprint: Fingerprint };
type Arrival = Dated & Readonly<{ kind: string; state: string; source: Fingerprint | null; locator: Locator }>;

/** The fields in src/records/ledger/whereabouts.ts that serve as evidence. */
interface History extends Readonly<Record<'mark' | 'compared', Mark | undefined>> {
  readonly arrivals: readonly Arrival[];
  readonly uses: readonly Usage[];
  readonly kcv: string | null;
  readonly isSwitchedOff: boolean;
}

export const materialIn = ({ by, fingerprint }: Omit<Mark, 'at'>): Material => ({ fingerprint, salt: by.salt });

export class KnownKey<Entry extends History = History> {
  readonly bound: BoundDevice;
  /** The caller has just read this record and the fingerprint in its locator. */
  readonly record: KeyRecord;
  /** Undefined if the ledger knows nothing about the key. */
  readonly entry: Entry | undefined;
  readonly salt: string;
  readonly #own = new Map<FingerprintMethod, Material | null>();

  constructor(bound: BoundDevice, record: KeyRecord, entry: Entry | undefined, salt: string) {
    this.bound = bound;
    this.record = record;
    this.entry = entry;
    this.salt = salt;
    const { fingerprint } = record.locator;
    if (fingerprint !== null) this.#own.set(fingerprint.method, { fingerprint, salt });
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
        const request = { key: this.ref, salt: saltBytes(this.salt), methods: [method] };
        const fingerprint = await this.bound.device.fingerprint(request);
        this.#own.set(method, fingerprint && { fingerprint, salt: this.salt });
      }
      const material = this.#own.get(method);
      if (material) yield material;
    }
  }

  /** False for a value that comes from the records. */
  hasComputed(material: Material): boolean {
    return this.#own.get(material.fingerprint.method) === material;
  }

  /** True if this is still the key that a run has copied, replaced or packed. Null: there is no evidence. */
  async wasSourceOf({ by, source }: Pick<Arrival, 'by' | 'source'>): Promise<boolean | null> {
    const then = source === null ? null : materialIn({ by, fingerprint: source });
    const proof = then && (await this.#has(then));
    if (proof === null && !(await this.#isAsRecorded())) return false;
    // All runs that use one folder use the salt of that folder, so their fingerprints can be compared directly.
    const { mark, kcv = null } = this.entry ?? {};
    const { locator } = this.record;
    const present = { locator, kcv: this.record.kcv, materials: mark && [materialIn(mark)] };
    return confirmKey({ locator, kcv, materials: then === null ? [] : [then] }, present, proof);
  }

  get ref(): KeyRef {
    return refOn(this.bound, this.record.locator, materialOf(this.record.locator, this.salt));
  }

  async #has(material: Material): Promise<boolean | null> {
    const own = material.salt === this.salt ? this.#own.get(material.fingerprint.method) : undefined;
    const { locator } = this.record;
    // Private keys have no check value, so the ledger cannot tell two with the same name apart.
    const present = locator.class === 'private' ? materialOf(locator, this.salt) : undefined;
    if (own === undefined) return await oldKeyHas(this.bound, locator, material, present);
    return own && sameFingerprint(own.fingerprint, material.fingerprint);
  }

  /** False if the key has a use or a fingerprint that the recorded key did not have. Then it is another key. */
  async #isAsRecorded(): Promise<boolean> {
    const { entry } = this;
    if (entry === undefined || usesIn(this.record.attributes).some((use) => !entry.uses.includes(use))) return false;
    return entry.mark === undefined || (await this.#has(materialIn(entry.mark))) !== false;
  }

  /**
   * Yields the recorded fingerprints of the key, newest first. Skips those of an earlier key that had the same name.
   */
  async *records({ description }: BoundDevice): AsyncIterable<Material> {
    const { entry } = this;
    if (entry === undefined || !(await this.#isAsRecorded())) return;
    const moves = entry.arrivals.flatMap(({ by, at, kind, state, source, locator }) =>
      kind !== 'successor' && state === 'holds' && source !== null && locator.serial === description.serial
        ? [{ by, at, fingerprint: source }]
        : [],
    );
    const marks = [entry.compared ?? [], entry.mark ?? []].flat().sort((a, b) => b.at - a.at);
    for (const mark of [...marks, ...moves]) if ((await this.#has(materialIn(mark))) !== false) yield materialIn(mark);
  }
}
