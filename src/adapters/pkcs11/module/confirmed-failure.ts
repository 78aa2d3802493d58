/**
 * Finds out whether a failure without a reason comes from one object or its data, or from a busy device. Modules answer
 * both with the same errors, and only the first says something about the object.
 */

import { Answers } from '../token-cache.ts';
import type { TokenCalls } from '../token-calls.ts';
import { boolAttribute, ulongAttribute } from './attribute-codec.ts';
import { asKeyferryError, isUnexplained, mayPass } from './ckr-errors.ts';
import { CKA, CKM, CKO } from './constants.ts';
import { CryptokiError } from './cryptoki.ts';
import { attempt } from './optional-calls.ts';
import { withRetry } from './retried-reads.ts';
import { isSoftHsm } from './softhsm-searches.ts';

/** The work reads attributes, or it uses keys. A device may throttle only one of the two. */
type Work = 'attributes' | 'keys';

/**
 * Rejects with the module's unexplained error only if `work` fails both before and after the device has done the same
 * kind of work with another object. Otherwise such an error becomes `device-busy`. `work` may create session objects
 * only.
 */
export async function confirmed<T>(token: TokenCalls, kind: Work, work: () => Promise<T>): Promise<T> {
  try {
    return await withRetry(work);
  } catch (error) {
    if (!isUnexplained(error)) throw error;
    if (await isAnswering(token, kind)) return await withRetry(work);
    const operation = kind === 'keys' ? 'use any key' : 'read any object';
    throw asKeyferryError(error, { device: token.name, operation, effect: 'reading' });
  }
}

/** Calls that fail at the same time share one test, so that the tests do not add to the load. */
const TESTS = new Answers<boolean>(() => false);

/** True if the device does this kind of work at the moment. */
export function isAnswering(token: TokenCalls, kind: Work | 'searches'): Promise<boolean> {
  if (kind === 'searches') return TESTS.get(token, kind, () => canSearch(token));
  const start = kind === 'keys' && token.isProbing ? canEncrypt : canReadAny;
  return TESTS.get(token, kind, () => start(token));
}

async function canSearch({ pool, module }: TokenCalls): Promise<boolean> {
  const template = [ulongAttribute(CKA.CLASS, CKO.SECRET_KEY)];
  return (await attempt(() => pool.use((session) => module.findObjects(session, template, 1)))) !== null;
}

/** Several, because some of them may be unreadable themselves. */
const CONTROL_OBJECTS = 4;

/** A client library may answer C_GetTokenInfo by itself, so only the attributes of an object count. */
async function canReadAny(token: TokenCalls): Promise<boolean> {
  // SoftHSM can lose a key that is read while another process creates it. Until then, its CKA_TOKEN is false.
  const template = isSoftHsm(token.info) ? [boolAttribute(CKA.TOKEN, true)] : [];
  const handles = await token.pool.use((session) => token.module.findObjects(session, template, CONTROL_OBJECTS));
  for (const handle of handles) {
    try {
      await token.read(handle, [CKA.CLASS]);
      return true;
    } catch (error) {
      if (!(error instanceof CryptokiError)) throw error;
    }
  }
  return false;
}

const CONTROL_KEY = [
  boolAttribute(CKA.TOKEN, false),
  boolAttribute(CKA.PRIVATE, true),
  boolAttribute(CKA.SENSITIVE, true),
  boolAttribute(CKA.ENCRYPT, true),
  ulongAttribute(CKA.VALUE_LEN, 32),
];

/** A refusal with a reason is an answer too. */
async function canEncrypt(token: TokenCalls): Promise<boolean> {
  const { module, pool } = token;
  try {
    const key = await withRetry(() =>
      pool.use((session) => module.C_GenerateKey(session, { type: CKM.AES_KEY_GEN }, CONTROL_KEY)),
    );
    try {
      await pool.use((session) => module.encrypt(session, { type: CKM.AES_ECB }, key, new Uint8Array(16)));
    } finally {
      await attempt(() => token.destroy(key));
    }
    return true;
  } catch (error) {
    if (!(error instanceof CryptokiError)) throw error;
    return !mayPass(error);
  }
}
