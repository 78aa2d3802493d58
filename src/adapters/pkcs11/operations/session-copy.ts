/**
 * Lets a private key that is disabled prove itself. C_CopyObject creates a session object with the same material
 * and one use, if the device's policy allows that (pkcs11-base §5.7). The stored key does not change, and the device
 * deletes the copy with its session if keyferry is killed.
 */
import { boolAttribute, CKA_OF } from '../module/attribute-codec.ts';
import { isUnable } from '../module/ckr-errors.ts';
import { CKA, CKR } from '../module/constants.ts';
import { CryptokiError } from '../module/cryptoki.ts';
import { answerOrRefusal, discard } from '../module/optional-calls.ts';
import type { KeyFacts } from '../objects/key-facts.ts';
import type { Token } from '../token.ts';

/** The tokens whose module does not have the function. */
const WITHOUT_COPIES = new WeakSet<Token>();

/**
 * Calls `work` with a copy that has this use, and then destroys the copy. Returns null if the key has the use already,
 * or if the key or its device allows no such copy. Throws CryptokiError.
 */
export async function withSessionCopy<Result>(
  token: Token,
  key: KeyFacts,
  use: 'sign' | 'derive',
  work: (copy: KeyFacts) => Promise<Result | null>,
): Promise<Result | null> {
  const { attributes, restrictions } = key;
  if (!token.isProbing || WITHOUT_COPIES.has(token) || attributes[use] === true) return null;
  // The uses of a copy might not count against a usage limit.
  if (attributes.copyable === false || attributes.destroyable === false || restrictions?.['usage-limit'] !== undefined)
    return null;

  const template = [boolAttribute(CKA.TOKEN, false), boolAttribute(CKA_OF[use], true)];
  const handle = await answerOrRefusal(() =>
    token.pool.use((session) => token.module.C_CopyObject(session, key.handle, template)),
  );
  if (handle instanceof CryptokiError) {
    if (handle.value === CKR.FUNCTION_NOT_SUPPORTED) WITHOUT_COPIES.add(token);
    return null;
  }
  // If a module returns the handle of the stored key, that key must not be destroyed.
  if (handle === key.handle) return null;
  try {
    return await work({ ...key, handle, attributes: { token: false, [use]: true } });
  } catch (error) {
    if (isUnable(error)) return null;
    throw error;
  } finally {
    await discard(token, handle);
  }
}
