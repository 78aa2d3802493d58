/**
 * Fingerprints, check values and challenges of keys on the device (see src/primitives/keys/fingerprint.ts). Each of
 * them uses the key, and may add entries to the device's audit log. Only three bytes of the encrypted zero block leave
 * this file, because the whole block is the hash key of GCM.
 */

import type { ErrorCode } from '../../../primitives/errors/codes.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { spkiFromPoint } from '../../../primitives/keys/curve.ts';
import {
  type Fingerprint,
  type FingerprintMethod,
  fingerprintOf,
  PROBE_BLOCKS,
  PROBE_MESSAGE,
} from '../../../primitives/keys/fingerprint.ts';
import { spkiFromRsa } from '../../../primitives/keys/public-key.ts';
import { BLOCK, decryptCbc, decryptEcb, encryptCbc, encryptEcb, signHmac } from '../commands/keys.ts';
import { getPublicKey } from '../commands/objects.ts';
import { ALGORITHM, isEd25519, isRsa } from '../wire/algorithms.ts';
import { type CapabilityName, hasCapability } from '../wire/capabilities.ts';
import { OBJECT_TYPE } from '../wire/objects.ts';
import { isNamed, type YubiHsm } from '../yubihsm.ts';
import { type HsmObject, kindOf, objectInWords } from './key-model.ts';

/** The exponent of all RSA keys on the device: 65537. */
export const PUBLIC_EXPONENT = new Uint8Array([1, 0, 1]);

/** The DER bytes before the 32 bytes of the point, RFC 8410 §4. */
const ED25519_SPKI = Buffer.from('302a300506032b6570032100', 'hex');

/**
 * Returns the public key of an asymmetric key, an RSA wrap key or a public wrap key as SubjectPublicKeyInfo. Rejects
 * with `capability-missing` if the object has no public key, or if keyferry does not know its curve.
 */
export async function spkiOf(hsm: YubiHsm, { info }: HsmObject): Promise<Uint8Array> {
  const what = objectInWords(info);
  const { class: keyClass, curve, type } = kindOf(info);
  if (keyClass === 'secret') throw hsm.fail('capability-missing', `the ${what} has no public key.`);
  const { algorithm, bytes } = await hsm.call(getPublicKey, info, `read the public key of the ${what}`);
  if (algorithm !== info.algorithm) {
    throw hsm.fail('reply-malformed', `the public key of the ${what} is of another algorithm than the key.`);
  }
  if (isRsa(algorithm)) return spkiFromRsa({ modulus: bytes, exponent: PUBLIC_EXPONENT });
  if (isEd25519(algorithm)) return new Uint8Array([...ED25519_SPKI, ...bytes]);
  if (curve === undefined) {
    throw hsm.fail('capability-missing', `the ${what} (${type}) is on a curve that keyferry does not know.`);
  }
  return spkiFromPoint(curve, new Uint8Array([4, ...bytes]));
}

const hasPublicHalf = ({ info }: HsmObject): boolean => kindOf(info).class !== 'secret';

/**
 * The commands that can compute each ECB method, in order of preference. The device has a capability for each cipher
 * mode, and many keys have only those for CBC.
 */
const BLOCK_COMMANDS = {
  'encrypt-ecb': [
    { algorithm: 'aes-ecb', capability: 'encrypt-ecb', command: encryptEcb },
    { algorithm: 'aes-cbc', capability: 'encrypt-cbc', command: encryptCbc },
  ],
  'decrypt-ecb': [
    { algorithm: 'aes-ecb', capability: 'decrypt-ecb', command: decryptEcb },
    { algorithm: 'aes-cbc', capability: 'decrypt-cbc', command: decryptCbc },
  ],
} as const;

type BlockMethod = keyof typeof BLOCK_COMMANDS;
type BlockCommand = (typeof BLOCK_COMMANDS)[BlockMethod][number];

function blockCommands(hsm: YubiHsm, method: BlockMethod, keyCapabilities: bigint): readonly BlockCommand[] {
  const common = keyCapabilities & hsm.authority.capabilities;
  return BLOCK_COMMANDS[method].filter(
    ({ algorithm, capability }) => hsm.hasAlgorithm(ALGORITHM[algorithm]) && hasCapability(common, capability),
  );
}

/** Returns the methods with which this session can fingerprint an AES key that has these capabilities. */
export const blockMethods = (hsm: YubiHsm, keyCapabilities: bigint): readonly BlockMethod[] =>
  (['encrypt-ecb', 'decrypt-ecb'] as const).filter((method) => blockCommands(hsm, method, keyCapabilities).length > 0);

/** Returns the methods that this device and this session support for at least some keys. */
export function fingerprintMethods(hsm: YubiHsm): FingerprintMethod[] {
  const { capabilities } = hsm.authority;
  return [
    ...blockMethods(hsm, capabilities),
    ...(hasCapability(capabilities, 'sign-hmac') ? ['mac' as const] : []),
    'public-key',
  ];
}

