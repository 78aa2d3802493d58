/** Import tokens, wrapping keys and the decryption of imported key material. */
import {
  constants,
  createCipheriv,
  createDecipheriv,
  createHmac,
  createPrivateKey,
  createPublicKey,
  generateKeyPair,
  type KeyObject,
  privateDecrypt,
  randomBytes,
} from 'node:crypto';
import { promisify } from 'node:util';
import { unwrapKwp } from '../../primitives/keys/aes-key-wrap.ts';
import { refuse } from './service-error.ts';

/**
 * The contents of an import token: everything that ImportKeyMaterial needs, including the private wrapping key. The
 * token is encrypted under a key of this simulator and given to the caller. Tokens therefore survive a restart, and
 * unused tokens need no storage.
 */
export interface ImportToken {
  /** Identifies the token. */
  readonly nonce: string;
  readonly keyId: string;
  readonly algorithm: string;
  /** Milliseconds since the epoch. */
  readonly validToMs: number;
  /** PKCS#8 DER in base64. */
  readonly privateKey: string;
}

const IV_BYTES = 12;
const TAG_BYTES = 16;
const tokenKey = (secret: Buffer): Buffer =>
  createHmac('sha256', secret).update('keyferry simulated import token').digest();

export function sealToken(secret: Buffer, token: ImportToken): Buffer {
  const iv = randomBytes(IV_BYTES);
  const cipher = createCipheriv('aes-256-gcm', tokenKey(secret), iv);
  const body = Buffer.concat([cipher.update(JSON.stringify(token), 'utf8'), cipher.final()]);
  return Buffer.concat([iv, body, cipher.getAuthTag()]);
}

/** Throws ServiceError `InvalidImportTokenException` if this simulator did not issue the token. */
export function openToken(secret: Buffer, sealed: Uint8Array): ImportToken {
  const bytes = Buffer.from(sealed);
  if (bytes.length <= IV_BYTES + TAG_BYTES) return refuse('InvalidImportTokenException');
  const decipher = createDecipheriv('aes-256-gcm', tokenKey(secret), bytes.subarray(0, IV_BYTES));
  decipher.setAuthTag(bytes.subarray(bytes.length - TAG_BYTES));
  try {
    const body = bytes.subarray(IV_BYTES, bytes.length - TAG_BYTES);
    return JSON.parse(Buffer.concat([decipher.update(body), decipher.final()]).toString('utf8')) as ImportToken;
  } catch {
    return refuse('InvalidImportTokenException');
  }
}

const generate = promisify(generateKeyPair);

export type WrappingKeySpec = 'RSA_2048' | 'RSA_3072' | 'RSA_4096';

/** Number of wrapping keys that are generated in advance if every call gets a new one. */
const AHEAD = 2;

const bitsOf = (spec: WrappingKeySpec): number => Number(spec.slice('RSA_'.length));

/** Both halves as DER in base64. */
export interface WrappingKey {
  readonly bits: number;
  readonly privateKey: string;
  readonly publicKey: string;
}

/** Writes both halves once, because a key of a pool is handed out many times. */
const written = (key: KeyObject): WrappingKey => ({
  bits: key.asymmetricKeyDetails?.modulusLength ?? 0,
  privateKey: key.export({ type: 'pkcs8', format: 'der' }).toString('base64'),
  publicKey: createPublicKey(key).export({ type: 'spki', format: 'der' }).toString('base64'),
});

export interface WrappingKeysOptions {
  /** Number of wrapping keys of each size, which are used in turn. Undefined: every call gets a new key. */
  readonly poolSize: number | undefined;
  /** Private keys in PEM (PKCS#8). They are used before any key is generated. */
  readonly given: readonly string[];
}

/**
 * The RSA key pairs for GetParametersForImport. Generating a key pair takes from 0.1 s (2048 bits) to several seconds
 * (4096 bits), so key pairs are generated in advance, in the background.
 */
export class WrappingKeys {
  readonly #poolSize: number | undefined;
  readonly #suppliedKeys: readonly WrappingKey[];
  /** Generated keys, and keys that are still being generated, by size. */
  readonly #generatedKeys = new Map<WrappingKeySpec, Promise<WrappingKey>[]>();
  readonly #turns = new Map<WrappingKeySpec, number>();

  constructor({ poolSize, given }: WrappingKeysOptions) {
    this.#poolSize = poolSize;
    this.#suppliedKeys = given.map((pem) => written(createPrivateKey(pem)));
  }

  async next(spec: WrappingKeySpec): Promise<WrappingKey> {
    const turn = this.#turns.get(spec) ?? 0;
    this.#turns.set(spec, turn + 1);
    const supplied = this.#suppliedKeys.filter(({ bits }) => bits === bitsOf(spec));
    const suppliedKey = supplied[turn % supplied.length];
    if (suppliedKey !== undefined) return suppliedKey;
    const generated = this.#generatedKeys.get(spec) ?? [];
    this.#generatedKeys.set(spec, generated);
    if (this.#poolSize === undefined) {
      while (generated.length <= AHEAD) generated.push(newKey(spec));
      return (await generated.shift()) ?? newKey(spec);
    }
    const place = turn % Math.max(1, this.#poolSize);
    const pooled = generated[place] ?? newKey(spec);
    generated[place] = pooled;
    return pooled;
  }

  /** Waits for keys that are still being generated, because their threads would keep the process alive. */
  async close(): Promise<void> {
    await Promise.allSettled([...this.#generatedKeys.values()].flat());
  }
}

async function newKey(spec: WrappingKeySpec): Promise<WrappingKey> {
  return written((await generate('rsa', { modulusLength: bitsOf(spec) })).privateKey);
}

const HYBRID = 'RSA_AES_KEY_WRAP_';
const EPHEMERAL_BYTES = 32;

/**
 * Decrypts EncryptedKeyMaterial. With RSAES-OAEP, the material itself is encrypted. With RSA_AES_KEY_WRAP, OAEP
 * encrypts an AES-256 key, which wraps the material (RFC 5649). MGF1 uses the same hash as OAEP. Throws ServiceError
 * `ValidationException` for a wrong length, or `InvalidCiphertextException` if decryption fails.
 */
export function unwrapMaterial(key: KeyObject, algorithm: string, encrypted: Uint8Array): Buffer {
  const modulusBytes = (key.asymmetricKeyDetails?.modulusLength ?? 0) / 8;
  const hash = algorithm.endsWith('SHA_256') ? 'sha256' : 'sha1';
  if (!algorithm.startsWith(HYBRID)) {
    if (encrypted.length !== modulusBytes) return refuse('ValidationException', 'Invalid encrypted key size.');
    return openOaep(key, hash, encrypted);
  }
  if (encrypted.length <= modulusBytes) return refuse('ValidationException', 'Invalid encrypted key size.');
  const ephemeral = openOaep(key, hash, encrypted.subarray(0, modulusBytes));
  if (ephemeral.length !== EPHEMERAL_BYTES) return refuse('InvalidCiphertextException');
  return unwrapKwp(ephemeral, encrypted.subarray(modulusBytes)) ?? refuse('InvalidCiphertextException');
}

function openOaep(key: KeyObject, hash: string, data: Uint8Array): Buffer {
  try {
    return privateDecrypt({ key, padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: hash }, data);
  } catch {
    return refuse('InvalidCiphertextException');
  }
}
