/**
 * Finds keys by their modulus or point. Yubico's module finds nothing by these attributes and reports no error. So
 * after a search without a result, keyferry looks for a key that is certainly there. If the module does not find that
 * key either, or if it refuses the search, keyferry reads the keys of the token itself.
 */
import { inParallel } from '../../../device/in-parallel.ts';
import { addTo } from '../../../primitives/lists-by-key.ts';
import { boolAttribute, CKO_OF, hexOf, ulongAttribute } from '../module/attribute-codec.ts';
import { CKA } from '../module/constants.ts';
import type { Attribute, Handle } from '../module/cryptoki.ts';
import { firstAnswer } from '../module/optional-calls.ts';
import { Turns } from '../module/turns.ts';
import type { Token } from '../token.ts';
import { scopedState } from '../token-cache.ts';
import type { KeyFacts } from './key-facts.ts';
import type { IndexMark, ObjectIndex } from './object-index.ts';
import { searchDirectly } from './search.ts';

type HalfClass = 'public' | 'private';
type NumberType = typeof CKA.MODULUS | typeof CKA.EC_POINT;

export interface KeyNumber extends Attribute {
  readonly type: NumberType;
}

const numberIn = ({ numbers }: KeyFacts, type: NumberType): Uint8Array | null =>
  (type === CKA.MODULUS ? numbers?.modulus : numbers?.point) ?? null;

/** Throws CryptokiError. */
export async function findByNumber(token: Token, keyClass: HalfClass, number: KeyNumber): Promise<readonly Handle[]> {
  const byList = (): Promise<readonly Handle[]> => listedWith(token, keyClass, number);
  const bySearch = async (): Promise<readonly Handle[]> => {
    const ofClass = [ulongAttribute(CKA.CLASS, CKO_OF[keyClass]), boolAttribute(CKA.TOKEN, true)];
    const handles = await searchDirectly(token, [...ofClass, number]);
    return handles.length > 0 || (await canSearch(token, keyClass, number.type)) ? handles : await byList();
  };
  return await firstAnswer(token.login, `search ${keyClass} by ${number.type}`, [bySearch, byList]);
}

const abilitiesOf = scopedState(() => new Map<string, boolean>());

async function canSearch(token: Token, keyClass: HalfClass, type: NumberType): Promise<boolean> {
  const abilities = abilitiesOf(token);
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
  return token.index.derived(handlesByKind).get(kindOf(keyClass, type)) ?? [];
}

/** The beginning of the names of such keys in the index. */
const kindOf = (keyClass: HalfClass, type: NumberType): string => `${keyClass}/${type === CKA.MODULUS ? 'rsa' : 'ec'}`;

function handlesByKind(index: ObjectIndex): ReadonlyMap<string, readonly Handle[]> {
  const handles = new Map<string, Handle[]>();
  for (const [name, handle] of index.entries()) addTo(handles, name.split('/', 2).join('/'), handle);
  return handles;
}

interface NumberList {
  readonly mark: IndexMark;
  /** Maps numbers in hex to entries of the index. Entries stay after their objects were deleted. */
  readonly entries: Map<string, (readonly [string, Handle])[]>;
}

const turnsOf = scopedState(() => new Turns<symbol>());
const LISTS = new WeakMap<Token, Map<string, NumberList>>();

/** Finds keys in a list of all numbers. Calls take turns, because each would otherwise read all keys for that list. */
export const listedWith = (token: Token, keyClass: HalfClass, number: KeyNumber): Promise<readonly Handle[]> =>
  token.ensureIndexed().then(() => turnsOf(token).take(Symbol('alone'), () => lookUp(token, keyClass, number)));

/** After the first call, only the keys that were added since are read. */
async function lookUp(token: Token, keyClass: HalfClass, { type, value }: KeyNumber): Promise<readonly Handle[]> {
  const lists = LISTS.get(token) ?? new Map<string, NumberList>();
  LISTS.set(token, lists);
  const kind = kindOf(keyClass, type);
  const known = lists.get(kind);
  const { entries: added, mark } = token.index.since(known?.mark ?? null);
  const entries: NumberList['entries'] = known?.mark.additions === mark.additions ? known.entries : new Map();
  await inParallel(
    added.filter(([name]) => name.startsWith(`${kind}/`)),
    token.parallel,
    async (entry) => {
      const facts = await token.factsIfThere(entry[1], keyClass);
      const number = facts === undefined ? '' : hexOf(numberIn(facts, type));
      if (number !== '') addTo(entries, number, entry);
    },
  );
  lists.set(kind, { mark, entries });
  const existing = (entries.get(hexOf(value)) ?? []).filter(([name, handle]) =>
    token.index.handles(name).includes(handle),
  );
  return [...new Set(existing.map(([, handle]) => handle))];
}
