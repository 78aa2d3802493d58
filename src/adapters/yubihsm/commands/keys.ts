/**
 * Commands that create keys, and commands that use a key. Either the device generates the key, or the request contains
 * it. keyferry uses keys only to compare them, and to sign CSRs.
 */
import {
  aesKeyBytes,
  ccmWrapKeyBytes,
  HASH_BYTES,
  isAes,
  isAsymmetric,
  isCcmWrap,
  isHmac,
  isRsa,
  rsaModulusBytes,
} from '../wire/algorithms.ts';
import { ByteWriter, WireError } from '../wire/bytes.ts';
import { COMMAND } from '../wire/frame.ts';
import { type ObjectHeader, writeObjectHeader } from '../wire/objects.ts';
import { type Command, decodeCreatedId, KEY_GENERATION_TIMEOUT_MS } from './command.ts';

const creation = (name: keyof typeof COMMAND): Omit<Command<ObjectHeader, number>, 'encode'> => ({
  code: COMMAND[name],
  effect: 'create',
  decode: (reply, request) => decodeCreatedId(reply, request.id),
});

export const generateAsymmetricKey: Command<ObjectHeader, number> = {
  ...creation('generate-asymmetric-key'),
  timeoutMs: KEY_GENERATION_TIMEOUT_MS,
  encode(request) {
    if (!isAsymmetric(request.algorithm)) throw new WireError(`algorithm ${request.algorithm} is not asymmetric`);
    return writeObjectHeader(new ByteWriter(), request).toBytes();
  },
};

export const generateHmacKey: Command<ObjectHeader, number> = {
  ...creation('generate-hmac-key'),
  encode(request) {
    if (!isHmac(request.algorithm)) throw new WireError(`algorithm ${request.algorithm} is not HMAC`);
    return writeObjectHeader(new ByteWriter(), request).toBytes();
  },
};

/** `generate-symmetric-key`: generates an AES key on the device (firmware 2.3). */
export const generateSymmetricKey: Command<ObjectHeader, number> = {
  ...creation('generate-symmetric-key'),
  encode(request) {
    if (!isAes(request.algorithm)) throw new WireError(`algorithm ${request.algorithm} is not AES`);
    return writeObjectHeader(new ByteWriter(), request).toBytes();
  },
};

/** The request of `generate-wrap-key`: generates a wrap key on the device, for AES-CCM or (firmware 2.4) for RSA. */
export interface GenerateWrapKey extends ObjectHeader {
  readonly delegatedCapabilities: bigint;
}

export const generateWrapKey: Command<GenerateWrapKey, number> = {
  ...creation('generate-wrap-key'),
  timeoutMs: KEY_GENERATION_TIMEOUT_MS,
  encode(request) {
    if (!isCcmWrap(request.algorithm) && !isRsa(request.algorithm)) {
      throw new WireError(`algorithm ${request.algorithm} is not one of wrap keys`);
    }
    return writeObjectHeader(new ByteWriter(), request).u64(request.delegatedCapabilities).toBytes();
  },
};

/** The request of `put-symmetric-key`: puts an AES key on the device (firmware 2.3). */
export interface PutSymmetricKey extends ObjectHeader {
  readonly key: Uint8Array;
}

export const putSymmetricKey: Command<PutSymmetricKey, number> = {
  ...creation('put-symmetric-key'),
  encode(request) {
    const length = aesKeyBytes(request.algorithm);
    if (length === undefined) throw new WireError(`algorithm ${request.algorithm} is not AES`);
    return writeObjectHeader(new ByteWriter(), request).fixed(request.key, length, 'the AES key').toBytes();
  },
};

/**
 * The request of `put-wrap-key`: puts a wrap key on the device. An AES key wraps and unwraps with AES-CCM. An RSA
 * private key (p | q, firmware 2.4) only unwraps.
 */
export interface PutWrapKey extends ObjectHeader {
  /** Must contain every capability of the objects that this key wraps or unwraps. */
  readonly delegatedCapabilities: bigint;
  readonly key: Uint8Array;
}

export const putWrapKey: Command<PutWrapKey, number> = {
  ...creation('put-wrap-key'),
  encode(request) {
    const length = ccmWrapKeyBytes(request.algorithm) ?? rsaModulusBytes(request.algorithm);
    if (length === undefined) throw new WireError(`algorithm ${request.algorithm} is not one of wrap keys`);
    return writeObjectHeader(new ByteWriter(), request)
      .u64(request.delegatedCapabilities)
      .fixed(request.key, length, 'the wrap key')
      .toBytes();
  },
};

