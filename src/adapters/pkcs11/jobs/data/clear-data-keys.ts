/** Decrypts and encrypts data keys (DEKs) that pass through this computer in plaintext. */
import { constants, createPublicKey, type KeyPairKeyObjectResult, privateDecrypt } from 'node:crypto';
import type { DataKeyRequest, KekFacts } from '../../../../device/abilities.ts';
import type { CryptResult } from '../../../../device/adapter.ts';
import { withoutPadding } from '../../../../primitives/formats/encrypted-data/data-cipher.ts';
import { DATA_KEY_ALGORITHMS, KEY_WRAPS } from '../../../../primitives/formats/encrypted-data/data-key.ts';
import { unwrapKwp } from '../../../../primitives/keys/aes-key-wrap.ts';
import type { KeyRef } from '../../../../primitives/keys/key-record.ts';
import { newKeyPair } from '../../../../primitives/keys/new-key-pair.ts';
import { wrapUnderRsa } from '../../../../primitives/keys/test-key.ts';
import { oaepCapacity } from '../../../../primitives/keys/wrap-mechanism.ts';
import type { ResolvedWrap } from '../../abilities.ts';
import { wrappingFacts } from '../../actions/wrap-key.ts';
import { isUndecryptable, isUnexplained } from '../../module/ckr-errors.ts';
import { confirmed } from '../../module/confirmed-failure.ts';
import { CKA, CKM } from '../../module/constants.ts';
import { CryptokiError, type Mechanism } from '../../module/cryptoki.ts';
import type { KeyFacts } from '../../objects/key-facts.ts';
import { spkiOf } from '../../objects/public-half.ts';
import { wrapBy } from '../../operations/hybrid-wrap.ts';
import type { Token } from '../../token.ts';
import { cryptBlocks, unwrapByBlocks, withPadding, wrapByBlocks } from './clear-key-wrap.ts';
import { cryptData } from './data-encryption.ts';
import { dataKeyMechanism, dataKeyRefusal } from './data-key-mechanisms.ts';
import { dataKeyTemplate, requireSameLength, withDataKey, withPublicKey } from './rewrap-key.ts';

/** The algorithms of `cryptData`. A new data key gets the first one that the device has. */
const CIPHERS: Readonly<Record<string, number>> = {
  'aes-gcm': CKM.AES_GCM,
  'aes-cbc': CKM.AES_CBC,
  'aes-cbc-nopad': CKM.AES_CBC,
};
const OAEP = ['rsa-oaep-sha256', 'rsa-oaep-sha1', 'rsa-oaep-sha384', 'rsa-oaep-sha512'];
const BLOCK = 16;

const TRANSPORT_BITS = 3072;

/** Returns the mechanism with which C_Decrypt opens a data key under this key, or null if there is none. */
async function decryptionOf(token: Token, facts: KeyFacts, name: string): Promise<Mechanism | null> {
  if (facts.attributes.decrypt !== true) return null;
  if (facts.type === 'rsa' && name.startsWith('rsa-'))
    return (await dataKeyMechanism(token, 'unwrap', name, undefined))?.mechanism ?? null;
  const type = name === 'aes-ecb' || KEY_WRAPS.includes(name) ? CKM.AES_ECB : CIPHERS[name];
  return facts.type === 'aes' && type !== undefined && token.mechanisms.has(type) ? { type } : null;
}

/** Returns the mechanism with which an unwrapped data key of at most so many bytes leaves the device. */
function wayOut(token: Token, bytes = 0): ResolvedWrap | undefined {
  const ways = [...OAEP, 'rsa-aes-kwp-sha256', 'rsa-aes-kwp-sha1'].flatMap(
    (name) => token.abilities.wrap.get(name) ?? [],
  );
  return ways.find(({ kind, hash = 'sha1' }) => kind !== 'rsa-oaep' || bytes <= oaepCapacity(TRANSPORT_BITS, hash));
}

/** Few devices know the padding of PKCS#5, so this process adds and removes it. */
const onDevice = (algorithm: string): string => (algorithm === 'aes-kw-pkcs5' ? 'aes-kw' : algorithm);

