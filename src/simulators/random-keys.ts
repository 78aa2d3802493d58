/**
 * Generates the random keys of a rehearsal. Objects that hold the same key on the real devices get the same random key,
 * so that the two halves of a pair belong together, and a key that is already on the target is recognised there.
 */
import { generateKeyPair, type KeyObject, randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import { generateOnCurve } from '../primitives/keys/curve.ts';
import type { KeyRecord, NamedCurve } from '../primitives/keys/key-record.ts';
import { withOddParity } from './pkcs11/create-key.ts';

const generatePair = promisify(generateKeyPair);

/** For keys whose length the device does not show. */
const USUAL_BITS = { secret: 256, rsa: 2048 } as const;
const DES3_BITS = 192;

export class RandomKeys {
  readonly #materials = new Map<string, Promise<Uint8Array>>();

  /**
   * Returns the bytes of a secret key, or a private key as PKCS#8 (DER). For types that Node.js cannot generate, 16
   * bytes that nobody can use. `publicKey` is the real public key in hex, if it was read.
   */
  materialFor(record: KeyRecord, publicKey?: string): Promise<Uint8Array> {
    const names = [...namesOfMaterial(record), ...(publicKey === undefined ? [] : [publicKey])];
    const known = names.find((name) => this.#materials.has(name));
    const material = this.#materials.get(known ?? '') ?? newMaterial(record);
    for (const name of names) this.#materials.set(name, material);
    return material;
  }
}

/** Empty if nothing shows that another object holds the same key. */
function namesOfMaterial({ locator, class: keyClass, type, bits, curve }: KeyRecord): readonly string[] {
  const { fingerprint, serial, id } = locator;
  if (fingerprint !== null) return [`${fingerprint.method}:${fingerprint.value}`];
  return keyClass === 'secret' || id === '' ? [] : [JSON.stringify([serial, type, bits, curve, id])];
}

async function newMaterial({ class: keyClass, type, bits, curve }: KeyRecord): Promise<Uint8Array> {
  if (keyClass !== 'secret') {
    const pair = await newPair(type, bits, curve);
    return pair === null ? randomBytes(16) : pair.export({ format: 'der', type: 'pkcs8' });
  }
  if (type === 'des3') return withOddParity(randomBytes(DES3_BITS / 8));
  return randomBytes(Math.ceil((bits || USUAL_BITS.secret) / 8));
}

async function newPair(
  type: KeyRecord['type'],
  bits: number,
  curve: NamedCurve | undefined,
): Promise<KeyObject | null> {
  if (type === 'rsa') {
    return (await generatePair('rsa', { modulusLength: bits || USUAL_BITS.rsa })).privateKey;
  }
  return curve === undefined ? null : (await generateOnCurve(curve)).privateKey;
}
