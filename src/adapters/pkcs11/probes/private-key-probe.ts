/**
 * Tests whether the device wraps private keys with a mechanism, and whether the result is PKCS#8. The standard allows
 * RSA-OAEP only for secret keys. Some devices use it for private keys too, but their list of mechanisms does not say
 * so. So before the first private key, the device wraps a temporary EC key under a public key of this process, which
 * then opens the result. Each token and mechanism is tested once. A plan between two PKCS#11 devices relies on the
 * trial of route-trial.ts instead.
 */
import { createPrivateKey, createPublicKey } from 'node:crypto';
import type { NamedCurve } from '../../../primitives/keys/key-record.ts';
import type { ResolvedWrap } from '../abilities.ts';
import { boolAttribute, ulongAttribute } from '../module/attribute-codec.ts';
import { isUnable } from '../module/ckr-errors.ts';
import { CKA, CKM } from '../module/constants.ts';
import { CryptokiError, type Handle } from '../module/cryptoki.ts';
import { attempt, discard } from '../module/optional-calls.ts';
import { numbersOfCurve } from '../objects/key-algorithms.ts';
import { makeSessionPair } from '../objects/local-keys.ts';
import { spkiAt } from '../objects/public-half.ts';
import { wrapBy } from '../operations/hybrid-wrap.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { importProbeKey } from './session-objects.ts';
import { openProbe } from './wrap-probe.ts';

/**
 * padded: the result is PKCS#8 with zero bytes at the end, up to a multiple of 8 (SoftHSM 2.6.1). Strict DER readers
 * refuse it. unknown: the device does not allow such temporary keys, or it failed for a reason that says nothing about
 * the mechanism.
 */
export type PrivateKeyVerdict = 'wraps' | 'padded' | 'refuses' | 'other-format' | 'unknown';

const VERDICTS = new Answers<PrivateKeyVerdict>();

/** Rejects with a KeyferryError if the device gives an ephemeral key other attributes than requested. */
export function privateKeyVerdict(token: Token, wrap: ResolvedWrap): Promise<PrivateKeyVerdict> {
  return VERDICTS.get(token, wrap.name, () => probe(token, wrap));
}

async function probe(token: Token, wrap: ResolvedWrap): Promise<PrivateKeyVerdict> {
  const { kind, hash } = wrap;
  if (hash === undefined || !token.isProbing || !token.mechanisms.has(CKM.EC_KEY_PAIR_GEN)) return 'unknown';
  const temporaryKeys: Handle[] = [];
  try {
    const pair = await attempt(() => makeSessionPair(token));
    if (pair === null) return 'unknown';
    temporaryKeys.push(pair.publicKey, pair.privateKey);
    const wrapping = await attempt(() => importProbeKey(token));
    if (wrapping === null) return 'unknown';
    temporaryKeys.push(wrapping);
    const spki = await spkiAt(token, pair.publicKey, 'public');
    const wrapped = await wrapBy(token, { ...wrap, isForTest: true }, { wrapping, payload: pair.privateKey });
    const privateKeyBytes = await openProbe(wrapped, { kind, hash });
    return privateKeyBytes === null ? 'other-format' : formOf(privateKeyBytes, spki);
  } catch (error) {
    if (!(error instanceof CryptokiError)) throw error;
    if (isUnable(error)) return 'refuses';
    // The failure may be temporary, so the next key repeats the test.
    VERDICTS.forget(token, wrap.name);
    return 'unknown';
  } finally {
    for (const handle of temporaryKeys) await discard(token, handle);
  }
}

type CurveVerdict = 'wraps' | 'refuses' | 'unknown';

const CURVES = new Answers<CurveVerdict>();

/**
 * Tests whether the device wraps private keys on this curve under an AES key or with the RSA-AES key wrap. It wraps a
 * temporary key of the same type. SoftHSM 2.6.1 uses Ed25519 keys, but refuses to wrap them.
 */
