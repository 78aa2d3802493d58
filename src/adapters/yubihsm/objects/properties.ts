/** The table of capabilities. */
import type { KeyType, Usage } from '../../../primitives/keys/key-record.ts';
import { isEd25519, isRsa } from '../wire/algorithms.ts';
import { CAPABILITY_NAMES, type CapabilityName, hasCapability } from '../wire/capabilities.ts';
import { OBJECT_TYPE, type ObjectInfo } from '../wire/objects.ts';

/** The kinds of keys that the commands of the device tell apart. `other` is Ed25519, as in key records. */
export type Holder = KeyType | 'aes-wrap' | 'rsa-wrap' | 'public-wrap';

export interface UseRow {
  readonly use: Usage;
  /** The keys that the command takes. On any other key, the capability does nothing, and is harmless. */
  readonly on: readonly Holder[];
  /** Set if the command signs only such messages. */
  readonly only?: string;
}

/** Source: "Capabilities" and the command reference in Yubico's YubiHSM 2 user guide. */
export const USE_ROWS: Readonly<Partial<Record<CapabilityName, UseRow>>> = {
  'sign-pkcs': { use: 'sign', on: ['rsa'] },
  'sign-pss': { use: 'sign', on: ['rsa'] },
  'sign-ecdsa': { use: 'sign', on: ['ec'] },
  'sign-eddsa': { use: 'sign', on: ['other'] },
  'sign-hmac': { use: 'sign', on: ['generic-secret'] },
  'sign-ssh-certificate': { use: 'sign', on: ['rsa', 'ec', 'other'], only: 'SSH certificates' },
  'sign-attestation-certificate': { use: 'sign', on: ['rsa', 'ec', 'other'], only: 'attestations' },
  'verify-hmac': { use: 'verify', on: ['generic-secret'] },
  'encrypt-ecb': { use: 'encrypt', on: ['aes'] },
  'encrypt-cbc': { use: 'encrypt', on: ['aes'] },
  'wrap-data': { use: 'encrypt', on: ['aes-wrap'] },
  'decrypt-ecb': { use: 'decrypt', on: ['aes'] },
  'decrypt-cbc': { use: 'decrypt', on: ['aes'] },
  'unwrap-data': { use: 'decrypt', on: ['aes-wrap'] },
  'decrypt-pkcs': { use: 'decrypt', on: ['rsa'] },
  'decrypt-oaep': { use: 'decrypt', on: ['rsa'] },
  'derive-ecdh': { use: 'derive', on: ['ec'] },
  'export-wrapped': { use: 'wrap', on: ['aes-wrap', 'public-wrap'] },
  'import-wrapped': { use: 'unwrap', on: ['aes-wrap', 'rsa-wrap'] },
};

type Key = Pick<ObjectInfo, 'type' | 'algorithm' | 'capabilities'>;

function holderOf({ type, algorithm }: Key): Holder | undefined {
  switch (type) {
    case OBJECT_TYPE['symmetric-key']:
      return 'aes';
    case OBJECT_TYPE['hmac-key']:
      return 'generic-secret';
    case OBJECT_TYPE['asymmetric-key']:
      if (isRsa(algorithm)) return 'rsa';
      return isEd25519(algorithm) ? 'other' : 'ec';
    case OBJECT_TYPE['wrap-key']:
      return isRsa(algorithm) ? 'rsa-wrap' : 'aes-wrap';
    case OBJECT_TYPE['public-wrap-key']:
      return 'public-wrap';
    default:
      return undefined;
  }
}

/** Returns the rows of the capabilities that have an effect on this key. */
function rowsOf(key: Key): readonly UseRow[] {
  const holder = holderOf(key);
  return CAPABILITY_NAMES.flatMap((name) => {
    const row = USE_ROWS[name];
    return row?.on.some((each) => each === holder) && hasCapability(key.capabilities, name) ? row : [];
  });
}

export const usesOf = (key: Key): ReadonlySet<Usage> => new Set(rowsOf(key).map(({ use }) => use));

/** Returns the capabilities that give a new key this use without any limit. */
export const capabilitiesOfUse = (type: KeyType, use: Usage): readonly CapabilityName[] =>
  CAPABILITY_NAMES.filter((name) => {
    const row = USE_ROWS[name];
    return row?.use === use && row.on.includes(type) && row.only === undefined;
  });
