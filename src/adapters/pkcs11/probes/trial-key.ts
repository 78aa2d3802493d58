/**
 * Lets a device unwrap a throw-away key of this process, as a session object. A device may treat an unwrapped key
 * differently from one that it generates, so only this shows how a real key will arrive.
 */
import { createCipheriv, generateKeyPair, randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import type { KeyRecord } from '../../../keys/key-record.ts';
import { CKO_OF, ckkOf, sessionKeyTemplate } from '../module/attribute-codec.ts';
import { CKA } from '../module/constants.ts';
import type { Attribute, Handle } from '../module/cryptoki.ts';
import { createSessionKey } from '../operations/session-keys.ts';
import { unwrap } from '../operations/unwrap.ts';
import type { Token } from '../token.ts';
import { attempt, discard, KWP_IV } from './wrap-probe.ts';

/** An EC key is on P-256. */
export type TrialKind = Pick<KeyRecord, 'class' | 'type' | 'bits'>;

const generatePair = promisify(generateKeyPair);

/** RFC 3394 §2.2.3.1. */
const KW_IV = Buffer.alloc(8, 0xa6);

async function materialOf({ class: keyClass, type, bits }: TrialKind): Promise<Buffer> {
  if (keyClass === 'secret') return type === 'des3' ? desKey() : randomBytes(bits / 8);
  const { privateKey } = await (type === 'rsa'
    ? generatePair('rsa', { modulusLength: bits })
    : generatePair('ec', { namedCurve: 'P-256' }));
  return privateKey.export({ format: 'der', type: 'pkcs8' });
}

/** Devices may refuse a DES key unless each of its bytes has odd parity. */
function desKey(): Buffer {
  const hasOddParity = (byte: number): boolean => byte.toString(2).replaceAll('0', '').length % 2 === 1;
  return Buffer.from(randomBytes(24).map((byte) => (hasOddParity(byte) ? byte : byte ^ 1)));
}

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
  const isWhole = kind.class === 'secret' && kind.bits % 64 === 0 && kind.bits >= 128;
  const wrap = token.abilities.unwrap.get(isWhole ? 'aes-kw' : 'aes-kwp');
  const ckk = ckkOf(kind.type);
  if (token.abilities.sessionKeyWay === null || wrap === undefined || ckk === undefined) return null;
  const material = await materialOf(kind);
  const kekBytes = randomBytes(16);
  const kek = await attempt(() => createSessionKey(token, kekBytes, CKA.UNWRAP));
  if (kek === null) return null;
  const handles = [kek];
  try {
    const cipher = createCipheriv(
      isWhole ? 'id-aes128-wrap' : 'id-aes128-wrap-pad',
      kekBytes,
      isWhole ? KW_IV : KWP_IV,
    );
    const bytes = Buffer.concat([cipher.update(material), cipher.final()]);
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
