/** Commands that keyferry never sends. Tests use them to drive the simulated device as Yubico's tools do. */

import {
  type Command,
  decodeCreatedId,
  decodeNothing,
  encodeNothing,
} from '../../../src/adapters/yubihsm/commands/command.ts';
import {
  ALGORITHM,
  HASH_BYTES,
  hmacSizes,
  mgf1Hash,
  privateKeyBytes,
} from '../../../src/adapters/yubihsm/wire/algorithms.ts';
import { ByteWriter, WireError } from '../../../src/adapters/yubihsm/wire/bytes.ts';
import { COMMAND } from '../../../src/adapters/yubihsm/wire/frame.ts';
import { type ObjectHeader, writeObjectHeader } from '../../../src/adapters/yubihsm/wire/objects.ts';
import { CCM_OVERHEAD_BYTES } from '../../../src/adapters/yubihsm/wire/wrapped-object.ts';

/** `echo`: the same bytes back. Keeps a session from expiring, and shows that a connector leads to a device. */
export const echo: Command<Uint8Array, void> = {
  code: COMMAND.echo,
  effect: 'read',
  encode: (data) => new Uint8Array(data),
  decode(reply, data) {
    if (Buffer.compare(reply, data) !== 0) throw new WireError('an echo of other bytes');
  },
};

/** `blink-device`: its light blinks, so that a person knows which device it is. */
export const blinkDevice: Command<{ readonly seconds: number }, void> = {
  code: COMMAND['blink-device'],
  effect: 'read',
  encode: ({ seconds }) => new ByteWriter().u8(seconds).toBytes(),
  decode: decodeNothing,
};

/** What an authentication key is made of, as `put-authentication-key` and `change-authentication-key` take it. */
export type AuthenticationKeyMaterial =
  | { readonly kind: 'symmetric'; readonly enc: Uint8Array; readonly mac: Uint8Array }
  /** P-256, X | Y, 64 bytes; firmware 2.3. */
  | { readonly kind: 'public-key'; readonly point: Uint8Array };

export const authenticationAlgorithm = (material: AuthenticationKeyMaterial): number =>
  material.kind === 'symmetric' ? ALGORITHM['aes128-yubico-authentication'] : ALGORITHM['ecp256-yubico-authentication'];

export function writeAuthenticationKey(writer: ByteWriter, material: AuthenticationKeyMaterial): ByteWriter {
  if (material.kind === 'public-key') return writer.fixed(material.point, 64, 'a public authentication key');
  return writer.fixed(material.enc, 16, 'K-ENC').fixed(material.mac, 16, 'K-MAC');
}

/**
 * `change-authentication-key`: new keys for the authentication key of this very session. The session itself goes on.
 */
export interface ChangeAuthenticationKey {
  readonly id: number;
  readonly material: AuthenticationKeyMaterial;
}

export const changeAuthenticationKey: Command<ChangeAuthenticationKey, number> = {
  code: COMMAND['change-authentication-key'],
  effect: 'change',
  encode({ id, material }) {
    const writer = new ByteWriter().u16(id).u8(authenticationAlgorithm(material));
    return writeAuthenticationKey(writer, material).toBytes();
  },
  decode: (reply, request) => decodeCreatedId(reply, request.id),
};

/**
 * `put-authentication-key`: a way to log in, with the capabilities of its sessions and those that it may give to what
 * it creates.
 */
export interface PutAuthenticationKey extends Omit<ObjectHeader, 'algorithm'> {
  readonly delegatedCapabilities: bigint;
  readonly material: AuthenticationKeyMaterial;
}

export const putAuthenticationKey: Command<PutAuthenticationKey, number> = {
  code: COMMAND['put-authentication-key'],
  effect: 'create',
  encode(request) {
    const header = { ...request, algorithm: authenticationAlgorithm(request.material) };
    const writer = writeObjectHeader(new ByteWriter(), header).u64(request.delegatedCapabilities);
    return writeAuthenticationKey(writer, request.material).toBytes();
  },
  decode: (reply, request) => decodeCreatedId(reply, request.id),
};

/**
 * `derive-ecdh`: the shared secret of a curve key on the device and somebody's point: its X coordinate, in plaintext on
 * the host.
 */
export interface DeriveEcdh {
  readonly id: number;
  /** 04 | X | Y. */
  readonly point: Uint8Array;
}

