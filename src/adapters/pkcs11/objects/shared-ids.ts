/** Finds the private keys that have one id. PKCS#11 does not require ids to be unique, and some programs reuse one. */

import { inParallel } from '../../../device/in-parallel.ts';
import { addTo } from '../../../primitives/lists-by-key.ts';
import type { Handle } from '../module/cryptoki.ts';
import type { Token } from '../token.ts';
import type { KeyFacts } from './key-facts.ts';
import { type ObjectIndex, parseName } from './object-index.ts';

/** The private keys of a token by their id. It follows the additions to the index, so that a run never rebuilds it. */
class PrivateKeys {
  #mark: Parameters<ObjectIndex['since']>[0] = null;
  #byId = new Map<string, (readonly [string, Handle])[]>();

  /** The result may have keys that were deleted since. */
  withId(index: ObjectIndex, id: string): readonly (readonly [string, Handle])[] {
    const { entries, mark } = index.since(this.#mark);
    if (mark.additions !== this.#mark?.additions) this.#byId = new Map();
    this.#mark = mark;
    for (const entry of entries) if (entry[0].startsWith('private/')) addTo(this.#byId, parseName(entry[0]).id, entry);
    return this.#byId.get(id) ?? [];
  }
}

const PRIVATE_KEYS = new WeakMap<ObjectIndex, PrivateKeys>();

export async function entriesWithId(token: Token, id: string): Promise<ReturnType<PrivateKeys['withId']>> {
  if (id === '') return [];
  await token.ensureIndexed();
  const keys = PRIVATE_KEYS.get(token.index) ?? new PrivateKeys();
  PRIVATE_KEYS.set(token.index, keys);
  return keys.withId(token.index, id);
}

/** True if another private key of the same type has the id of this one. Throws CryptokiError. */
export async function sharesItsId(token: Token, { type, id, handle }: KeyFacts): Promise<boolean> {
  const { index } = token;
  if (index.isLoaded) {
    const isOther = ([name, other]: readonly [string, Handle]): boolean =>
      other !== handle && parseName(name).type === type && index.handles(name).includes(other);
    return (await entriesWithId(token, id)).some(isOther);
  }

  // The first listing of the token asks this while it builds the index, so it cannot wait for that.
  const search = index.derived(newSearch);
  search.ids ??= readSharedIds(token).catch((error: unknown) => {
    search.ids = undefined;
    throw error;
  });
  return (await search.ids).has(`${type}/${id}`);
}

const newSearch = (): { ids?: Promise<ReadonlySet<string>> | undefined } => ({});

async function readSharedIds(token: Token): Promise<ReadonlySet<string>> {
  const [seen, shared] = [new Set<string>(), new Set<string>()];
  await inParallel(await token.find('private', []), token.parallel, async (handle) => {
    const key = token.cache.recentFacts(handle) ?? (await token.factsIfThere(handle, 'private'));
    if (key === undefined) return;
    const name = `${key.type}/${key.id}`;
    if (seen.has(name)) shared.add(name);
    seen.add(name);
  });
  return shared;
}
