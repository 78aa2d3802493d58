/**
 * Says which wrapping mechanism can bring which key into KMS, and which key spec and usage a source key needs. Every
 * refusal has a reason.
 * https://docs.aws.amazon.com/kms/latest/developerguide/importing-keys-get-public-key-and-token.html#select-wrapping-algorithm
 */

import type { AlgorithmSpec } from '@aws-sdk/client-kms';
import { blockMechanism, type Finding } from '../../device/adapter.ts';
import { type BlockCause, block, REFUSED_KIND } from '../../device/kit/action.ts';
import { hasHmacType } from '../../primitives/keys/allowed-losses.ts';
import { readHash } from '../../primitives/keys/hmac-hash.ts';
import type { KeyRef, NamedCurve } from '../../primitives/keys/key-record.ts';
import { CURVE_BY_BITS } from '../../primitives/keys/key-types.ts';
import { oaepCapacity, WRAP_MECHANISMS } from '../../primitives/keys/wrap-mechanism.ts';
import { isInChina } from './identity.ts';
import type { ImportParametersFields } from './import-parameters.ts';
import { type ImportableSpec, type KeyUsage, SPEC_BY_CURVE, specModel, usagesOf } from './key-model.ts';

export type WrappingSpec = ImportParametersFields['wrappingKeySpec'];
export const WRAPPING_SPECS = ['RSA_2048', 'RSA_3072', 'RSA_4096'] as const satisfies readonly WrappingSpec[];
export const WRAPPING_BITS: Readonly<Record<WrappingSpec, number>> = { RSA_2048: 2048, RSA_3072: 3072, RSA_4096: 4096 };

/** The name that KMS has for each mechanism. */
export const IMPORT_ALGORITHMS = {
  'rsa-oaep-sha1': 'RSAES_OAEP_SHA_1',
  'rsa-oaep-sha256': 'RSAES_OAEP_SHA_256',
  'rsa-aes-kwp-sha1': 'RSA_AES_KEY_WRAP_SHA_1',
  'rsa-aes-kwp-sha256': 'RSA_AES_KEY_WRAP_SHA_256',
} as const satisfies Record<string, AlgorithmSpec>;
export type ImportMechanism = keyof typeof IMPORT_ALGORITHMS;
export const IMPORT_MECHANISMS = Object.keys(IMPORT_ALGORITHMS) as readonly ImportMechanism[];

export const importMechanism = (name: string): ImportMechanism | undefined =>
  IMPORT_MECHANISMS.find((mechanism) => mechanism === name);

type Rule = { readonly oaep: Finding | null; readonly hybrid: Finding | null };

const NO_HYBRID = blockMechanism(
  'AWS KMS does not have the RSA-AES key wrap in the China Regions',
  'wrap the key with rsa-oaep-sha256 or rsa-oaep-sha1',
);
const NO_RSA =
  'in the China Regions, AWS KMS imports RSA keys only with SM2PKE, which keyferry does not support; create a new key there';
const NOT_DOCUMENTED = blockMechanism(
  'AWS KMS documents the RSA-AES key wrap for private keys only',
  'wrap symmetric and HMAC keys with rsa-oaep-sha256 or rsa-oaep-sha1',
);
const RAW: Rule = { oaep: null, hybrid: NOT_DOCUMENTED };
const RSA_PRIVATE: Rule = {
  oaep: blockMechanism(
    'an RSA private key is longer than RSA-OAEP can wrap',
    'wrap it with rsa-aes-kwp-sha256 or rsa-aes-kwp-sha1',
  ),
  hybrid: null,
};
const EC_PRIVATE: Rule = { oaep: null, hybrid: null };

/**
 * For RSA-OAEP (`oaep`) and for the RSA-AES key wrap (`hybrid`): null if KMS allows it for this key spec, else the
 * reason why not.
 */
const RULES: Readonly<Record<ImportableSpec, Rule>> = {
  SYMMETRIC_DEFAULT: RAW,
  HMAC_224: RAW,
  HMAC_256: RAW,
  HMAC_384: RAW,
  HMAC_512: RAW,
  RSA_2048: RSA_PRIVATE,
  RSA_3072: RSA_PRIVATE,
  RSA_4096: RSA_PRIVATE,
  ECC_NIST_P256: EC_PRIVATE,
  ECC_NIST_P384: EC_PRIVATE,
  ECC_NIST_P521: EC_PRIVATE,
  ECC_SECG_P256K1: EC_PRIVATE,
  ECC_NIST_EDWARDS25519: EC_PRIVATE,
};

/** Measured length in bytes of a private key with its public point, as PKCS#8 DER. This is the longest form. */
const PKCS8_BYTES: Readonly<Partial<Record<ImportableSpec, number>>> = {
  ECC_NIST_P256: 138,
  ECC_SECG_P256K1: 135,
  ECC_NIST_P384: 185,
  ECC_NIST_P521: 241,
  ECC_NIST_EDWARDS25519: 48,
};

