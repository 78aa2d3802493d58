/**
 * The other Regions of the simulated account, for multi-Region keys. Each Region has a file of its own in the state
 * folder, so devices that share the folder see each other's replicas. Without a folder, replicas exist only in the
 * memory of the service that has created them.
 */
import { readdirSync } from 'node:fs';
import type { AccountRegion } from './arn.ts';
import { meetDeadlines } from './deadlines.ts';
import type { KeyRecord, Material } from './key-record.ts';
import { type Entry, KeyStore, type StateView, stateName } from './key-store.ts';

export class Regions {
  readonly #stateDir: string | null;
  readonly #home: AccountRegion;
  readonly #stores = new Map<string, KeyStore>();

  constructor(stateDir: string | null, home: AccountRegion) {
    this.#stateDir = stateDir;
    this.#home = home;
  }

  /** The other Regions that have a key with this id, sorted. */
  having(id: string, nowMs: number): readonly string[] {
    return this.names().filter((region) => {
      const key = this.#newest(region).key(id);
      return (
        key !== undefined && (key.deletion === null || key.deletion.isWaiting === true || key.deletion.atMs > nowMs)
      );
    });
  }

  /** A key as it is in another Region. */
  key(region: string, id: string, nowMs: number): KeyRecord | undefined {
    const store = this.#newest(region);
    meetDeadlines(store, nowMs, () => true);
    return store.key(id);
  }

  /** The state of this Region, in which each replica knows the present materials of its primary key. */
  synchronized(view: StateView, nowMs: number): StateView {
    return {
      key: (id) => {
        const key = view.key(id);
        const primary = key?.replication && this.key(key.replication.primaryRegion, id, nowMs);
        return key === undefined || primary === undefined ? key : withMaterialsOf(primary, key);
      },
      alias: (name) => view.alias(name),
      keys: () => view.keys(),
      aliases: () => view.aliases(),
      aliasesOf: (id) => view.aliasesOf(id),
      grants: () => view.grants(),
      usage: (id) => view.usage(id),
    };
  }

  /** Makes one atomic change in another Region. If `act` throws, nothing changes. */
  change(region: string, nowMs: number, act: (state: StateView) => readonly Entry[]): void {
    const store = this.#newest(region);
    // Only a primary key waits for others, and each Region looks after its own primary keys.
    meetDeadlines(store, nowMs, () => true);
    store.change(() => ({ entries: act(store), result: null }));
  }

  close(): void {
    for (const store of this.#stores.values()) store.close();
  }

  /** The other Regions that the account has used, sorted. */
  names(): readonly string[] {
    const { account, region: home } = this.#home;
    const prefix = stateName({ account, region: '' });
    const files = this.#stateDir === null ? [] : readdirSync(this.#stateDir);
    const stored = files.flatMap((name) =>
      name.startsWith(prefix) && name.endsWith('.db') ? [name.slice(prefix.length, -'.db'.length)] : [],
    );
    return [...new Set([...stored, ...this.#stores.keys()])].filter((region) => region !== home).sort();
  }

  #newest(region: string): KeyStore {
    const store = this.#stores.get(region) ?? new KeyStore(this.#stateDir, { ...this.#home, region });
    this.#stores.set(region, store);
    store.refresh();
    return store;
  }
}

/**
 * KMS copies material that it has generated to the replicas. Of imported material, it copies everything except the
 * material itself and its expiry.
 * https://docs.aws.amazon.com/kms/latest/developerguide/rotate-keys.html#multi-region-rotate
 */
export function withMaterialsOf(primary: KeyRecord, replica: KeyRecord): KeyRecord {
  const materials = primary.materials.map((material): Material => {
    if (primary.origin === 'AWS_KMS') return material;
    const own = replica.materials.find(({ id }) => id === material.id);
    const { bytes = null, expirationModel = null, validToMs = null } = own ?? {};
    const isFromPrimary = own === undefined || own.isFromPrimary === true;
    return { ...material, bytes, expirationModel, validToMs, ...(isFromPrimary ? { isFromPrimary } : {}) };
  });
  return { ...replica, materials, onDemandRotations: primary.onDemandRotations };
}
