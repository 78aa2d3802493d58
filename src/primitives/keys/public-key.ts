/**
 * Converts public keys between the forms that keyferry needs: SubjectPublicKeyInfo (SPKI, RFC 5280 §4.1.2.7) as DER or
 * PEM, the numbers that PKCS#11 uses for RSA keys, and the lines of OpenSSH. `curve.ts` has the points of EC keys.
 */
import { createPublicKey, hash, type KeyObject } from 'node:crypto';
import { derElement, derInteger, TAG } from '../encoding/der.ts';
import { pemBlock } from '../encoding/pem.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { spkiFromPoint } from './curve.ts';
import type { NamedCurve } from './key-record.ts';
import { hasKind } from './key-record.ts';
import type { Traits } from './traits.ts';

/** Id and label of the public object of a pair, in hex. Some programs give the two halves of a pair different ones. */
export interface HalfName {
  readonly id: string;
  readonly label: string;
}

export interface PublicKey {
  readonly kind: 'public-key';
  readonly pem: string;
  /** Only if the key comes from a device that stores it as an object of its own. */
  readonly name?: HalfName;
  /** The attributes of that object. */
  readonly traits?: Traits;
}

export interface RsaNumbers {
  /** Big-endian, without leading zeros. */
  readonly modulus: Uint8Array;
  readonly exponent: Uint8Array;
}

export function isPublicKey(value: unknown): value is PublicKey {
  return hasKind(value, 'public-key') && typeof (value as { pem?: unknown }).pem === 'string';
}

const base64url = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64url');

function withoutLeadingZeros(bytes: Uint8Array): Uint8Array {
  const start = bytes.findIndex((byte) => byte !== 0);
  return start === -1 ? new Uint8Array(0) : bytes.subarray(start);
}

const RECENT = 100;

/**
 * Returns `read` with a memory for its last results. OpenSSL takes almost 0.5 ms to read and write a public key, and
 * the steps of an import do this with the same key again and again.
 */
function rememberingRecent<Result>(read: (text: string) => Result): (text: string) => Result {
  const results = new Map<string, Result>();
  return (text) => {
    const known = results.get(text);
    if (known !== undefined) return known;
    const result = read(text);
    if (results.size >= RECENT) results.clear();
    results.set(text, result);
    return result;
  };
}

/** DER of the algorithm rsaEncryption with its empty parameters (RFC 3279 §2.3.1). */
const RSA_ALGORITHM = Buffer.from('300d06092a864886f70d0101010500', 'hex');

/** Returns SubjectPublicKeyInfo (DER). Throws `argument-invalid` if the numbers are not an RSA key. */
export function spkiFromRsa(numbers: RsaNumbers): Uint8Array {
  if (modulusBits(numbers.modulus) < 512 || withoutLeadingZeros(numbers.exponent).length === 0) {
    throw new KeyferryError('argument-invalid', 'The modulus and exponent are not an RSA public key.');
  }
  const key = derElement(TAG.SEQUENCE, derInteger(numbers.modulus), derInteger(numbers.exponent));
  return derElement(TAG.SEQUENCE, RSA_ALGORITHM, derElement(TAG.BIT_STRING, Uint8Array.of(0), key));
}

/** Throws `argument-invalid` if the key is not an RSA public key. */
export const rsaFromSpki = (spki: Uint8Array): RsaNumbers => readRsa(base64url(spki));

const readRsa = rememberingRecent((spki): RsaNumbers => {
  const key = parseKey(() => createPublicKey({ key: Buffer.from(spki, 'base64url'), format: 'der', type: 'spki' }));
  // Node.js has no JWK for these keys.
  if (key.asymmetricKeyType === 'rsa-pss') {
    throw new KeyferryError(
      'argument-invalid',
      'The public key is for RSA-PSS signatures only, so it cannot wrap keys.',
    );
  }
  if (key.asymmetricKeyType !== 'rsa') {
    throw new KeyferryError(
      'argument-invalid',
      `An RSA public key is needed, but the type of this key is ${key.asymmetricKeyType?.toUpperCase() ?? 'unknown'}.`,
    );
  }
  const { n = '', e = '' } = key.export({ format: 'jwk' });
  return {
    modulus: new Uint8Array(Buffer.from(n, 'base64url')),
    exponent: new Uint8Array(Buffer.from(e, 'base64url')),
  };
});

/**
 * Converts a PEM `PUBLIC KEY` to DER. Throws `argument-invalid`, also for a private key: its public key is not
 * extracted.
 */
export function spkiFromPem(pem: string): Uint8Array {
  if (isPrivatePem(pem)) {
    throw new KeyferryError('argument-invalid', 'This is a private key, but a public key is needed.');
  }
  return new Uint8Array(readPem(pem));
}

export const isPrivatePem = (pem: string): boolean => /-----BEGIN [A-Z ]*PRIVATE KEY-----/.test(pem);

const readPem = rememberingRecent((pem) =>
  parseKey(() => createPublicKey(pem)).export({ type: 'spki', format: 'der' }),
);

export const pemFromSpki = (spki: Uint8Array): string => pemBlock('PUBLIC KEY', spki);

/** SHA-256 in lower-case hex, for people to compare. The journal and reports show it too. */
export const spkiSha256 = (spki: Uint8Array): string => hash('sha256', spki);

export function modulusBits(modulus: Uint8Array): number {
  const digits = withoutLeadingZeros(modulus);
  return digits.length === 0 ? 0 : digits.length * 8 - Math.clz32(digits[0] ?? 0) + 24;
}

function parseKey(parse: () => KeyObject): KeyObject {
  try {
    return parse();
  } catch (cause) {
    throw new KeyferryError(
      'argument-invalid',
      'The public key cannot be read: it is neither PEM nor DER of a public key.',
      {
        cause,
      },
    );
  }
}

const SSH_CURVES: Readonly<Record<string, NamedCurve>> = { nistp256: 'P-256', nistp384: 'P-384', nistp521: 'P-521' };

/**
 * Reads a line such as `ssh-rsa AAAA… name`, which ssh-keygen writes (RFC 4253 §6.6, RFC 5656 §3.1). Returns null for
 * other text and types.
 */
export function pemFromOpenSsh(text: string): string | null {
  const [, base64] = /^\s*(?:ssh-rsa|ecdsa-sha2-nistp\d+) ([\w+/]+=*)/.exec(text) ?? [];
  if (base64 === undefined) return null;
  const bytes = Buffer.from(base64, 'base64');
  const fields: Buffer[] = [];
  for (let at = 0; at + 4 <= bytes.length; ) {
    const end = at + 4 + bytes.readUInt32BE(at);
    fields.push(bytes.subarray(at + 4, end));
    at = end;
  }
  const [type, second, third] = fields;
  if (second === undefined || third === undefined) return null;
  if (String(type) === 'ssh-rsa') return pemFromSpki(spkiFromRsa({ exponent: second, modulus: third }));
  const curve = SSH_CURVES[String(second)];
  return curve === undefined ? null : pemFromSpki(spkiFromPoint(curve, third));
}