const hashOf = (mechanism: ImportMechanism): 'sha1' | 'sha256' => WRAP_MECHANISMS[mechanism].hash;
const isHybrid = (mechanism: ImportMechanism): boolean => WRAP_MECHANISMS[mechanism].kind === 'rsa-aes-kwp';

/**
 * Returns null if KMS allows the route in this region. `materialBytes` is the length of raw material, if it is known.
 */
export function routeProblem(
  spec: ImportableSpec,
  { mechanism, wrapping }: { readonly mechanism: ImportMechanism; readonly wrapping: WrappingSpec },
  region: string,
  materialBytes?: number,
): Finding | null {
  const rule = RULES[spec];
  if (isInChina(region) && (isHybrid(mechanism) || rule.oaep !== null))
    return rule.oaep === null ? NO_HYBRID : block(NO_RSA);
  if (isHybrid(mechanism)) return rule.hybrid;
  if (rule.oaep !== null) return rule.oaep;
  const needed = PKCS8_BYTES[spec] ?? materialBytes ?? specModel(spec, region).materialBytes?.least ?? 0;
  const room = oaepCapacity(WRAPPING_BITS[wrapping], hashOf(mechanism));
  if (needed <= room) return null;
  return block(
    `${spec} material (${needed} bytes) does not fit ${mechanism} under ${wrapping} (${room} bytes); ` +
      'choose wrapping-key-spec: RSA_3072 or RSA_4096',
  );
}

/** Checks the length and the form of a wrapped key. Returns null if no error can be seen. */
export function blobProblem(bytes: Uint8Array, mechanism: ImportMechanism, wrapping: WrappingSpec): string | null {
  const modulus = WRAPPING_BITS[wrapping] / 8;
  if (isHybrid(mechanism)) {
    // RFC 5649: the output is a multiple of eight bytes, and at least 16 bytes long.
    if (bytes.length >= modulus + 16 && (bytes.length - modulus) % 8 === 0 && bytes.length <= LONGEST_BLOB) return null;
  } else if (bytes.length === modulus) return null;
  const form = textForm(bytes);
  const expectedLength = isHybrid(mechanism) ? `${modulus} bytes and an AES-KWP block after them` : `${modulus} bytes`;
  const guess = form === null ? '' : `, and they look like ${form}`;
  return `the wrapped key has ${bytes.length} bytes${guess}; ${mechanism} under ${wrapping} makes ${expectedLength}`;
}

const LONGEST_BLOB = 6144;

function textForm(bytes: Uint8Array): string | null {
  const text = Buffer.from(bytes).toString('latin1').trim();
  if (text.startsWith('-----BEGIN')) return 'PEM, not binary';
  if (/^[0-9a-fA-F\s]+$/.test(text)) return 'hex text, not binary';
  if (/^[A-Za-z0-9+/\s]+={0,2}$/.test(text)) return 'base64 text, not binary';
  return null;
}

/**
 * A value that follows from the source key, or the problem if there is none. `note` says what keyferry had to guess.
 */
export interface Derivation<T> {
  readonly value: T | null;
  readonly note: string | null;
  readonly problem: string | null;
  readonly blockCause?: BlockCause | undefined;
}

export const derive = <T>(value: T, note: string | null = null): Derivation<T> => ({ value, note, problem: null });
export const noValue = (problem: string, blockCause?: BlockCause): Derivation<never> => ({
  value: null,
  note: null,
  problem,
  blockCause,
});

/** For a key of a type, length or curve that AWS KMS does not import. */
export const noSpec = (problem: string): Derivation<never> => noValue(problem, REFUSED_KIND);

const RSA_BY_BITS: Readonly<Record<number, ImportableSpec>> = {
  2048: 'RSA_2048',
  3072: 'RSA_3072',
  4096: 'RSA_4096',
};

