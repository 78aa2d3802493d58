/**
 * Searches a token for the objects of a class that it may not have, such as certificates or data objects. A class is
 * empty only if the device finds nothing, or says that it does not know the class. Any other failure is no answer.
 */
import type { ObjectClass } from '../../../primitives/keys/key-record.ts';
import { boolAttribute, CKO_OF, ulongAttribute } from '../module/attribute-codec.ts';
import { isRefusal, isTemplateRefusal, mayPass } from '../module/ckr-errors.ts';
import { isAnswering } from '../module/confirmed-failure.ts';
import { CKA, CKR, ckrName } from '../module/constants.ts';
import { type Attribute, CryptokiError, type Handle } from '../module/cryptoki.ts';
import { attempt } from '../module/optional-calls.ts';
import type { Token } from '../token.ts';
import { searchDirectly, searchObjects } from './search.ts';

/** other: the objects of all classes that keyferry does not know. */
export type SearchedClass = ObjectClass | 'other';

export const CLASS_WORDS: Readonly<Record<SearchedClass, string>> = {
  certificate: 'certificates',
  'public-key': 'public keys',
  data: 'data objects',
  other: 'objects of other classes',
};

/** The device keeps failing to list a class, although it answers other calls. */
export class FailedSearch extends CryptokiError {
  readonly searched: SearchedClass;

  constructor(searched: SearchedClass, { call, value }: CryptokiError) {
    super(call, value);
    this.searched = searched;
  }

  /** For example `the data objects (C_FindObjectsInit: CKR_FUNCTION_FAILED)`. */
  get words(): string {
    return `the ${CLASS_WORDS[this.searched]} (${this.call}: ${ckrName(this.value)})`;
  }
}

/** `objectClass` is a CKO_… number. Throws CryptokiError. */
export async function searchClass(token: Token, objectClass: number, more: readonly Attribute[]): Promise<Handle[]> {
  const ofClass = ulongAttribute(CKA.CLASS, objectClass);
  try {
    return await searchObjects(token, [ofClass, ...more]);
  } catch (error) {
    if (!isTemplateRefusal(error)) throw error;
    // The refusal may concern another attribute. Only the class is left in this template, so the answer is about it.
    const all = await searchDirectly(token, [ofClass]).catch((second: unknown) => {
      if (second instanceof CryptokiError && second.value === CKR.ATTRIBUTE_VALUE_INVALID) return [];
      throw second;
    });
    if (all.length > 0) throw error;
    return all;
  }
}

/** Returns the handles of token objects. `other` finds those of all classes. Throws CryptokiError. */
export async function findObjectsOf(
  token: Token,
  searched: SearchedClass,
  more: readonly Attribute[] = [],
): Promise<Handle[]> {
  const template = [boolAttribute(CKA.TOKEN, true), ...more];
  try {
    return await (searched === 'other'
      ? searchObjects(token, template)
      : searchClass(token, CKO_OF[searched], template));
  } catch (error) {
    if (!isRefusal(error)) throw error;
    if (!mayPass(error)) throw new FailedSearch(searched, error);
    if (!(await isAnswering(token, 'searches'))) throw error;
    // The device may have been busy until a moment ago.
    const ofClass = searched === 'other' ? [] : [ulongAttribute(CKA.CLASS, CKO_OF[searched])];
    const handles = await attempt(() => searchDirectly(token, [...ofClass, ...template]));
    if (handles === null) throw new FailedSearch(searched, error);
    return handles;
  }
}

/** Like `findObjectsOf` for a whole class, but a shared reading searches only once. */
export const listObjectsOf = (token: Token, searched: SearchedClass): Promise<readonly Handle[]> =>
  token.list(searched === 'public-key' ? 'public' : searched, () => findObjectsOf(token, searched));
