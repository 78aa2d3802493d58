/**
 * Encrypted files with a manifest, for tests of re-encryption. The files are encrypted and checked with Node's own
 * cryptography, without keyferry's code. The test knows the keys.
 */
import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto';
import { closeSync, openSync, readdirSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';

const CIPHERS = { 'aes-gcm': 'aes-256-gcm', 'aes-cbc': 'aes-256-cbc', 'des3-cbc': 'des-ede3-cbc' } as const;
export type Algorithm = keyof typeof CIPHERS;
type Row = Readonly<Record<string, string>>;

export class EncryptedFiles {
  readonly dir: string;
  /** Maps the label of each key to its value on the old and on the new device. */
  readonly keys = new Map<string, { readonly old: Buffer; readonly new: Buffer }>();
  readonly #rows: Row[] = [];
  readonly #digests = new Map<string, string>();
  readonly #withIv = new Set<string>();

  constructor(dir: string) {
    this.dir = dir;
  }

  /**
   * Writes an encrypted file and adds its row to the manifest. `row` replaces cells. `isIvInFront`: the file begins
   * with its IV.
   */
  add(path: string, algorithm: Algorithm, content: Uint8Array, row: Row = {}, isIvInFront = false): void {
    const label = row.key ?? (algorithm === 'des3-cbc' ? 'des3' : 'aes');
    const iv = randomBytes({ 'aes-gcm': 12, 'aes-cbc': 16, 'des3-cbc': 8 }[algorithm]);
    const aad = algorithm === 'aes-gcm' ? path : '';
    const encrypted = encrypt(algorithm, this.keys.get(label)?.old ?? randomBytes(32), iv, content, aad);
    writeFileSync(join(this.dir, path), isIvInFront ? Buffer.concat([iv, encrypted]) : encrypted);
    if (isIvInFront) this.#withIv.add(path);
    this.#digests.set(path, sha256(content));
    // Without 0x, keyferry refuses one random IV in 20,000, because it looks like a number that a spreadsheet has
    // rounded.
    const hex = { iv: `0x${iv.toString('hex')}`, aad: Buffer.from(aad).toString('hex') };
    this.#rows.push({ path, key: label, algorithm, ...hex, sha256: '', ...row });
  }

  /**
   * Like `add` with AES-CBC, for a file that is too large for the memory. Its content is the key stream of a cipher, so
   * no two pieces are equal.
   */
  addLarge(path: string, bytes: number): void {
    const iv = randomBytes(16);
    const content = createCipheriv('aes-128-ctr', randomBytes(16), iv);
    const cipher = createCipheriv('aes-256-cbc', this.keys.get('aes')?.old ?? randomBytes(32), iv);
    const digest = createHash('sha256');
    const file = openSync(join(this.dir, path), 'w');
    const zeros = Buffer.alloc(4 * 1024 * 1024);
    for (let left = bytes; left > 0; left -= zeros.length) {
      const piece = content.update(zeros.subarray(0, left));
      digest.update(piece);
      writeSync(file, cipher.update(piece));
    }
    writeSync(file, cipher.final());
    closeSync(file);
    this.#digests.set(path, digest.digest('hex'));
    this.#rows.push({ path, key: 'aes', algorithm: 'aes-cbc', iv: iv.toString('hex') });
  }

  /** The SHA-256 of the content of a file. */
  digestOf(path: string): string | undefined {
    return this.#digests.get(path);
  }

  writeManifest(name = 'files.csv', more: readonly Row[] = []): string {
    const columns = ['path', 'key', 'algorithm', 'iv', 'aad', 'sha256'];
    const lines = [...this.#rows, ...more].map((row) => columns.map((column) => row[column] ?? '').join(','));
    writeFileSync(join(this.dir, name), [columns.join(','), ...lines, ''].join('\n'));
    return name;
  }

  /**
   * Decrypts the files of a manifest with their new keys. Returns the paths of those whose content is not the same as
   * in the beginning.
   */
  wrongFiles(manifest: string): readonly string[] {
    const [heading = '', ...lines] = readFileSync(join(this.dir, manifest), 'utf8').trimEnd().split('\n');
    const columns = heading.split(',');
    const rows = lines.map((line) => Object.fromEntries(line.split(',').map((cell, at) => [columns[at], cell])));
    if (rows.length !== this.#rows.length) throw new Error(`${manifest} has ${rows.length} rows`);
    return rows.flatMap(({ path, key, algorithm, iv, aad }) => {
      const value = this.keys.get(key ?? '')?.new;
      const whole = readFileSync(join(this.dir, path ?? ''));
      // Programs read the IV from such a file, and do not know the manifest.
      const ivBytes = this.#withIv.has(path ?? '') ? (iv ?? '').length / 2 : 0;
      const [ownIv, file] = [whole.subarray(0, ivBytes), whole.subarray(ivBytes)];
      try {
        const content = decrypt(
          algorithm as Algorithm,
          value ?? randomBytes(32),
          ivBytes > 0 ? ownIv : Buffer.from(iv ?? '', 'hex'),
          file,
          aad,
        );
        if (sha256(content) === this.#digests.get(path ?? '')) return [];
      } catch {
        // The file cannot be decrypted with the new key.
      }
      return [path ?? ''];
    });
  }

  /** Forgets all files. The keys stay. */
  clear(): void {
    this.#rows.length = 0;
    this.#digests.clear();
  }

  /** Names of the files that contain a text. */
  named(text: string): readonly string[] {
    return readdirSync(this.dir).filter((name) => name.includes(text));
  }

  /** The content of every file that is in the manifest, to show that none has changed. */
  originals(): ReadonlyMap<string, string> {
    return new Map(this.#rows.map(({ path = '' }) => [path, sha256(readFileSync(join(this.dir, path)))]));
  }
}

export const sha256 = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

function encrypt(algorithm: Algorithm, key: Buffer, iv: Buffer, content: Uint8Array, aad: string): Buffer {
  if (algorithm !== 'aes-gcm') {
    const cipher = createCipheriv(CIPHERS[algorithm], key, iv);
    return Buffer.concat([cipher.update(content), cipher.final()]);
  }
  const cipher = createCipheriv(CIPHERS[algorithm], key, iv).setAAD(Buffer.from(aad));
  return Buffer.concat([cipher.update(content), cipher.final(), cipher.getAuthTag()]);
}

function decrypt(algorithm: Algorithm, key: Buffer, iv: Buffer, file: Buffer, aad = ''): Buffer {
  if (algorithm !== 'aes-gcm') {
    const cipher = createDecipheriv(CIPHERS[algorithm], key, iv);
    return Buffer.concat([cipher.update(file), cipher.final()]);
  }
  const cipher = createDecipheriv(CIPHERS[algorithm], key, iv).setAAD(Buffer.from(aad, 'hex'));
  cipher.setAuthTag(file.subarray(-16));
  return Buffer.concat([cipher.update(file.subarray(0, -16)), cipher.final()]);
}
