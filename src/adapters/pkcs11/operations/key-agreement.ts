/** Derives session keys with ECDH, and finds out whether a setting of the device forbids that. */
import type { KeyObject } from 'node:crypto';
import type { Finding } from '../../../device/adapter.ts';
import { note } from '../../../device/kit/action.ts';
import { barePoint, ecFromSpki } from '../../../primitives/keys/curve.ts';
import type { KeyRecord, NamedCurve } from '../../../primitives/keys/key-record.ts';
import { newKeyPair } from '../../../primitives/keys/new-key-pair.ts';
import { boolAttribute, sessionKeyTemplate, ulongAttribute } from '../module/attribute-codec.ts';
import { CKA, CKK, CKM, CKO } from '../module/constants.ts';
import type { Handle } from '../module/cryptoki.ts';
import { attempt, discard, provenRefusal } from '../module/optional-calls.ts';
import { temporaryKey } from '../probes/session-objects.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';

export const SESSION_KEY = sessionKeyTemplate(CKO.SECRET_KEY, CKK.AES, {
  PRIVATE: true,
  SENSITIVE: true,
  ENCRYPT: true,
});
export const SESSION_KEY_BYTES = 32;

/** Returns a session key with the shared secret, or null if `other` is not on the curve. */
export async function derive(token: Token, key: Handle, curve: NamedCurve, other: KeyObject): Promise<Handle | null> {
  const ec = ecFromSpki(other.export({ type: 'spki', format: 'der' }));
  const point = ec === null ? null : barePoint(curve, ec.point);
  if (point === null) return null;
  const mechanism = { type: CKM.ECDH1_DERIVE, parameter: { kind: 'ecdh', point } } as const;
  const template = [...SESSION_KEY, ulongAttribute(CKA.VALUE_LEN, SESSION_KEY_BYTES)];
  return await token.pool.use((session) => token.module.C_DeriveKey(session, mechanism, key, template));
}

const PLAIN_ECDH = new Answers<boolean>();

/** True if a setting of the device decides about ECDH without a KDF, and a temporary key shows that it is off. */
export async function refusesPlainEcdh(token: Token): Promise<boolean> {
  if (token.profile.ecdhAdvice === undefined || !token.isProbing) return false;
  const generate = () => temporaryKey(token, { class: 'private', type: 'ec' }, [boolAttribute(CKA.DERIVE, true)]);
  return await PLAIN_ECDH.get(token, 'ecdh', async () => {
    const handles = [...((await attempt(generate)) ?? [])];
    const [key] = handles;
    if (key === undefined) return false;
    const agree = async (): Promise<void> => {
      const derived = await derive(token, key, 'P-256', newKeyPair({ namedCurve: 'P-256' }).publicKey);
      if (derived !== null) handles.push(derived);
    };
    try {
      return (await provenRefusal(agree, async () => handles.push(...(await generate())))) !== null;
    } finally {
      await discard(token, ...handles);
    }
  });
}

/** Names the setting without which the new key cannot agree on a secret as it did before. Throws CryptokiError. */
export async function ecdhFindings(
  token: Token,
  { type, attributes }: Pick<KeyRecord, 'type' | 'attributes'>,
): Promise<readonly Finding[]> {
  if (type !== 'ec' || attributes.derive !== true || !(await refusesPlainEcdh(token))) return [];
  return [note(`cannot use ECDH without a KDF on ${token.name}, unless you ${token.profile.ecdhAdvice}`)];
}
