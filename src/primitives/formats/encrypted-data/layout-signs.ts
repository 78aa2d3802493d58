/**
 * Recognises files that hold more than the one ciphertext which their row describes. CBC and ECB decrypt such a file
 * without an error, and a conversion would damage it.
 */
import { textFormOf } from '../../encoding/text-form.ts';
import { dataKeyAlgorithm, lengthProblem } from './data-key.ts';

export const SEVERAL_KEYS =
  'if it holds several data keys, put each into a file of its own, for example with split -l 1, and give each file a row';

export const BY_APPLICATION = 'convert the file with its application, and take it off the list';

/** Returns the bytes of each part of a text, or no bytes for a part that is neither hex nor base64. */
export function valuesIn(text: string): readonly Uint8Array[] {
  const lines = text.trim().split(/\s*[\r\n]\s*/);
  const parts = lines.length > 1 ? lines : text.trim().split(/[\s,;]+/);
  return parts.map((part) => textFormOf(part)?.bytes ?? new Uint8Array(0));
}

/** Programs break one long value into lines with this many bytes. */
const USUAL_LINE_BYTES: readonly number[] = [16, 32, 48];

/** True if each line of the text could be an encrypted data key by itself. */
export function mayBeSeveralKeys(text: string, algorithm: string): boolean {
  const lengths = valuesIn(text).map(({ length }) => length);
  const [first = 0] = lengths;
  if (lengths.length < 2) return false;
  if (algorithm.startsWith('rsa-')) return lengths.every((length) => length >= 128 && length === first);
  const known = dataKeyAlgorithm(algorithm);
  // An algorithm with an integrity check refuses joined keys itself.
  if (known?.isAuthenticated !== false && (USUAL_LINE_BYTES.includes(first) || lengths.at(-1) !== first)) return false;
  const isWhole = (length: number): boolean =>
    lengthProblem(algorithm, length) === null && (known?.lengths?.(length)[1] ?? length - 16) >= 16;
  return lengths.every(isWhole);
}

/** Ciphertext does not contain eight given bytes by chance. `from` is the first offset that counts. */
export function containsIv(bytes: Uint8Array, iv: Uint8Array, from: number): boolean {
  const buffer = Buffer.from(bytes);
  // An IV of zeros in front seems to stand at offset 1 too, if the ciphertext begins with a zero.
  const isInFront = from > 0 && buffer.subarray(0, iv.length).equals(iv);
  return iv.length >= 8 && buffer.includes(Buffer.from(iv), isInFront ? Math.max(from, iv.length) : from);
}

export const IV_INSIDE = `it has its IV elsewhere than at its beginning, so it has a header or a trailer that keyferry would damage; list a file with only the ciphertext instead, or ${BY_APPLICATION}`;

/** A header that is no longer than this is recognised. That is enough for an HMAC with SHA-512 and a salt. */
const HEADER_BYTES = 128;

const isControl = (byte: number): boolean => byte < 0x09 || (byte > 0x0d && byte < 0x20);

const isText = (bytes: Uint8Array): boolean =>
  // The ends of a piece can cut a character.
  !bytes.some(isControl) && !new TextDecoder().decode(bytes).slice(3, -1).includes('\ufffd');

/** False if the first block could be the noise that CBC makes of it under a wrong, random IV. */
export function beginsOrderly(content: Uint8Array): boolean {
  const start = content.subarray(0, 16);
  // Formats such as PDF begin with a name, and continue with binary data.
  const hasName = start.subarray(0, 8).every((byte) => byte >= 0x20 && byte < 0x7f);
  return hasName || isText(start) || new Set(start).size <= start.length / 2;
}

/**
 * True if decrypted text begins with two blocks of noise. CBC turns a header into noise, and the block behind it too.
 * A wrong IV spoils only one block.
 */
export function beginsWithNoise(content: Uint8Array, block: number): boolean {
  const [start, later] = [content.subarray(0, 2 * block), content.subarray(HEADER_BYTES, 8 * HEADER_BYTES)];
  if (later.length < 32 || !isText(later) || new Set(start).size < 1.5 * block) return false;
  return !isText(start.subarray(0, block)) && !isText(start.subarray(block));
}

/** A random key ends like this with a probability below 10^-9. */
export function endsInPadding(dataKey: Uint8Array): boolean {
  const count = dataKey.at(-1) ?? 0;
  return (
    count >= 4 && count <= 16 && count < dataKey.length && dataKey.subarray(-count).every((byte) => byte === count)
  );
}

/** Maps the algorithms without padding to the advice for a data key that has padding all the same. */
const IF_PADDED: Readonly<Record<string, string>> = {
  'aes-kw': 'write aes-kw-pkcs5 into the column "algorithm"',
  'aes-cbc-nopad': 'write aes-cbc into the column "algorithm"',
  'aes-ecb': BY_APPLICATION,
};

/** Returns null if the algorithm removes its padding itself. */
export function paddingAdvice(algorithm: string): string | null {
  const advice = IF_PADDED[algorithm];
  return advice === undefined
    ? null
    : `if that is padding, ${advice}; if it belongs to the data key, fill in the column sha256`;
}