export function curveVerdict(token: Token, wrap: ResolvedWrap, curve: NamedCurve): Promise<CurveVerdict> {
  return CURVES.get(token, `${wrap.name}/${curve}`, () => probeCurve(token, wrap, curve));
}

/** Describes AES key wrap with padding by a number that the device lists. */
export const untestedKwp = (type: number): ResolvedWrap => ({
  name: 'aes-kwp',
  kind: 'aes-kwp',
  mechanism: { type },
  valueLenOnUnwrap: false,
  isProven: false,
});

/**
 * Says whether private keys are exportable from a device on which a policy decides, such as the partition policy
 * "private key wrapping" of a Luna. Returns null if they may, otherwise the reason.
 */
export async function privateKeyPolicy(token: Token): Promise<string | null> {
  const { allowed, reason, byPolicy } = token.profile.privateKeyWrapping;
  if (allowed) return null;
  // A playbook may not need this mechanism, so token.abilities.wrap may lack it.
  const type = token.profile.wrap['aes-kwp']?.numbers.find((number) => token.mechanisms.has(number));
  if (byPolicy !== true || type === undefined) return reason;
  const verdict = await curveVerdict(token, untestedKwp(type), 'P-256');
  if (verdict === 'unknown')
    return 'keyferry could not test whether a policy of the device allows the export of private keys';
  return verdict === 'wraps' ? null : reason;
}

async function probeCurve(token: Token, wrap: ResolvedWrap, curve: NamedCurve): Promise<CurveVerdict> {
  const generator = numbersOfCurve(curve).generator;
  if (wrap.kind === 'rsa-oaep' || !token.isProbing || !token.mechanisms.has(generator)) return 'unknown';
  const temporaryKeys: Handle[] = [];
  try {
    const pair = await attempt(() => makeSessionPair(token, curve, generator));
    if (pair === null) return 'unknown';
    temporaryKeys.push(pair.publicKey, pair.privateKey);
    const template = [
      boolAttribute(CKA.TOKEN, false),
      boolAttribute(CKA.WRAP, true),
      ulongAttribute(CKA.VALUE_LEN, 32),
    ];
    const wrapping = await attempt(() =>
      wrap.kind === 'rsa-aes-kwp'
        ? importProbeKey(token)
        : token.pool.use((session) => token.module.C_GenerateKey(session, { type: CKM.AES_KEY_GEN }, template)),
    );
    if (wrapping === null) return 'unknown';
    temporaryKeys.push(wrapping);
    await wrapBy(token, { ...wrap, isForTest: true }, { wrapping, payload: pair.privateKey });
    return 'wraps';
  } catch (error) {
    if (!(error instanceof CryptokiError)) throw error;
    return isUnable(error) ? 'refuses' : 'unknown';
  } finally {
    for (const handle of temporaryKeys) await discard(token, handle);
  }
}

/** Checks the form of the opened key, and wipes its bytes. */
function formOf(privateKeyBytes: Uint8Array, spki: Uint8Array): PrivateKeyVerdict {
  try {
    const key = createPrivateKey({ key: Buffer.from(privateKeyBytes), format: 'der', type: 'pkcs8' });
    if (!createPublicKey(key).export({ type: 'spki', format: 'der' }).equals(spki)) return 'other-format';
    return privateKeyBytes.length > derLength(privateKeyBytes) ? 'padded' : 'wraps';
  } catch {
    return 'other-format';
  } finally {
    privateKeyBytes.fill(0);
  }
}

/** The length of a DER structure (tag, length, contents) that OpenSSL has already accepted. */
function derLength(der: Uint8Array): number {
  const first = der[1] ?? 0;
  if (first < 0x80) return 2 + first;
  const digits = der.subarray(2, 2 + (first & 0x7f));
  return 2 + digits.length + digits.reduce((length, byte) => length * 256 + byte, 0);
}