function mayUse(hsm: YubiHsm, { info }: HsmObject, type: number, capability: CapabilityName): boolean {
  return (
    info.type === type &&
    hasCapability(info.capabilities, capability) &&
    hasCapability(hsm.authority.capabilities, capability)
  );
}

const SYMMETRIC = OBJECT_TYPE['symmetric-key'];

interface BlockRequest {
  readonly method: BlockMethod;
  readonly data: Uint8Array;
  /** For messages. */
  readonly what: string;
}

/** Returns the result of AES-ECB, or null if the key and the session have no capability in common that computes it. */
async function ecbResult(hsm: YubiHsm, { info }: HsmObject, request: BlockRequest): Promise<Uint8Array | null> {
  const { method, data, what } = request;
  if (info.type !== SYMMETRIC) return null;
  for (const { algorithm, command } of blockCommands(hsm, method, info.capabilities)) {
    // CBC would chain the blocks, so each block gets a command of its own.
    const length = algorithm === 'aes-cbc' ? BLOCK : data.length;
    const result = await orNull(async () => {
      const parts: Uint8Array[] = [];
      for (let start = 0; start < data.length; start += length)
        parts.push(await hsm.call(command, { id: info.id, data: data.subarray(start, start + length) }, what));
      return new Uint8Array(Buffer.concat(parts));
    });
    if (result !== null) return result;
  }
  return null;
}

/** Returns the bytes to fingerprint, or null if this key or this session does not support the method. */
async function probeKey(hsm: YubiHsm, object: HsmObject, method: FingerprintMethod): Promise<Uint8Array | null> {
  const { info } = object;
  const what = `fingerprint the ${objectInWords(info)}`;
  switch (method) {
    case 'encrypt-ecb':
    case 'decrypt-ecb':
      return await ecbResult(hsm, object, { method, data: PROBE_BLOCKS, what });
    case 'mac':
      // Other devices also use HMAC-SHA-256. A fingerprint with another hash could not be compared.
      if (info.algorithm !== ALGORITHM['hmac-sha256']) return null;
      if (!mayUse(hsm, object, OBJECT_TYPE['hmac-key'], 'sign-hmac')) return null;
      return await hsm.call(signHmac, { id: info.id, data: PROBE_MESSAGE }, what);
    case 'public-key':
      return hasPublicHalf(object) ? await spkiOf(hsm, object) : null;
    case 'digest':
    case 'wrap-kw':
      return null;
  }
}

/** Uses the first method that the key supports. Returns null if there is none. */
export async function fingerprintKey(
  hsm: YubiHsm,
  object: HsmObject,
  salt: Uint8Array,
  methods: readonly FingerprintMethod[],
): Promise<Fingerprint | null> {
  for (const method of methods) {
    const bytes = await orNull(() => probeKey(hsm, object, method));
    if (bytes !== null) return fingerprintOf(method, salt, bytes);
  }
  return null;
}

/**
 * Returns six hex digits, or null if the key may not encrypt with ECB. CBC is not used: stored plans have no KCV for
 * such keys, and their runs would take a new KCV for a changed key.
 */
export async function checkValue(hsm: YubiHsm, object: HsmObject): Promise<string | null> {
  if (!mayUse(hsm, object, SYMMETRIC, 'encrypt-ecb')) return null;
  const what = `make the check value of the ${objectInWords(object.info)}`;
  const block = await orNull(() => hsm.call(encryptEcb, { id: object.info.id, data: new Uint8Array(16) }, what));
  if (block === null) return null;
  const value = Buffer.from(block.subarray(0, 3)).toString('hex');
  block.fill(0);
  return value;
}

/** Returns null if this key cannot encrypt the data. */
export async function makeChallenge(hsm: YubiHsm, object: HsmObject, data: Uint8Array): Promise<Uint8Array | null> {
  const what = `challenge with the ${objectInWords(object.info)}`;
  return await ecbResult(hsm, object, { method: 'encrypt-ecb', data, what });
}

/** Returns null if this key cannot decrypt the challenge. */
export async function answerChallenge(
  hsm: YubiHsm,
  object: HsmObject,
  request: { readonly challenge: Uint8Array; readonly data: Uint8Array },
): Promise<boolean | null> {
  const what = `answer with the ${objectInWords(object.info)}`;
  const opened = await ecbResult(hsm, object, { method: 'decrypt-ecb', data: request.challenge, what });
  return opened === null ? null : Buffer.compare(opened, request.data) === 0;
}

const UNABLE: readonly ErrorCode[] = ['capability-missing'];

/** Returns null if the algorithm is disabled on the device, or if the object has fewer rights than it shows. */
async function orNull<T>(work: () => Promise<T | null>): Promise<T | null> {
  try {
    return await work();
  } catch (error) {
    if (isNamed(error, 'insufficient-permissions', 'algorithm-disabled', 'invalid-command')) return null;
    if (error instanceof KeyferryError && error.native === undefined && UNABLE.includes(error.code)) return null;
    throw error;
  }
}
