/** Derives the methods of a KeyDevice from a KeyStore. */
import { nameIn } from '../../primitives/formats/certificates/certificates.ts';
import { type EcbSample, FINGERPRINT_METHODS, type Fingerprint } from '../../primitives/keys/fingerprint.ts';
import {
  carriesMark,
  isKeyRef,
  KEY_CLASSES,
  type KeyRecord,
  type KeyRef,
  type Locator,
  labelHex,
} from '../../primitives/keys/key-record.ts';
import type {
  ActionCall,
  ActionResult,
  ChallengeRequest,
  DeviceDescription,
  DeviceSettings,
  FingerprintRequest,
  Forecast,
  InventoryQuery,
  KeyDevice,
  Reconciliation,
} from '../adapter.ts';
import { inParallel } from '../in-parallel.ts';
import { ActingDevice } from '../kit/acting-device.ts';
import type { ActionTable, Arguments, Source } from '../kit/action.ts';
import { listedObject, trustedMark } from '../kit/listed-object.ts';
import { groupRepeated } from '../kit/repeated-keys.ts';
import { KeyNotes } from '../properties/key-notes.ts';
import { forgetHoldings } from './arrivals.ts';
import type { KeySource } from './key-source.ts';
import { isGivenUp, unusableStateOf, unusedLabel } from './key-states.ts';
import type { KeyOf, KeyStore, StoreFacts } from './key-store.ts';
import { keyInWords, type OpenStore } from './open-store.ts';

/** The number of keys in one batch of the inventory. */
const BATCH = 64;

export class StoreDevice<Store extends KeyStore> extends ActingDevice<OpenStore<Store>> implements KeyDevice {
  readonly #open: OpenStore<Store>;
  readonly #settings: DeviceSettings;
  readonly #keepsIds: boolean;
  readonly #source: KeySource<Store> | undefined;
  readonly otherObjects?: KeyDevice['otherObjects'];
  readonly dropCaches?: KeyDevice['dropCaches'];
  #capabilities: StoreFacts['capabilities'];

  constructor(
    open: OpenStore<Store>,
    actions: ActionTable<OpenStore<Store>>,
    settings: DeviceSettings,
    { source, keepsIds }: { readonly source: KeySource<Store> | undefined; readonly keepsIds: boolean },
  ) {
    super(open, actions);
    this.#keepsIds = keepsIds;
    this.#open = open;
    this.#settings = settings;
    this.#source = source;
    this.#capabilities = open.facts.capabilities;
    if (open.store.dropCaches !== undefined) this.dropCaches = () => this.#dropCaches();
    const list = open.store.otherObjects?.bind(open.store);
    if (list !== undefined)
      this.otherObjects = async (salt) =>
        (await list()).flatMap(({ kind, label, id = '', owners = [], content, isTrusted }) => {
          const object = listedObject({ kind, id, label: labelHex(label), owners }, content, salt);
          return isTrusted && content !== null
            ? [object, trustedMark(nameIn({ der: content }), content, salt)]
            : object;
        });
  }

  async describe(): Promise<DeviceDescription> {
    const { name, adapter, driver } = this.#settings;
    const { serial, trust, manufacturer, model, label = '', firmware = '', scope } = this.#open.facts;
    const none = { wrap: [], unwrap: [], generate: [], uniqueIds: false, capacity: null, rates: {} };
    return {
      ...{ name, adapter, driver, trust, serial, label, manufacturer, model, firmware },
      ...(scope === undefined ? {} : { scope }),
      capabilities: {
        ...none,
        sessions: 1,
        settle: { reads: 1, intervalMs: 0 },
        ...(this.#keepsIds ? {} : { hasUniqueLabels: true }),
        ...this.#capabilities,
      },
    };
  }

  async #dropCaches(): Promise<void> {
    const open = this.#open;
    await open.store.dropCaches?.();
    forgetHoldings(open);
    open.salt = null;
    // A run may have used up room.
    this.#capabilities = (await this.#factsNow()).capabilities;
  }

  async ping(): Promise<void> {
    await this.#factsNow();
  }

