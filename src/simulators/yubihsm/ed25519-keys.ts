/** Ed25519 keys of the simulated device, with or without their seed. */
import { createHash, createPrivateKey, type KeyObject, randomBytes, sign } from 'node:crypto';
import { ed25519 } from '@noble/curves/ed25519.js';
import { bytesToNumberBE, bytesToNumberLE } from '@noble/curves/utils.js';
import { decodeEd25519Body, encodeEd25519Body } from '../../adapters/yubihsm/wire/wrapped-object.ts';

const { BASE, Fn: SCALARS } = ed25519.Point;

/**
 * A key that was imported without its seed exists only in this form (RFC 8032 §5.1.5), with which neither node:crypto
 * nor the library signs. JavaScript does not run in constant time, so use it only for simulated keys.
 */
export interface ExpandedKey {
  /** 32 bytes, clamped, big-endian. */
  readonly scalar: Uint8Array;
  readonly prefix: Uint8Array;
}

const scalarOf = (key: ExpandedKey): bigint => SCALARS.create(bytesToNumberBE(key.scalar));

/** Unlike `multiply`, this accepts the scalar 0, which an imported key can have. */
const timesBase = (scalar: bigint): Uint8Array => BASE.multiplyUnsafe(scalar).toBytes();

/** Returns a signature of 64 bytes (RFC 8032 §5.1.6). */
function signExpanded(key: ExpandedKey, message: Uint8Array): Uint8Array {
  const hash = (...parts: Uint8Array[]): bigint =>
    SCALARS.create(bytesToNumberLE(createHash('sha512').update(Buffer.concat(parts)).digest()));
  const secret = scalarOf(key);
  const nonce = hash(key.prefix, message);
  const commitment = timesBase(nonce);
  const challenge = hash(commitment, timesBase(secret), message);
  return new Uint8Array([...commitment, ...SCALARS.toBytes(SCALARS.create(nonce + challenge * secret))]);
}

const SEED_BYTES = 32;
/** The bytes before the seed in PKCS#8 (RFC 8410 §7). */
const PKCS8_HEAD = Buffer.from('302e020100300506032b657004220420', 'hex');

export function ed25519FromSeed(seed: Uint8Array): Uint8Array | null {
  if (seed.length !== SEED_BYTES) return null;
  const { head, prefix, pointBytes } = ed25519.utils.getExtendedPublicKey(seed);
  return encodeEd25519Body({ scalar: head.toReversed(), prefix, publicKey: pointBytes, seed });
}

export function generateEd25519(): Uint8Array {
  const material = ed25519FromSeed(randomBytes(SEED_BYTES));
  if (material === null) throw new Error('a random seed has another length');
  return material;
}

export const ed25519Point = (material: Uint8Array): Uint8Array => decodeEd25519Body(material).publicKey;

/** Null if the key was imported without its seed. */
export function ed25519PrivateKey(material: Uint8Array): KeyObject | null {
  const { seed } = decodeEd25519Body(material);
  if (seed === null) return null;
  return createPrivateKey({ key: Buffer.concat([PKCS8_HEAD, seed]), format: 'der', type: 'pkcs8' });
}

export function ed25519FromKey(key: KeyObject): Uint8Array | null {
  const { d } = key.export({ format: 'jwk' });
  return d === undefined ? null : ed25519FromSeed(Buffer.from(d, 'base64url'));
}

export function signEd25519(material: Uint8Array, message: Uint8Array): Uint8Array {
  const key = ed25519PrivateKey(material);
  return key === null ? signExpanded(decodeEd25519Body(material), message) : new Uint8Array(sign(null, message, key));
}

/** True if scalar, prefix, point and seed belong together. */
export function isEd25519Material(material: Uint8Array): boolean {
  if (material.length !== 3 * 32 && material.length !== 4 * 32) return false;
  const body = decodeEd25519Body(material);
  if (body.seed !== null) return Buffer.compare(material, ed25519FromSeed(body.seed) ?? new Uint8Array(0)) === 0;
  return Buffer.compare(timesBase(scalarOf(body)), body.publicKey) === 0;
}
