/**
 * Says to which paddings or modes a key is limited. A YubiHSM names them in the capabilities of a key, and a key file
 * uses the same names. PKCS#11 has a list of mechanisms instead (pkcs11-curr v2.40 §2.1 and §2.8).
 */
import type { KeyRecord, Usage } from './key-record.ts';
import { HIDDEN, type Restrictions } from './restrictions.ts';

interface Operation {
  readonly capability: string;
  readonly type: 'rsa' | 'aes';
  readonly use: Usage;
  /** The CKM_… numbers. For signatures, the first one takes a digest, and the others compute SHA-1 or SHA-2. */
  readonly mechanisms: readonly number[];
}

const CKM_RSA_X_509 = 0x3;
const PKCS1_SIGNATURES = [0x1, 0x6, 0x40, 0x41, 0x42, 0x46];
const PSS_SIGNATURES = [0xd, 0xe, 0x43, 0x44, 0x45, 0x47];
const ECB = [0x1081];
/** Applications of a YubiHSM add the padding of CKM_AES_CBC_PAD themselves. */
const CBC = [0x1082, 0x1085];

const OPERATIONS: readonly Operation[] = [
  { capability: 'sign-pkcs', type: 'rsa', use: 'sign', mechanisms: PKCS1_SIGNATURES },
  { capability: 'sign-pss', type: 'rsa', use: 'sign', mechanisms: PSS_SIGNATURES },
  { capability: 'decrypt-pkcs', type: 'rsa', use: 'decrypt', mechanisms: [0x1] },
  { capability: 'decrypt-oaep', type: 'rsa', use: 'decrypt', mechanisms: [0x9] },
  { capability: 'encrypt-ecb', type: 'aes', use: 'encrypt', mechanisms: ECB },
  { capability: 'encrypt-cbc', type: 'aes', use: 'encrypt', mechanisms: CBC },
  { capability: 'decrypt-ecb', type: 'aes', use: 'decrypt', mechanisms: ECB },
  { capability: 'decrypt-cbc', type: 'aes', use: 'decrypt', mechanisms: CBC },
];

type Limited = Pick<KeyRecord, 'type' | 'restrictions'>;

function allowedOperations({ type, restrictions }: Limited): readonly Operation[] {
  const capabilities = restrictions?.capabilities?.split(', ') ?? [];
  return OPERATIONS.filter((each) => each.type === type && capabilities.includes(each.capability));
}

function withheld(key: Limited): readonly Operation[] {
  const allowed = allowedOperations(key);
  const siblings = OPERATIONS.filter(({ type, use }) => allowed.some((own) => own.type === type && own.use === use));
  return siblings.filter((each) => !allowed.includes(each));
}

/** Returns the other paddings or modes of the uses that the key has, by the names of their capabilities. */
export const withheldOperations = (key: Limited): readonly string[] =>
  withheld(key).map(({ capability }) => capability);

/** Returns those withheld operations that a new key with these uses performs. `list` is absent if it has none. */
export function gainedOperations(key: Limited, uses: readonly Usage[], list?: readonly number[]): readonly string[] {
  return withheld(key)
    .filter(({ use, mechanisms }) => uses.includes(use) && mechanisms.some((each) => list?.includes(each) ?? true))
    .map(({ capability }) => capability);
}

export const isOperation = (name: string): boolean => OPERATIONS.some(({ capability }) => capability === name);

/** Returns undefined if the key has no list, or if its device does not show the list. */
export function listedMechanisms(restrictions: Restrictions | undefined): readonly number[] | undefined {
  const text = restrictions?.['allowed-mechanisms'];
  return text === undefined || text === HIDDEN ? undefined : text.split(', ').map(Number);
}

/**
 * Returns the value of `allowed-mechanisms` that limits a key on a token as its capabilities limit this key. `uses` are
 * those of the new key. Returns undefined if the new key needs no list, or has a use that the capabilities do not name.
 */
export function mechanismsLike(key: Limited, uses: readonly Usage[]): string | undefined {
  const allowed = allowedOperations(key);
  if (allowed.length === 0) return undefined;
  const added = uses.filter((use) => !allowed.some((each) => each.use === use));
  const ofAdded = added.map((use) => OPERATIONS.filter((each) => each.type === key.type && each.use === use));
  if (ofAdded.some(({ length }) => length === 0)) return undefined;

  const mechanisms = new Set([...allowed, ...ofAdded.flat()].flatMap((each) => each.mechanisms));
  // A key with both modes is limited only by its device, which has no further mode.
  if ([...ECB, ...CBC].every((number) => mechanisms.has(number))) return undefined;
  return [...mechanisms]
    .sort((one, other) => one - other)
    .map((number) => `0x${number.toString(16)}`)
    .join(', ');
}

/**
 * A raw signature is a decryption, and a raw decryption is a signature. So raw RSA gives every limited key something
 * new, unless the key both signs and decrypts PKCS#1 v1.5. For a key that only decrypts OAEP, `oaep-only` says so.
 */
export function mustRefuseRawRsa(key: Limited): boolean {
  const allowed = key.type === 'rsa' ? allowedOperations(key) : [];
  const signs = allowed.some(({ use }) => use === 'sign');
  return signs !== allowed.some(({ capability }) => capability === 'decrypt-pkcs');
}

/** For a key on a token. A token may perform raw RSA although it does not list that mechanism. */
export const allowsRawRsa = (restrictions: Restrictions | undefined): boolean =>
  listedMechanisms(restrictions)?.includes(CKM_RSA_X_509) ?? true;

/** Returns the padding of the signatures of an RSA key, if the key allows only one. */
export function onlySignaturePadding(key: Limited): 'pss' | 'pkcs1' | undefined {
  if (key.type !== 'rsa') return undefined;
  const signing = allowedOperations(key).filter(({ use }) => use === 'sign');
  const mechanisms = listedMechanisms(key.restrictions) ?? signing.flatMap((each) => each.mechanisms);
  const hasPss = mechanisms.some((number) => PSS_SIGNATURES.includes(number));
  const hasPkcs1 = mechanisms.some((number) => PKCS1_SIGNATURES.includes(number));
  if (hasPss === hasPkcs1) return undefined;
  return hasPss ? 'pss' : 'pkcs1';
}
