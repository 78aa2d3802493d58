/**
 * An index of the objects on the token by name. It is filled by reading the whole token, and then updated by keyferry's
 * own calls. A name consists of class, type, id and label, and several objects may share one name. The index uses one
 * map entry per object, because a token may hold a million keys.
 */

import type { KeyClass, KeyType } from '../../../primitives/keys/key-record.ts';
import type { Handle } from '../module/cryptoki.ts';

export interface ObjectName {
  readonly class: KeyClass;
  readonly type: KeyType;
  /** Lower-case hex. */
  readonly id: string;
  readonly label: string;
}

export const nameOf = (object: ObjectName): string => `${object.class}/${object.type}/${object.id}/${object.label}`;

export function parseName(name: string): ObjectName {
  const [keyClass, type, id, label] = name.split('/');
  return { class: keyClass as KeyClass, type: type as KeyType, id: id ?? '', label: label ?? '' };
}

const NONE: readonly Handle[] = [];

export class ObjectIndex {
  /** True once a search of the token has shown other objects than the index had. */
  hasDiffered = false;
  #names = new Map<string, Handle | Handle[]>();
  #builds = new Set<IndexBuild>();
  /** Id → public keys. null until all public keys of the token were read. */
  #publicKeys: Map<string, Handle | Handle[]> | null = null;
  #count = 0;
  #isLoaded = false;
  #version = 0;
  readonly #derived = new Map<unknown, unknown>();
  /** Lists the objects that were added, for `since`. It is null until `since` is called, to save memory. */
  #additions: (readonly [string, Handle])[] | null = null;

  /** Increases with every change. Everything that was computed from an earlier version of the index is outdated. */
  get version(): number {
    return this.#version;
  }

