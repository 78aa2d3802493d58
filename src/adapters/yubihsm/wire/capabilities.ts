/**
 * Capabilities say what an object may do, or what may be done with it. The device uses a mask of 64 bits, big-endian.
 * keyferry uses names and a bigint. Bits without a name belong to newer firmware: they are kept in masks and shown as
 * `bit-56`.
 */
import { objectTypeName } from './objects.ts';

/** The position in this list is the number of the bit. */
const NAMES = [
  'get-opaque',
  'put-opaque',
  'put-authentication-key',
  'put-asymmetric-key',
  'generate-asymmetric-key',
  'sign-pkcs',
  'sign-pss',
  'sign-ecdsa',
  'sign-eddsa',
  'decrypt-pkcs',
  'decrypt-oaep',
  'derive-ecdh',
  'export-wrapped',
  'import-wrapped',
  'put-wrap-key',
  'generate-wrap-key',
  'exportable-under-wrap',
  'set-option',
  'get-option',
  'get-pseudo-random',
  'put-mac-key',
  'generate-hmac-key',
  'sign-hmac',
  'verify-hmac',
  'get-log-entries',
  'sign-ssh-certificate',
  'get-template',
  'put-template',
  'reset-device',
  'decrypt-otp',
  'create-otp-aead',
  'randomize-otp-aead',
  'rewrap-from-otp-aead-key',
  'rewrap-to-otp-aead-key',
  'sign-attestation-certificate',
  'put-otp-aead-key',
  'generate-otp-aead-key',
  'wrap-data',
  'unwrap-data',
  'delete-opaque',
  'delete-authentication-key',
  'delete-asymmetric-key',
  'delete-wrap-key',
  'delete-hmac-key',
  'delete-template',
  'delete-otp-aead-key',
  'change-authentication-key',
  'put-symmetric-key',
  'generate-symmetric-key',
  'delete-symmetric-key',
  'decrypt-ecb',
  'encrypt-ecb',
  'decrypt-cbc',
  'encrypt-cbc',
  'put-public-wrap-key',
  'delete-public-wrap-key',
] as const;

export type CapabilityName = (typeof NAMES)[number];

export const CAPABILITY_NAMES: readonly CapabilityName[] = NAMES;

const BITS: ReadonlyMap<string, bigint> = new Map(NAMES.map((name, bit) => [name, 1n << BigInt(bit)]));

/** All capabilities that have a name. The factory's authentication key also has the other bits. */
export const ALL_CAPABILITIES: bigint = (1n << BigInt(NAMES.length)) - 1n;

const UNNAMED_BITS: bigint = ((1n << 64n) - 1n) & ~ALL_CAPABILITIES;

/**
 * Returns the bits that a mask has only because somebody has asked for `all`, which sets all 64 bits
 * (Yubico/yubihsm-shell, lib/yubihsm.c). A mask with only some unnamed bits may come from newer firmware.
 */
export const fillerBits = (mask: bigint): bigint => ((mask & UNNAMED_BITS) === UNNAMED_BITS ? UNNAMED_BITS : 0n);

export const withoutFiller = (mask: bigint): bigint => mask & ~fillerBits(mask);

export function isCapabilityName(name: string): name is CapabilityName {
  return BITS.has(name);
}

export function capabilityMask(names: Iterable<CapabilityName>): bigint {
  let mask = 0n;
  for (const name of names) mask |= BITS.get(name) ?? 0n;
  return mask;
}

/** Returns the names in the order of their bits. */
export function capabilityNames(mask: bigint): readonly string[] {
  const names: string[] = [];
  for (let bit = 0; bit < 64; bit += 1) {
    if ((mask >> BigInt(bit)) & 1n) names.push(NAMES[bit] ?? `bit-${bit}`);
  }
  return names;
}

export function hasCapability(mask: bigint, name: CapabilityName): boolean {
  return (mask & (BITS.get(name) ?? 0n)) !== 0n;
}

/** Returns the capabilities that are in `mask` but not in `allowed`. */
export const capabilitiesBeyond = (mask: bigint, allowed: bigint): bigint => mask & ~allowed;

/** The capability that a session needs to delete an object of this type. Undefined for an unknown type. */
export function deleteCapability(type: number): CapabilityName | undefined {
  const name = `delete-${objectTypeName(type)}`;
  return isCapabilityName(name) ? name : undefined;
}
