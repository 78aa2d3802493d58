/**
 * How p11wrap (pkcs11-tools 3) spells keys in its files:
 * https://github.com/Mastercard/pkcs11-tools/blob/master/docs/MANUAL.md. p11unwrap refuses a whole file if it does not
 * know one word in it, so everything that is missing here goes into notes, which only keyferry reads.
 */
import type { AttributeName, KeyRecord } from '../../primitives/keys/key-record.ts';
import { HIDDEN, type RestrictionName } from '../../primitives/keys/restrictions.ts';
import type { WrapMechanismName } from '../../primitives/keys/wrap-mechanism.ts';

const oaep = (hash: string, mgf: string): string => `oaep/1.0(hash=${hash},mgf=${mgf},label="")`;
const OAEP_SHA1 = oaep('CKM_SHA_1', 'CKG_MGF1_SHA1');
const OAEP_SHA256 = oaep('CKM_SHA256', 'CKG_MGF1_SHA256');
const envelope = (outer: string): string => `envelope/1.0(inner=rfc5649/1.0,outer=${outer})`;

export const ALGORITHMS = {
  'rsa-oaep-sha1': OAEP_SHA1,
  'rsa-oaep-sha256': OAEP_SHA256,
  'rsa-oaep-sha384': oaep('CKM_SHA384', 'CKG_MGF1_SHA384'),
  'rsa-oaep-sha512': oaep('CKM_SHA512', 'CKG_MGF1_SHA512'),
  'rsa-aes-kwp-sha1': envelope(OAEP_SHA1),
  'rsa-aes-kwp-sha256': envelope(OAEP_SHA256),
} as const satisfies { readonly [name in WrapMechanismName]?: string };

/** The mechanisms that wrap under an RSA key, and whose result any device can unwrap. */
export type PackingMechanism = keyof typeof ALGORITHMS;

export const isPackingMechanism = (name: string): name is PackingMechanism => Object.hasOwn(ALGORITHMS, name);

export const mechanismOf = (algorithm: string): PackingMechanism | undefined =>
  Object.keys(ALGORITHMS)
    .filter(isPackingMechanism)
    .find((name) => ALGORITHMS[name] === algorithm);

/** Names the mechanisms whose results fit into a key file. */
export const PACKING_MECHANISMS: readonly string[] = Object.keys(ALGORITHMS);

export const CLASSES = {
  secret: { cko: 'CKO_SECRET_KEY', usage: ['encrypt', 'decrypt', 'wrap', 'unwrap', 'sign', 'verify', 'derive'] },
  private: { cko: 'CKO_PRIVATE_KEY', usage: ['decrypt', 'unwrap', 'sign', 'derive'] },
} as const satisfies Record<string, { cko: string; usage: readonly AttributeName[] }>;

/** By `type`, or by `algorithm` for keys whose type is `other`. */
const KEY_TYPE_NAMES: Readonly<Record<string, string>> = {
  aes: 'CKK_AES',
  des3: 'CKK_DES3',
  'generic-secret': 'CKK_GENERIC_SECRET',
  rsa: 'CKK_RSA',
  ec: 'CKK_EC',
  'hmac-md5': 'CKK_MD5_HMAC',
  'hmac-sha1': 'CKK_SHA_1_HMAC',
  'hmac-sha224': 'CKK_SHA224_HMAC',
  'hmac-sha256': 'CKK_SHA256_HMAC',
  'hmac-sha384': 'CKK_SHA384_HMAC',
  'hmac-sha512': 'CKK_SHA512_HMAC',
  ed25519: 'CKK_EC_EDWARDS',
  ed448: 'CKK_EC_EDWARDS',
};

/** Returns undefined if p11unwrap does not know the type. */
export const keyTypeName = ({ type, algorithm = '' }: Pick<KeyRecord, 'type' | 'algorithm'>): string | undefined =>
  KEY_TYPE_NAMES[type === 'other' ? algorithm : type];

/** `wrap-with-trusted` → `CKA_WRAP_WITH_TRUSTED`. */
export const ckaName = (name: string): string => `CKA_${name.toUpperCase().replaceAll('-', '_')}`;

/** Bytes, given in hex. Text stays readable. The quotation mark ends a text, and nothing can escape it. */
export function bytesValue(hex: string): string {
  const text = Buffer.from(hex, 'hex').toString('latin1');
  return /^[\x20\x21\x23-\x7e]+$/.test(text) ? `"${text}"` : `0x${hex}`;
}

/** Returns hex, or undefined if the value is neither text nor hex. */
export function bytesOfValue(value: string): string | undefined {
  const [, text, hex] = /^(?:"([^"]*)"|0x((?:[0-9a-f]{2})+))$/i.exec(value) ?? [];
  return text === undefined ? hex?.toLowerCase() : Buffer.from(text, 'latin1').toString('hex');
}

const YES_OR_NO = /^(true|false)$/;
const DAY = /^\d{4}-\d{2}-\d{2}$/;

/** The restrictions that p11unwrap can set, in the form that they have in a key record. */
const RESTRICTIONS: { readonly [name in RestrictionName]?: RegExp } = {
  'wrap-with-trusted': YES_OR_NO,
  'start-date': DAY,
  'end-date': DAY,
  modifiable: YES_OR_NO,
};

/** Returns undefined if p11unwrap cannot set this restriction. */
export const restrictionValue = (name: RestrictionName, text: string): string | undefined =>
  text !== HIDDEN && RESTRICTIONS[name]?.test(text) === true ? text.replaceAll('-', '') : undefined;

/** Returns undefined if the value has not the form that `restrictionValue` gives to it. */
export function restrictionOfValue(name: RestrictionName, value: string): string | undefined {
  const text = value.replace(/^(\d{4})(\d{2})(\d{2})$/, '$1-$2-$3');
  return restrictionValue(name, text) === value ? text : undefined;
}
