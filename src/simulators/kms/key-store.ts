/** The keys, aliases and grants of one account and region. Several processes may use them at the same time. */
import { randomBytes } from 'node:crypto';
import { StateFile } from '../state-file.ts';
import type { AccountRegion } from './arn.ts';
import type { AliasRecord, GrantRecord, KeyRecord, Material, UsageRecord } from './key-record.ts';

export type Entry =
  | { readonly kind: 'key'; readonly key: KeyRecord }
  | { readonly kind: 'no-key'; readonly id: string }
  | { readonly kind: 'alias'; readonly alias: AliasRecord }
  | { readonly kind: 'no-alias'; readonly name: string }
  | { readonly kind: 'grant'; readonly grant: GrantRecord }
  | { readonly kind: 'no-grant'; readonly id: string }
  | { readonly kind: 'usage'; readonly usage: UsageRecord };

/**
 * The state as an operation reads it. The simulated eventual consistency returns an older state through the same
 * interface.
 */
export interface StateView {
  key(id: string): KeyRecord | undefined;
  alias(name: string): AliasRecord | undefined;
  /** Sorted by id. */
  keys(): readonly KeyRecord[];
  /** Sorted by name. */
  aliases(): readonly AliasRecord[];
  /** The aliases of one key, sorted by name. */
  aliasesOf(keyId: string): readonly AliasRecord[];
  /** Sorted by id. */
  grants(): readonly GrantRecord[];
  /** Undefined if the key was never used. */
  usage(keyId: string): UsageRecord | undefined;
}

const SECRET = 'secret';

/** Name of the state file, without `.db`. */
export const stateName = ({ account, region }: AccountRegion): string => `kms-${account}-${region}`;

/**
 * In the state file, a new entry replaces the entry with the same id. A deletion therefore has the same id as the
 * record that it deletes.
 */
function recordIdOf(entry: Entry): string {
  switch (entry.kind) {
    case 'key':
      return `key/${entry.key.id}`;
    case 'no-key':
      return `key/${entry.id}`;
    case 'alias':
      return entry.alias.name;
    case 'no-alias':
      return entry.name;
    case 'grant':
      return `grant/${entry.grant.id}`;
    case 'no-grant':
      return `grant/${entry.id}`;
    case 'usage':
      return `usage/${entry.usage.keyId}`;
  }
}

export class KeyStore implements StateView {
  readonly #keys = new SortedRecords<KeyRecord>();
  readonly #aliases = new SortedRecords<AliasRecord>();
  readonly #grants = new SortedRecords<GrantRecord>();
  readonly #usages = new Map<string, UsageRecord>();
  /** Maps a key id to the names of its aliases. */
  readonly #aliasNames = new Map<string, Set<string>>();
  readonly #file: StateFile;
  #secret: Buffer | null = null;
  #nextDeadlineMs = Number.POSITIVE_INFINITY;
  #allVisibleMs = 0;

