/** Translates between the keys of a KeyStore and the locators, records and fingerprints that keyferry uses. */
import { setTimeout } from 'node:timers/promises';
import type { ErrorCode } from '../../primitives/errors/codes.ts';
import { type ErrorDetails, KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import {
  type Fingerprint,
  type FingerprintMethod,
  fingerprintOf,
  PROBE_BLOCKS,
} from '../../primitives/keys/fingerprint.ts';
import { type KeyRecord, type KeyRef, type Locator, labelHex, labelText } from '../../primitives/keys/key-record.ts';
import type { RestrictionName } from '../../primitives/keys/restrictions.ts';
import { fingerprintsFor } from '../adapter.ts';
import type { CallLimit } from './call-limit.ts';
import { unusableStateOf } from './key-states.ts';
import type { KeyName, KeyOf, KeyStore, StoredKey, StoreFacts } from './key-store.ts';

const textOf = (hex: string): string => Buffer.from(hex, 'hex').toString('utf8');

export const keyInWords = ({ class: keyClass, label, id }: Pick<Locator, 'class' | 'id' | 'label'>): string =>
  `${keyClass} key "${label}"${id === '' ? '' : ` (id ${id})`}`;

export const locatorInWords = (locator: Locator): string => keyInWords({ ...locator, label: textOf(locator.label) });

/** The pause between two looks at a pending key doubles from the first value to the second. */
const PAUSES_MS = [50, 2000] as const;

/** The connection that the actions of an adapter get. */
export class OpenStore<Store extends KeyStore = KeyStore> {
  /** The name of the device in the devices file. */
  readonly name: string;
  readonly store: Store;
  readonly facts: StoreFacts;
  /** The salt of the fingerprints in locators, as soon as a call has brought it. */
  salt: Uint8Array | null = null;
  readonly keptRestrictions: readonly RestrictionName[];

  constructor(name: string, store: Store, facts: StoreFacts, keptRestrictions: readonly RestrictionName[] = []) {
    this.keptRestrictions = keptRestrictions;
    this.name = name;
    this.store = store;
    this.facts = facts;
  }

  /** How many calls the device takes at the same time. */
  get parallel(): number {
    return this.facts.capabilities.sessions ?? 1;
  }

  /** Returns an error that says that the call has changed nothing. */
  fail(code: ErrorCode, message: string, details: ErrorDetails = {}): KeyferryError {
    return new KeyferryError(code, `${this.name}: ${message}`, {
      outcome: 'not-applied',
      device: this.name,
      ...details,
    });
  }

  /** Returns null if the device has no such key. */
  async named(name: KeyName | Pick<Locator, 'class' | 'id' | 'label'>): Promise<KeyOf<Store> | null> {
    const all = await this.store.keys(name.label, name.id);
    const found = all.filter((key) => key.class === name.class && key.label === name.label && key.id === name.id);
    if (found.length > 1) throw this.fail('key-ambiguous', `${found.length} objects are the ${keyInWords(name)}.`);
    return found[0] ?? null;
  }

  /** Looks for the result of a call that may still be on its way, as often as the settle rule of the device says. */
  async settled<Found>(look: () => Promise<Found | null>, wasAnswered = false): Promise<Found | null> {
    const { reads = 1, intervalMs = 0 } = this.facts.capabilities.settle ?? {};
    for (let read = 1; ; read += 1) {
      const found = await look();
      if (found !== null || wasAnswered || read >= reads) return found;
      await setTimeout(intervalMs);
    }
  }

  /** Waits while the key is pending. Returns null if it has gone. Rejects if it is pending at the deadline. */
  async whenReady(key: KeyOf<Store> | null, limit: () => CallLimit): Promise<KeyOf<Store> | null> {
    if (key?.declared?.state !== 'pending') return key;
    const { deadlineMs } = limit();
    for (let pauseMs: number = PAUSES_MS[0]; Date.now() + pauseMs < deadlineMs; ) {
      await setTimeout(pauseMs);
      const now = await this.named(key);
      if (now?.declared?.state !== 'pending') return now;
      pauseMs = Math.min(2 * pauseMs, PAUSES_MS[1]);
    }
    throw this.fail(
      'needs-attention',
      `the ${keyInWords(key)} is still pending, so nobody can use or compare it yet. Retry the run when it is ready.`,
      { outcome: 'unknown' },
    );
  }

  /** Returns the stored key that has the name in the reference, or null. */
  async stored({ locator }: KeyRef): Promise<KeyOf<Store> | null> {
    if (locator.serial !== this.facts.serial) return null;
    const key = await this.named({ ...locator, label: textOf(locator.label) });
    return key?.type === locator.type && key.declared?.state !== 'ended' ? key : null;
  }

  /** Like `stored`, but rejects with `key-not-found`. For the public key of a pair, it returns the pair. */
  async locate(ref: KeyRef): Promise<KeyOf<Store>> {
    const { locator } = ref;
    const pair = { ...ref, locator: { ...locator, class: 'private' } } as const;
    const key = (await this.stored(ref)) ?? (locator.class === 'public' ? await this.stored(pair) : null);
    if (key === null) throw this.fail('key-not-found', `there is no ${locatorInWords(locator)}.`);
    return key;
  }

  /** Uses the first of the methods that the key supports. Null if there is none. */
  async fingerprint(
    key: KeyOf<Store>,
    salt: Uint8Array,
    methods: readonly FingerprintMethod[],
  ): Promise<Fingerprint | null> {
    if (unusableStateOf(key) !== undefined) return null;
    const own = fingerprintsFor(this.facts.capabilities, key.type);
    const isSecret = key.class === 'secret';
    for (const method of methods) {
      if (!own.includes(method) || isSecret === (method === 'public-key')) continue;
      const result = await (method === 'public-key' ? this.store.publicKey(key) : this.store.probe(key, method));
      if (result !== null) return fingerprintOf(method, salt, result);
    }
    return null;
  }

  /** True if the key has this fingerprint. Null if the two cannot be compared. */
  async hasFingerprint(key: KeyOf<Store>, wanted: Fingerprint, salt: Uint8Array): Promise<boolean | null> {
    const own = await this.fingerprint(key, salt, [wanted.method]);
    return own === null ? null : own.value === wanted.value && (await this.isComplete(key));
  }

  /** False for a pair that lacks its private key. It has the same fingerprint as the complete pair. */
  async isComplete(key: KeyOf<Store>): Promise<boolean> {
    return key.class !== 'private' || ((await this.store.hasPrivateKey?.(key)) ?? true);
  }

  /**
   * Returns the reference to a key that has arrived. A key without a fingerprint gets a sample as its unique id, so
   * that no deletion can hit a later key with the same name.
   */
  async arrivedRef(key: KeyOf<Store>, fingerprint: Fingerprint | null): Promise<KeyRef> {
    const ref = this.ref(key, fingerprint);
    const isSampled =
      key.type === 'aes' && this.facts.capabilities.needsChallenges === true && unusableStateOf(key) === undefined;
    const sample = isSampled ? await this.store.challenge?.(key, PROBE_BLOCKS) : null;
    if (!sample) return ref;
    return {
      ...ref,
      locator: { ...ref.locator, uniqueId: Buffer.concat([sample.data, sample.encrypted]).toString('hex') },
    };
  }

  /**
   * `arrivedRef` can store a sample in a reference: some data and its ciphertext under the key that arrived. Returns
   * false if the reference has such a sample and `key` does not match it, which shows that `key` is another key.
   */
  async fitsSample(key: KeyOf<Store>, { locator }: KeyRef): Promise<boolean> {
    const sample = Buffer.from(locator.uniqueId ?? '', 'hex');
    if (sample.length !== 2 * PROBE_BLOCKS.length) return true;
    const [data, encrypted] = [sample.subarray(0, PROBE_BLOCKS.length), sample.subarray(PROBE_BLOCKS.length)];
    return (await this.store.answer?.(key, { data, encrypted })) !== false;
  }

  /** Returns the value for an output of the type `key`. */
  ref({ class: keyClass, type, id, label }: StoredKey, fingerprint: Fingerprint | null = null): KeyRef {
    const locator = { serial: this.facts.serial, class: keyClass, type, id, label: labelHex(label), fingerprint };
    return { kind: 'key', device: this.name, locator };
  }

  record(key: StoredKey, fingerprint: Fingerprint | null = null): KeyRecord {
    const { locator } = this.ref(key, fingerprint);
    const { id, type, bits, curve, algorithm, attributes } = key;
    const label = labelText(locator.label);
    const unusableState = unusableStateOf(key);
    const isExportable = key.class === 'public' || attributes.extractable === true;
    const reason =
      key.reason ?? (isExportable ? key.declared?.state && `it is ${unusableState}` : 'not extractable') ?? null;
    return {
      locator,
      handle: id,
      label: label ?? locator.label,
      labelIsHex: label === undefined,
      id,
      class: key.class,
      type,
      bits,
      ...(algorithm === undefined ? {} : { algorithm }),
      ...(curve === undefined ? {} : { curve }),
      ...(unusableState === undefined ? {} : { unusableState }),
      ...(key.declared?.versionOf === undefined ? {} : { versionOf: key.declared.versionOf }),
      ...(key.declared?.versionCreatedAt === undefined ? {} : { versionCreatedAt: key.declared.versionCreatedAt }),
      ...(key.declared?.versions === undefined ? {} : { versions: key.declared.versions }),
      ...(key.declared?.hmacHash === undefined ? {} : { hmacHash: key.declared.hmacHash }),
      ...(key.declared?.restrictions === undefined ? {} : { restrictions: key.declared.restrictions }),
      kcv: null,
      attributes,
      exportable: reason === null,
      reason,
    };
  }
}
