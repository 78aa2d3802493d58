/**
 * Finds keys by their modulus or point. Yubico's module finds nothing by these attributes and reports no error. So
 * after a search without a result, keyferry looks for a key that is certainly there. If the module does not find that
 * key either, keyferry reads the keys of the token itself.
 */
import { addTo } from '../../collections/lists-by-key.ts';
import { hexOf } from './attribute-codec.ts';
import { CKA } from './constants.ts';
import type { Attribute, Handle } from './cryptoki.ts';
import type { KeyFacts } from './key-facts.ts';
import type { ObjectIndex } from './object-index.ts';
import { inBatches, type Token } from './token.ts';

type HalfClass = 'public' | 'private';
type NumberType = typeof CKA.MODULUS | typeof CKA.EC_POINT;

export interface KeyNumber extends Attribute {
  readonly type: NumberType;
}

const numberIn = ({ numbers }: KeyFacts, type: NumberType): Uint8Array | null =>
  (type === CKA.MODULUS ? numbers?.modulus : numbers?.point) ?? null;

/** Throws CryptokiError. */
export async function findByNumber(token: Token, keyClass: HalfClass, number: KeyNumber): Promise<readonly Handle[]> {
  const handles = await token.find(keyClass, [number]);
  if (handles.length > 0 || (await canSearch(token, keyClass, number.type))) return handles;
  return (await numbersOn(token, keyClass, number.type)).get(hexOf(number.value)) ?? [];
}

const ABILITIES = new WeakMap<Token, Map<string, boolean>>();

async function canSearch(token: Token, keyClass: HalfClass, type: NumberType): Promise<boolean> {
  const abilities = ABILITIES.get(token) ?? new Map<string, boolean>();
  ABILITIES.set(token, abilities);
  const known = abilities.get(`${keyClass}/${type}`);
  if (known !== undefined) return known;
  for (const handle of await handlesOf(token, keyClass, type)) {
    const facts = await token.factsIfThere(handle, keyClass);
    const value = facts === undefined ? null : numberIn(facts, type);
    if (value === null || value.length === 0) continue;
    const isFound = (await token.find(keyClass, [{ type, value }])).includes(handle);
    abilities.set(`${keyClass}/${type}`, isFound);
    return isFound;
  }
  // No key shows such a number, so there is nothing to find.
  return true;
}

/** Returns the keys that can have such a number. */
async function handlesOf(token: Token, keyClass: HalfClass, type: NumberType): Promise<readonly Handle[]> {
  await token.ensureIndexed();
  return token.index.derived(handlesByKind).get(`${keyClass}/${type === CKA.MODULUS ? 'rsa' : 'ec'}`) ?? [];
}

function handlesByKind(index: ObjectIndex): ReadonlyMap<string, readonly Handle[]> {
  const handles = new Map<string, Handle[]>();
  for (const [name, handle] of index.entries()) addTo(handles, name.split('/', 2).join('/'), handle);
  return handles;
}

interface NumberList {
  readonly version: number;
  readonly handles: ReadonlyMap<string, readonly Handle[]>;
}

const LISTS = new WeakMap<Token, Map<string, NumberList>>();

/** Returns the keys by their numbers in hex. The list is kept until the index changes. */
async function numbersOn(token: Token, keyClass: HalfClass, type: NumberType): Promise<NumberList['handles']> {
  const lists = LISTS.get(token) ?? new Map<string, NumberList>();
  LISTS.set(token, lists);
  const known = lists.get(`${keyClass}/${type}`);
  if (known?.version === token.index.version) return known.handles;
  const found = new Map<string, Handle[]>();
  const { version } = token.index;
  await inBatches(await handlesOf(token, keyClass, type), async (handle) => {
    const facts = await token.factsIfThere(handle, keyClass);
    const number = facts === undefined ? '' : hexOf(numberIn(facts, type));
    if (number !== '') addTo(found, number, handle);
  });
  lists.set(`${keyClass}/${type}`, { version, handles: found });
  return found;
}