  /** Throws the same errors as StateFile. */
  constructor(stateDir: string | null, place: AccountRegion) {
    this.#file = new StateFile({
      stateDir,
      name: stateName(place),
      apply: (value, id) => {
        if (id === SECRET) this.#secret = Buffer.from(String(value), 'base64');
        else this.#apply(JSON.parse(String(value)));
      },
    });
    if (this.#secret !== null) return;
    this.#file.change((put) => {
      // Another process may have created the secret since the file was opened.
      if (this.#secret === null) put(SECRET, randomBytes(32).toString('base64'));
    });
  }

  /** A random secret of this simulator. Import tokens, ciphertexts and material ids depend on it. */
  get secret(): Buffer {
    if (this.#secret === null) throw new Error('a key store without its secret');
    return this.#secret;
  }

  /** The next time at which something is due, see deadlines.ts. It may be too early, but never too late. */
  get nextDeadlineMs(): number {
    return this.#nextDeadlineMs;
  }

  /** From this time on, all keys are visible. */
  get allVisibleMs(): number {
    return this.#allVisibleMs;
  }

  /** Reads the changes of other processes. Call it before reading the state. */
  refresh(): void {
    this.#file.refresh();
  }

  key(id: string): KeyRecord | undefined {
    return this.#keys.get(id);
  }

  alias(name: string): AliasRecord | undefined {
    return this.#aliases.get(name);
  }

  keys(): readonly KeyRecord[] {
    return this.#keys.sorted();
  }

  aliases(): readonly AliasRecord[] {
    return this.#aliases.sorted();
  }

  aliasesOf(keyId: string): readonly AliasRecord[] {
    return [...(this.#aliasNames.get(keyId) ?? [])].sort().flatMap((name) => this.#aliases.get(name) ?? []);
  }

  grants(): readonly GrantRecord[] {
    return this.#grants.sorted();
  }

  usage(keyId: string): UsageRecord | undefined {
    return this.#usages.get(keyId);
  }

  /**
   * Makes one atomic change. `act` sees the newest state and returns the new entries. If it throws, nothing changes.
   */
  change<T>(act: () => { readonly entries: readonly Entry[]; readonly result: T }): T {
    return this.#file.change((put) => {
      const { entries, result } = act();
      for (const entry of entries) put(recordIdOf(entry), JSON.stringify(entry));
      return result;
    });
  }

  /** Computes the next deadline again. Call it after a deadline has passed. */
  recountDeadlines(): void {
    this.#nextDeadlineMs = Number.POSITIVE_INFINITY;
    for (const key of this.#keys.values()) this.#noteDeadline(key);
  }

  close(): void {
    this.#file.close();
  }

  #apply(entry: Entry): void {
    switch (entry.kind) {
      case 'key':
        this.#keys.set(entry.key.id, entry.key);
        this.#allVisibleMs = Math.max(this.#allVisibleMs, entry.key.visibleAtMs ?? 0);
        this.#noteDeadline(entry.key);
        return;
      case 'no-key':
        this.#keys.delete(entry.id);
        return;
      case 'alias':
        this.#forgetAlias(entry.alias.name);
        this.#rememberAlias(entry.alias);
        return;
      case 'no-alias':
        this.#forgetAlias(entry.name);
        return;
      case 'grant':
        this.#grants.set(entry.grant.id, entry.grant);
        return;
      case 'no-grant':
        this.#grants.delete(entry.id);
        return;
      case 'usage':
        this.#usages.set(entry.usage.keyId, entry.usage);
    }
  }

  #rememberAlias(alias: AliasRecord): void {
    this.#aliases.set(alias.name, alias);
    const names = this.#aliasNames.get(alias.keyId) ?? new Set();
    this.#aliasNames.set(alias.keyId, names.add(alias.name));
  }

  #forgetAlias(name: string): void {
    const alias = this.#aliases.get(name);
    if (alias === undefined) return;
    this.#aliases.delete(name);
    this.#aliasNames.get(alias.keyId)?.delete(name);
  }

  #noteDeadline(key: KeyRecord): void {
    const times = [
      // Whether the replicas of a primary key still exist can change at any time.
      key.deletion?.isWaiting === true ? 0 : key.deletion?.atMs,
      key.rotating?.endMs,
      ...key.materials.map(({ bytes, validToMs }) => (bytes === null ? null : validToMs)),
    ];
    for (const ms of times) if (ms != null && ms < this.#nextDeadlineMs) this.#nextDeadlineMs = ms;
  }
}

/** Records by name. The names are sorted when a list is requested, not at every change. */
class SortedRecords<T> {
  readonly #records = new Map<string, T>();
  #names: readonly string[] | null = [];

  get(name: string): T | undefined {
    return this.#records.get(name);
  }

  set(name: string, record: T): void {
    if (!this.#records.has(name)) this.#names = null;
    this.#records.set(name, record);
  }

  delete(name: string): void {
    if (this.#records.delete(name)) this.#names = null;
  }

  values(): Iterable<T> {
    return this.#records.values();
  }

  sorted(): readonly T[] {
    this.#names ??= [...this.#records.keys()].sort();
    return this.#names.flatMap((name) => this.#records.get(name) ?? []);
  }
}

/**
 * Deletes the bytes of a material and keeps its id, so that only the same material can be imported again. Material that
 * was never current is removed completely.
 */
export function withoutBytes(materials: readonly Material[], id: string): readonly Material[] {
  return materials
    .filter((material) => material.id !== id || material.state !== 'PENDING_ROTATION')
    .map((material) =>
      material.id === id ? { ...material, bytes: null, expirationModel: null, validToMs: null } : material,
    );
}