const canExport = async (token: Token, facts: KeyFacts, name: string): Promise<boolean> =>
  facts.attributes.unwrap === true &&
  wayOut(token) !== undefined &&
  (await dataKeyRefusal(token, 'unwrap', facts, onDevice(name))) === null;

const canEncryptBlocks = (token: Token, { attributes }: KeyFacts): boolean =>
  attributes.encrypt === true && token.mechanisms.has(CKM.AES_ECB);

async function canSealOnRequest(token: Token, facts: KeyFacts, name: string): Promise<boolean> {
  if (!KEY_WRAPS.includes(name)) return name === 'rsa-pkcs1' || (name === 'aes-ecb' && canEncryptBlocks(token, facts));
  if (canEncryptBlocks(token, facts)) return true;
  const takesPlaintext = token.abilities.sessionKeyWay === 'create';
  return takesPlaintext && (await dataKeyRefusal(token, 'wrap', facts, onDevice(name))) === null;
}

export async function describeKek(token: Token, key: KeyRef): Promise<KekFacts> {
  const facts = await wrappingFacts(token, key);
  const opens: string[] = [];
  for (const name of ['aes-gcm', ...Object.keys(DATA_KEY_ALGORITHMS)])
    if ((await decryptionOf(token, facts, name)) !== null || (await canExport(token, facts, name))) opens.push(name);
  const sealsOnRequest: string[] = [];
  for (const name of opens) if (await canSealOnRequest(token, facts, name)) sealsOnRequest.push(name);
  const { encrypt, decrypt, unwrap } = facts.attributes;
  const candidates = facts.type === 'rsa' ? OAEP : encrypt === true && decrypt === true ? Object.keys(CIPHERS) : [];
  return {
    opens,
    seals: candidates.filter((name) => opens.includes(name)),
    sealsOnRequest,
    problem:
      unwrap === true ? undefined : 'may not unwrap keys, which the input allow_unwrap can change for an old key',
  };
}

/** Serves all data keys of this process, and is never stored. */
let transportPair: KeyPairKeyObjectResult | undefined;

export async function openDataKey(token: Token, request: DataKeyRequest): Promise<Uint8Array | null> {
  const { key, algorithm, bytes, iv, aad } = request;
  const facts = await wrappingFacts(token, key);
  const mechanism = await decryptionOf(token, facts, algorithm);
  if (mechanism === null) return await unwrapAndExport(token, facts, request);
  if (KEY_WRAPS.includes(algorithm)) {
    // Single blocks take many more calls, but not every device takes a long secret as a key.
    const isShort = wayOut(token, bytes.length)?.kind === 'rsa-oaep';
    if (isShort && (await canExport(token, facts, algorithm))) return await unwrapAndExport(token, facts, request);
    return await unwrapByBlocks(token, facts.handle, algorithm, bytes);
  }
  if (Object.hasOwn(CIPHERS, algorithm)) {
    const cipher = algorithm === 'aes-gcm' ? algorithm : 'aes-cbc';
    const call = { key, direction: 'decrypt', algorithm: cipher, iv, aad, data: bytes } as const;
    const { data } = await cryptData(token, facts.handle, call);
    return algorithm === 'aes-cbc' ? withoutPadding(data, BLOCK) : data;
  }
  try {
    return await confirmed(token, 'keys', () =>
      token.pool.use((session) => token.module.decrypt(session, mechanism, facts.handle, bytes)),
    );
  } catch (error) {
    if (error instanceof CryptokiError && (isUndecryptable(error) || isUnexplained(error))) return null;
    throw error;
  }
}