  /**
   * Returns the result of `compute`, and keeps it until the index changes. A plan asks about its keys in many calls,
   * and would otherwise go through the whole index for each of them. Callers must pass the same function each time.
   */
  derived<Value>(compute: (index: ObjectIndex) => Value): Value {
    if (!this.#derived.has(compute)) this.#derived.set(compute, compute(this));
    return this.#derived.get(compute) as Value;
  }

  #noteChange(): void {
    this.#version += 1;
    if (this.#derived.size > 0) this.#derived.clear();
  }

  get isLoaded(): boolean {
    return this.#isLoaded;
  }

  /** The number of objects, which can be higher than the number of names. */
  get count(): number {
    return this.#count;
  }

  handles(name: string): readonly Handle[] {
    return handlesAt(this.#names, name);
  }

  /** Returns the public keys with this id (hex), which is how the public key of a private key is found. */
  publicKeys(id: string): readonly Handle[] {
    return this.#publicKeys === null ? NONE : handlesAt(this.#publicKeys, id);
  }

  add(object: ObjectName, handle: Handle): void {
    const name = nameOf(object);
    if (insert(this.#names, name, handle)) this.#count += 1;
    if (object.class === 'public' && this.#publicKeys !== null) insert(this.#publicKeys, object.id, handle);
    this.#noteChange();
    this.#additions?.push([name, handle]);
    for (const build of this.#builds) build.added.push([name, handle]);
  }

  remove(object: ObjectName, handle: Handle): void {
    const name = nameOf(object);
    if (withdraw(this.#names, name, handle)) this.#count -= 1;
    if (object.class === 'public' && this.#publicKeys !== null) withdraw(this.#publicKeys, object.id, handle);
    this.#noteChange();
    for (const build of this.#builds) build.removed.push([name, handle]);
  }

  *entries(): Iterable<readonly [string, Handle]> {
    yield* entriesOf(this.#names);
  }

  /**
   * Returns the entries that were added after `mark` and still exist, and the mark for the next call. Returns all
   * entries if there is no mark, or if the whole token was read again after it.
   */
  since(mark: IndexMark | null): {
    readonly entries: readonly (readonly [string, Handle])[];
    readonly mark: IndexMark;
  } {
    this.#additions ??= [];
    const additions = this.#additions;
    const entries =
      mark?.additions === additions
        ? additions.slice(mark.length).filter(([name, handle]) => this.handles(name).includes(handle))
        : [...this.entries()];
    return { entries, mark: { additions, length: additions.length } };
  }

  /** Starts to build a new index. `finish` adds the changes that keyferry's own calls have made in the meantime. */
  begin(): IndexBuild {
    const build: IndexBuild = { names: new Map(), added: [], removed: [], count: 0 };
    this.#builds.add(build);
    return build;
  }

  finish(build: IndexBuild): void {
    if (!this.#builds.delete(build)) return;
    for (const [name, handle] of build.added) if (insert(build.names, name, handle)) build.count += 1;
    for (const [name, handle] of build.removed) if (withdraw(build.names, name, handle)) build.count -= 1;
    if (this.#isLoaded && build.count !== this.#count) this.hasDiffered = true;
    this.#names = build.names;
    this.#additions = null;
    this.#noteChange();
    this.#count = build.count;
    this.#isLoaded = true;
  }

  /**
   * Called when all handles have become invalid. The names stay until the token was read again, because the objects
   * still exist.
   */
  expire(): void {
    this.#builds.clear();
    this.#isLoaded = false;
    this.#noteChange();
  }

  /** Unlike `expire`, this also forgets the names. */
  clear(): void {
    this.expire();
    this.#names = new Map();
    this.#publicKeys = null;
    this.#additions = null;
    this.#count = 0;
    this.hasDiffered = false;
  }

  /**
   * Called when the build has all public keys. The private keys are read next, and need them before the build is
   * finished.
   */
  publishPublicKeys(build: IndexBuild): void {
    const publicKeys = new Map<string, Handle | Handle[]>();
    const forPublicKeys = (entries: Iterable<readonly [string, Handle]>, change: typeof insert): void => {
      for (const [name, handle] of entries)
        if (name.startsWith('public/')) change(publicKeys, parseName(name).id, handle);
    };
    forPublicKeys(entriesOf(build.names), insert);
    forPublicKeys(build.removed, withdraw);
    forPublicKeys(build.added, insert);
    this.#publicKeys = publicKeys;
  }

  abandon(build: IndexBuild): void {
    this.#builds.delete(build);
  }
}

/** Remembers which entries `since` has returned already. */
export interface IndexMark {
  readonly additions: object;
  readonly length: number;
}

export interface IndexBuild {
  readonly names: Map<string, Handle | Handle[]>;
  readonly added: (readonly [string, Handle])[];
  readonly removed: (readonly [string, Handle])[];
  count: number;
}

export function put(build: IndexBuild, object: ObjectName, handle: Handle): void {
  if (insert(build.names, nameOf(object), handle)) build.count += 1;
}

function handlesAt(names: ReadonlyMap<string, Handle | Handle[]>, name: string): readonly Handle[] {
  const entry = names.get(name);
  return entry === undefined ? NONE : typeof entry === 'bigint' ? [entry] : entry;
}

function* entriesOf(names: ReadonlyMap<string, Handle | Handle[]>): Iterable<readonly [string, Handle]> {
  for (const [name, entry] of names) {
    if (typeof entry === 'bigint') yield [name, entry];
    else for (const handle of entry) yield [name, handle];
  }
}

function insert(names: Map<string, Handle | Handle[]>, name: string, handle: Handle): boolean {
  const entry = names.get(name);
  if (entry === undefined) names.set(name, handle);
  else if (typeof entry === 'bigint') {
    if (entry === handle) return false;
    names.set(name, [entry, handle]);
  } else {
    if (entry.includes(handle)) return false;
    entry.push(handle);
  }
  return true;
}

function withdraw(names: Map<string, Handle | Handle[]>, name: string, handle: Handle): boolean {
  const entry = names.get(name);
  if (entry === handle) return names.delete(name);
  if (!Array.isArray(entry) || !entry.includes(handle)) return false;
  const rest = entry.filter((other) => other !== handle);
  const [only] = rest;
  if (rest.length === 1 && only !== undefined) names.set(name, only);
  else names.set(name, rest);
  return true;
}

/** For `derived`: the labels of all objects, in hex. */
export const labelsIn = (index: ObjectIndex): ReadonlySet<string> =>
  new Set(Array.from(index.entries(), ([name]) => parseName(name).label));