  async #factsNow(): Promise<StoreFacts> {
    const open = this.#open;
    const facts = await open.store.describe();
    const { serial } = facts;
    if (serial !== open.facts.serial)
      throw open.fail('device-lost', `the device ${serial} answers where ${open.facts.serial} was when it was opened.`);
    return facts;
  }

  async *inventory({ classes = KEY_CLASSES, fingerprint }: InventoryQuery): AsyncIterable<readonly KeyRecord[]> {
    const open = this.#open;
    this.keepSalt(fingerprint?.salt);
    const keys = (await open.store.keys()).filter(
      (key) => classes.includes(key.class) && key.declared?.state !== 'ended',
    );
    for (let start = 0; start < keys.length; start += BATCH)
      yield await inParallel(keys.slice(start, start + BATCH), open.parallel, async (key) =>
        open.record(key, fingerprint && (await open.fingerprint(key, fingerprint.salt, fingerprint.methods))),
      );
  }

  async notes(): Promise<readonly string[]> {
    const [{ store }, source] = [this.#open, this.#source];
    const notes = new KeyNotes();
    for (const key of source?.notes === undefined ? [] : await store.keys())
      if (key.class !== 'public' && key.declared?.versionOf === undefined)
        notes.add(key.label, source?.notes?.(store, key) ?? []);
    // A check judges each listed object, and may find it on the target.
    const unlisted = store.otherObjects === undefined ? await source?.leftBehind?.(store) : [];
    return [...notes.sentences, ...(unlisted ?? [])];
  }

  async identity(ref: KeyRef): Promise<Uint8Array | null> {
    return (await this.#open.store.identity?.(await this.#open.locate(ref))) ?? null;
  }

  async read(ref: KeyRef): Promise<KeyRecord> {
    const key = await this.#open.locate(ref);
    if (key.class === ref.locator.class) return this.#open.record(key);
    const { sign: verify = false, decrypt: encrypt = false, unwrap: wrap = false } = key.attributes;
    return this.#open.record({ ...key, class: 'public', reason: undefined, attributes: { verify, encrypt, wrap } });
  }

  async publicKey(key: KeyRef): Promise<Uint8Array> {
    return await this.#open.store.publicKey(await this.#open.locate(key));
  }

  async fingerprint({ key: ref, salt, methods, byUse }: FingerprintRequest): Promise<Fingerprint | null> {
    const open = this.#open;
    if (ref.salt === undefined) this.keepSalt(salt);
    const key = await open.locate(ref);
    const fingerprint = await open.fingerprint(key, salt, methods);
    if (fingerprint !== null && byUse === true && !(await open.isComplete(key)))
      throw open.fail('verification-failed', `it has only the public key of the ${keyInWords(key)}.`);
    return fingerprint;
  }

  async challenge(request: ChallengeRequest): Promise<EcbSample | null> {
    const key = await this.#challenged(request);
    return key && ((await this.#open.store.challenge?.(key, request.data)) ?? null);
  }

  async answer(request: ChallengeRequest & { readonly challenge: Uint8Array }): Promise<boolean | null> {
    const key = await this.#challenged(request);
    const sample = { data: request.data, encrypted: request.challenge };
    return key && ((await this.#open.store.answer?.(key, sample)) ?? null);
  }

  /** Returns null if the key takes no such challenge. */
  async #challenged({ key: ref, kind }: ChallengeRequest): Promise<KeyOf<Store> | null> {
    const { class: keyClass, type } = ref.locator;
    if (keyClass !== 'secret' || kind === 'wrap' || type !== (kind === 'own' ? 'other' : 'aes')) return null;
    const key = await this.#open.locate(ref);
    return unusableStateOf(key) === undefined ? key : null;
  }

  /** A copy has the id of its source, or one that the device derives from its label. Only its label can take a mark. */
  protected override hasMarkedId(args: Arguments): boolean {
    return (this.#keepsIds && !this.#holdsDeletedNames) || args.like === undefined;
  }

  override async expect(call: ActionCall, source: Source): Promise<Forecast> {
    return await super.expect(await this.#withUnusedLabel(call), source);
  }

  override async perform(call: ActionCall): Promise<ActionResult> {
    return await super.perform(await this.#withUnusedLabel(call));
  }

  override async reconcile(call: ActionCall, source: Source): Promise<Reconciliation> {
    return await super.reconcile(await this.#withUnusedLabel(call), source);
  }

  get #holdsDeletedNames(): boolean {
    return this.#capabilities.keepsNames === true || this.#capabilities.schedulesDeletion === true;
  }

  async #withUnusedLabel(call: ActionCall): Promise<ActionCall> {
    const { action, args, mark } = call;
    if (!this.#holdsDeletedNames || mark?.isTemporary !== true || !isKeyRef(args.like)) return call;
    if (!('label' in (await this.action(action)).spec.input.fields)) return call;
    return { ...call, args: { ...args, label: await unusedLabel(this.#open.store, args.like, mark) } };
  }

  async repeatedKeys(salt: Uint8Array): Promise<readonly (readonly Locator[])[]> {
    const open = this.#open;
    const keys = (await open.store.keys()).map((key) => ({ key, locator: open.ref(key).locator }));
    return await groupRepeated(keys, ({ key }) => open.fingerprint(key, salt, FINGERPRINT_METHODS));
  }

  async marked(...marks: readonly string[]): Promise<readonly KeyRef[]> {
    const refs = (await this.#open.store.keys()).filter((key) => !isGivenUp(key)).map((key) => this.#open.ref(key));
    return refs.filter(({ locator }) => carriesMark(locator, ...marks));
  }

  async close(): Promise<void> {
    await this.#open.store.close?.();
  }
}
