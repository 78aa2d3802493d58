/**
 * Data keys: keys that encrypt data and are themselves encrypted by a key of an HSM. Applications wrap them with
 * C_WrapKey, or encrypt them like any other data. The result is the same bytes for every algorithm in this file.
 */
import type { WrappedKey } from '../../keys/wrapped-key.ts';

interface DataKeyAlgorithm {
  /** In bytes. 0: the algorithm has no IV. */
  readonly iv: number;
  /** The possible lengths of a data key whose encrypted form has `bytes` bytes. Null: every length is possible. */
  readonly lengths: ((bytes: number) => readonly [least: number, most: number]) | null;
  /**
   * True if decryption fails for a wrong key or for damaged bytes. False if it then returns another data key, and
   * nothing shows that it is wrong.
   */
  readonly isAuthenticated: boolean;
}

const exactly = (bytes: number): readonly [number, number] => [bytes, bytes];
const RSA: DataKeyAlgorithm = { iv: 0, lengths: null, isAuthenticated: true };

/** The names that playbooks and manifests use. */
export const DATA_KEY_ALGORITHMS = {
  /** RFC 3394. */
  'aes-kw': { iv: 0, lengths: (bytes) => exactly(bytes - 8), isAuthenticated: true },
  /** RFC 5649. */
  'aes-kwp': { iv: 0, lengths: (bytes) => [bytes - 15, bytes - 8], isAuthenticated: true },
  /** RFC 3394 after the padding of PKCS#5, which CloudHSM offers. */
  'aes-kw-pkcs5': { iv: 0, lengths: (bytes) => [bytes - 16, bytes - 9], isAuthenticated: true },
  'aes-ecb': { iv: 0, lengths: exactly, isAuthenticated: false },
  /** With PKCS#7 padding, as for other data. It shows nearly every wrong key, but not all of them. */
  'aes-cbc': { iv: 16, lengths: (bytes) => [bytes - 16, bytes - 1], isAuthenticated: false },
  'aes-cbc-nopad': { iv: 16, lengths: exactly, isAuthenticated: false },
  /** For a wrong key, newer devices return random bytes instead of an error, so that attackers learn nothing. */
  'rsa-pkcs1': { ...RSA, isAuthenticated: false },
  'rsa-oaep-sha1': RSA,
  'rsa-oaep-sha256': RSA,
  'rsa-oaep-sha384': RSA,
  'rsa-oaep-sha512': RSA,
  /** From `wrap-data` of a YubiHSM: a nonce of 13 bytes, a type byte and the data under AES-CCM, and the tag. */
  'yubihsm-ccm': { iv: 0, lengths: (bytes) => exactly(bytes - 30), isAuthenticated: true },
} as const satisfies Record<string, DataKeyAlgorithm>;

export const KEY_WRAPS: readonly string[] = ['aes-kw', 'aes-kwp', 'aes-kw-pkcs5'];

export type DataKeyAlgorithmName = keyof typeof DATA_KEY_ALGORITHMS;

export const dataKeyAlgorithm = (name: string): DataKeyAlgorithm | undefined =>
  Object.hasOwn(DATA_KEY_ALGORITHMS, name) ? DATA_KEY_ALGORITHMS[name as DataKeyAlgorithmName] : undefined;

/** True for an algorithm of files or data keys that can give wrong plaintext without an error. */
export const lacksIntegrityCheck = (name: string): boolean =>
  name === 'des3-cbc' || dataKeyAlgorithm(name)?.isAuthenticated === false;

const AES_BYTES = [16, 24, 32] as const;

/**
 * Returns what the data key can be, most probable first. A data key with the length of an AES key counts as one,
 * because its bytes are the same. `bits` is 0 if the length is not certain.
 */
export function possibleDataKeys({ mechanism, bytes }: Pick<WrappedKey, 'mechanism' | 'bytes'>): readonly {
  readonly type: 'aes' | 'generic-secret';
  readonly bits: number;
}[] {
  const [least, most] = dataKeyAlgorithm(mechanism)?.lengths?.(bytes.length) ?? [1, Number.MAX_SAFE_INTEGER];
  // A wrong key gives random bytes of any length, which rarely is the length of an AES key.
  if (mechanism === 'rsa-pkcs1') return [{ type: 'aes', bits: 0 }];
  const [aesBytes, other] = AES_BYTES.filter((length) => least <= length && length <= most);
  const isExact = least === most;
  return [
    ...(aesBytes === undefined ? [] : [{ type: 'aes', bits: other === undefined ? 8 * aesBytes : 0 } as const]),
    ...(isExact && aesBytes !== undefined ? [] : [{ type: 'generic-secret', bits: isExact ? 8 * least : 0 } as const]),
  ];
}

/** Says why an encrypted data key cannot have this length, or returns null. */
export function lengthProblem(algorithm: string, bytes: number): string | null {
  const step = algorithm.startsWith('aes-kw') ? 8 : algorithm.startsWith('aes-') && algorithm !== 'aes-gcm' ? 16 : 1;
  const [, most] = dataKeyAlgorithm(algorithm)?.lengths?.(bytes) ?? [1, bytes];
  return most > 0 && bytes % step === 0
    ? null
    : `it has ${bytes} bytes, which is not a possible length for a data key under ${algorithm}; it may be cut off`;
}
