/**
 * Commands that export and import keys under a wrap key: with AES-CCM in every firmware, with RSA from firmware 2.4 on.
 */

import { HASH_BYTES, isAes, isAsymmetric, mgf1Hash, oaepHash } from '../wire/algorithms.ts';
import { ByteWriter, WireError } from '../wire/bytes.ts';
import { COMMAND } from '../wire/frame.ts';
import type { ObjectRef } from '../wire/object-names.ts';
import { OBJECT_TYPE, type ObjectHeader, writeObjectHeader } from '../wire/objects.ts';
import { CCM_OVERHEAD_BYTES, WRAPPED_HEADER_BYTES } from '../wire/wrapped-object.ts';
import { type Command, checkedId, decodeObjectRef } from './command.ts';

/**
 * The request of `export-wrapped`: wraps an object and its metadata under an AES wrap key. The reply is nonce |
 * ciphertext | tag. The object also stays on the device.
 */
export interface ExportWrapped {
  readonly wrapKeyId: number;
  readonly object: ObjectRef;
  /** Includes the seed of an Ed25519 key (firmware 2.4). Without the seed, only another YubiHSM can use the key. */
  readonly withSeed?: boolean;
}

export const exportWrapped: Command<ExportWrapped, Uint8Array> = {
  code: COMMAND['export-wrapped'],
  effect: 'read',
  encode({ wrapKeyId, object, withSeed }) {
    const writer = new ByteWriter().u16(wrapKeyId).u8(object.type).u16(object.id);
    return (withSeed === true ? writer.u8(1) : writer).toBytes();
  },
  decode(reply) {
    if (reply.length <= CCM_OVERHEAD_BYTES + WRAPPED_HEADER_BYTES)
      throw new WireError('a wrapped object without a body');
    return new Uint8Array(reply);
  },
};

/**
 * The request of `import-wrapped`: creates the object that `export-wrapped` has wrapped, with the same id and label.
 * The device must not have this object yet.
 */
export interface ImportWrapped {
  readonly wrapKeyId: number;
  readonly wrapped: Uint8Array;
}

export const importWrapped: Command<ImportWrapped, ObjectRef> = {
  code: COMMAND['import-wrapped'],
  effect: 'create',
  encode: ({ wrapKeyId, wrapped }) => new ByteWriter().u16(wrapKeyId).bytes(wrapped).toBytes(),
  decode: (reply) => decodeObjectRef(reply),
};

/** The fields that all four RSA wrapping commands share. */
export interface OaepChoice {
  /** For example `rsa-oaep-sha256`. */
  readonly oaepAlgorithm: number;
  /** For example `mgf1-sha256`. */
  readonly mgf1Algorithm: number;
  /** The digest of the OAEP label, made with the OAEP hash. Without a label, it is the digest of the empty text. */
  readonly labelDigest: Uint8Array;
}

/**
 * Throws WireError if the fields do not fit together. The device expects a digest of exactly this length, so a wrong
 * one would shift all other fields.
 */
function checkedOaep(choice: OaepChoice): OaepChoice {
  const hash = oaepHash(choice.oaepAlgorithm);
  if (hash === undefined) throw new WireError(`algorithm ${choice.oaepAlgorithm} is not OAEP`);
  if (mgf1Hash(choice.mgf1Algorithm) === undefined) {
    throw new WireError(`algorithm ${choice.mgf1Algorithm} is not MGF1`);
  }
  if (choice.labelDigest.length !== HASH_BYTES[hash]) throw new WireError('the label digest is not of the OAEP hash');
  return choice;
}

/**
 * The request of `export-rsa-wrapped` and `get-rsa-wrapped-key` (firmware 2.4). Both wrap under an RSA public key, as
 * in CKM_RSA_AES_KEY_WRAP. `export-rsa-wrapped` returns the whole object with its metadata, for another YubiHSM.
 * `get-rsa-wrapped-key` returns only the key (PKCS#8, or the bytes of a symmetric key), for any device.
 */
export interface ExportRsaWrapped extends OaepChoice {
  /** The id of a public wrap key. */
  readonly wrapKeyId: number;
  readonly object: ObjectRef;
  /** The algorithm of the ephemeral AES key, for example `aes256`. */
  readonly aesAlgorithm: number;
}

