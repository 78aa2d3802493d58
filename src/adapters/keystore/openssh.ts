/** Reads the private keys of ssh-keygen. The format is in the file PROTOCOL.key of OpenSSH. */
import { createDecipheriv, type DecipherGCM, type JsonWebKey, type KeyObject } from 'node:crypto';
import { pbkdf } from 'bcrypt-pbkdf';
import { damaged, unreadable, unsupported, wiping } from './contents.ts';
import { privateKeyFromJwk } from './private-keys.ts';
import { completeRsa } from './rsa-numbers.ts';

const MAGIC = 'openssh-key-v1\0';
/** The derivation cannot be interrupted, and a round takes about 20 ms. ssh-keygen chooses 16 or 24 rounds. */
export const MAX_ROUNDS_IN_FILE = 2000;
const GCM_TAG_BYTES = 16;

type Cipher = readonly [name: string, keyBytes: number, ivBytes: number];
const CIPHERS: ReadonlyMap<string, Cipher> = new Map([
  ...[128, 192, 256].flatMap((bits) =>
    ['ctr', 'cbc'].map((mode): [string, Cipher] => [`aes${bits}-${mode}`, [`aes-${bits}-${mode}`, bits / 8, 16]]),
  ),
  ['aes128-gcm@openssh.com', ['aes-128-gcm', 16, 12]],
  ['aes256-gcm@openssh.com', ['aes-256-gcm', 32, 12]],
  ['3des-cbc', ['des-ede3-cbc', 24, 8]],
]);

const CURVES: ReadonlyMap<string, readonly [name: string, bytes: number]> = new Map([
  ['ecdsa-sha2-nistp256', ['P-256', 32]],
  ['ecdsa-sha2-nistp384', ['P-384', 48]],
  ['ecdsa-sha2-nistp521', ['P-521', 66]],
]);

/** Reads the types of RFC 4251 §5, one after the other. */
class Fields {
  #rest: Buffer;

  constructor(bytes: Buffer) {
    this.#rest = bytes;
  }

  take(length: number): Buffer {
    if (length > this.#rest.length) throw damaged('an OpenSSH key ends too early');
    const taken = this.#rest.subarray(0, length);
    this.#rest = this.#rest.subarray(length);
    return taken;
  }

  number(): number {
    return this.take(4).readUInt32BE();
  }

  bytes(): Buffer {
    return this.take(this.number());
  }

  /** The name of an algorithm. Messages show it, so it must not be other bytes of the file. */
  name(): string {
    const name = this.bytes().toString('latin1');
    if (!/^[a-z\d@.-]{1,64}$/.test(name)) throw damaged('an OpenSSH key names no algorithm');
    return name;
  }
}

/** `open` returns null if the password is wrong. */
export type OpenSshKey = { readonly material: KeyObject } | { open(password: string): KeyObject | null };

/** The keys of one file. `read` counts the rounds, so a reader can refuse a file before it derives the first key. */
export class OpenSshKeys {
  #rounds = 0;

