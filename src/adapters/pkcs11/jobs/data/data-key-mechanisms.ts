/**
 * Finds out whether a device can unwrap and wrap data keys with an algorithm. Many devices encrypt data with AES-CBC,
 * but refuse to unwrap a key with it, so keyferry tries each algorithm with a throw-away key. For AES key wrap and
 * RSA-OAEP, wrap-probe.ts has done that when the device was opened.
 */
import { createCipheriv } from 'node:crypto';
import { type DataKeyAlgorithmName, dataKeyAlgorithm } from '../../../../primitives/formats/encrypted-data/data-key.ts';
import { PROBE_BLOCKS, PROBE_SESSION_KEY } from '../../../../primitives/keys/fingerprint.ts';
import { inWords } from '../../../../primitives/keys/key-record.ts';
import type { ResolvedWrap } from '../../abilities.ts';
import { boolAttribute, ulongAttribute } from '../../module/attribute-codec.ts';
import { CKA, CKF_MECHANISM, CKM } from '../../module/constants.ts';
import type { Attribute, Handle, Mechanism } from '../../module/cryptoki.ts';
import { attempt, discard } from '../../module/optional-calls.ts';
import type { KeyFacts } from '../../objects/key-facts.ts';
import { AES_SESSION_KEY, createSessionKey } from '../../operations/session-keys.ts';
import { hasFipsLimitsForPairs } from '../../probes/key-limits.ts';
import type { Token } from '../../token.ts';
import { Answers } from '../../token-cache.ts';

export type DataKeyMechanism = Pick<ResolvedWrap, 'name' | 'mechanism' | 'valueLenOnUnwrap'>;
export type Direction = 'wrap' | 'unwrap';

/** The mechanisms that wrap-probe.ts does not test. */
const NUMBERS: Readonly<Partial<Record<DataKeyAlgorithmName, number>>> = {
  'aes-ecb': CKM.AES_ECB,
  'aes-cbc': CKM.AES_CBC_PAD,
  'aes-cbc-nopad': CKM.AES_CBC,
  'rsa-pkcs1': CKM.RSA_PKCS,
};

/** The results of the tests, for example `unwrap aes-cbc`. */
const RESULTS = new Answers<boolean>();

/** Returns null if the device cannot do this. `iv` is only for algorithms that have one. */
export async function dataKeyMechanism(
  token: Token,
  direction: Direction,
  name: string,
  iv: Uint8Array | undefined,
): Promise<DataKeyMechanism | null> {
  const type = NUMBERS[name as DataKeyAlgorithmName];
  if (type === undefined) return token.abilities[direction].get(name) ?? null;
  if (!token.mechanisms.has(type)) return null;
  const result = RESULTS.get(token, `${direction} ${name}`, () => isAble(token, direction, name, type));
  return (await result) ? { name, mechanism: withIv(type, name, iv), valueLenOnUnwrap: false } : null;
}

/** Without an IV, the mechanism has one of zeros. */
function withIv(type: number, name: string, iv: Uint8Array | undefined): Mechanism {
  const length = dataKeyAlgorithm(name)?.iv ?? 0;
  return length === 0 ? { type } : { type, parameter: { kind: 'bytes', value: iv ?? new Uint8Array(length) } };
}

/** Returns the reason why this key cannot wrap or unwrap data keys with an algorithm, or null if it can. */
export async function dataKeyRefusal(
  token: Token,
  direction: Direction,
  facts: KeyFacts,
  name: string,
): Promise<string | null> {
  if ((await dataKeyMechanism(token, direction, name, undefined)) === null)
    return `${token.name} cannot ${direction} keys with ${name === '' ? 'an unnamed algorithm' : name}`;
  const isRsa = name.startsWith('rsa-');
  if (facts.type !== (isRsa ? 'rsa' : 'aes')) return `${name} cannot use the ${inWords(facts)} (${facts.type})`;
  // keyferry wraps under a copy of the public key, whose usage does not depend on the key of the application.
  if (facts.attributes[direction] === true || (isRsa && direction === 'wrap')) return null;
  const onData = direction === 'wrap' ? 'encrypt' : 'decrypt';
  const although = facts.attributes[onData] === true ? `, although it may ${onData} data` : '';
  const isOff = direction === 'unwrap' && although === '';
  const remedy = isOff ? ', so that key usage must be enabled again' : '';
  return `the ${inWords(facts)} may not ${direction} keys${although}${remedy}`;
}

