/** A public key belongs to a pair by its material. Its id only says which private keys are compared first. */
import { hexOf } from '../module/attribute-codec.ts';
import type { Handle } from '../module/cryptoki.ts';
import type { Token } from '../token.ts';
import type { KeyFacts } from './key-facts.ts';
import { nameOf, type ObjectName } from './object-index.ts';
import { findSpki } from './public-half.ts';

type PublicObject = ObjectName & { readonly handle: Handle };

/** All these keys have one id. Returns the public keys that match none of the private keys. Throws CryptokiError. */
export async function withOtherMaterial(
  token: Token,
  publicKeys: readonly PublicObject[],
  privateKeys: readonly Handle[],
): Promise<readonly PublicObject[]> {
  const [[first], [owner]] = [publicKeys, privateKeys];
  if (first === undefined || owner === undefined) return publicKeys;
  if (publicKeys.length === 1 && (await isPlainPair(token, first, owner))) return [];

  const materials = new Set<string>();
  for (const handle of privateKeys) materials.add(await materialOf(token, await factsOf(token, handle, 'private')));
  const others: PublicObject[] = [];
  for (const key of publicKeys) {
    // Retired EC keys with one id can no longer sign to show their points. Their names, or their number, decide then.
    const hasNamesake = token.index.handles(nameOf({ ...key, class: 'private' })).length > 0;
    if (materials.has(key.type) && (hasNamesake || publicKeys.length <= privateKeys.length)) continue;
    if (!materials.has(await materialOf(token, await factsOf(token, key.handle, 'public')))) others.push(key);
  }
  return others;
}

/** Saves the calls for ordinary pairs. Halves with one name are compared only if a shared reading has them anyway. */
async function isPlainPair(token: Token, key: PublicObject, owner: Handle): Promise<boolean> {
  const isNamesake = token.index.handles(nameOf({ ...key, class: 'private' })).includes(owner);
  if (isNamesake && token.cache.shared === undefined) return true;

  const [half, own] = [await factsOf(token, key.handle, 'public'), await factsOf(token, owner, 'private')];
  const agrees = (name: 'modulus' | 'point'): boolean =>
    !own.numbers?.[name]?.length || hexOf(own.numbers[name]) === hexOf(half.numbers?.[name] ?? null);
  return half.type === own.type && half.curve === own.curve && agrees('modulus') && agrees('point');
}

const factsOf = async (token: Token, handle: Handle, keyClass: 'public' | 'private'): Promise<KeyFacts> =>
  token.cache.shared?.facts(handle) ?? (await token.recentFacts(handle, keyClass));

/** Keys that show no public key can be told apart only by their type. */
async function materialOf(token: Token, key: KeyFacts): Promise<string> {
  const shown = await findSpki(token, key);
  return 'spki' in shown ? hexOf(shown.spki) : key.type;
}
