/**
 * Lets a device unwrap a throw-away key of this process, as a session object. A device may treat an unwrapped key
 * differently from one that it generates, so only this shows how a real key will arrive.
 */

import { randomBytes } from 'node:crypto';
import type { KeyRecord } from '../../../primitives/keys/key-record.ts';
import { testKey, wrapUnderAes, wrapUnderRsa } from '../../../primitives/keys/test-key.ts';
import type { ResolvedWrap } from '../abilities.ts';
import { CKO_OF, ckkOf, sessionKeyTemplate } from '../module/attribute-codec.ts';
import { CKA } from '../module/constants.ts';
import type { Attribute, Handle } from '../module/cryptoki.ts';
import { attempt, discard } from '../module/optional-calls.ts';
import { numberOfAlgorithm } from '../objects/key-algorithms.ts';
import { createSessionKey } from '../operations/session-keys.ts';
import { transportPair } from '../operations/transport-pair.ts';
import { unwrap } from '../operations/unwrap.ts';
import type { Token } from '../token.ts';

/** An EC key is on P-256. */
export type TrialKind = Pick<KeyRecord, 'class' | 'type' | 'bits' | 'algorithm'>;

/**
 * Calls `use` with the new key, and destroys the key. Returns null if the device allows no such test. Throws
 * CryptokiError, also if the device refuses the key.
 */
export async function withTrialKey<T>(
  token: Token,
  kind: TrialKind,
  attributes: readonly Attribute[],
  use: (handle: Handle) => Promise<T>,
): Promise<T | null> {
  const ckk = ckkOf(kind.type) ?? numberOfAlgorithm(kind.algorithm);
  if (ckk === undefined) return null;
  const handles: Handle[] = [];
  try {
    const carrier = (await underAes(token, kind, handles)) ?? (await underRsa(token, kind));
    if (carrier === null) return null;
    const { wrap, kek } = carrier;
    const bytes = carrier.wrapKey((await testKey(kind)).bytes);
    if (bytes === null) return null;
    const required = [
      ...sessionKeyTemplate(CKO_OF[kind.class], ckk, { PRIVATE: true, SENSITIVE: true }),
      ...attributes,
    ];
    const payload = { class: kind.class, type: kind.type, bits: kind.bits };
    const wrapped = { kind: 'wrapped-key', mechanism: wrap.name, bytes, payload } as const;
    const handle = await unwrap(token, wrap, wrapped, kek, { required, optional: [] });
    handles.push(handle);
    return await use(handle);
  } finally {
    for (const handle of handles) await discard(token, handle);
  }
}

/** A key of the device under which this process can wrap. */
interface Carrier {
  readonly wrap: ResolvedWrap;
  readonly kek: Handle;
  readonly wrapKey: (material: Uint8Array) => Uint8Array | null;
}

/** Adds its key to `handles`, which the caller destroys. */
async function underAes(token: Token, kind: TrialKind, handles: Handle[]): Promise<Carrier | null> {
  const isWhole = kind.class === 'secret' && kind.bits % 64 === 0 && kind.bits >= 128;
  const wrap = token.abilities.unwrap.get(isWhole ? 'aes-kw' : 'aes-kwp');
  if (token.abilities.sessionKeyWay === null || wrap === undefined) return null;
  const kekBytes = randomBytes(16);
  const kek = await attempt(() => createSessionKey(token, kekBytes, CKA.UNWRAP));
  if (kek === null) return null;
  handles.push(kek);
  return { wrap, kek, wrapKey: (material) => wrapUnderAes(wrap.name, kekBytes, material) };
}

/** This is the second choice, because the device needs time to generate the pair. */
async function underRsa(token: Token, kind: TrialKind): Promise<Carrier | null> {
  const wrap = [...token.abilities.unwrap.values()].find((each) => each.kind === 'rsa-oaep');
  const canGenerate = token.isProbing && token.profile.rsaKeyPairGen.some((type) => token.mechanisms.has(type));
  if (kind.class !== 'secret' || wrap === undefined || !canGenerate) return null;
  const pair = await attempt(() => transportPair(token));
  if (pair === null) return null;
  return { wrap, kek: pair.privateKey, wrapKey: (material) => wrapUnderRsa(wrap.name, pair.publicKey, material) };
}
