/**
 * Compares two copies of a key that have no fingerprint method in common. One device encrypts or wraps random data that
 * is not secret, and the other device reverses it. `encrypt` uses 32 bytes in ECB mode. `wrap` uses RFC 3394 with the
 * random data as a session key.
 */
import { createCipheriv } from 'node:crypto';
import type { ChallengeKind } from '../../../device/adapter.ts';
import { PROBE_BLOCKS } from '../../../primitives/keys/fingerprint.ts';
import { boolAttribute } from '../module/attribute-codec.ts';
import { isUnexplained } from '../module/ckr-errors.ts';
import { CKA, CKM, CKR } from '../module/constants.ts';
import { CryptokiError, type Handle } from '../module/cryptoki.ts';
import { answerOrRefusal, attempt, discard } from '../module/optional-calls.ts';
import type { KeyFacts } from '../objects/key-facts.ts';
import { withTrialKey } from '../probes/trial-key.ts';
import type { Token } from '../token.ts';
import { isProbeRefused } from './fingerprints.ts';
import { createSessionKey, unwrapSessionKey } from './session-keys.ts';
import { cryptBlocks } from './single-blocks.ts';

const ECB: Readonly<Record<string, number>> = { aes: CKM.AES_ECB, des3: CKM.DES3_ECB };

/** Returns null if this key cannot encrypt or wrap. */
export async function makeChallenge(
  token: Token,
  facts: KeyFacts,
  kind: ChallengeKind,
  data: Uint8Array,
): Promise<Uint8Array | null> {
  const { module, pool } = token;
  const ecb = ECB[facts.type];
  const keyWrap = token.abilities.wrap.get('aes-kw');
  return await nullIfRefused(async () => {
    if (kind === 'encrypt') {
      if (facts.attributes.encrypt !== true || ecb === undefined || !token.mechanisms.has(ecb)) return null;
      return await cryptBlocks(token, facts, 'encrypt', ecb, data);
    }
    if (facts.attributes.wrap !== true || facts.type !== 'aes' || keyWrap === undefined) return null;
    if (token.abilities.sessionKeyWay === null) return null;
    const sessionKey = await createSessionKey(token, data);
    try {
      return await pool.use((session) => module.C_WrapKey(session, keyWrap.mechanism, facts.handle, sessionKey));
    } finally {
      await discard(token, sessionKey);
    }
  });
}

/** Returns true if the two keys are equal, or null if this key cannot decrypt or unwrap. */
export async function answerChallenge(
  token: Token,
  facts: KeyFacts,
  request: { readonly kind: ChallengeKind; readonly challenge: Uint8Array; readonly data: Uint8Array },
): Promise<boolean | null> {
  const { module, pool } = token;
  const ecb = ECB[facts.type];
  const keyWrap = token.abilities.unwrap.get('aes-kw');
  return await nullIfRefused(async () => {
    if (request.kind === 'encrypt') {
      if (facts.attributes.decrypt !== true || ecb === undefined || !token.mechanisms.has(ecb)) return null;
      const opened = await cryptBlocks(token, facts, 'decrypt', ecb, request.challenge);
      return Buffer.compare(opened, request.data) === 0;
    }
    if (facts.attributes.unwrap !== true || facts.type !== 'aes' || keyWrap === undefined) return null;
    const uses = [boolAttribute(CKA.ENCRYPT, true)];
    const opened = await unlessWrongKey(token, () =>
      unwrapSessionKey(token, keyWrap, facts.handle, request.challenge, uses),
    );
    if (opened === null) return false;
    try {
      const actual = await pool.use((session) => module.encrypt(session, { type: CKM.AES_ECB }, opened, PROBE_BLOCKS));
      const expected = createCipheriv('aes-128-ecb', request.data, null).setAutoPadding(false).update(PROBE_BLOCKS);
      return expected.equals(actual);
    } finally {
      await discard(token, opened);
    }
  });
}

const WRONG_KEY: ReadonlySet<number> = new Set([CKR.WRAPPED_KEY_INVALID, CKR.ENCRYPTED_DATA_INVALID]);

/**
 * Returns null if the integrity check of RFC 3394 has failed, so that a different key has wrapped the data. SoftHSM
 * gives no reason then. Such a failure counts only if it comes again after the device has unwrapped another key.
 */
async function unlessWrongKey(token: Token, unwrapKey: () => Promise<Handle>): Promise<Handle | null> {
  let answer = await answerOrRefusal(unwrapKey);
  if (isUnexplained(answer)) {
    const control = () => withTrialKey(token, { class: 'secret', type: 'aes', bits: 128 }, [], async () => true);
    if ((await attempt(control)) === null) throw answer;
    answer = await answerOrRefusal(unwrapKey);
  }
  if (!(answer instanceof CryptokiError)) return answer;
  if (WRONG_KEY.has(answer.value) || isUnexplained(answer)) return null;
  throw answer;
}

async function nullIfRefused<T>(work: () => Promise<T | null>): Promise<T | null> {
  try {
    return await work();
  } catch (error) {
    if (isProbeRefused(error)) return null;
    throw error;
  }
}