export const deriveEcdh: Command<DeriveEcdh, Uint8Array> = {
  code: COMMAND['derive-ecdh'],
  effect: 'read',
  encode({ id, point }) {
    if (point[0] !== 4 || point.length % 2 !== 1) throw new WireError('the point is not uncompressed');
    return new ByteWriter().u16(id).bytes(point).toBytes();
  },
  decode(reply, { point }) {
    if (reply.length !== (point.length - 1) / 2) throw new WireError(`a shared secret of ${reply.length} bytes`);
    return new Uint8Array(reply);
  },
};

/**
 * `reset-device`: destroys every object and brings the factory's authentication key back. The device reboots, so its
 * reply may be lost.
 */
export const resetDevice: Command<void, void> = {
  code: COMMAND['reset-device'],
  effect: 'destroy',
  encode: encodeNothing,
  decode: decodeNothing,
};

/**
 * Signatures: `sign-pkcs1`, `sign-pss`, `sign-ecdsa` over a digest that the host made, `sign-eddsa` over the data
 * themselves. The device knows the hash of an RSA signature by the digest's length, so the four lengths of SHA-1 and
 * SHA-2 are all there are.
 */
export interface SignDigest {
  readonly id: number;
  readonly digest: Uint8Array;
}

export interface SignPss extends SignDigest {
  readonly mgf1Algorithm: number;
  readonly saltBytes: number;
}

const DIGEST_BYTES: ReadonlySet<number> = new Set<number>(Object.values(HASH_BYTES));

function checkedDigest(digest: Uint8Array): Uint8Array {
  if (!DIGEST_BYTES.has(digest.length)) throw new WireError(`a digest of ${digest.length} bytes is of no known hash`);
  return digest;
}

function decodeRsaSignature(reply: Uint8Array): Uint8Array {
  if (reply.length !== 256 && reply.length !== 384 && reply.length !== 512) {
    throw new WireError(`an RSA signature of ${reply.length} bytes`);
  }
  return new Uint8Array(reply);
}

export const signPkcs1: Command<SignDigest, Uint8Array> = {
  code: COMMAND['sign-pkcs1'],
  effect: 'read',
  encode: ({ id, digest }) => new ByteWriter().u16(id).bytes(checkedDigest(digest)).toBytes(),
  decode: decodeRsaSignature,
};

export const signPss: Command<SignPss, Uint8Array> = {
  code: COMMAND['sign-pss'],
  effect: 'read',
  encode(request) {
    if (mgf1Hash(request.mgf1Algorithm) === undefined) {
      throw new WireError(`algorithm ${request.mgf1Algorithm} is not MGF1`);
    }
    return new ByteWriter()
      .u16(request.id)
      .u8(request.mgf1Algorithm)
      .u16(request.saltBytes)
      .bytes(checkedDigest(request.digest))
      .toBytes();
  },
  decode: decodeRsaSignature,
};

/** The signature is DER: SEQUENCE { r, s }. */
export const signEcdsa: Command<SignDigest, Uint8Array> = {
  code: COMMAND['sign-ecdsa'],
  effect: 'read',
  encode: ({ id, digest }) => new ByteWriter().u16(id).bytes(checkedDigest(digest)).toBytes(),
  decode(reply) {
    const [tag, length = 0] = reply;
    // P-521 is the longest curve, and its signature has a length in two bytes (81 xx).
    const contentAt = length === 0x81 ? 3 : 2;
    const contentBytes = length === 0x81 ? (reply[2] ?? 0) : length;
    if (tag !== 0x30 || contentBytes < 6 || reply.length !== contentAt + contentBytes) {
      throw new WireError('not an ECDSA signature');
    }
    return new Uint8Array(reply);
  },
};

export const signEddsa: Command<{ readonly id: number; readonly data: Uint8Array }, Uint8Array> = {
  code: COMMAND['sign-eddsa'],
  effect: 'read',
  encode: ({ id, data }) => new ByteWriter().u16(id).bytes(data).toBytes(),
  decode(reply) {
    if (reply.length !== 64) throw new WireError(`an Ed25519 signature of ${reply.length} bytes`);
    return new Uint8Array(reply);
  },
};

/**
 * `wrap-data` and `unwrap-data`: bytes of the host under an AES wrap key. What they wrap can never be an object, and
 * the other way round.
 */
export interface DataUnderKey {
  readonly id: number;
  readonly data: Uint8Array;
}

/** The device puts a zero byte before the data, which tells them from an object. */
const MARK_BYTES = 1;

const encodeDataUnderKey = ({ id, data }: DataUnderKey): Uint8Array => new ByteWriter().u16(id).bytes(data).toBytes();

