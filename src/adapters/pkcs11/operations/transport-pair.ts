/** The session key pair under which this process encrypts keys for a token, such as the temporary key of a probe. */
import { createPublicKey, type KeyObject } from 'node:crypto';
import { boolAttribute, boolAttributes, ulongAttribute } from '../module/attribute-codec.ts';
import { CKA } from '../module/constants.ts';
import type { Handle } from '../module/cryptoki.ts';
import { spkiAt } from '../objects/public-half.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';

export const TRANSPORT_BITS = 2048;

interface SessionPair {
  readonly publicKey: KeyObject;
  readonly privateKey: Handle;
}

/** For each login, one key pair that serves all imports. It exists in the token's memory until its session ends. */
const PAIRS = new Answers<SessionPair>();

async function makePair(token: Token): Promise<SessionPair> {
  const type = token.profile.rsaKeyPairGen.find((number) => token.mechanisms.has(number));
  if (type === undefined) throw token.fail('capability-missing', 'it cannot generate RSA keys.');
  const { publicKey, privateKey } = await token.pool.use((session) =>
    token.module.C_GenerateKeyPair(
      session,
      { type },
      [
        boolAttribute(CKA.TOKEN, false),
        boolAttribute(CKA.WRAP, true),
        ulongAttribute(CKA.MODULUS_BITS, TRANSPORT_BITS),
        { type: CKA.PUBLIC_EXPONENT, value: new Uint8Array([1, 0, 1]) },
      ],
      boolAttributes({
        TOKEN: false,
        PRIVATE: true,
        SENSITIVE: true,
        EXTRACTABLE: false,
        DECRYPT: false,
        SIGN: false,
        UNWRAP: true,
      }),
    ),
  );
  const spki = Buffer.from(await spkiAt(token, publicKey, 'public'));
  return { publicKey: createPublicKey({ key: spki, format: 'der', type: 'spki' }), privateKey };
}

/**
 * Returns the session key pair under which this process encrypts keys for the token, and creates it if there is none
 * yet. An import calls this before it changes the device. Rejects with CryptokiError or `capability-missing`.
 */
export function transportPair(token: Token): Promise<SessionPair> {
  return PAIRS.get(token.login, 'pair', () => makePair(token));
}

/** Called if the device has lost the pair. The next call of `transportPair` creates a new pair. */
export const forgetTransportPair = (token: Token): void => PAIRS.forget(token.login, 'pair');