/** Most devices have AES key wrap only for keys, so the data key leaves under an RSA key of this process. */
async function unwrapAndExport(
  token: Token,
  facts: KeyFacts,
  { algorithm, bytes, iv }: DataKeyRequest,
): Promise<Uint8Array> {
  const problem = await dataKeyRefusal(token, 'unwrap', facts, onDevice(algorithm));
  if (problem !== null) throw token.fail('key-not-permitted', `${problem}.`);
  const way = wayOut(token, facts.type === 'rsa' ? 0 : bytes.length);
  if (way === undefined) throw token.fail('capability-missing', 'it cannot wrap a data key with RSA-OAEP.');
  transportPair ??= newKeyPair({ modulusLength: TRANSPORT_BITS });
  const { privateKey, publicKey } = transportPair;
  const wrapped = { kind: 'wrapped-key', mechanism: onDevice(algorithm), bytes, iv, payload: null } as const;
  const spki = publicKey.export({ type: 'spki', format: 'der' });
  const sealed = await withDataKey(token, facts, wrapped, async ({ handle: payload }) => {
    await requireSameLength(token, way.name, payload);
    return await withPublicKey(token, spki, (wrapping) => wrapBy(token, way, { wrapping, payload }));
  });
  const oaep = { key: privateKey, padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: way.hash };
  const head = privateDecrypt(oaep, sealed.subarray(0, TRANSPORT_BITS / 8));
  const value = way.kind === 'rsa-oaep' ? head : unwrapKwp(head, sealed.subarray(TRANSPORT_BITS / 8));
  if (value !== head) head.fill(0);
  if (value === null) throw token.fail('verification-failed', `its result of ${way.name} has another format.`);
  return algorithm === 'aes-kw-pkcs5' ? withoutPadding(value, 8) : value;
}

/** For a key that may wrap, but not encrypt. The data key is a session object for a moment. */
async function importAndWrap(token: Token, facts: KeyFacts, { algorithm, bytes }: DataKeyRequest): Promise<Uint8Array> {
  const way = token.abilities.wrap.get(onDevice(algorithm));
  if (way === undefined) throw token.fail('capability-missing', `it cannot wrap a data key with ${algorithm}.`);
  const value = algorithm === 'aes-kw-pkcs5' ? withPadding(bytes, 8) : Buffer.from(bytes);
  const template = [...dataKeyTemplate('generic-secret'), { type: CKA.VALUE, value }];
  const payload = await token.pool
    .use((session) => token.module.C_CreateObject(session, template))
    .finally(() => value.fill(0));
  try {
    return await wrapBy(token, way, { wrapping: facts.handle, payload });
  } finally {
    await token.destroy(payload);
  }
}

/** Maps the algorithms without padding to the number of bytes of which a data key must be a multiple. */
const STEPS: Readonly<Record<string, number>> = { 'aes-kw': 8, 'aes-ecb': BLOCK, 'aes-cbc-nopad': BLOCK };

export async function sealDataKey(token: Token, request: DataKeyRequest): Promise<CryptResult> {
  const { key, algorithm, bytes, iv, aad } = request;
  const facts = await wrappingFacts(token, key);
  const unfit = `${algorithm} cannot encrypt a data key of ${bytes.length} bytes; choose another one in the column new-algorithm.`;
  if (bytes.length % (STEPS[algorithm] ?? 1) !== 0) throw token.fail('data-invalid', unfit);
  if (algorithm === 'aes-ecb') return { iv, data: await cryptBlocks(token, 'encrypt', facts.handle, bytes) };
  if (KEY_WRAPS.includes(algorithm)) {
    if (canEncryptBlocks(token, facts)) return { iv, data: await wrapByBlocks(token, facts.handle, algorithm, bytes) };
    return { iv, data: await importAndWrap(token, facts, request) };
  }
  if (algorithm.startsWith('rsa-')) {
    const publicKey = createPublicKey({ key: Buffer.from(await spkiOf(token, facts)), type: 'spki', format: 'der' });
    const data = wrapUnderRsa(algorithm, publicKey, bytes);
    if (data === null) throw token.fail('data-invalid', unfit);
    return { iv, data };
  }
  if (!Object.hasOwn(CIPHERS, algorithm))
    throw token.fail('capability-missing', `it cannot encrypt a data key with ${algorithm}.`);
  const data = algorithm === 'aes-cbc' ? withPadding(bytes, BLOCK) : Buffer.from(bytes);
  const cipher = algorithm === 'aes-gcm' ? algorithm : 'aes-cbc';
  try {
    return await cryptData(token, facts.handle, { key, direction: 'encrypt', algorithm: cipher, iv, aad, data });
  } finally {
    data.fill(0);
  }
}
