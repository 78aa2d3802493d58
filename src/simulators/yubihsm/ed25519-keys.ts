/** Ed25519 keys of the simulated device, with or without their seed. */
import { createHash, createPrivateKey, type KeyObject, randomBytes, sign } from 'node:crypto';
import { decodeEd25519Body, encodeEd25519Body } from '../../adapters/yubihsm/wire/wrapped-object.ts';
import { inverse } from '../../primitives/keys/big-numbers.ts';

/**
 * Ed25519 with the expanded private key (RFC 8032 §5.1). A key that was imported without its seed exists only in this
 * form, which node:crypto does not accept. The code is not constant-time, so use it only for simulated keys.
 */
const P = 2n ** 255n - 19n;
const ORDER = 2n ** 252n + 27742317777372353535851937790883648493n;

const mod = (value: bigint, modulus = P): bigint => ((value % modulus) + modulus) % modulus;

/** 0 has no inverse. It does not occur, because the z of a point is never 0. */
const invert = (value: bigint): bigint => inverse(value, P) ?? 0n;
const D = mod(-121665n * invert(121666n));

interface Point {
  readonly x: bigint;
  readonly y: bigint;
  readonly z: bigint;
  readonly t: bigint;
}

const BASE_X = 15112221349535400772501151409588531511454012693041857206046113283949847762202n;
const BASE_Y = mod(4n * invert(5n));
const BASE: Point = { x: BASE_X, y: BASE_Y, z: 1n, t: mod(BASE_X * BASE_Y) };
const ZERO: Point = { x: 0n, y: 1n, z: 1n, t: 0n };

/** Adds two points in extended coordinates (RFC 8032 §5.1.4). */
function add(one: Point, other: Point): Point {
  const a = mod((one.y - one.x) * (other.y - other.x));
  const b = mod((one.y + one.x) * (other.y + other.x));
  const c = mod(2n * one.t * other.t * D);
  const d = mod(2n * one.z * other.z);
  const [e, f, g, h] = [b - a, d - c, d + c, b + a];
  return { x: mod(e * f), y: mod(g * h), z: mod(f * g), t: mod(e * h) };
}

function timesBase(scalar: bigint): Uint8Array {
  let sum = ZERO;
  let step = BASE;
  for (let rest = scalar; rest > 0n; rest >>= 1n) {
    if (rest & 1n) sum = add(sum, step);
    step = add(step, step);
  }
  const factor = invert(sum.z);
  const encoded = littleEndian(mod(sum.y * factor));
  if (mod(sum.x * factor) & 1n) encoded[31] = (encoded[31] ?? 0) | 0x80;
  return encoded;
}

const littleEndian = (value: bigint): Uint8Array =>
  new Uint8Array(Buffer.from(value.toString(16).padStart(64, '0'), 'hex').reverse());

const fromLittleEndian = (bytes: Uint8Array): bigint => BigInt(`0x${Buffer.from(bytes).reverse().toString('hex')}`);

export interface ExpandedKey {
  /** 32 bytes, clamped, big-endian. */
  readonly scalar: Uint8Array;
  readonly prefix: Uint8Array;
}

/** RFC 8032 §5.1.5, steps 1 and 2. */
function expandSeed(seed: Uint8Array): ExpandedKey {
  const hash = createHash('sha512').update(seed).digest();
  const low = hash.subarray(0, 32);
  low[0] = (low[0] ?? 0) & 0xf8;
  low[31] = ((low[31] ?? 0) & 0x7f) | 0x40;
  return { scalar: new Uint8Array(low).reverse(), prefix: new Uint8Array(hash.subarray(32)) };
}

const scalarOf = (key: ExpandedKey): bigint => BigInt(`0x${Buffer.from(key.scalar).toString('hex')}`);

const publicPoint = (key: ExpandedKey): Uint8Array => timesBase(mod(scalarOf(key), ORDER));

/** Returns a signature of 64 bytes (RFC 8032 §5.1.6). */
function signExpanded(key: ExpandedKey, message: Uint8Array): Uint8Array {
  const hash = (...parts: Uint8Array[]): bigint => {
    const sha512 = createHash('sha512');
    for (const part of parts) sha512.update(part);
    return mod(fromLittleEndian(sha512.digest()), ORDER);
  };
  const secret = mod(scalarOf(key), ORDER);
  const nonce = hash(key.prefix, message);
  const commitment = timesBase(nonce);
  const challenge = hash(commitment, timesBase(secret), message);
  return new Uint8Array(Buffer.concat([commitment, littleEndian(mod(nonce + challenge * secret, ORDER))]));
}

const SEED_BYTES = 32;
/** The bytes before the seed in PKCS#8 (RFC 8410 §7). */
const PKCS8_HEAD = Buffer.from('302e020100300506032b657004220420', 'hex');

export function ed25519FromSeed(seed: Uint8Array): Uint8Array | null {
  if (seed.length !== SEED_BYTES) return null;
  const expanded = expandSeed(seed);
  return encodeEd25519Body({ ...expanded, publicKey: publicPoint(expanded), seed });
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
  return Buffer.compare(publicPoint(body), body.publicKey) === 0;
}
