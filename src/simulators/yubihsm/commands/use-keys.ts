/** Commands that use a key: sign, decrypt, derive, encrypt, and compute an HMAC. */
import { createCipheriv, createDecipheriv, createHmac, timingSafeEqual } from 'node:crypto';
import {
  ALGORITHM,
  HASH_BYTES,
  hmacSizes,
  isEc,
  isEd25519,
  isRsa,
  mgf1Hash,
  rsaModulusBytes,
} from '../../../adapters/yubihsm/wire/algorithms.ts';
import type { ByteReader } from '../../../adapters/yubihsm/wire/bytes.ts';
import type { CapabilityName } from '../../../adapters/yubihsm/wire/capabilities.ts';
import { COMMAND, isFirmwareAtLeast } from '../../../adapters/yubihsm/wire/frame.ts';
import { OBJECT_TYPE } from '../../../adapters/yubihsm/wire/objects.ts';
import { oaepDecrypt } from '../../../adapters/yubihsm/wire/rsa-wrap.ts';
import { decodeHmacBody } from '../../../adapters/yubihsm/wire/wrapped-object.ts';
import { signPkcs1, signPss } from '../../rsa-signatures.ts';
import { type CommandContext, type CommandHandler, refuse } from '../command-context.ts';
import type { StoredObject } from '../device-state.ts';
import { findHash, hashOfLength } from '../digest-hash.ts';
import { ecdh, signDigest } from '../ec-keys.ts';
import { signEd25519 } from '../ed25519-keys.ts';
import { privateKeyOf } from '../key-material.ts';
import { decryptPkcs1 } from '../rsa-keys.ts';

/** A request to use an asymmetric key. To sign, the host sends a digest, or the whole message for Ed25519. */
interface Signing {
  readonly id: number;
  readonly capability: CapabilityName;
  isOfKind(algorithm: number): boolean;
}

function asymmetricKey(context: CommandContext, { id, capability, isOfKind }: Signing): StoredObject {
  const key = context.use(OBJECT_TYPE['asymmetric-key'], id, capability);
  return isOfKind(key.algorithm) ? key : refuse('invalid-data');
}

const signPkcs1Command: CommandHandler = {
  code: COMMAND['sign-pkcs1'],
  capability: 'sign-pkcs',
  run: (request, context) => {
    const key = asymmetricKey(context, { id: request.u16(), capability: 'sign-pkcs', isOfKind: isRsa });
    const input = findHash(request.rest());
    if (input === undefined) return refuse('wrong-length');
    if (input === null) return refuse('invalid-data');
    const { hash, digest } = input;
    context.requireAlgorithm(ALGORITHM[`rsa-pkcs1-${hash}`]);
    const privateKey = privateKeyOf(key);
    return privateKey === null ? refuse('invalid-data') : signPkcs1(privateKey, hash, digest);
  },
};

const signPssCommand: CommandHandler = {
  code: COMMAND['sign-pss'],
  capability: 'sign-pss',
  run: (request, context) => {
    const key = asymmetricKey(context, { id: request.u16(), capability: 'sign-pss', isOfKind: isRsa });
    const mgf1Algorithm = request.u8();
    const saltBytes = request.u16();
    const digest = request.rest();
    const mask = mgf1Hash(mgf1Algorithm);
    if (mask === undefined) return refuse('invalid-data');
    context.requireAlgorithm(mgf1Algorithm);
    const hash = hashOfLength(digest.length);
    if (hash === undefined) return refuse('wrong-length');
    context.requireAlgorithm(ALGORITHM[`rsa-pss-${hash}`]);
    const privateKey = privateKeyOf(key);
    const parameters = { hash, mgf1Hash: mask, saltBytes };
    return (privateKey === null ? null : signPss(privateKey, digest, parameters)) ?? refuse('invalid-data');
  },
};

const SHORTEST_DIGEST = HASH_BYTES.sha1;
const LONGEST_DIGEST = 66;

/** Since firmware 2.1 the device shortens a long digest. Before that, the host had to do it. */
const signEcdsa: CommandHandler = {
  code: COMMAND['sign-ecdsa'],
  capability: 'sign-ecdsa',
  run: (request, context) => {
    const { algorithm, material } = asymmetricKey(context, {
      id: request.u16(),
      capability: 'sign-ecdsa',
      isOfKind: isEc,
    });
    const digest = request.rest();
    if (digest.length < SHORTEST_DIGEST || digest.length > LONGEST_DIGEST) refuse('wrong-length');
    const hash = hashOfLength(digest.length);
    if (hash !== undefined) context.requireAlgorithm(ALGORITHM[`ecdsa-${hash}`]);
    const orderBytes = material.length / 3;
    if (digest.length > orderBytes && !isFirmwareAtLeast(context.firmware, 2, 1)) refuse('wrong-length');
    return signDigest(algorithm, material, digest);
  },
};

const signEddsa: CommandHandler = {
  code: COMMAND['sign-eddsa'],
  capability: 'sign-eddsa',
  run: (request, context) => {
    const key = asymmetricKey(context, { id: request.u16(), capability: 'sign-eddsa', isOfKind: isEd25519 });
    return signEd25519(key.material, request.rest());
  },
};

export const SIGN_COMMANDS: readonly CommandHandler[] = [signPkcs1Command, signPssCommand, signEcdsa, signEddsa];

