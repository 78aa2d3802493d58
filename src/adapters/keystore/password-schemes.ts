/** Password-based encryption and MACs: PBES1, PBES2 and PBMAC1 (RFC 8018), scrypt (RFC 7914) and PKCS#12 (RFC 7292). */
import { createDecipheriv, createHash, createHmac, pbkdf2Sync, scryptSync } from 'node:crypto';
import forge from 'node-forge';
import { Ber } from './ber.ts';
import { unreadable, unsupported, wiping } from './contents.ts';

/** A key derivation cannot be interrupted, so a file must not be able to ask for hours of it. */
export const MAX_ITERATIONS = 2_000_000;
export const MAX_ITERATIONS_IN_FILE = 20_000_000;
/** scrypt needs 128 bytes for each unit of its cost, and a little more. */
const SCRYPT_MEMORY = 512 * MAX_ITERATIONS;
/** A short key would let anybody find a password that fits the MAC. */
const MAC_KEY_BYTES = { min: 20, max: 512 } as const;

/** Null: no password at all. PKCS#12 derives other keys from it than from the empty text. */
export type Password = string | null;
/** Returns null if the password is wrong. */
export type Decryption = (password: Password) => Ber | null;

const HASHES: Readonly<Record<string, string>> = {
  '1.3.14.3.2.26': 'sha1',
  '2.16.840.1.101.3.4.2.1': 'sha256',
  '2.16.840.1.101.3.4.2.2': 'sha384',
  '2.16.840.1.101.3.4.2.3': 'sha512',
  '2.16.840.1.101.3.4.2.4': 'sha224',
};

export const HMACS: Readonly<Record<string, string>> = {
  '1.2.840.113549.2.7': 'sha1',
  '1.2.840.113549.2.8': 'sha224',
  '1.2.840.113549.2.9': 'sha256',
  '1.2.840.113549.2.10': 'sha384',
  '1.2.840.113549.2.11': 'sha512',
  '1.2.840.113549.2.12': 'sha512-224',
  '1.2.840.113549.2.13': 'sha512-256',
};

type Cipher = readonly [name: string, keyBytes: number];

const PBES2_CIPHERS: Readonly<Record<string, Cipher>> = {
  '2.16.840.1.101.3.4.1.2': ['aes-128-cbc', 16],
  '2.16.840.1.101.3.4.1.22': ['aes-192-cbc', 24],
  '2.16.840.1.101.3.4.1.42': ['aes-256-cbc', 32],
  '1.2.840.113549.3.7': ['des-ede3-cbc', 24],
};

const PKCS12_CIPHERS: Readonly<Record<string, Cipher>> = {
  '1.2.840.113549.1.12.1.3': ['des-ede3-cbc', 24],
  '1.2.840.113549.1.12.1.4': ['des-ede-cbc', 16],
  '1.2.840.113549.1.12.1.5': ['rc2', 16],
  '1.2.840.113549.1.12.1.6': ['rc2', 5],
};

const PBES2 = '1.2.840.113549.1.5.13';
const PBMAC1 = '1.2.840.113549.1.5.14';
const PBKDF2 = '1.2.840.113549.1.5.12';
const SCRYPT = '1.3.6.1.4.1.11591.4.11';
const MD5_WITH_DES = '1.2.840.113549.1.5.3';

/** RFC 7292 §B.3. */
const PURPOSE = { key: 1, iv: 2, mac: 3 } as const;

type Derivation = (password: Password) => readonly [cipher: string, key: Buffer, iv: Buffer];

function known<Value>(table: Readonly<Record<string, Value>>, { oid }: Ber): Value {
  const value = table[oid];
  if (value === undefined) throw unsupported(`the algorithm ${oid}`);
  return value;
}

/**
 * The schemes of one file. Each method counts the iterations and returns a function that does the work, so a reader can
 * refuse a file before it derives the first key.
 */
export class PasswordSchemes {
  #iterations = 0;

  /** `algorithm` is an AlgorithmIdentifier. The plaintext must be a SEQUENCE. */
  decryption(algorithm: Ber, ciphertext: Buffer): Decryption {
    const derive = this.#derivation(algorithm);
    return (password) => {
      const [cipher, key, iv] = derive(password);
      try {
        // One wrong password in 256 gives a valid padding, but hardly ever valid ASN.1.
        const plaintext = wiping(decrypt(cipher, key, iv, ciphertext), Ber.parse);
        return plaintext.isSequence ? plaintext : null;
      } catch {
        return null;
      } finally {
        key.fill(0);
      }
    };
  }

  /** For an EncryptedPrivateKeyInfo (RFC 5958 §3). */
  keyDecryption(der: Buffer): Decryption {
    const info = Ber.parse(der);
    return this.decryption(info.at(0), info.at(1).bytes);
  }

  /** For MacData (RFC 7292 §4). */
  macCheck(mac: Ber, content: Buffer): (password: Password) => boolean {
    const algorithm = mac.at(0, 0);
    const isPbmac1 = algorithm.at(0).oid === PBMAC1;
    const hash = isPbmac1 ? known(HMACS, algorithm.at(1, 1, 0)) : known(HASHES, algorithm.at(0));
    // With PBMAC1, the salt and the iterations of MacData itself mean nothing (RFC 9579 §4).
    const iterations = isPbmac1 ? 0 : this.#counted(mac.children[2]?.count ?? 1);
    const derive = isPbmac1
      ? this.#macKey(algorithm.at(1, 0))
      : (password: Password) => pkcs12Key(hash, password, mac.at(1).bytes, iterations, PURPOSE.mac);
    return (password) =>
      wiping(derive(password), (key) => createHmac(hash, key).update(content).digest().equals(mac.at(0, 1).bytes));
  }

