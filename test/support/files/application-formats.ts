/** Writes and reads ciphertexts as a strict application does. It shares no code with keyferry. */
import {
  type CipherGCM,
  constants,
  createCipheriv,
  createDecipheriv,
  createPrivateKey,
  type DecipherGCM,
  privateDecrypt,
  publicEncrypt,
} from 'node:crypto';

export interface Cipher {
  readonly algorithm: string;
  /** The value of a secret key, or a private key in PKCS#8. */
  readonly key: Buffer;
  readonly iv: Buffer;
  readonly aad?: Buffer;
}

export const IV_BYTES: Readonly<Record<string, number>> = {
  'aes-cbc': 16,
  'aes-cbc-nopad': 16,
  'aes-gcm': 12,
  'des3-cbc': 8,
};

function argumentsOf({ algorithm, key, iv }: Cipher): [string, Buffer, Buffer | null] {
  const bits = 8 * key.length;
  if (algorithm === 'aes-kwp') return [`id-aes${bits}-wrap-pad`, key, Buffer.from('a65959a6', 'hex')];
  if (algorithm.startsWith('aes-kw')) return [`id-aes${bits}-wrap`, key, Buffer.alloc(8, 0xa6)];
  if (algorithm === 'des3-cbc') return ['des-ede3-cbc', key, iv];
  return [`aes-${bits}-${algorithm.split('-')[1]}`, key, iv.length === 0 ? null : iv];
}

function rsaOptions({ algorithm, key }: Cipher, pkcs1Padding: number) {
  const [, , oaepHash] = algorithm.split('-');
  const padding = oaepHash === undefined ? { padding: pkcs1Padding } : { oaepHash };
  return { key: createPrivateKey({ key, format: 'der', type: 'pkcs8' }), ...padding };
}

export function seal(how: Cipher, plain: Buffer): Buffer {
  const { algorithm, aad = Buffer.alloc(0) } = how;
  if (algorithm.startsWith('rsa-')) return publicEncrypt(rsaOptions(how, constants.RSA_PKCS1_PADDING), plain);
  const cipher = createCipheriv(...argumentsOf(how)).setAutoPadding(algorithm.endsWith('-cbc')) as CipherGCM;
  if (algorithm === 'aes-gcm')
    return Buffer.concat([cipher.setAAD(aad).update(plain), cipher.final(), cipher.getAuthTag()]);
  const count = algorithm === 'aes-kw-pkcs5' ? 8 - (plain.length % 8) : 0;
  return Buffer.concat([cipher.update(Buffer.concat([plain, Buffer.alloc(count, count)])), cipher.final()]);
}

/** Throws for a wrong IV length, padding or tag. */
export function unseal(how: Cipher, bytes: Buffer): Buffer {
  const { algorithm, iv, aad = Buffer.alloc(0) } = how;
  if (iv.length !== (IV_BYTES[algorithm] ?? 0)) throw new Error(`${algorithm} takes no IV of ${iv.length} bytes`);
  if (algorithm.startsWith('rsa-')) {
    const block = privateDecrypt(rsaOptions(how, constants.RSA_NO_PADDING), bytes);
    if (algorithm !== 'rsa-pkcs1') return block;
    if (block.readUInt16BE() !== 2) throw new Error('the padding of PKCS#1 is wrong');
    return block.subarray(block.indexOf(0, 2) + 1);
  }
  const cipher = createDecipheriv(...argumentsOf(how)).setAutoPadding(algorithm.endsWith('-cbc')) as DecipherGCM;
  if (algorithm === 'aes-gcm') cipher.setAAD(aad).setAuthTag(bytes.subarray(-16));
  const plain = Buffer.concat([
    cipher.update(algorithm === 'aes-gcm' ? bytes.subarray(0, -16) : bytes),
    cipher.final(),
  ]);
  if (algorithm !== 'aes-kw-pkcs5') return plain;
  const count = plain.at(-1) ?? 0;
  if (!plain.subarray(-count).equals(Buffer.alloc(count, count))) throw new Error('the padding of PKCS#5 is wrong');
  return plain.subarray(0, -count);
}

export const encode = (bytes: Buffer, encoding: string): Buffer =>
  encoding === 'raw' ? bytes : Buffer.from(bytes.toString(encoding as BufferEncoding));

/** Throws unless the file is exactly what `encode` writes. */
export function decode(file: Buffer, encoding: string): Buffer {
  const bytes = encoding === 'raw' ? file : Buffer.from(file.toString(), encoding as BufferEncoding);
  if (!encode(bytes, encoding).equals(file)) throw new Error(`${file} is not ${encoding}`);
  return bytes;
}

export type Row = Readonly<Record<string, string>>;

export function csvOf(rows: readonly Row[]): string {
  const columns = [...new Set(rows.flatMap(Object.keys))];
  return [columns, ...rows.map((row) => columns.map((name) => row[name] ?? ''))]
    .map((cells) => `${cells.join()}\n`)
    .join('');
}

export function rowsIn(csv: Buffer): readonly Row[] {
  const [columns = [], ...rows] = csv
    .toString()
    .trimEnd()
    .split('\n')
    .map((line) => line.split(','));
  return rows.map((cells) => Object.fromEntries(columns.map((name, at) => [name, cells[at] ?? ''])));
}
