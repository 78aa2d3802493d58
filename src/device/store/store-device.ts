/** Derives the methods of a KeyDevice from a KeyStore. */
import { FINGERPRINT_METHODS, type Fingerprint } from '../../keys/fingerprint.ts';
import { carriesMark, KEY_CLASSES, type KeyRecord, type KeyRef, type Locator } from '../../keys/key-record.ts';
import type { DeviceDescription, DeviceSettings, FingerprintRequest, InventoryQuery, KeyDevice } from '../adapter.ts';
import { ActingDevice } from '../kit/acting-device.ts';
import type { ActionTable } from '../kit/action.ts';
import { inParallel } from '../kit/in-parallel.ts';
import { groupRepeated } from '../kit/repeated-keys.ts';
import type { KeyStore } from './key-store.ts';
import type { OpenStore } from './open-store.ts';

/** The number of keys in one batch of the inventory. */
const BATCH = 64;

export class StoreDevice<Store extends KeyStore> extends ActingDevice<OpenStore<Store>> implements KeyDevice {
  readonly #open: OpenStore<Store>;
  readonly #settings: DeviceSettings;

  constructor(open: OpenStore<Store>, actions: ActionTable<OpenStore<Store>>, settings: DeviceSettings) {
    super(open, actions);
    this.#open = open;
    this.#settings = settings;
  }

  async describe(): Promise<DeviceDescription> {
    const { name, adapter, driver } = this.#settings;
    const { serial, trust, manufacturer, model, label = '', firmware = '', capabilities } = this.#open.facts;
    const none = { wrap: [], unwrap: [], generate: [], uniqueIds: false, capacity: null, rates: {} };
    return {
      ...{ name, adapter, driver, trust, serial, label, manufacturer, model, firmware },
      capabilities: { ...none, sessions: 1, settle: { reads: 1, intervalMs: 0 }, ...capabilities },
    };
  }

  async ping(): Promise<void> {
    const open = this.#open;
    const { serial } = await open.store.describe();
    if (serial !== open.facts.serial)
      throw open.fail('device-lost', `the device ${serial} answers where ${open.facts.serial} was when it was opened.`);
  }

  async *inventory({ classes = KEY_CLASSES, fingerprint }: InventoryQuery): AsyncIterable<readonly KeyRecord[]> {
    const open = this.#open;
    this.keepSalt(fingerprint?.salt);
    const keys = (await open.store.keys()).filter((key) => classes.includes(key.class));
    for (let start = 0; start < keys.length; start += BATCH)
      yield await inParallel(keys.slice(start, start + BATCH), open.parallel, async (key) =>
        open.record(key, fingerprint && (await open.fingerprint(key, fingerprint.salt, fingerprint.methods))),
      );
  }

  async read(key: KeyRef): Promise<KeyRecord> {
    return this.#open.record(await this.#open.locate(key));
  }

  async publicKey(key: KeyRef): Promise<Uint8Array> {
    return await this.#open.store.publicKey(await this.#open.locate(key));
  }

  async fingerprint({ key, salt, methods }: FingerprintRequest): Promise<Fingerprint | null> {
    this.keepSalt(salt);
    return await this.#open.fingerprint(await this.#open.locate(key), salt, methods);
  }

  async challenge(): Promise<null> {
    return null;
  }

  async answer(): Promise<null> {
    return null;
  }

  async repeatedKeys(salt: Uint8Array): Promise<readonly (readonly Locator[])[]> {
    const open = this.#open;
    const keys = (await open.store.keys()).map((key) => ({ key, locator: open.ref(key).locator }));
    return await groupRepeated(keys, ({ key }) => open.fingerprint(key, salt, FINGERPRINT_METHODS));
  }

  async marked(...marks: readonly string[]): Promise<readonly KeyRef[]> {
    const refs = (await this.#open.store.keys()).map((key) => this.#open.ref(key));
    return refs.filter(({ locator }) => carriesMark(locator, ...marks));
  }

  async close(): Promise<void> {
    await this.#open.store.close?.();
  }
}
