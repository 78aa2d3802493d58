/** Reads a JSON Web Key or a set of them (RFC 7517, RFC 7518 and RFC 8037). */

import { createSecretKey, type JsonWebKey, X509Certificate } from 'node:crypto';
import { type Property, type PropertyTable, restrictionsBy } from '../../device/properties/property-table.ts';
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

const MATERIAL = { arrives: 'It is a part of the key' };
const USES = { arrives: 'It decides the uses' };
const OF_CERTIFICATE = { harmless: 'It only points to a certificate, and no device reads it' };

/** The members of a private or secret JWK. The names with `=` stand for particular values. */
export const JWK_MEMBERS: PropertyTable = {
  ...Object.fromEntries(
    ['kty', 'k', 'n', 'e', 'd', 'p', 'q', 'dp', 'dq', 'qi', 'crv', 'x', 'y'].map((name) => [name, MATERIAL]),
  ),
  kid: { arrives: 'It is the label' },
  use: USES,
  key_ops: USES,
  // A limit to one mode, hash or signature padding is harmless, because applications go on choosing the same one.
  alg: { arrives: 'It decides the type, the uses and the hash of an HMAC key' },
  'alg=RSA-OAEP': { loss: 'oaep-only' },
  x5c: { arrives: 'It moves as the certificates of the key' },
  x5u: OF_CERTIFICATE,
  x5t: OF_CERTIFICATE,
  'x5t#S256': OF_CERTIFICATE,
  ext: { harmless: 'It only tells Web Crypto whether a key is exportable, and copies are non-exportable by default' },
  iat: { harmless: 'It only records when the key was issued' },
};

/** The algorithms of private keys in the IANA registry "JSON Web Signature and Encryption Algorithms". */
const PAIR_ALGORITHM = /^([REP]S\d+K?|Ed(DSA|25519|448)|RSA1_5|RSA-OAEP(-\d+)?|ECDH-ES(\+A\d+KW)?)$/;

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
  if ('oth' in jwk) throw unsupported(`an RSA key${quoted(alias)} with more than two primes`);
  const uses = usesOf(jwk);
  const key =
    jwk.kty === 'oct'
      ? secretOf(jwk, uses)
      : { material: privateKeyFromJwk(jwk.kty === 'RSA' ? completeRsa(jwk, alias) : jwk, alias) };
  const restrictions = restrictionsBy(JWK_MEMBERS, [...Object.keys(jwk), ...valuesOf(jwk, key, uses)]);
  return { ...key, alias, isEncrypted: false, uses, restrictions };
}

type JwkKey = Omit<Entry, 'alias' | 'isEncrypted'>;

/** The uses that a key of each kind can get. Those of a public key count as well, because everybody has that key. */
const POSSIBLE_USES: Readonly<Record<string, readonly Usage[]>> = {
  'generic-secret': SIGNING,
  aes: ['encrypt', 'decrypt', 'wrap', 'unwrap'],
  rsa: [...SIGNING, 'encrypt', 'decrypt', 'wrap', 'unwrap'],
};

/** Returns the values of `alg` and `key_ops` that say more than the uses of the key do. */
function valuesOf({ kty, alg, key_ops: operations = [] }: Jwk, key: JwkKey, uses: readonly Usage[] = []): Property[] {
  const possible = POSSIBLE_USES[key.secretType ?? key.material.asymmetricKeyType ?? ''];
  const lacking = operations.filter((each) => possible?.every((use) => use !== OPERATIONS.get(each)));
  const decrypts = kty === 'RSA' && (uses.includes('decrypt') || uses.includes('unwrap'));
  const isUnknown = kty !== 'oct' && alg !== undefined && !PAIR_ALGORITHM.test(alg);
  return [
    ...lacking.map((each) => `key_ops=${each}`),
    ...(decrypts && alg?.startsWith('RSA-OAEP') ? [['alg=RSA-OAEP', 'true'] as const] : []),
    ...(isUnknown ? [`alg=${alg}`] : []),
    // A copy that an earlier release has made may have the wrong type.
    ...(key.refusal === undefined ? [] : ['alg=missing']),
  ];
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

const NO_TYPE =
  'its JWK does not say whether it is an AES key or an HMAC key; add "alg" to the JWK, such as "HS256" for an HMAC key, or "dir" for an AES key';

function secretOf(jwk: Jwk, uses: readonly Usage[] | undefined): JwkKey {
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
  const isGuess = alg === undefined && !uses?.some((use) => POSSIBLE_USES.aes?.includes(use));
  return { material, secretType: 'aes', refusal: isGuess ? NO_TYPE : undefined };
}