const decryptPkcs1Command: CommandHandler = {
  code: COMMAND['decrypt-pkcs1'],
  capability: 'decrypt-pkcs',
  run: (request, context) => {
    const key = asymmetricKey(context, { id: request.u16(), capability: 'decrypt-pkcs', isOfKind: isRsa });
    // Since firmware 2.2, this algorithm has a number of its own and can be disabled.
    if (isFirmwareAtLeast(context.firmware, 2, 2)) context.requireAlgorithm(ALGORITHM['rsa-pkcs1-decrypt']);
    const ciphertext = request.rest();
    if (ciphertext.length !== rsaModulusBytes(key.algorithm)) refuse('wrong-length');
    const privateKey = privateKeyOf(key);
    return (privateKey === null ? null : decryptPkcs1(privateKey, ciphertext)) ?? refuse('invalid-data');
  },
};

const decryptOaep: CommandHandler = {
  code: COMMAND['decrypt-oaep'],
  capability: 'decrypt-oaep',
  run: (request, context) => {
    const key = asymmetricKey(context, { id: request.u16(), capability: 'decrypt-oaep', isOfKind: isRsa });
    const mgf1Algorithm = request.u8();
    const mask = mgf1Hash(mgf1Algorithm);
    if (mask === undefined) return refuse('invalid-data');
    context.requireAlgorithm(mgf1Algorithm);
    const ciphertext = request.bytes(rsaModulusBytes(key.algorithm) ?? 0);
    const labelDigest = request.rest();
    const hash = hashOfLength(labelDigest.length);
    if (hash === undefined || labelDigest.length !== HASH_BYTES[hash]) return refuse('wrong-length');
    context.requireAlgorithm(ALGORITHM[`rsa-oaep-${hash}`]);
    const privateKey = privateKeyOf(key);
    if (privateKey === null) return refuse('invalid-data');
    return oaepDecrypt(privateKey, ciphertext, { labelDigest, hash, mgf1Hash: mask }) ?? refuse('invalid-data');
  },
};

const UNCOMPRESSED = 4;

const deriveEcdh: CommandHandler = {
  code: COMMAND['derive-ecdh'],
  capability: 'derive-ecdh',
  run: (request, context) => {
    const { algorithm, material } = asymmetricKey(context, {
      id: request.u16(),
      capability: 'derive-ecdh',
      isOfKind: isEc,
    });
    context.requireAlgorithm(ALGORITHM.ecdh);
    const point = request.rest();
    if (point.length !== 1 + (2 * material.length) / 3) refuse('wrong-length');
    if (point[0] !== UNCOMPRESSED) refuse('invalid-data');
    return ecdh(algorithm, material, point) ?? refuse('invalid-data');
  },
};

export const DECRYPT_COMMANDS: readonly CommandHandler[] = [decryptPkcs1Command, decryptOaep, deriveEcdh];

/**
 * AES-ECB and AES-CBC exist since firmware 2.3. The data must consist of whole blocks, because the device adds no
 * padding.
 */
const BLOCK = 16;

interface BlockMode {
  readonly code: number;
  readonly capability: CapabilityName;
  readonly mode: 'ecb' | 'cbc';
  readonly direction: 'encrypt' | 'decrypt';
}

const blockCommand = ({ code, capability, mode, direction }: BlockMode): CommandHandler => ({
  code,
  capability,
  run: (request, context) => {
    const key = context.use(OBJECT_TYPE['symmetric-key'], request.u16(), capability);
    context.requireAlgorithm(ALGORITHM[`aes-${mode}`]);
    const iv = mode === 'cbc' ? request.bytes(BLOCK) : null;
    const data = request.rest();
    if (data.length === 0 || data.length % BLOCK !== 0) refuse('wrong-length');
    const name = `aes-${key.material.length * 8}-${mode}`;
    const createCipher = direction === 'encrypt' ? createCipheriv : createDecipheriv;
    return new Uint8Array(createCipher(name, key.material, iv).setAutoPadding(false).update(data));
  },
});

const hmacOf = (key: StoredObject, data: Uint8Array): Uint8Array =>
  createHmac(hmacSizes(key.algorithm)?.hash ?? 'sha256', decodeHmacBody(key.algorithm, key.material))
    .update(data)
    .digest();

const hmacKey = (request: ByteReader, context: CommandContext, capability: CapabilityName): StoredObject =>
  context.use(OBJECT_TYPE['hmac-key'], request.u16(), capability);

const signHmac: CommandHandler = {
  code: COMMAND['sign-hmac'],
  capability: 'sign-hmac',
  run: (request, context) => new Uint8Array(hmacOf(hmacKey(request, context, 'sign-hmac'), request.rest())),
};

/** Returns one byte: 1 if the MAC is correct, otherwise 0. */
const verifyHmac: CommandHandler = {
  code: COMMAND['verify-hmac'],
  capability: 'verify-hmac',
  run: (request, context) => {
    const key = hmacKey(request, context, 'verify-hmac');
    const mac = request.bytes(hmacSizes(key.algorithm)?.output ?? 0);
    return Uint8Array.of(timingSafeEqual(mac, hmacOf(key, request.rest())) ? 1 : 0);
  },
};

export const SYMMETRIC_COMMANDS: readonly CommandHandler[] = [
  blockCommand({ code: COMMAND['encrypt-ecb'], capability: 'encrypt-ecb', mode: 'ecb', direction: 'encrypt' }),
  blockCommand({ code: COMMAND['decrypt-ecb'], capability: 'decrypt-ecb', mode: 'ecb', direction: 'decrypt' }),
  blockCommand({ code: COMMAND['encrypt-cbc'], capability: 'encrypt-cbc', mode: 'cbc', direction: 'encrypt' }),
  blockCommand({ code: COMMAND['decrypt-cbc'], capability: 'decrypt-cbc', mode: 'cbc', direction: 'decrypt' }),
  signHmac,
  verifyHmac,
];
