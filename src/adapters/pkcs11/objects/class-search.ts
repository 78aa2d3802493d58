/**
 * Searches a token for the objects of a class that it may not have, such as certificates or data objects. A class is
 * empty only if the device finds nothing, or says that it does not know the class. Any other failure is no answer.
 */
import type { ObjectClass } from '../../../keys/key-record.ts';
import { boolAttribute, CKO_OF, ulongAttribute } from '../module/attribute-codec.ts';
import { isFailedRead, isTemplateRefusal, isUnexplained, mayPass } from '../module/ckr-errors.ts';
import { confirmed } from '../module/confirmed-failure.ts';
import { CKA, CKR, ckrName } from '../module/constants.ts';
import { type Attribute, CryptokiError, type Handle } from '../module/cryptoki.ts';
import type { Token } from '../token.ts';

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
  const search = (attributes: readonly Attribute[]): Promise<Handle[]> =>
    token.pool.use((session) =>
      token.module.findObjects(session, [ulongAttribute(CKA.CLASS, objectClass), ...attributes]),
    );
  try {
    return await search(more);
  } catch (error) {
    if (!isTemplateRefusal(error)) throw error;
    // The refusal may concern another attribute. Only the class is left in this template, so the answer is about it.
    const all = await search([]).catch((second: unknown) => {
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
    return await confirmed(token, 'attributes', () =>
      searched === 'other'
        ? token.pool.use((session) => token.module.findObjects(session, template))
        : searchClass(token, CKO_OF[searched], template),
    );
  } catch (error) {
    throw error instanceof CryptokiError && isLasting(error) ? new FailedSearch(searched, error) : error;
  }
}

/** Like `findObjectsOf` for a whole class, but a shared reading searches only once. */
export const listObjectsOf = (token: Token, searched: SearchedClass): Promise<readonly Handle[]> =>
  token.list(searched === 'public-key' ? 'public' : searched, () => findObjectsOf(token, searched));

/** `confirmed` has seen the device answer other calls before it passes on an error without a reason. */
const isLasting = (error: unknown): boolean =>
  isUnexplained(error) || isTemplateRefusal(error) || (isFailedRead(error) && !mayPass(error));
