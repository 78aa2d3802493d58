/** Does in software what an HSM does with a key: generates it, wraps it, and uses it on the probes. */
import {
  createCipheriv,
  createDecipheriv,
  createHash,
  createHmac,
  createSecretKey,
  generateKeyPair,
  type KeyObject,
  publicEncrypt,
  randomBytes,
} from 'node:crypto';
import { promisify } from 'node:util';
import type { ProbeMethod, StoredKey } from '../../device/store/key-store.ts';
import { wrapKw, wrapKwp } from '../../primitives/keys/aes-key-wrap.ts';
import { PROBE_BLOCKS, PROBE_MESSAGE, PROBE_SESSION_KEY } from '../../primitives/keys/fingerprint.ts';
import { WRAP_MECHANISMS, type WrapMechanism } from '../../primitives/keys/wrap-mechanism.ts';
import { wiping } from './contents.ts';
import type { HeldKey } from './file-keys.ts';
import { spkiOf } from './private-keys.ts';

const RSA_MECHANISMS: readonly WrapMechanism[] = Object.values(WRAP_MECHANISMS).filter(
  ({ kind }) => kind === 'rsa-oaep' || kind === 'rsa-aes-kwp',
);
export const MECHANISMS: readonly string[] = RSA_MECHANISMS.map(({ name }) => name);

export const mechanismNamed = (name: string): WrapMechanism | undefined =>
  RSA_MECHANISMS.find((mechanism) => mechanism.name === name);

const generatePair = promisify(generateKeyPair);

export async function generate(key: StoredKey): Promise<HeldKey> {
  if (key.class === 'secret') {
    const bytes = key.type === 'des3' ? randomBytes(24).map(withOddParity) : randomBytes(key.bits / 8);
    return { ...key, material: wiping(bytes, (each) => createSecretKey(each)) };
  }
  const { privateKey } = await (key.curve === undefined
    ? generatePair('rsa', { modulusLength: key.bits })
    : generatePair('ec', { namedCurve: key.curve }));
  return { ...key, material: privateKey, spki: spkiOf(privateKey) };
}

/** Some devices refuse a triple-DES key with wrong parity bits. */
const withOddParity = (byte: number): number => (byte.toString(2).replaceAll('0', '').length % 2 ? byte : byte ^ 1);

/** Wipes the copy of the secret, or of the private key as PKCS#8, after its use. */
export const withBytes = <Result>(material: KeyObject, use: (bytes: Buffer) => Result): Result =>
  wiping(material.type === 'secret' ? material.export() : material.export({ type: 'pkcs8', format: 'der' }), use);

export function wrap({ material }: HeldKey, wrappingKey: HeldKey, mechanism: string): Uint8Array {
  const { kind, hash } = mechanismNamed(mechanism) ?? {};
  const encrypt = (bytes: Buffer): Buffer => publicEncrypt({ key: wrappingKey.material, oaepHash: hash }, bytes);
  if (kind === 'rsa-oaep') return withBytes(material, encrypt);
  return wiping(randomBytes(32), (ephemeralKey) => {
    const wrapped = withBytes(material, (bytes) => wrapKwp(ephemeralKey, bytes));
    if (wrapped === null) throw new Error('the key is empty');
    return Buffer.concat([encrypt(ephemeralKey), wrapped]);
  });
}

/**
 * Returns null if the key does not support the method. As on a device, the uses of the key decide, so its copy supports
 * the same method.
 */
export function probe({ type, bits, material, attributes }: HeldKey, method: ProbeMethod): Uint8Array | null {
  const ecb = type === 'aes' ? `aes-${bits}-ecb` : type === 'des3' ? 'des-ede3' : null;
  switch (method) {
    case 'encrypt-ecb':
      if (ecb === null || attributes.encrypt !== true) return null;
      return createCipheriv(ecb, material, null).update(PROBE_BLOCKS);
    case 'decrypt-ecb':
      if (ecb === null || attributes.decrypt !== true) return null;
      return createDecipheriv(ecb, material, null).setAutoPadding(false).update(PROBE_BLOCKS);
    case 'digest':
      // Devices may change the parity bits of triple DES. A secret of another type may be a password.
      if (type === 'des3' || type === 'other') return null;
      return withBytes(material, (bytes) => createHash('sha256').update(bytes).digest());
    case 'mac':
      return type === 'generic-secret' ? createHmac('sha256', material).update(PROBE_MESSAGE).digest() : null;
    case 'wrap-kw':
      return type === 'aes' ? withBytes(material, (bytes) => wrapKw(bytes, PROBE_SESSION_KEY)) : null;
  }
}