/**
 * The request of `put-public-wrap-key`: puts the RSA public key of another device on this one, to export objects under
 * it (firmware 2.4). The exponent is 65537.
 */
export interface PutPublicWrapKey extends ObjectHeader {
  readonly delegatedCapabilities: bigint;
  readonly modulus: Uint8Array;
}

export const putPublicWrapKey: Command<PutPublicWrapKey, number> = {
  ...creation('put-public-wrap-key'),
  encode(request) {
    const length = rsaModulusBytes(request.algorithm);
    if (length === undefined) throw new WireError(`algorithm ${request.algorithm} is not RSA`);
    return writeObjectHeader(new ByteWriter(), request)
      .u64(request.delegatedCapabilities)
      .fixed(request.modulus, length, 'the RSA modulus')
      .toBytes();
  },
};

/** The request of `encrypt-ecb` and `decrypt-ecb`: AES on the device without padding (firmware 2.3). */
export interface EcbRequest {
  readonly id: number;
  /** Whole blocks of 16 bytes. */
  readonly data: Uint8Array;
}

export const BLOCK = 16;

function checkedBlocks(data: Uint8Array): Uint8Array {
  if (data.length === 0 || data.length % BLOCK !== 0) throw new WireError('the data are not whole blocks of 16 bytes');
  return data;
}

function decodeBlocks(reply: Uint8Array, { data }: EcbRequest): Uint8Array {
  if (reply.length !== data.length) throw new WireError('the result is not as long as the data');
  return new Uint8Array(reply);
}

const ecb = (name: 'encrypt-ecb' | 'decrypt-ecb'): Command<EcbRequest, Uint8Array> => ({
  code: COMMAND[name],
  effect: 'read',
  encode: ({ id, data }) => new ByteWriter().u16(id).bytes(checkedBlocks(data)).toBytes(),
  decode: decodeBlocks,
});

export const encryptEcb = ecb('encrypt-ecb');
export const decryptEcb = ecb('decrypt-ecb');

/** `encrypt-cbc` and `decrypt-cbc` with an IV of zero. For a single block, the result is the same as with ECB. */
const zeroIvCbc = (name: 'encrypt-cbc' | 'decrypt-cbc'): Command<EcbRequest, Uint8Array> => ({
  code: COMMAND[name],
  effect: 'read',
  encode: ({ id, data }) => new ByteWriter().u16(id).bytes(new Uint8Array(BLOCK)).bytes(checkedBlocks(data)).toBytes(),
  decode: decodeBlocks,
});

export const encryptCbc = zeroIvCbc('encrypt-cbc');
export const decryptCbc = zeroIvCbc('decrypt-cbc');

/**
 * The request of `sign-hmac`. It does not name the hash, so the reply may have the length of any of the four hashes.
 */
export interface SignHmac {
  readonly id: number;
  readonly data: Uint8Array;
}

const MAC_BYTES: ReadonlySet<number> = new Set<number>(Object.values(HASH_BYTES));

export const signHmac: Command<SignHmac, Uint8Array> = {
  code: COMMAND['sign-hmac'],
  effect: 'read',
  encode: ({ id, data }) => new ByteWriter().u16(id).bytes(data).toBytes(),
  decode(reply) {
    if (!MAC_BYTES.has(reply.length)) throw new WireError(`a MAC of ${reply.length} bytes`);
    return new Uint8Array(reply);
  },
};

/**
 * The request of `sign-pkcs1`, `sign-ecdsa` and `sign-eddsa` (Yubico's command reference: "Sign Pkcs1", "Sign Ecdsa",
 * "Sign Eddsa"). The caller has to verify the signature.
 */
export interface SignRequest {
  readonly id: number;
  /** The digest, whose length tells the device the hash. For Ed25519, the message itself. */
  readonly data: Uint8Array;
}

const signing = (name: keyof typeof COMMAND): Command<SignRequest, Uint8Array> => ({
  code: COMMAND[name],
  effect: 'read',
  encode: ({ id, data }) => new ByteWriter().u16(id).bytes(data).toBytes(),
  decode(reply) {
    if (reply.length === 0) throw new WireError('an empty signature');
    return new Uint8Array(reply);
  },
});

export const signPkcs1 = signing('sign-pkcs1');
/** The signature is DER. */
export const signEcdsa = signing('sign-ecdsa');
export const signEddsa = signing('sign-eddsa');