  #macKey(kdf: Ber): (password: Password) => Buffer {
    const length = kdf.at(1).children[2];
    const keyBytes = length === undefined || length.isSequence ? 0 : length.count;
    if (keyBytes < MAC_KEY_BYTES.min || keyBytes > MAC_KEY_BYTES.max)
      throw unsupported(`PBMAC1 without a key length of ${MAC_KEY_BYTES.min} to ${MAC_KEY_BYTES.max} bytes`);
    return this.#passwordKey(kdf, keyBytes);
  }

  #derivation(algorithm: Ber): Derivation {
    const scheme = algorithm.at(0);
    if (scheme.oid === PBES2) return this.#pbes2(algorithm.at(1, 0), algorithm.at(1, 1));
    const [cipher, keyBytes] = known({ ...PKCS12_CIPHERS, [MD5_WITH_DES]: ['des-ede3-cbc', 8] as const }, scheme);
    const salt = algorithm.at(1, 0).bytes;
    const iterations = this.#counted(algorithm.at(1, 1).count);
    if (scheme.oid !== MD5_WITH_DES)
      return (password) => [
        cipher,
        pkcs12Key('sha1', password, salt, iterations, PURPOSE.key, keyBytes),
        pkcs12Key('sha1', password, salt, iterations, PURPOSE.iv, 8),
      ];
    return (password) => {
      let block = Buffer.concat([Buffer.from(password ?? ''), salt]);
      for (let round = 0; round < iterations; round += 1)
        block = wiping(block, (last) => createHash('md5').update(last).digest());
      // Node.js has no single DES. Triple DES with three equal keys is the same cipher.
      return [
        cipher,
        wiping(block.subarray(0, keyBytes), (key) => Buffer.alloc(3 * keyBytes, key)),
        block.subarray(keyBytes),
      ];
    };
  }

  #pbes2(kdf: Ber, encryption: Ber): Derivation {
    const [cipher, keyBytes] = known(PBES2_CIPHERS, encryption.at(0));
    const iv = encryption.at(1).bytes;
    const derive = this.#passwordKey(kdf, keyBytes);
    return (password) => [cipher, derive(password), iv];
  }

  /** Unlike the schemes of PKCS#12, PBKDF2 and scrypt take the password as UTF-8. */
  #passwordKey(kdf: Ber, keyBytes: number): (password: Password) => Buffer {
    const isScrypt = known({ [PBKDF2]: false, [SCRYPT]: true }, kdf.at(0));
    const salt = kdf.at(1, 0).bytes;
    const cost = kdf.at(1, 1).count;
    if (isScrypt) {
      const options = { N: cost, r: kdf.at(1, 2).count, p: kdf.at(1, 3).count, maxmem: SCRYPT_MEMORY };
      this.#counted(cost * options.r * options.p);
      return (password) => scryptSync(password ?? '', salt, keyBytes, options);
    }
    // PBKDF2 repeats its work for each block of a long key.
    this.#counted(cost * Math.ceil(keyBytes / 64));
    const prf = kdf.at(1).children.find(({ isSequence }) => isSequence);
    const hash = prf === undefined ? 'sha1' : known(HMACS, prf.at(0));
    return (password) => pbkdf2Sync(password ?? '', salt, cost, keyBytes, hash);
  }

  #counted(iterations: number): number {
    this.#iterations += iterations;
    if (iterations <= MAX_ITERATIONS && this.#iterations <= MAX_ITERATIONS_IN_FILE) return iterations;
    const [one, all] = [MAX_ITERATIONS, MAX_ITERATIONS_IN_FILE].map((limit) => limit.toLocaleString('en'));
    throw unreadable(
      `asks for too many iterations: the limits are ${one} for one key and ${all} for the file`,
      'Export the keys again with fewer iterations, or into several files.',
    );
  }
}

function decrypt(cipher: string, key: Buffer, iv: Buffer, ciphertext: Buffer): Buffer {
  if (cipher !== 'rc2') {
    const decipher = createDecipheriv(cipher, key, iv);
    return wiping(decipher.update(ciphertext), (start) =>
      wiping(decipher.final(), (end) => Buffer.concat([start, end])),
    );
  }
  // OpenSSL 3 has RC2 only in its legacy provider, which Node.js does not load.
  const rc2 = forge.rc2.createDecryptionCipher(key.toString('latin1'), key.length * 8);
  rc2.start(iv.toString('latin1'));
  rc2.update(forge.util.createBuffer(ciphertext.toString('latin1')));
  if (!rc2.finish()) throw new Error('the padding is wrong');
  return Buffer.from(rc2.output.getBytes(), 'latin1');
}

/** RFC 7292 §B.2. By default, the key is as long as the hash. */
function pkcs12Key(
  hash: string,
  password: Password,
  salt: Buffer,
  iterations: number,
  purpose: number,
  length?: number,
): Buffer {
  // The hashes of node-forge are several times slower than those of Node.js, and it has no SHA-224.
  let state = createHash(hash);
  const digestLength = state.digest().length;
  const digest = {
    digestLength,
    blockLength: digestLength > 32 ? 128 : 64,
    start: () => {
      state = createHash(hash);
    },
    update: (bytes: string) => state.update(bytes, 'latin1'),
    digest: () => forge.util.createBuffer(state.digest().toString('latin1')),
  };
  const key = forge.pkcs12.generateKey(
    password,
    forge.util.createBuffer(salt.toString('latin1')),
    purpose,
    iterations,
    length ?? digestLength,
    digest as unknown as forge.md.MessageDigest,
  );
  return Buffer.from(key.getBytes(), 'latin1');
}