  /** Wipes the bytes unless they are encrypted. */
  read(bytes: Buffer): OpenSshKey {
    const file = new Fields(bytes);
    if (file.take(MAGIC.length).toString('latin1') !== MAGIC)
      throw unsupported('another version of the OpenSSH format');
    const [cipherName, kdf, options] = [file.name(), file.name(), new Fields(file.bytes())];
    if (file.number() !== 1) throw unsupported('an OpenSSH block with several keys');
    const [publicKey, secret] = [file.bytes(), file.bytes()];
    if (cipherName === 'none') {
      const material = wiping(bytes, () => keyIn(secret, publicKey));
      if (material === null) throw damaged('the check numbers of an OpenSSH key differ');
      return { material };
    }
    const cipher = CIPHERS.get(cipherName);
    if (cipher === undefined || kdf !== 'bcrypt')
      throw unreadable(
        `has an OpenSSH key that is encrypted with ${cipherName} and ${kdf}, which keyferry does not read`,
        'Copy the file, and encrypt the copy again: ssh-keygen -p -Z aes256-ctr -f COPY',
      );
    const [salt, rounds] = [options.bytes(), options.number()];
    this.#rounds += rounds;
    if (this.#rounds > MAX_ROUNDS_IN_FILE)
      throw unreadable(
        `asks for too many rounds of bcrypt: the limit is ${MAX_ROUNDS_IN_FILE.toLocaleString('en')} for the file`,
        'Copy the file, and encrypt the copy with fewer rounds: ssh-keygen -p -a 100 -f COPY',
      );
    const tag = cipher[0].endsWith('gcm') ? file.take(GCM_TAG_BYTES) : undefined;
    return {
      open(password) {
        const plaintext = wiping(Buffer.alloc(cipher[1] + cipher[2]), (derived) => {
          const result = wiping(Buffer.from(password), (word) =>
            pbkdf(word, word.length, salt, salt.length, derived, derived.length, rounds),
          );
          return result === 0 ? decrypt(cipher, derived, secret, tag) : null;
        });
        return plaintext && wiping(plaintext, () => keyIn(plaintext, publicKey));
      },
    };
  }
}

/** `derived` is the key, followed by the IV. */
function decrypt([name, keyBytes]: Cipher, derived: Buffer, ciphertext: Buffer, tag?: Buffer): Buffer | null {
  const decipher = createDecipheriv(name, derived.subarray(0, keyBytes), derived.subarray(keyBytes));
  if (tag !== undefined) (decipher as DecipherGCM).setAuthTag(tag);
  const plaintext = decipher.setAutoPadding(false).update(ciphertext);
  try {
    decipher.final();
    return plaintext;
  } catch {
    plaintext.fill(0);
    return null;
  }
}

/** Returns null if the two check numbers differ, as they do after a wrong password. */
function keyIn(secret: Buffer, publicKey: Buffer): KeyObject | null {
  const fields = new Fields(secret);
  const [check, repeated] = [fields.number(), fields.number()];
  if (check !== repeated) return null;
  const type = fields.name();
  const { jwk, publicFields } = jwkIn(type, fields);
  const stated = new Fields(publicKey);
  if (stated.name() !== type || !publicFields.every((field) => field.equals(stated.bytes())))
    throw damaged('the private key does not belong to its public key');
  return privateKeyFromJwk(jwk, undefined);
}

const encoded = (bytes: Buffer): string => bytes.toString('base64url');
/** The zero before a number only shows its sign. */
const unsigned = (bytes: Buffer): Buffer => bytes.subarray(bytes[0] === 0 ? 1 : 0);

function jwkIn(type: string, fields: Fields): { readonly jwk: JsonWebKey; readonly publicFields: readonly Buffer[] } {
  const curve = CURVES.get(type);
  if (type === 'ssh-rsa') {
    const [n, e] = [fields.bytes(), fields.bytes()];
    const others = ['d', 'qi', 'p', 'q'].map((name) => [name, encoded(unsigned(fields.bytes()))]);
    const jwk = { kty: 'RSA', n: encoded(unsigned(n)), e: encoded(unsigned(e)), ...Object.fromEntries(others) };
    return { jwk: completeRsa(jwk, undefined), publicFields: [e, n] };
  }
  if (type === 'ssh-ed25519') {
    const [x, pair] = [fields.bytes(), fields.bytes()];
    return { jwk: { kty: 'OKP', crv: 'Ed25519', x: encoded(x), d: encoded(pair.subarray(0, 32)) }, publicFields: [x] };
  }
  if (curve !== undefined) {
    const [crv, size] = curve;
    const [curveName, point, scalar] = [fields.bytes(), fields.bytes(), unsigned(fields.bytes())];
    const [x, y] = [point.subarray(1, 1 + size), point.subarray(1 + size)].map(encoded);
    const d = wiping(Buffer.concat([Buffer.alloc(Math.max(0, size - scalar.length)), scalar]), encoded);
    return { jwk: { kty: 'EC', crv, x, y, d }, publicFields: [curveName, point] };
  }
  throw unreadable(
    `has an OpenSSH key of the type ${type}, which keyferry does not move`,
    type.startsWith('sk-')
      ? 'Create a new key on the target. The file only refers to a key that never leaves its FIDO authenticator.'
      : 'Create a new key on the target.',
  );
}
