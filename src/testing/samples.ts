/**
 * Plays the other device of a migration with node:crypto. The suite knows the material of these throw-away keys, so it
 * can check a device against something other than the device's own answers.
 */
import {
  createCipheriv,
  createHash,
  createHmac,
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  privateDecrypt,
  publicEncrypt,
  randomBytes,
} from 'node:crypto';
import { unwrapKwp, wrapKwp } from '../primitives/keys/aes-key-wrap.ts';
import { ClearKey, fingerprintClearKey, isClearMethod } from '../primitives/keys/clear-key.ts';
import {
  type Fingerprint,
  type FingerprintMethod,
  fingerprintOf,
  PROBE_MESSAGE,
} from '../primitives/keys/fingerprint.ts';
import { type KeyAttributes, type KeyRecord, USAGE_ATTRIBUTES, type Usage } from '../primitives/keys/key-record.ts';
import { newKeyPair } from '../primitives/keys/new-key-pair.ts';
import { WRAP_MECHANISMS, type WrapMechanism } from '../primitives/keys/wrap-mechanism.ts';

export interface Kind {
  readonly name: string;
  readonly facts: Pick<KeyRecord, 'class' | 'type' | 'bits' | 'curve' | 'algorithm' | 'attributes'>;
  /** A device that lists this method must support it for such a key. */
  readonly method: FingerprintMethod;
  /** Returns the bytes of a secret key, or PKCS#8. */
  generate(): Uint8Array;
}

/** A source states every use. A target would give its own default to a use that is left out. */
const only = (...uses: readonly Usage[]): KeyAttributes =>
  Object.fromEntries(USAGE_ATTRIBUTES.map((use) => [use, uses.includes(use)]));

const CIPHER = { class: 'secret', attributes: only('encrypt', 'decrypt') } as const;

const pair = (name: string, facts: Omit<Kind['facts'], 'class' | 'attributes'>, generate: () => KeyObject): Kind => ({
  name,
  facts: { class: 'private', attributes: { sign: true, decrypt: false, unwrap: false, derive: false }, ...facts },
  method: 'public-key',
  generate: () => generate().export({ type: 'pkcs8', format: 'der' }),
});

/** Devices refuse or correct DES keys whose bytes do not have odd parity. */
const withOddParity = (byte: number): number => byte ^ (1 - (byte.toString(2).replaceAll('0', '').length % 2));

/** RFC 8410 §7: the bytes of a private key before its seed. */
const ED25519_PKCS8 = Buffer.from('302e020100300506032b657004220420', 'hex');

export const AES: Kind = {
  name: 'AES',
  facts: { ...CIPHER, type: 'aes', bits: 256 },
  method: 'encrypt-ecb',
  generate: () => randomBytes(32),
};
export const DES3: Kind = {
  name: 'triple-DES',
  facts: { ...CIPHER, type: 'des3', bits: 192 },
  method: 'encrypt-ecb',
  generate: () => randomBytes(24).map(withOddParity),
};
export const HMAC: Kind = {
  name: 'HMAC',
  facts: { class: 'secret', type: 'generic-secret', bits: 256, attributes: only('sign', 'verify') },
  method: 'mac',
  generate: () => randomBytes(32),
};
export const KINDS: readonly Kind[] = [
  AES,
  DES3,
  HMAC,
  pair('RSA', { type: 'rsa', bits: 2048 }, () => outsidePair().privateKey),
  pair('P-384', { type: 'ec', bits: 384, curve: 'P-384' }, () => {
    return newKeyPair({ namedCurve: 'secp384r1' }).privateKey;
  }),
  pair('Ed25519', { type: 'other', bits: 256, curve: 'Ed25519', algorithm: 'ed25519' }, () => {
    return createPrivateKey({ key: Buffer.concat([ED25519_PKCS8, randomBytes(32)]), format: 'der', type: 'pkcs8' });
  }),
];

let sharedPair: Readonly<Record<'publicKey' | 'privateKey', KeyObject>> | undefined;

