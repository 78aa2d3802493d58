/** Generates and wraps throw-away keys in this process, to test what a device does with a key that arrives. */
import { constants, createCipheriv, generateKeyPair, type KeyObject, publicEncrypt, randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import { wrapKw, wrapKwPkcs5, wrapKwp } from './aes-key-wrap.ts';
import { generateOnCurve } from './curve.ts';
import type { KeyRecord } from './key-record.ts';
import { FALLBACKS, mechanismNamed } from './wrap-mechanism.ts';

export interface TestKey {
  /** The value of a secret key, or a private key as PKCS#8. */
  readonly bytes: Uint8Array;
  readonly spki?: Uint8Array;
}

/** An EC key without a curve is on P-256. */
export async function testKey(kind: Pick<KeyRecord, 'class' | 'type' | 'bits' | 'curve'>): Promise<TestKey> {
  const { type, bits, curve = 'P-256' } = kind;
  if (kind.class === 'secret') return { bytes: type === 'des3' ? desKey() : randomBytes(bits / 8) };
  const { privateKey, publicKey } = await (type === 'rsa'
    ? promisify(generateKeyPair)('rsa', { modulusLength: bits })
    : generateOnCurve(curve));
  const spki = publicKey.export({ format: 'der', type: 'spki' });
  return { bytes: privateKey.export({ format: 'der', type: 'pkcs8' }), spki };
}

/** Devices may refuse a DES key unless each of its bytes has odd parity. */
function desKey(): Uint8Array {
  const hasOddParity = (byte: number): boolean => byte.toString(2).replaceAll('0', '').length % 2 === 1;
  return randomBytes(24).map((byte) => (hasOddParity(byte) ? byte : byte ^ 1));
}

/** Returns null if the mechanism does not take so many bytes. */
export function wrapUnderAes(mechanism: string, kek: Uint8Array, bytes: Uint8Array): Uint8Array | null {
  if (mechanism === 'aes-kw') return wrapKw(kek, bytes);
  if (mechanism !== 'aes-cbc-pad') return (mechanism === 'aes-kwp' ? wrapKwp : wrapKwPkcs5)(kek, bytes);
  const iv = randomBytes(16);
  const cipher = createCipheriv('aes-256-cbc', kek, iv);
  return Buffer.concat([iv, cipher.update(bytes), cipher.final()]);
}

/** Returns null if the mechanism does not take so many bytes. */
export function wrapUnderRsa(mechanism: string, key: KeyObject, bytes: Uint8Array): Uint8Array | null {
  const { head = mechanism, tail = mechanismNamed(mechanism)?.kind === 'rsa-aes-kwp' ? 'aes-kwp' : undefined } =
    FALLBACKS.get(mechanism) ?? {};
  const oaepHash = mechanismNamed(head)?.hash;
  const padding = oaepHash === undefined ? constants.RSA_PKCS1_PADDING : constants.RSA_PKCS1_OAEP_PADDING;
  const oneUse = randomBytes(32);
  const rest = tail === undefined ? new Uint8Array(0) : wrapUnderAes(tail, oneUse, bytes);
  try {
    return (
      rest && Buffer.concat([publicEncrypt({ key, padding, oaepHash }, tail === undefined ? bytes : oneUse), rest])
    );
  } catch {
    return null;
  }
}