/** Nonce | ciphertext | tag. */
export const wrapData: Command<DataUnderKey, Uint8Array> = {
  code: COMMAND['wrap-data'],
  effect: 'read',
  encode: encodeDataUnderKey,
  decode(reply, { data }) {
    if (reply.length !== CCM_OVERHEAD_BYTES + MARK_BYTES + data.length) {
      throw new WireError('wrapped data of another length');
    }
    return new Uint8Array(reply);
  },
};

export const unwrapData: Command<DataUnderKey, Uint8Array> = {
  code: COMMAND['unwrap-data'],
  effect: 'read',
  encode: encodeDataUnderKey,
  decode(reply, { data }) {
    if (reply.length !== data.length - CCM_OVERHEAD_BYTES - MARK_BYTES) {
      throw new WireError('unwrapped data of another length');
    }
    return new Uint8Array(reply);
  },
};

/**
 * `decrypt-pkcs1` and `decrypt-oaep`: what was encrypted to an RSA key of the device. The plaintext is shown to the
 * host.
 */
export interface DecryptPkcs1 {
  readonly id: number;
  /** As long as the modulus. */
  readonly ciphertext: Uint8Array;
}

export interface DecryptOaep extends DecryptPkcs1 {
  readonly mgf1Algorithm: number;
  /** Says the OAEP hash by its length. */
  readonly labelDigest: Uint8Array;
}

const OAEP_DIGEST_BYTES: ReadonlySet<number> = new Set<number>(Object.values(HASH_BYTES));

function checkedCiphertext(ciphertext: Uint8Array): Uint8Array {
  const { length } = ciphertext;
  if (length !== 256 && length !== 384 && length !== 512) throw new WireError(`an RSA ciphertext of ${length} bytes`);
  return ciphertext;
}

function decodePlaintext(reply: Uint8Array, { ciphertext }: DecryptPkcs1): Uint8Array {
  if (reply.length >= ciphertext.length) throw new WireError('a plaintext that is longer than its ciphertext');
  return new Uint8Array(reply);
}

export const decryptPkcs1: Command<DecryptPkcs1, Uint8Array> = {
  code: COMMAND['decrypt-pkcs1'],
  effect: 'read',
  encode: ({ id, ciphertext }) => new ByteWriter().u16(id).bytes(checkedCiphertext(ciphertext)).toBytes(),
  decode: decodePlaintext,
};

export const decryptOaep: Command<DecryptOaep, Uint8Array> = {
  code: COMMAND['decrypt-oaep'],
  effect: 'read',
  encode(request) {
    if (mgf1Hash(request.mgf1Algorithm) === undefined) {
      throw new WireError(`algorithm ${request.mgf1Algorithm} is not MGF1`);
    }
    if (!OAEP_DIGEST_BYTES.has(request.labelDigest.length)) throw new WireError('the label digest is of no known hash');
    return new ByteWriter()
      .u16(request.id)
      .u8(request.mgf1Algorithm)
      .bytes(checkedCiphertext(request.ciphertext))
      .bytes(request.labelDigest)
      .toBytes();
  },
  decode: decodePlaintext,
};

/**
 * `put-asymmetric-key`: a private key from outside. RSA as p | q, curves as d, Ed25519 as its seed; RSA's exponent is
 * 65537.
 */
export interface PutAsymmetricKey extends ObjectHeader {
  readonly key: Uint8Array;
}

export const putAsymmetricKey: Command<PutAsymmetricKey, number> = {
  code: COMMAND['put-asymmetric-key'],
  effect: 'create',
  encode(request) {
    const length = privateKeyBytes(request.algorithm);
    if (length === undefined) throw new WireError(`algorithm ${request.algorithm} is not asymmetric`);
    return writeObjectHeader(new ByteWriter(), request).fixed(request.key, length, 'the private key').toBytes();
  },
  decode: (reply, request) => decodeCreatedId(reply, request.id),
};

/**
 * `put-hmac-key`: an HMAC key from outside, up to one block of its hash. A longer key is hashed first (RFC 2104), by
 * whoever calls.
 */
export interface PutHmacKey extends ObjectHeader {
  readonly key: Uint8Array;
}

export const putHmacKey: Command<PutHmacKey, number> = {
  code: COMMAND['put-hmac-key'],
  effect: 'create',
  encode(request) {
    const sizes = hmacSizes(request.algorithm);
    if (sizes === undefined) throw new WireError(`algorithm ${request.algorithm} is not HMAC`);
    if (request.key.length === 0 || request.key.length > sizes.block) {
      throw new WireError(`the HMAC key has ${request.key.length} bytes; it must have 1 to ${sizes.block}`);
    }
    return writeObjectHeader(new ByteWriter(), request).bytes(request.key).toBytes();
  },
  decode: (reply, request) => decodeCreatedId(reply, request.id),
};
