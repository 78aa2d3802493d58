/**
 * Proves that a file that was re-encrypted can be read with the key that is on its device now. The name of a key is
 * no proof: if the new key is lost, the next `replace-keys` generates another one with the same name.
 */
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import type { BoundDevice, KeyDevice } from '../../../device/adapter.ts';
import {
  type Encryption,
  type FileMark,
  hasRecordedName,
  type KeyMark,
  type ReencryptionRecord,
  type ReencryptionState,
} from '../../../device/built-in/file-record.ts';
import type { OpenDevices } from '../../../device/built-in/file-states.ts';
import type { FileVerification } from '../../../device/built-in/files-adapter.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { DATA_CIPHERS, type DataCipherName } from '../../../primitives/formats/encrypted-data/data-cipher.ts';
import { dataKeyAlgorithm } from '../../../primitives/formats/encrypted-data/data-key.ts';
import {
  behindIv,
  type DataKeyFile,
  HEAD_BYTES,
  readDataKeyFile,
  serviceCiphertext,
} from '../../../primitives/formats/encrypted-data/data-key-file.ts';
import {
  FINGERPRINT_METHODS,
  type Fingerprint,
  type FingerprintMethod,
  sameFingerprint,
} from '../../../primitives/keys/fingerprint.ts';
import { type KeyRef, type Locator, labelText, locatorName } from '../../../primitives/keys/key-record.ts';
import { isWrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { readRegularFile, statIfThere } from '../../../primitives/storage/read-file.ts';
import { type ContentDigest, contentDigest, oneByOne, openFileOf } from '../encrypted-content.ts';
import { isFile } from './found-file.ts';
import { originalPath, resultPath } from './reencrypted-file.ts';

interface ProofOptions {
  /** The SHA-256 of the content or the data key from the manifest, in hex, or an empty text. */
  readonly sha256?: string;
  /** True: compares the content of both files again, although the fingerprint of the new key would be enough. */
  readonly isThorough?: boolean;
  /** The state of the file, which the caller has just read. */
  readonly current: ReencryptionState;
  /** With these, each new key is asked for its fingerprint only once. */
  readonly marks?: KnownMarks | undefined;
}

export type KnownMarks = WeakMap<KeyDevice, Map<string, Promise<Fingerprint | null>>>;

/** `method` is a fingerprint method, or another kind of evidence such as `gcm-tag`. */
type ContentCheck = Omit<FileVerification, 'result'>;

const strong = (method: string): ContentCheck => ({ method, strength: 'strong' });

/**
 * Returns null if the file, as applications will use it from now on, can be read with the new key that is on its device
 * now. That is the committed file, or else the result that is ready. Otherwise returns the reason, as the end of a
 * sentence. Rejects if a device does not answer.
 */
export async function whyUnreadable(path: string, devices: OpenDevices, options: ProofOptions): Promise<string | null> {
  const proof = await proveResult(path, devices, options).catch(itemMessage);
  return typeof proof === 'string' ? proof.replace(/\.$/, '') : null;
}

/** Like `whyUnreadable`, but rejects with the reason, and says what has proven that the file can be read. */
export async function proveResult(
  path: string,
  devices: OpenDevices,
  { sha256 = '', isThorough = false, current, marks }: ProofOptions,
): Promise<ContentCheck> {
  const { state, record } = current;
  if (record === null) throw failure('file-changed', 'it has not been re-encrypted');
  if (state === 'none') throw failure('file-changed', 'it has changed since it was re-encrypted');
  const result = encryptedFile(state === 'committed' ? path : resultPath(path), record.result, devices);
  if (result === null)
    throw failure('device-unknown', `no open device has the serial number of its new key, ${record.result.key.serial}`);
  if (record.result.isOfService === true) {
    // The run that wrote the file has compared its data key, and the digest shows that the file is still the same.
    if (await isReadByService(result)) return strong('key-wrap');
    throw failure(
      'data-invalid',
      `${inWords(result)} does not decrypt it: it is another key, or is disabled; if it is disabled or scheduled for deletion, undo that first`,
    );
  }
  const isKeySame = await hasMark(result, record.newKey ?? null, marks);
  if (isKeySame === false)
    throw failure('data-invalid', `${inWords(result)} has the name of the key that encrypted it, but is another key`);
  const ofKey = isKeySame && record.newKey ? strong(record.newKey.method) : null;
  // The result was decrypted and compared when it was written, and neither the file nor the key has changed since.
  if (ofKey !== null && (record.isDataKey === true || !isThorough)) return ofKey;
  const old = await oldFile(path, record, devices, isThorough);
  const proof = await (record.isDataKey === true ? proveDataKey : proveContent)(result, old, sha256);
  const best = proof?.strength === 'strong' ? proof : (ofKey ?? proof);
  if (best !== null) return best;
  throw failure('capability-missing', `nothing proves that ${inWords(result)} is the key that encrypted it`);
}

const failure = (code: KeyferryError['code'], message: string): KeyferryError =>
  new KeyferryError(code, message, { scope: 'item' });

/** A file with the key that decrypts it. */
interface EncryptedFile {
  readonly path: string;
  readonly encryption: Pick<FileMark, 'size'> & Encryption;
  readonly key: KeyRef;
  readonly device: BoundDevice;
}

/** Returns null if the device of the key is not open. */
function encryptedFile(
  path: string,
  encryption: EncryptedFile['encryption'],
  devices: OpenDevices,
): EncryptedFile | null {
  const { key: locator } = encryption;
  const device = [...devices.values()].find(({ description }) => description.serial === locator.serial);
  return device === undefined
    ? null
    : {
        path,
        encryption,
        device,
        key: { kind: 'key', device: device.role, locator: { ...locator, fingerprint: null } },
      };
}

/** The service returns no plaintext for this. */
async function isReadByService({ path, key, device, encryption }: EncryptedFile): Promise<boolean> {
  const ciphertext = serviceCiphertext(readRegularFile(path, HEAD_BYTES), encryption.algorithm);
  return (await device.device.readsDataKey?.(key, ciphertext)) === true;
}

const inWords = ({ key, device }: EncryptedFile): string =>
  `the key "${labelText(key.locator.label) ?? key.locator.id}" on ${device.settings.name}`;

/** Returns null if the old file no longer exists, or if the device of its key is not open. */
async function oldFile(
  path: string,
  { original }: ReencryptionRecord,
  devices: OpenDevices,
  isThorough: boolean,
): Promise<EncryptedFile | null> {
  for (const place of [path, originalPath(path)])
    if (await isFile(place, original)) return encryptedFile(place, original, devices);
  if (isThorough && (await statIfThere(originalPath(path))) !== null)
    throw failure('file-changed', `${originalPath(path)} has changed since it was re-encrypted`);
  return null;
}

/** Says which key reads a file, and with which IV in hex. */
interface Reading {
  readonly key: 'old' | 'new';
  readonly iv: string;
}

/**
 * Tries both keys on a file that has changed since its commit, each with its own IV or with the IV at the beginning of
 * the file. Returns null if neither key reads it better than the other. A key whose device is not open reads nothing.
 * CBC cannot show a wrong IV, because it only spoils the first block. Rejects if a device does not answer.
 */
export async function tryKeys(path: string, record: ReencryptionRecord, devices: OpenDevices): Promise<Reading | null> {
  const attempt = (encryption: ReencryptionRecord['result']) => tryKey(path, { encryption, record, devices });
  const next = await attempt(record.result);
  if (isCertain(next.outcome)) return { key: 'new', iv: next.iv };
  const old = await attempt(record.original);
  if (isCertain(old.outcome)) return { key: 'old', iv: old.iv };
  if ((old.outcome === 'random') === (next.outcome === 'random')) return null;
  return old.outcome === 'random' ? { key: 'old', iv: old.iv } : { key: 'new', iv: next.iv };
}

interface Attempt {
  readonly encryption: Encryption;
  readonly record: Pick<ReencryptionRecord, 'isDataKey'>;
  readonly devices: OpenDevices;
  /** The SHA-256 that the content or the data key has according to a manifest, in hex. */
  readonly sha256?: string | undefined;
}

/**
 * `proven`: a tag or a digest confirms the content. `readable`: the key is right, but nothing confirms the IV.
 * `random`: only the padding fits, as it does for one wrong key in 256.
 * `refused`: the key cannot have encrypted the file.
 */
export type Outcome = 'proven' | 'readable' | 'random' | 'refused' | 'untried';

export const isCertain = (outcome: Outcome): boolean => outcome === 'proven' || outcome === 'readable';

/** Tries one key on a file as it is now. */
export async function tryKey(
  path: string,
  { encryption, record, devices, sha256 = '' }: Attempt,
): Promise<{ readonly iv: string; readonly outcome: Outcome }> {
  const stats = await statIfThere(path);
  if (stats === null || !stats.isFile()) return { iv: encryption.iv, outcome: 'untried' };
  const iv =
    encryption.isIvInFront === true
      ? readRegularFile(path, encryption.iv.length / 2 - 1).toString('hex')
      : encryption.iv;
  const file = encryptedFile(path, { ...encryption, iv, size: Number(stats.size) }, devices);
  if (file === null) return { iv, outcome: 'untried' };
  return { iv, outcome: await outcomeOf(file, record.isDataKey === true, sha256).catch(outcomeOfFailure) };
}

/** True only if the key decrypts the file to content, or to a data key, with this SHA-256. */
export async function hasDigest(
  path: string,
  { encryption, record, devices }: Attempt,
  sha256: string,
): Promise<boolean> {
  const size = Number((await statIfThere(path))?.size ?? 0);
  const file = encryptedFile(path, { ...encryption, size }, devices);
  // A service could show the digest only by returning the data key in plaintext.
  if (file === null || encryption.isOfService === true) return false;
  if (record.isDataKey === true) return (await openInside(file, null, sha256).catch(nullForItem)) !== null;
  return (await digestOf(file).catch(nullForItem))?.sha256 === sha256.toLowerCase();
}

/** Readable content proves only the key. This is true if its first block speaks for the IV too. */
export async function fitsFirstBlock(path: string, { encryption, devices }: Attempt): Promise<boolean> {
  const size = Number((await statIfThere(path))?.size ?? 0);
  const file = encryptedFile(path, { ...encryption, size }, devices);
  return file !== null && (await digestOf(file).catch(nullForItem))?.beginsOrderly === true;
}

/** Rejects if the key does not read the file. */
async function outcomeOf(file: EncryptedFile, isDataKey: boolean, sha256: string): Promise<Outcome> {
  const { algorithm, isOfService } = file.encryption;
  if (isOfService === true) return (await isReadByService(file)) ? 'proven' : 'untried';
  if (isDataKey) {
    if ((await openInside(file, null, sha256)) === null) return 'untried';
    return dataKeyAlgorithm(algorithm)?.isAuthenticated === true || sha256 !== '' ? 'proven' : 'random';
  }
  if (!Object.hasOwn(DATA_CIPHERS, algorithm)) return 'untried';
  const content = await digestOf(file);
  if (algorithm === 'aes-gcm' || content.sha256 === sha256.toLowerCase()) return 'proven';
  return content.isRandom ? 'random' : 'readable';
}

function outcomeOfFailure(error: unknown): Outcome {
  if (!(error instanceof KeyferryError) || error.scope !== 'item') throw error;
  return error.code === 'data-invalid' ? 'refused' : 'untried';
}

/** True if the old key reads the old file as surely as it did when the file was re-encrypted. */
export async function readsOriginal(path: string, record: ReencryptionRecord, devices: OpenDevices): Promise<boolean> {
  // The fingerprint saves decrypting the file.
  const isSame = await isOldKeySame(path, record, devices);
  if (isSame !== null) return isSame;
  const place = (await isFile(originalPath(path), record.original)) ? originalPath(path) : path;
  const { outcome } = await tryKey(place, { encryption: record.original, record, devices });
  return isCertain(outcome) || (outcome === 'random' && (record.proof === 'none' || record.proof === 'sha256'));
}

/** Decryption comes first, because that fingerprint also proves that the key may still decrypt the file. */
const MARK_METHODS: readonly FingerprintMethod[] = ['decrypt-ecb', ...FINGERPRINT_METHODS];

/** Returns null if the device cannot compute a fingerprint of this key. */
export async function markOfKey({ device }: BoundDevice, key: KeyRef, salt: Uint8Array): Promise<KeyMark | null> {
  const inHex = Buffer.from(salt).toString('hex');
  const fingerprint = await sharedFingerprint(device, key, inHex, MARK_METHODS);
  return fingerprint === null ? null : { ...fingerprint, salt: inHex };
}

/** True if the device still has the key that decrypted the old file. Null if no fingerprint can show this. */
export async function isOldKeySame(
  path: string,
  record: ReencryptionRecord,
  devices: OpenDevices,
): Promise<boolean | null> {
  const old = encryptedFile(path, record.original, devices);
  return old && (await hasMark(old, record.oldKey ?? null).catch(nullForItem));
}

/**
 * True if this key has the material that encrypted the result. Where nothing can compare the material, the device and
 * the name of the key decide.
 */
export async function isResultKey(
  path: string,
  { original, result, newKey }: ReencryptionRecord,
  key: Locator,
  devices: OpenDevices,
): Promise<boolean> {
  const isNamed = hasRecordedName(result, key);
  // A key that has moved has the material of its copy, but the file has left the old device.
  if (!isNamed && key.serial === original.key.serial) return false;
  const file = encryptedFile(path, { ...result, key }, devices);
  if (file === null) return isNamed;
  if (result.isOfService !== true) return (await hasMark(file, newKey ?? null).catch(nullForItem)) ?? isNamed;
  if (isNamed) return true;
  return (await statIfThere(path)) !== null && (await isReadByService(file).catch(nullForItem)) === true;
}

/** True if the key has the recorded fingerprint. Null if none is recorded, or if the device cannot compute it. */
async function hasMark(
  { device, key }: EncryptedFile,
  mark: KeyMark | null,
  known?: KnownMarks,
): Promise<boolean | null> {
  if (mark === null) return null;
  const { salt, method, value } = mark;
  const fingerprint = { method, value };
  // If several keys have the name, the device chooses the one with this fingerprint.
  const marked = { ...key, locator: { ...key.locator, fingerprint } };
  const now = await sharedFingerprint(device.device, marked, salt, [mark.method], known);
  return now === null ? null : sameFingerprint(now, fingerprint);
}

const PENDING: KnownMarks = new WeakMap();

/** Concurrent requests share one call, because thousands of files have the same few keys. Only `known` keeps it. */
function sharedFingerprint(
  device: KeyDevice,
  key: KeyRef,
  salt: string,
  methods: readonly FingerprintMethod[],
  known = PENDING,
): Promise<Fingerprint | null> {
  const pending = known.get(device) ?? new Map<string, Promise<Fingerprint | null>>();
  known.set(device, pending);
  const name = `${locatorName(key.locator)} ${key.locator.fingerprint?.value} ${methods} ${salt}`;
  const earlier = pending.get(name);
  if (earlier !== undefined) return earlier;
  const answer = device.fingerprint({ key, salt: Buffer.from(salt, 'hex'), methods, byUse: true });
  pending.set(name, answer);
  const forget = (): boolean => pending.delete(name);
  answer.then(known === PENDING ? forget : undefined, forget);
  return answer;
}

/** Compares the content of both files. If the old key cannot decrypt, returns the strongest remaining proof. */
async function proveContent(
  result: EncryptedFile,
  old: EncryptedFile | null,
  sha256: string,
): Promise<ContentCheck | null> {
  const content = await digestOf(result);
  // The old key may be retired, deleted or replaced.
  const expected = old === null ? null : await digestOf(old).catch(nullForItem);
  if (expected?.sha256 === content.sha256) return strong('decryption');
  if (expected !== null) throw failure('verification-failed', 'it does not have the same content as the old file');
  if (sha256 !== '') {
    if (sha256.toLowerCase() === content.sha256) return strong('sha256');
    throw failure('data-invalid', 'its content does not have the SHA-256 of the manifest');
  }
  if (result.encryption.algorithm === 'aes-gcm') return strong('gcm-tag');
  return content.isRandom ? null : { method: 'readable', strength: 'weak' };
}

export function itemMessage(error: unknown): string {
  if (error instanceof KeyferryError && error.scope === 'item') return error.message;
  throw error;
}

function nullForItem(error: unknown): null {
  if (error instanceof KeyferryError && error.scope === 'item') return null;
  throw error;
}

/** Decrypts one file at a time to limit the memory. Few files need this, because a fingerprint is usually enough. */
function digestOf({ path, encryption, key, device }: EncryptedFile): Promise<ContentDigest> {
  const [iv, aad] = [Buffer.from(encryption.iv, 'hex'), Buffer.from(encryption.aad, 'hex')];
  const algorithm = encryption.algorithm as DataCipherName;
  return oneByOne(async () => {
    const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    try {
      return await contentDigest(await openFileOf(path, file), encryption.size, {
        key,
        device,
        algorithm,
        iv,
        aad,
        isIvInFront: encryption.isIvInFront === true,
      });
    } finally {
      await file.close();
    }
  });
}

/** Both devices unwrap the data key and compute its fingerprint, so the key never appears in plaintext. */
async function proveDataKey(
  result: EncryptedFile,
  old: EncryptedFile | null,
  sha256: string,
): Promise<ContentCheck | null> {
  const { algorithm } = result.encryption;
  const isAuthenticated = dataKeyAlgorithm(algorithm)?.isAuthenticated === true;
  const before = isAuthenticated || old === null ? null : await openInside(old, null, '').catch(nullForItem);
  const expected = before?.fingerprint ?? null;
  const opened = await openInside(result, expected, isAuthenticated || expected !== null ? '' : sha256);
  if (opened === null) return null;
  if (isAuthenticated) return strong('key-wrap');
  if (expected !== null) return sameFingerprint(opened.fingerprint, expected) ? strong(expected.method) : null;
  return sha256 === '' ? null : strong('sha256');
}

/** Reads the encrypted data key of a file that a record describes. Throws `data-invalid` if the file holds none. */
export function dataKeyIn(path: string, { key, recipient = '', size }: EncryptedFile['encryption']): DataKeyFile {
  const names = [key.id, key.label, recipient].map((text) => Buffer.from(text, 'hex'));
  const file = readDataKeyFile(readRegularFile(path, HEAD_BYTES), size, names);
  if (typeof file === 'string') throw failure('data-invalid', file);
  return file;
}

/** These errors mean that the device cannot unwrap a data key, at least not with this key. */
const UNABLE: ReadonlySet<string> = new Set(['argument-invalid', 'capability-missing', 'key-not-permitted']);

/**
 * Lets the device unwrap the data key, compare it and wrap it again under the same key. Returns null if the device
 * cannot do this. Rejects if the data key is wrong.
 */
async function openInside(
  { path, encryption, key, device }: EncryptedFile,
  expected: Fingerprint | null,
  sha256: string,
): Promise<{ readonly fingerprint: Fingerprint | null } | null> {
  const file = dataKeyIn(path, encryption);
  const { algorithm: mechanism, iv } = encryption;
  const { bytes } = behindIv(file, Buffer.from(iv, 'hex'));
  const payload = file.bits === 0 ? null : ({ class: 'secret', type: 'aes', bits: file.bits } as const);
  const wrapped = { kind: 'wrapped-key', mechanism, bytes, payload, iv: Buffer.from(iv, 'hex') } as const;
  const args = {
    'wrapped-key': { ...wrapped, fingerprint: expected },
    'unwrapping-key': key,
    'wrapping-key': key,
    mechanism,
    iv,
    sha256,
  };
  try {
    const { outputs } = await device.device.perform({ action: 'rewrap-key', args });
    return { fingerprint: isWrappedKey(outputs.data) ? (outputs.data.fingerprint ?? null) : null };
  } catch (error) {
    if (error instanceof KeyferryError && UNABLE.has(error.code)) return null;
    throw error;
  }
}
