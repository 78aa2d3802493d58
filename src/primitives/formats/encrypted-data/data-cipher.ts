/** The algorithms with which keyferry decrypts and encrypts data, as playbooks and manifests name them. */
import { randomBytes } from 'node:crypto';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import type { KeyType } from '../../keys/key-record.ts';

interface DataCipher {
  readonly keyType: KeyType;
  /** In bytes. For CBC, the data has PKCS#7 padding. 0: the algorithm takes data of any length. */
  readonly block: number;
  /**
   * The length of the IV in bytes, or null if it is not fixed. New IVs of GCM have 12 bytes (NIST SP 800-38D §5.2.1.1).
   */
  readonly iv: number | null;
}

export const DATA_CIPHERS = {
  'aes-gcm': { keyType: 'aes', block: 0, iv: null },
  'aes-cbc': { keyType: 'aes', block: 16, iv: 16 },
  'des3-cbc': { keyType: 'des3', block: 8, iv: 8 },
} as const satisfies Readonly<Record<string, DataCipher>>;

export type DataCipherName = keyof typeof DATA_CIPHERS;

export const GCM_IV_BYTES = 12;
/** The tag follows the ciphertext, as PKCS#11, Java and most other libraries write it. */
export const GCM_TAG_BYTES = 16;

/**
 * Returns a random IV. `bytes` is its length for algorithms that take any. Its hex text is never a number such as
 * 1234567890123456 or 12e4567890123456, because spreadsheets round numbers.
 */
export function newIv(algorithm: DataCipherName, bytes: number = GCM_IV_BYTES): Uint8Array {
  for (;;) {
    const iv = randomBytes(DATA_CIPHERS[algorithm].iv ?? bytes);
    if (!/^\d+(e\d+)?$/.test(iv.toString('hex'))) return iv;
  }
}

/**
 * Many programs write the IV of a file before its ciphertext. Other ciphertext begins with the IV with a probability
 * below 10^-19.
 */
export const beginsWithIv = (content: Uint8Array, iv: Uint8Array): boolean =>
  iv.length >= 8 && Buffer.compare(content.subarray(0, iv.length), iv) === 0;

/**
 * Programs that read the IV from the beginning of a file expect the same length again. Some devices choose the IV
 * themselves.
 */
export function requireIvLength(iv: Uint8Array, old: Uint8Array): void {
  if (iv.length === old.length) return;
  const message = `the file begins with an IV of ${old.length} bytes, but the device of the new key creates IVs of ${iv.length} bytes`;
  throw new KeyferryError('capability-missing', message, { scope: 'item' });
}

/** How much of a content is looked at. This takes about 2 ms. */
const SAMPLE_BYTES = 16 * 1024;
const PROOF_BITS = 50;

/**
 * False if a wrong key has certainly not decrypted this content, because that would give random bytes. No code can
 * shorten random bytes by k bits, except with the probability 2^-k. The code here predicts each bit from the bits
 * before it in its byte (Krichevsky–Trofimov estimator). Text and most files become shorter at once. Content that is
 * encrypted or well compressed looks random.
 */
export function looksRandom(content: Uint8Array): boolean {
  // How often each bit was 0 and 1, for every beginning of a byte. A beginning is the number 1, followed by the bits.
  const counts = new Float64Array(512).fill(0.5);
  let savedBits = 0;
  for (const byte of content.subarray(0, SAMPLE_BYTES)) {
    for (let beginning = 1, shift = 7; shift >= 0; shift -= 1) {
      const next = beginning * 2 + ((byte >> shift) & 1);
      const [seen = 0, other = 0] = [counts[next], counts[next ^ 1]];
      savedBits += 1 + Math.log2(seen / (seen + other));
      counts[next] = seen + 1;
      beginning = next;
    }
    if (savedBits > PROOF_BITS) return false;
  }
  return true;
}

/** Removes PKCS#7 padding (RFC 5652 §6.3): n bytes with the value n. */
export function withoutPadding(data: Uint8Array, block: number): Uint8Array {
  const count = data.at(-1) ?? 0;
  const isPadded = count >= 1 && count <= block && data.subarray(-count).every((byte) => byte === count);
  if (isPadded) return data.subarray(0, data.length - count);
  const message =
    'the decrypted content does not end with padding, so the file is cut off, or the key or algorithm is wrong';
  throw new KeyferryError('data-invalid', message);
}