/** RSA keys take long to generate, so all cases share this throw-away pair. */
export function outsidePair(): NonNullable<typeof sharedPair> {
  sharedPair ??= newKeyPair({ modulusLength: 2048 });
  return sharedPair;
}

export const spkiOf = (pkcs8: Uint8Array): Buffer =>
  createPublicKey(createPrivateKey({ key: Buffer.from(pkcs8), format: 'der', type: 'pkcs8' })).export({
    type: 'spki',
    format: 'der',
  });

/** Returns null if the suite cannot compute this method for such a key. */
export function knownFingerprint(
  { class: keyClass, type }: Pick<KeyRecord, 'class' | 'type'>,
  material: Uint8Array,
  salt: Uint8Array,
  method: FingerprintMethod,
): Fingerprint | null {
  const of = (result: Uint8Array): Fingerprint => fingerprintOf(method, salt, result);
  if (keyClass === 'private') return method === 'public-key' ? of(spkiOf(material)) : null;
  if (method === 'digest') return of(createHash('sha256').update(material).digest());
  if (type !== 'aes' && type !== 'des3')
    return method === 'mac' ? of(createHmac('sha256', material).update(PROBE_MESSAGE).digest()) : null;
  if (isClearMethod(method)) return fingerprintClearKey(new ClearKey(type, material), salt, method);
  return method === 'mac' && type === 'aes' ? of(probeCmac(material)) : null;
}

/** AES-CMAC (RFC 4493) of `PROBE_MESSAGE`, whose last block is incomplete and therefore takes the second subkey. */
function probeCmac(key: Uint8Array): Buffer {
  const cbcMac = (data: Uint8Array): Buffer =>
    createCipheriv(`aes-${key.length * 8}-cbc`, key, Buffer.alloc(16))
      .update(data)
      .subarray(-16);
  const numberOf = (block: Buffer): bigint => BigInt(`0x${block.toString('hex')}`);
  const double = (value: bigint): bigint => BigInt.asUintN(128, value << 1n) ^ ((value >> 127n) * 0x87n);
  const padded = Buffer.concat([PROBE_MESSAGE, Buffer.of(0x80)], Math.ceil(PROBE_MESSAGE.length / 16) * 16);
  const last = numberOf(padded.subarray(-16)) ^ double(double(numberOf(cbcMac(Buffer.alloc(16)))));
  padded.write(last.toString(16).padStart(32, '0'), padded.length - 16, 'hex');
  return cbcMac(padded);
}

/** The RSA mechanisms among `names` that can carry such a key. Private keys are too long for RSA-OAEP alone. */
export const rsaMechanisms = (names: readonly string[], keyClass: KeyRecord['class']): readonly WrapMechanism[] =>
  Object.values<WrapMechanism>(WRAP_MECHANISMS).filter(
    ({ name, kind }) =>
      names.includes(name) && (kind === 'rsa-aes-kwp' || (kind === 'rsa-oaep' && keyClass === 'secret')),
  );

export function wrapUnder(pem: string, { kind, hash }: WrapMechanism, material: Uint8Array): Uint8Array {
  const oaep = (bytes: Uint8Array): Buffer => publicEncrypt({ key: pem, oaepHash: hash }, bytes);
  if (kind === 'rsa-oaep') return oaep(material);
  const ephemeral = randomBytes(32);
  return Buffer.concat([oaep(ephemeral), wrapKwp(ephemeral, material) ?? Buffer.of()]);
}

export const MODULUS_BYTES = 256;

/** Opens a key that was wrapped under `outsidePair`. Returns null if the bytes do not follow the mechanism. */
export function unwrapOutside({ kind, hash }: WrapMechanism, wrapped: Uint8Array): Uint8Array | null {
  try {
    const head = privateDecrypt({ key: outsidePair().privateKey, oaepHash: hash }, wrapped.subarray(0, MODULUS_BYTES));
    return kind === 'rsa-oaep' ? head : unwrapKwp(head, wrapped.subarray(MODULUS_BYTES));
  } catch {
    return null;
  }
}
