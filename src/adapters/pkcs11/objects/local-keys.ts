/**
 * Checks that an unwrapping key was generated on its device (CKA_LOCAL). Whoever imports an unwrapping key has a copy
 * of it, and can open every key that is wrapped for it. Some modules, such as NSS, never set CKA_LOCAL. keyferry finds
 * this out with a temporary key pair. On such a device, it accepts a pair only if the run itself has just generated it.
 */

import type { Violation } from '../../../device/adapter.ts';
import { parametersOf } from '../../../primitives/keys/curve.ts';
import type { NamedCurve } from '../../../primitives/keys/key-record.ts';
import { boolAttribute, boolAttributes, boolOf } from '../module/attribute-codec.ts';
import { CKA, CKM } from '../module/constants.ts';
import type { Handle } from '../module/cryptoki.ts';
import { attempt, discard } from '../module/optional-calls.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';

const MARKING = new Answers<boolean>();

/**
 * False only if a test has shown that the device does not set CKA_LOCAL on pairs that it generates. `temporaryKey` is
 * the private key of a temporary pair that the caller has just generated. It saves the test a pair of its own.
 */
export function marksLocalKeys(token: Token, temporaryKey?: Handle): Promise<boolean> {
  return MARKING.get(token, 'local', async () =>
    temporaryKey === undefined ? await probe(token) : (await localOf(token, temporaryKey)) === true,
  );
}

async function probe(token: Token): Promise<boolean> {
  if (!token.isProbing || !token.mechanisms.has(CKM.EC_KEY_PAIR_GEN)) return true;
  const pair = await attempt(() => makeSessionPair(token));
  if (pair === null) return true;
  try {
    return (await localOf(token, pair.privateKey)) === true;
  } finally {
    await discard(token, pair.publicKey);
    await discard(token, pair.privateKey);
  }
}

async function localOf(token: Token, privateKey: Handle): Promise<boolean | undefined> {
  const [reading] = await token.read(privateKey, [CKA.LOCAL]);
  return boolOf(reading?.value ?? null);
}

/**
 * Generates a temporary pair whose private key may be wrapped. The caller destroys both halves. Throws CryptokiError.
 */
export async function makeSessionPair(
  token: Token,
  curve: NamedCurve = 'P-256',
  type: number = CKM.EC_KEY_PAIR_GEN,
): Promise<{ readonly publicKey: Handle; readonly privateKey: Handle }> {
  return await token.pool.use((session) =>
    token.module.C_GenerateKeyPair(
      session,
      { type },
      [boolAttribute(CKA.TOKEN, false), { type: CKA.EC_PARAMS, value: parametersOf(curve) }],
      boolAttributes({ TOKEN: false, PRIVATE: true, SENSITIVE: true, EXTRACTABLE: true }),
    ),
  );
}

/**
 * Reads CKA_LOCAL of the private key of a pair that the device has just generated.
 * marked: the device says that the pair was generated on it.
 * unmarked: the device never says this, for any pair.
 * Returns a violation if the device says it for other pairs, but not for this one.
 */
export async function originOf(token: Token, privateKey: Handle): Promise<'marked' | 'unmarked' | Violation> {
  const isLocal = await localOf(token, privateKey);
  if (isLocal === true) return 'marked';
  if (!(await marksLocalKeys(token))) return 'unmarked';
  const why = isLocal === undefined ? 'does not report whether' : 'denies that';
  return {
    code: 'wrapping-key-not-local',
    message: `${token.name} ${why} the unwrapping key was generated there (CKA_LOCAL).`,
  };
}
