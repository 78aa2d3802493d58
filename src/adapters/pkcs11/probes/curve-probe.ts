/**
 * Finds out whether a device has a curve. PKCS#11 has no list of curves, so the device generates a temporary pair, once
 * for each curve. Some devices refuse an unknown curve with CKR_CURVE_NOT_SUPPORTED, others with any other error.
 * So the refusal counts only if P-256 works.
 */
import type { NamedCurve } from '../../../primitives/keys/key-record.ts';
import { CKM } from '../module/constants.ts';
import { discard, provenRefusal } from '../module/optional-calls.ts';
import { makeSessionPair } from '../objects/local-keys.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';

const LACKING = new Answers<boolean>();

/** True only if a test has shown that the device does not have the curve. */
export function lacksCurve(token: Token, curve: NamedCurve): Promise<boolean> {
  if (!token.isProbing || !token.mechanisms.has(CKM.EC_KEY_PAIR_GEN)) return Promise.resolve(false);
  return LACKING.get(token, curve, () => probe(token, curve));
}

async function probe(token: Token, curve: NamedCurve): Promise<boolean> {
  const generate = async (on: NamedCurve): Promise<void> => {
    const pair = await makeSessionPair(token, on);
    await discard(token, pair.publicKey, pair.privateKey);
  };
  if (curve === 'P-256') return false;
  return (
    (await provenRefusal(
      () => generate(curve),
      () => generate('P-256'),
    )) !== null
  );
}

/** For plans: the reason why no Ed25519 key can come from this device, or go to it. */
export const ownEd25519 = ({ name }: Token): string =>
  `${name} has Ed25519 keys only in a form of its vendor, which keyferry does not support`;

/** For plans: says that the device lacks the curve, and what to do. */
export const missingCurve = (token: Token, curve: NamedCurve): string =>
  `${token.name} does not have the curve ${curve}; leave out the keys on this curve, or create new keys on another one`;

const EC_MECHANISMS = [CKM.EC_KEY_PAIR_GEN, CKM.ECDSA, CKM.ECDSA_SHA256, CKM.ECDH1_DERIVE];

/** Returns a reason for the plan if the device lists nothing that it could do with an EC key. */
export const missingEc = ({ name, mechanisms }: Token): string | null =>
  EC_MECHANISMS.some((type) => mechanisms.has(type)) ? null : `${name} has no mechanism for EC keys`;
