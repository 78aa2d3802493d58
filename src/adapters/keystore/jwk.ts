/** Reads a JSON Web Key or a set of them (RFC 7517, RFC 7518 and RFC 8037). */

import { createSecretKey, type JsonWebKey, X509Certificate } from 'node:crypto';
import { readHash } from '../../primitives/keys/hmac-hash.ts';
import type { Usage } from '../../primitives/keys/key-record.ts';
import { SECRET_BYTES } from '../../primitives/keys/key-types.ts';
import {
  type Contents,
  damaged,
  dataExtra,
  type Entry,
  type Extra,
  publicKeyExtra,
  quoted,
  unsupported,
  wiping,
} from './contents.ts';
import { privateKeyFromJwk } from './private-keys.ts';
import { completeRsa } from './rsa-numbers.ts';

interface Jwk extends JsonWebKey {
  readonly kid?: string;
  readonly alg?: string;
  readonly use?: string;
  readonly key_ops?: readonly string[];
  readonly x5c?: readonly string[];
}

const SIGNING: readonly Usage[] = ['sign', 'verify'];
const ENCRYPTING: readonly Usage[] = ['encrypt', 'decrypt', 'derive'];

const OPERATIONS: ReadonlyMap<string, Usage> = new Map([
  ...(['sign', 'verify', 'encrypt', 'decrypt'] as const).map((use) => [use, use] as const),
  ['wrapKey', 'wrap'],
  ['unwrapKey', 'unwrap'],
  ['deriveKey', 'derive'],
  ['deriveBits', 'derive'],
]);

export function readJwk(text: string): Contents {
  const root = parse(text);
  const all: readonly Jwk[] = root.keys ?? [root];
  if (all.some(({ kty }) => typeof kty !== 'string')) throw unsupported('JSON that is neither a JWK nor a JWK set');
  const isPublic = (jwk: Jwk): boolean => jwk.kty !== 'oct' && !['d', 'p', 'priv'].some((member) => member in jwk);
  const members = root.keys === undefined ? [] : Object.entries(root).filter(([name]) => name !== 'keys');
  return {
    format: 'JWK',
    entries: all.filter((jwk) => !isPublic(jwk)).map(entryOf),
    certificates: all
      .flatMap(({ x5c = [] }) => x5c)
      .map((base64) => ({ certificate: new X509Certificate(Buffer.from(base64, 'base64')) })),
    others: [...all.filter(isPublic).map(extraOf), ...members.map(([name, value]) => jsonExtra(name, value))],
  };
}

const jsonExtra = (label: string, value: unknown): Extra => dataExtra(label, Buffer.from(JSON.stringify(value)));

function extraOf(jwk: Jwk): Extra {
  const label = aliasOf(jwk) || 'public key';
  return publicKeyExtra(label, { key: jwk, format: 'jwk' }) ?? jsonExtra(label, jwk);
}

function parse(text: string): Jwk & { readonly keys?: readonly Jwk[] } {
  try {
    const root = JSON.parse(text);
    return Array.isArray(root) ? { keys: root } : root;
  } catch {
    // The message of the parser quotes the text, which contains keys.
    throw damaged('it is not valid JSON');
  }
}

const aliasOf = ({ kid }: Jwk): string | undefined => kid?.toString();

function entryOf(jwk: Jwk): Entry {
  const alias = aliasOf(jwk);
  const entry = { alias, isEncrypted: false, uses: usesOf(jwk) };
  if (jwk.kty === 'oct') return { ...entry, ...secretOf(jwk, entry.uses) };
  if ('oth' in jwk) throw unsupported(`an RSA key${quoted(alias)} with more than two primes`);
  return { ...entry, material: privateKeyFromJwk(jwk.kty === 'RSA' ? completeRsa(jwk, alias) : jwk, alias) };
}

function usesOf({ key_ops: operations, use, alg = '' }: Jwk): readonly Usage[] | undefined {
  // A restriction that keyferry cannot read must not become a key without restrictions.
  if (![undefined, 'sig', 'enc'].includes(use)) throw unsupported('a "use" other than "sig" and "enc"');
  if (operations?.some((operation) => !OPERATIONS.has(operation))) throw unsupported('an unknown value in "key_ops"');
  if (operations !== undefined) return operations.flatMap((operation) => OPERATIONS.get(operation) ?? []);
  if (/^A\d+KW$/.test(alg)) return ['wrap', 'unwrap'];
  if (use === 'sig' || /^([HREP]S\d|Ed)/.test(alg)) return SIGNING;
  // "enc" covers the encryption of keys too (RFC 7517 §4.3), and JWE uses RSA only for that.
  if (alg.startsWith('RSA') || (use === 'enc' && alg === '')) return [...ENCRYPTING, 'wrap', 'unwrap'];
  return use === 'enc' || /^(ECDH|A\d|dir$)/.test(alg) ? ENCRYPTING : undefined;
}

function secretOf(jwk: Jwk, uses: readonly Usage[] | undefined): Omit<Entry, 'alias' | 'isEncrypted'> {
  const { k = '', alg } = jwk;
  // Node.js skips characters that are not base64, and would return another key.
  if (!/^[\w+/-]+={0,2}$/.test(k) || k.replaceAll('=', '').length % 4 === 1)
    throw damaged(`"k" of the secret key${quoted(aliasOf(jwk))} is not base64url`);
  const material = wiping(Buffer.from(k, 'base64url'), (bytes) => createSecretKey(bytes));
  const length = material.symmetricKeySize ?? 0;
  // For example, A128CBC-HS256 is two keys in one, and a device cannot use them as one AES key.
  if (alg !== undefined && !/^(HS\d+|A\d+(GCM|KW|GCMKW|CBC|CTR)|dir)$/.test(alg))
    return { material, secretType: 'other', algorithm: alg };
  const statedBits = /^A(\d+)/.exec(alg ?? '')?.[1];
  if (statedBits !== undefined && Number(statedBits) !== length * 8)
    throw damaged(`the secret key${quoted(aliasOf(jwk))} does not have the length that its "alg" requires`);
  const isAes =
    statedBits !== undefined ||
    (SECRET_BYTES.aes.includes(length) && !alg?.startsWith('HS') && !uses?.some((use) => SIGNING.includes(use)));
  if (!isAes) return { material, secretType: 'generic-secret', hmacHash: readHash(alg) };
  const note = 'its JWK names no use, so it counts as an AES key; for an HMAC key, add "alg": "HS256" to the JWK';
  return { material, secretType: 'aes', note: uses ? undefined : note };
}