/** Returns the KMS key spec that the source key needs in this region. hmac-keys.ts does that for HMAC keys. */
export function specForSource(source: KeyRef, region: string): Derivation<ImportableSpec> {
  const { class: keyClass, type } = source.locator;
  const bits = source.record?.bits ?? 0;
  if (keyClass === 'public') return noValue('AWS KMS imports private and secret keys, not public ones');
  switch (type) {
    case 'aes': {
      const needed = specModel('SYMMETRIC_DEFAULT', region).bits;
      const place = isInChina(region) ? ' in the China Regions' : '';
      if (bits === 0)
        return derive(
          'SYMMETRIC_DEFAULT',
          `the source does not report the length of the key, which must be ${needed} bits${place}`,
        );
      if (bits !== needed) return noSpec(`AWS KMS accepts only AES-${needed}${place}, not AES-${bits}`);
      return derive('SYMMETRIC_DEFAULT', isInChina(region) ? 'AWS KMS will use the key with SM4, not with AES' : null);
    }
    case 'des3':
      return noSpec('triple DES has no counterpart in AWS KMS');
    case 'rsa': {
      if (isInChina(region)) return noSpec(NO_RSA);
      const spec = RSA_BY_BITS[bits];
      return spec === undefined ? noSpec(`AWS KMS has no RSA key of ${bits} bits (2048, 3072, 4096)`) : derive(spec);
    }
    case 'ec': {
      const namedCurve = source.record?.curve;
      const curve: NamedCurve | undefined = namedCurve ?? CURVE_BY_BITS[bits];
      if (curve === undefined) return noValue('the curve of the key is not known; set it with spec:');
      const isGuess = namedCurve === undefined && curve === 'P-256';
      const note = isGuess ? 'this is assumed to be a key on P-256; for secp256k1, set spec: ECC_SECG_P256K1' : null;
      const spec = SPEC_BY_CURVE[curve];
      return spec === undefined ? noSpec(`AWS KMS does not import keys on ${curve}`) : derive(spec, note);
    }
    default:
      if (source.record?.algorithm === 'ed25519') return derive('ECC_NIST_EDWARDS25519');
      return noSpec(
        source.record?.algorithm === undefined
          ? 'of a type that keyferry does not know'
          : `keyferry cannot import keys of type ${source.record.algorithm} into AWS KMS`,
      );
  }
}

/** Returns null if a KMS key with this spec can hold the source key in this region. */
export function specMismatch(spec: ImportableSpec, source: KeyRef, region: string): string | null {
  const model = specModel(spec, region);
  const { class: keyClass } = source.locator;
  const hasTypeOfSpec = hasHmacType(source.record) && readHash(source.record?.algorithm) === readHash(spec);
  if (hasHmacType(source.record) && !hasTypeOfSpec)
    return `a key of type ${source.record?.algorithm} cannot become ${spec}`;
  const type = hasTypeOfSpec ? 'generic-secret' : source.locator.type;
  const bits = source.record?.bits ?? 0;
  if (model.class !== keyClass || model.type !== type) return `a ${keyClass} key of type ${type} cannot become ${spec}`;
  const { curve, algorithm = spec } = source.record ?? {};
  if (type === 'other' && algorithm !== 'ed25519') return `a key of type ${algorithm} cannot become ${spec}`;
  if (curve !== undefined && SPEC_BY_CURVE[curve] !== spec) return `a key on ${curve} cannot become ${spec}`;
  if (isInChina(region) && type === 'rsa') return NO_RSA;
  if (bits === 0) return null;
  if (model.materialBytes === null) return bits === model.bits ? null : `a key of ${bits} bits cannot become ${spec}`;
  const { least, most } = model.materialBytes;
  const isFitting = bits >= least * 8 && bits <= most * 8;
  const needed = least === most ? `${least * 8}` : `${least * 8} to ${most * 8}`;
  return isFitting ? null : `a key of ${bits} bits cannot become ${spec}, which needs ${needed} bits`;
}

/**
 * Returns the usage of the new KMS key, which can have only one. `wish` decides for source keys that have several uses,
 * or that do not say what they are for. A row in a list of keys counts more than `wish`.
 */
export function usageFor(
  spec: ImportableSpec,
  source: KeyRef | null,
  wish: KeyUsage | null = null,
): Derivation<KeyUsage> {
  const usages = usagesOf(spec);
  const asked = source?.listedUsage;
  const listed = usages.find((usage) => usage === asked);
  const refuseRow = (why: string): Derivation<never> =>
    noValue(`its kms-usage is ${asked}, but ${why}; correct or empty that cell`);
  if (asked !== undefined && listed === undefined)
    return refuseRow(`a KMS key of the spec ${spec} can only be for ${usages.join(' or ')}`);
  const [only, ...more] = usages;
  if (only !== undefined && more.length === 0) return derive(only);
  const attributes = source?.record?.attributes ?? {};
  const isDeciphering = attributes.decrypt === true || attributes.unwrap === true;
  const sourceUsages: KeyUsage[] = [];
  if (attributes.sign === true && usages.includes('SIGN_VERIFY')) sourceUsages.push('SIGN_VERIFY');
  if (isDeciphering && usages.includes('ENCRYPT_DECRYPT')) sourceUsages.push('ENCRYPT_DECRYPT');
  if (attributes.derive === true && usages.includes('KEY_AGREEMENT')) sourceUsages.push('KEY_AGREEMENT');
  const [first, second] = sourceUsages;
  if (listed !== undefined)
    return first === undefined || sourceUsages.includes(listed)
      ? derive(listed)
      : refuseRow(`the source key permits only ${sourceUsages.join(' or ')}`);
  if (first !== undefined && second === undefined) return derive(first);
  if (wish !== null && usages.includes(wish)) return derive(wish);
  const why =
    first === undefined ? 'the source key has no permitted key usage' : 'the source key has more than one key usage';
  return noValue(`${why}, and a KMS key has one usage: say with usage: whether it is for ${usages.join(' or ')}`, {
    cause: 'lacks-usage',
    values: usages,
  });
}