async function isAble(token: Token, direction: Direction, name: string, type: number): Promise<boolean> {
  if (type === CKM.RSA_PKCS && hasFipsLimitsForPairs(token)) return false;
  // A test of RSA would generate a key pair on the device, which takes seconds.
  const isTestable = token.isProbing && token.mechanisms.has(CKM.AES_ECB) && type !== CKM.RSA_PKCS;
  const tested = isTestable ? await tryThrowAwayKey(token, direction, withIv(type, name, undefined)) : null;
  if (tested !== null) return tested;
  const flags = (await token.mechanismInfo(type))?.flags ?? 0;
  return (flags & (direction === 'wrap' ? CKF_MECHANISM.WRAP : CKF_MECHANISM.UNWRAP)) !== 0;
}

/**
 * A throw-away key wraps or unwraps a data key whose value is known, and the result is compared. Returns null if the
 * device does not allow such keys.
 */
async function tryThrowAwayKey(token: Token, direction: Direction, mechanism: Mechanism): Promise<boolean | null> {
  const { module, pool } = token;
  const usage = [CKA.ENCRYPT, CKA.DECRYPT, direction === 'wrap' ? CKA.WRAP : CKA.UNWRAP];
  const template = [
    ...AES_SESSION_KEY,
    ulongAttribute(CKA.VALUE_LEN, 16),
    ...usage.map((type) => boolAttribute(type, true)),
  ];
  const wrapping = await attempt(() =>
    pool.use((session) => module.C_GenerateKey(session, { type: CKM.AES_KEY_GEN }, template)),
  );
  if (wrapping === null) return null;
  const handles: Handle[] = [wrapping];
  const keep = (handle: Handle | null): Handle | null => {
    if (handle !== null) handles.push(handle);
    return handle;
  };
  try {
    if (direction === 'wrap') {
      const dataKey = keep(await attempt(() => createSessionKey(token, PROBE_SESSION_KEY)));
      if (dataKey === null) return null;
      const opened = await attempt(async () => {
        const wrapped = await pool.use((session) => module.C_WrapKey(session, mechanism, wrapping, dataKey));
        return await pool.use((session) => module.decrypt(session, mechanism, wrapping, wrapped));
      });
      return opened !== null && Buffer.compare(opened, PROBE_SESSION_KEY) === 0;
    }
    const encrypted = await attempt(() =>
      pool.use((session) => module.encrypt(session, mechanism, wrapping, PROBE_SESSION_KEY)),
    );
    if (encrypted === null) return null;
    const use = [...AES_SESSION_KEY, boolAttribute(CKA.ENCRYPT, true), boolAttribute(CKA.EXTRACTABLE, true)];
    const unwrapIn = (session: Handle, more: readonly Attribute[]) =>
      module.C_UnwrapKey(session, mechanism, wrapping, encrypted, [...use, ...more]);
    const dataKey = keep(
      (await attempt(() => pool.use((session) => unwrapIn(session, [])))) ??
        (await attempt(() => pool.use((session) => unwrapIn(session, [ulongAttribute(CKA.VALUE_LEN, 16)])))),
    );
    if (dataKey === null) return false;
    const actual = await pool.use((session) => module.encrypt(session, { type: CKM.AES_ECB }, dataKey, PROBE_BLOCKS));
    const cipher = createCipheriv('aes-128-ecb', PROBE_SESSION_KEY, null).setAutoPadding(false);
    return cipher.update(PROBE_BLOCKS).equals(actual);
  } finally {
    for (const handle of handles) await discard(token, handle);
  }
}
