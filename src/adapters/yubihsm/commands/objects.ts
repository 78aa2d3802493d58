/** Commands for objects of every type: list, read, delete and attest them, and store opaque data. */

import { gunzipSync } from 'node:zlib';
import { publicKeyBytes } from '../wire/algorithms.ts';
import { ByteReader, ByteWriter, WireError } from '../wire/bytes.ts';
import { COMMAND } from '../wire/frame.ts';
import type { ObjectRef } from '../wire/object-names.ts';
import {
  decodeObjectInfo,
  OBJECT_TYPE,
  type ObjectHeader,
  type ObjectInfo,
  writeObjectHeader,
} from '../wire/objects.ts';
import { type Command, decodeCreatedId, decodeNothing, encodeId } from './command.ts';

/** The request of `list-objects`. The device lists the objects in the session's domains that match all given fields. */
export interface ObjectFilter {
  readonly id?: number;
  readonly type?: number;
  /** Matches objects in at least one of these domains. */
  readonly domains?: number;
  /** Matches objects with at least one of these capabilities. */
  readonly capabilities?: bigint;
  readonly algorithm?: number;
  readonly label?: Uint8Array;
}

export interface ListedObject extends ObjectRef {
  readonly sequence: number;
}

const FILTER = { id: 1, type: 2, domains: 3, capabilities: 4, algorithm: 5, label: 6 } as const;

export const listObjects: Command<ObjectFilter, readonly ListedObject[]> = {
  code: COMMAND['list-objects'],
  effect: 'read',
  encode(filter) {
    const writer = new ByteWriter();
    if (filter.id !== undefined) writer.u8(FILTER.id).u16(filter.id);
    if (filter.type !== undefined) writer.u8(FILTER.type).u8(filter.type);
    if (filter.domains !== undefined) writer.u8(FILTER.domains).u16(filter.domains);
    if (filter.capabilities !== undefined) writer.u8(FILTER.capabilities).u64(filter.capabilities);
    if (filter.algorithm !== undefined) writer.u8(FILTER.algorithm).u8(filter.algorithm);
    if (filter.label !== undefined) writer.u8(FILTER.label).label(filter.label);
    return writer.toBytes();
  },
  decode(reply, filter) {
    const reader = new ByteReader(reply);
    const objects: ListedObject[] = [];
    const seen = new Set<string>();
    while (reader.remaining > 0) {
      const object = { id: reader.u16(), type: reader.u8(), sequence: reader.u8() };
      const key = `${object.type}:${object.id}`;
      if (seen.has(key)) throw new WireError('an object is listed twice');
      if ((filter.id ?? object.id) !== object.id || (filter.type ?? object.type) !== object.type) {
        throw new WireError('an object is listed that was not asked for');
      }
      seen.add(key);
      objects.push(object);
    }
    return objects;
  },
};

/** `get-object-info`: everything that the device says about one object. It never contains secrets. */
export const getObjectInfo: Command<ObjectRef, ObjectInfo> = {
  code: COMMAND['get-object-info'],
  effect: 'read',
  encode: ({ id, type }) => new ByteWriter().u16(id).u8(type).toBytes(),
  decode(reply, request) {
    const info = decodeObjectInfo(reply);
    if (info.id !== request.id || info.type !== request.type) throw new WireError('the facts of another object');
    return info;
  },
};

/**
 * `delete-object`: deletes an object for ever. The session needs the delete capability for this type. The capabilities
 * of the object do not matter.
 */
export const deleteObject: Command<ObjectRef, void> = {
  code: COMMAND['delete-object'],
  effect: 'destroy',
  encode: ({ id, type }) => new ByteWriter().u16(id).u8(type).toBytes(),
  decode: decodeNothing,
};

/**
 * `get-opaque`: reads the bytes of an opaque object in plaintext. Id 0 is the certificate of the device's own
 * attestation key.
 */
export const getOpaque: Command<{ readonly id: number }, Uint8Array> = {
  code: COMMAND['get-opaque'],
  effect: 'read',
  encode: ({ id }) => encodeId(id),
  decode: (reply) => new Uint8Array(reply),
};

const GZIP_START = Buffer.from([0x1f, 0x8b]);
/** No certificate is longer. The limit protects against a small object that unpacks to gigabytes. */
const MAX_CERTIFICATE_BYTES = 1024 * 1024;

/**
 * Yubico's tools store certificates compressed if asked to (yubihsm-shell 2.7.0). Returns any other content as it is.
 */
export function unpackedCertificate(stored: Uint8Array): Uint8Array {
  if (Buffer.compare(stored.subarray(0, 2), GZIP_START) !== 0) return stored;
  try {
    return new Uint8Array(gunzipSync(stored, { maxOutputLength: MAX_CERTIFICATE_BYTES }));
  } catch {
    return stored;
  }
}

/**
 * The request of `put-opaque`: stores bytes that the device does not interpret. Everybody with the capability
 * `get-opaque` can read them in plaintext.
 */
export interface PutOpaque extends ObjectHeader {
  readonly data: Uint8Array;
}

export const putOpaque: Command<PutOpaque, number> = {
  code: COMMAND['put-opaque'],
  effect: 'create',
  encode: (request) => writeObjectHeader(new ByteWriter(), request).bytes(request.data).toBytes(),
  decode: (reply, request) => decodeCreatedId(reply, request.id),
};

/**
 * The reply of `get-public-key`. The command works for asymmetric keys and, from firmware 2.4 on, for RSA wrap keys and
 * public wrap keys.
 */
export interface DevicePublicKey {
  readonly algorithm: number;
  /** RSA: n. EC: X | Y. Ed25519: the point. */
  readonly bytes: Uint8Array;
}

export const getPublicKey: Command<ObjectRef, DevicePublicKey> = {
  code: COMMAND['get-public-key'],
  effect: 'read',
  encode({ id, type }) {
    const writer = new ByteWriter().u16(id);
    // Older firmware accepts only the short request, without the type.
    return (type === OBJECT_TYPE['asymmetric-key'] ? writer : writer.u8(type)).toBytes();
  },
  decode(reply) {
    const reader = new ByteReader(reply);
    const algorithm = reader.u8();
    const length = publicKeyBytes(algorithm);
    if (length === undefined) throw new WireError(`a public key of algorithm ${algorithm}`);
    const bytes = reader.bytes(length);
    reader.end();
    return { algorithm, bytes };
  },
};

/**
 * The request of `sign-attestation-certificate`: creates an X.509 certificate for the public key of an asymmetric key.
 * The certificate says where the key comes from and what it may do.
 */
export interface SignAttestation {
  readonly id: number;
  /** The key that signs. 0 is the device's own key, whose certificate is opaque object 0. */
  readonly attesterId: number;
}

/** Returns the certificate in DER. The caller has to check whether it proves anything. */
export const signAttestationCertificate: Command<SignAttestation, Uint8Array> = {
  code: COMMAND['sign-attestation-certificate'],
  effect: 'read',
  encode: ({ id, attesterId }) => new ByteWriter().u16(id).u16(attesterId).toBytes(),
  decode(reply) {
    if (reply[0] !== 0x30) throw new WireError('not a certificate');
    return new Uint8Array(reply);
  },
};
