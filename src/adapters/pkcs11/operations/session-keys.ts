/**
 * Creates session keys whose value is known, such as public constants and challenges. Another key wraps them, and the
 * result shows what that key does. Some devices accept no secret key in plaintext. There, the value is wrapped under a
 * temporary key as in RFC 3394, and the device unwraps it.
 */
import { createCipheriv } from 'node:crypto';
import { PROBE_SESSION_KEY } from '../../../primitives/keys/fingerprint.ts';
import type { ResolvedWrap, SessionKeyWay } from '../abilities.ts';
import { boolAttribute, sessionKeyTemplate, ulongAttribute } from '../module/attribute-codec.ts';
import { CKA, CKK, CKM, CKO } from '../module/constants.ts';
import { type Attribute, CryptokiError, type Handle } from '../module/cryptoki.ts';
import { attempt, discard } from '../module/optional-calls.ts';
import { wrapBlocks } from '../probes/key-wrap-format.ts';
import { importProbeKey } from '../probes/session-objects.ts';
import { openProbe } from '../probes/wrap-probe.ts';
import type { Token } from '../token.ts';
import { unwrap } from './unwrap.ts';

/**
 * IBM's EP11 token takes only sensitive keys (https://www.ibm.com/docs/en/linuxonibm/lxce/lxce_restrictions.html).
 * Luna Cloud HSM takes only keys that are also private (Luna SDK guide, `design/attribute_defaults.htm`).
 */
export const AES_SESSION_KEY: readonly Attribute[] = sessionKeyTemplate(CKO.SECRET_KEY, CKK.AES, {
  PRIVATE: true,
  SENSITIVE: true,
});

/** Returns null if the device refuses this way. `unwrap` needs the results of the tests of the mechanisms. */
export async function trySessionKeyWay(token: Token, way: SessionKeyWay): Promise<SessionKeyWay | null> {
  if (way === 'unwrap' && !(token.abilities.unwrap.has('aes-kw') && token.mechanisms.has(CKM.AES_ECB))) return null;
  const handle = await attempt(() => make(token, way, PROBE_SESSION_KEY, CKA.ENCRYPT));
  if (handle === null) return null;
  await discard(token, handle);
  return way;
}

/**
 * `value` has 16 bytes, and `use` is the attribute that says what the key can do. The caller destroys the key;
 * otherwise it exists until its session ends. Throws CryptokiError.
 */
export async function createSessionKey(token: Token, value: Uint8Array, use: number = CKA.ENCRYPT): Promise<Handle> {
  return await make(token, token.abilities.sessionKeyWay ?? 'create', value, use);
}

/**
 * Unwraps a session key of 16 bytes under RFC 3394. A Luna needs its length in the template, and other devices refuse
 * it there. Throws CryptokiError.
 */
export function unwrapSessionKey(
  token: Token,
  keyWrap: ResolvedWrap,
  kek: Handle,
  bytes: Uint8Array,
  attributes: readonly Attribute[],
): Promise<Handle> {
  const payload = { class: 'secret', type: 'aes', bits: 128 } as const;
  const wrapped = { kind: 'wrapped-key', mechanism: keyWrap.name, bytes, payload } as const;
  return unwrap(token, keyWrap, wrapped, kek, { required: [...AES_SESSION_KEY, ...attributes], optional: [] });
}

async function make(token: Token, way: SessionKeyWay, value: Uint8Array, use: number): Promise<Handle> {
  const { module, pool } = token;
  const attributes = [boolAttribute(CKA.EXTRACTABLE, true), boolAttribute(use, true)];
  const keyWrap = token.abilities.unwrap.get('aes-kw');
  if (way === 'create' || keyWrap === undefined) {
    const template = [...AES_SESSION_KEY, ...attributes, { type: CKA.VALUE, value }];
    return await pool.use((session) => module.C_CreateObject(session, template));
  }
  const withKek = async (extra: number, work: (kek: Handle) => Promise<Handle>): Promise<Handle> => {
    const template = [
      ...AES_SESSION_KEY,
      ulongAttribute(CKA.VALUE_LEN, 16),
      boolAttribute(CKA.UNWRAP, true),
      boolAttribute(extra, true),
    ];
    const kek = await pool.use((session) => module.C_GenerateKey(session, { type: CKM.AES_KEY_GEN }, template));
    try {
      return await work(kek);
    } finally {
      await discard(token, kek);
    }
  };
  const byEncryption = (): Promise<Handle> =>
    withKek(CKA.ENCRYPT, async (kek) => {
      const wrapped = await wrapBlocks(value, (block) =>
        pool.use((session) => module.encrypt(session, { type: CKM.AES_ECB }, kek, block)),
      );
      return await unwrapSessionKey(token, keyWrap, kek, wrapped, attributes);
    });
  const oaep = [...token.abilities.wrap.values()].find(({ kind, isProven }) => kind === 'rsa-oaep' && isProven);
  if (oaep === undefined) return await byEncryption();
  // Partition policy 10 of a Luna can forbid a key that both unwraps and encrypts, so this way comes first.
  return await withKek(CKA.EXTRACTABLE, async (kek) => {
    const kekBytes = await pool.use((session) => takeOut(token, session, kek, oaep));
    if (kekBytes === null) return await byEncryption();
    const wrapped = await wrapBlocks(value, async (block) =>
      createCipheriv('aes-128-ecb', kekBytes, null).setAutoPadding(false).update(block),
    );
    kekBytes.fill(0);
    return await unwrapSessionKey(token, keyWrap, kek, wrapped, attributes);
  });
}

/**
 * Returns the bytes of the temporary key, or null if the device does not wrap it under RSA-OAEP. With the bytes, this
 * process computes the 12 blocks of RFC 3394, for which the device would need 24 calls. The key only protects values
 * that are known anyway.
 */
async function takeOut(
  token: Token,
  session: Handle,
  kek: Handle,
  { mechanism, kind, hash = 'sha1' }: ResolvedWrap,
): Promise<Uint8Array | null> {
  const { module } = token;
  try {
    const publicKey = await importProbeKey(token, session);
    try {
      const wrapped = await module.C_WrapKey(session, mechanism, publicKey, kek);
      return await openProbe(wrapped, { kind, hash });
    } finally {
      await module.C_DestroyObject(session, publicKey);
    }
  } catch (error) {
    if (!(error instanceof CryptokiError)) throw error;
    return null;
  }
}
