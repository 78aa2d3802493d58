/** Finds the public objects that `findSpki` gives to none of the private keys with their id. */
import { hexOf } from '../module/attribute-codec.ts';
import type { Handle } from '../module/cryptoki.ts';
import type { Token } from '../token.ts';
import type { KeyFacts } from './key-facts.ts';
import { nameOf, type ObjectName } from './object-index.ts';
import { likelySpki } from './public-half.ts';

type PublicObject = ObjectName & { readonly handle: Handle };

/** All these keys have one id. Returns the public keys that match none of the private keys. Throws CryptokiError. */
export async function withOtherMaterial(
  token: Token,
  publicKeys: readonly PublicObject[],
  privateKeys: readonly Handle[],
): Promise<readonly PublicObject[]> {
  const [[first], [owner]] = [publicKeys, privateKeys];
  if (first === undefined || owner === undefined) return publicKeys;
  // This saves two calls for each ordinary pair. A shared reading has the facts anyway.
  const isOrdinary =
    publicKeys.length === 1 && token.index.handles(nameOf({ ...first, class: 'private' })).includes(owner);
  if (isOrdinary && token.cache.shared === undefined) return [];

  const materials = new Set<string>();
  for (const handle of privateKeys) materials.add(await materialOf(token, await factsOf(token, handle, 'private')));
  const others: PublicObject[] = [];
  for (const key of publicKeys) {
    // A key without a known public key, such as a retired EC key with a shared id, may belong to any of these objects.
    if (materials.has(key.type) && publicKeys.length <= privateKeys.length) continue;
    if (!materials.has(await materialOf(token, await factsOf(token, key.handle, 'public')))) others.push(key);
  }
  return others;
}

const factsOf = async (token: Token, handle: Handle, keyClass: 'public' | 'private'): Promise<KeyFacts> =>
  token.cache.shared?.facts(handle) ?? (await token.recentFacts(handle, keyClass));

/** Keys that show no public key can be told apart only by their type. */
async function materialOf(token: Token, key: KeyFacts): Promise<string> {
  const spki = await likelySpki(token, key);
  return spki === null ? key.type : hexOf(spki);
}