/** The RSA part has at least 256 bytes, and the wrapped payload has at least 16. */
const SHORTEST_BLOB = 256 + 16;

function encodeExport(request: ExportRsaWrapped): Uint8Array {
  if (!isAes(request.aesAlgorithm)) throw new WireError(`algorithm ${request.aesAlgorithm} is not AES`);
  const oaep = checkedOaep(request);
  return new ByteWriter()
    .u16(request.wrapKeyId)
    .u8(request.object.type)
    .u16(request.object.id)
    .u8(request.aesAlgorithm)
    .u8(oaep.oaepAlgorithm)
    .u8(oaep.mgf1Algorithm)
    .bytes(oaep.labelDigest)
    .toBytes();
}

function decodeBlob(reply: Uint8Array): Uint8Array {
  if (reply.length < SHORTEST_BLOB || reply.length % 8 !== 0) throw new WireError('not an RSA wrapped key');
  return new Uint8Array(reply);
}

export const exportRsaWrapped: Command<ExportRsaWrapped, Uint8Array> = {
  code: COMMAND['export-rsa-wrapped'],
  effect: 'read',
  encode: encodeExport,
  decode: decodeBlob,
};

export const getRsaWrappedKey: Command<ExportRsaWrapped, Uint8Array> = {
  code: COMMAND['get-rsa-wrapped-key'],
  effect: 'read',
  encode(request) {
    const { type } = request.object;
    if (type !== OBJECT_TYPE['asymmetric-key'] && type !== OBJECT_TYPE['symmetric-key']) {
      throw new WireError('only asymmetric and symmetric keys leave as key material alone');
    }
    return encodeExport(request);
  },
  decode: decodeBlob,
};

/**
 * The request of `import-rsa-wrapped` (firmware 2.4): creates the object that another YubiHSM has wrapped with
 * `export-rsa-wrapped` for the RSA wrap key of this device.
 */
export interface ImportRsaWrapped extends OaepChoice {
  /** The id of an RSA wrap key. */
  readonly wrapKeyId: number;
  readonly wrapped: Uint8Array;
}

export const importRsaWrapped: Command<ImportRsaWrapped, ObjectRef> = {
  code: COMMAND['import-rsa-wrapped'],
  effect: 'create',
  encode(request) {
    const oaep = checkedOaep(request);
    return new ByteWriter()
      .u16(request.wrapKeyId)
      .u8(oaep.oaepAlgorithm)
      .u8(oaep.mgf1Algorithm)
      .bytes(request.wrapped)
      .bytes(oaep.labelDigest)
      .toBytes();
  },
  decode: (reply) => decodeObjectRef(reply),
};

/**
 * The request of `put-rsa-wrapped-key` (firmware 2.4): creates a key from key material that was wrapped for the RSA
 * wrap key of this device.
 */
export interface PutRsaWrappedKey extends ObjectHeader, OaepChoice {
  readonly wrapKeyId: number;
  /** The type of the new object: asymmetric key or symmetric key. */
  readonly type: number;
  readonly wrapped: Uint8Array;
}

export const putRsaWrappedKey: Command<PutRsaWrappedKey, ObjectRef> = {
  code: COMMAND['put-rsa-wrapped-key'],
  effect: 'create',
  encode(request) {
    const fits =
      (request.type === OBJECT_TYPE['asymmetric-key'] && isAsymmetric(request.algorithm)) ||
      (request.type === OBJECT_TYPE['symmetric-key'] && isAes(request.algorithm));
    if (!fits) throw new WireError(`algorithm ${request.algorithm} is not one of type ${request.type}`);
    const oaep = checkedOaep(request);
    const writer = new ByteWriter().u16(request.wrapKeyId).u8(request.type);
    return writeObjectHeader(writer, request)
      .u8(oaep.oaepAlgorithm)
      .u8(oaep.mgf1Algorithm)
      .bytes(request.wrapped)
      .bytes(oaep.labelDigest)
      .toBytes();
  },
  decode(reply, request) {
    const created = decodeObjectRef(reply);
    if (created.type !== request.type) throw new WireError('an object of another type was created');
    return { type: created.type, id: checkedId(created.id, request.id) };
  },
};
