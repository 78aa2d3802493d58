/**
 * Lets a token open samples under throw-away keys. A list of mechanisms does not show which hashes OAEP takes, or what
 * FIPS mode forbids. This process encrypts each sample, so a device cannot pass with a format of its own.
 */
import { createCipheriv, createPublicKey, randomBytes } from 'node:crypto';
import type { SampleRequest, SampleResult } from '../../../device/abilities.ts';
import { TRIAL_LABEL } from '../../../device/trial.ts';
import { GCM_IV_BYTES, GCM_TAG_BYTES } from '../../../primitives/formats/encrypted-data/data-cipher.ts';
import { PROBE_BLOCKS } from '../../../primitives/keys/fingerprint.ts';
import { type KeyAttributes, labelHex } from '../../../primitives/keys/key-record.ts';
import { wrapUnderAes, wrapUnderRsa } from '../../../primitives/keys/test-key.ts';
import type { WrapMechanismName } from '../../../primitives/keys/wrap-mechanism.ts';
import { pairAttributesFor, rsaKind } from '../actions/key-pair.ts';
import { boolAttribute, sessionKeyTemplate } from '../module/attribute-codec.ts';
import { isUnable, isUndecryptable } from '../module/ckr-errors.ts';
import { CKA, CKK, CKM, CKO, ckrName } from '../module/constants.ts';
import { CryptokiError, type Handle, type Mechanism } from '../module/cryptoki.ts';
import { discard } from '../module/optional-calls.ts';
import { withRetry } from '../module/retried-reads.ts';
import { spkiAt } from '../objects/public-half.ts';
import { makeWith, type Template, templateOf } from '../objects/template.ts';
import { withTrialKey } from '../probes/trial-key.ts';
import { mechanismOfRule } from '../profile.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { createSessionKey } from './session-keys.ts';
import { unwrap } from './unwrap.ts';

type Operation = SampleRequest['operations'][number];

interface Sample {
  readonly algorithm: string;
  readonly mechanism: Mechanism;
  /** The encrypted form of `CONTENT`. */
  readonly bytes: Uint8Array | null;
}

/** The content of every sample. It has the length of an AES key, so that a device can unwrap it. */
const CONTENT = Buffer.from('keyferry tries this sample key..');
const RSA_BITS = 2048;

const OPENED: SampleResult = { state: 'opened' };
const REFUSED: SampleResult = { state: 'refused' };
const UNTRIED: SampleResult = { state: 'unknown' };

const RESULTS = new Answers<readonly SampleResult[]>((results) => results.every(({ state }) => state !== 'unknown'));

export function readSamples(token: Token, request: SampleRequest): Promise<readonly SampleResult[]> {
  return RESULTS.get(token, JSON.stringify(request), async () => {
    const { type, algorithms } = request;
    if (!token.isProbing) return algorithms.map(() => UNTRIED);
    try {
      if (type === 'rsa') return await tryRsa(token, request);
      const results: SampleResult[] = [];
      for (const algorithm of algorithms)
        results.push(await (type === 'des3' ? tryTripleDes(token, request) : tryAes(token, request, algorithm)));
      return results;
    } catch (error) {
      // A device that refuses the throw-away key has said nothing about the algorithms.
      return algorithms.map(() => ({ ...resultOf(error), ...UNTRIED }));
    }
  });
}

function resultOf(error: unknown): SampleResult {
  if (!(error instanceof CryptokiError)) throw error;
  const state = isUnable(error) || isUndecryptable(error) ? 'refused' : 'unknown';
  return { state, failure: `${error.call} returns ${ckrName(error.value)}` };
}

/** One success is enough, and a refusal counts only if every way was refused. */
async function tryEach<Way>(ways: readonly Way[], attempt: (way: Way) => Promise<SampleResult>): Promise<SampleResult> {
  let result = REFUSED;
  for (const way of ways) {
    const next = await attempt(way);
    if (next.state === 'opened') return next;
    if (result.state !== 'unknown') result = next;
  }
  return result;
}

function mayUse(token: Token, { restrictions }: SampleRequest, { type }: Mechanism): boolean {
  const allowed = restrictions?.['allowed-mechanisms']?.split(', ').map(Number);
  return token.mechanisms.has(type) && (allowed === undefined || allowed.includes(type));
}

function mechanismsOf({ profile }: Token, algorithm: string): readonly Mechanism[] {
  if (algorithm === 'rsa-pkcs1') return [{ type: CKM.RSA_PKCS }];
  const rule = profile.wrap[algorithm as WrapMechanismName];
  return rule?.numbers.map((number) => mechanismOfRule(rule, number)) ?? [];
}

async function tryRsa(token: Token, request: SampleRequest): Promise<readonly SampleResult[]> {
  const { algorithms, operations } = request;
  const type = token.profile.rsaKeyPairGen.find((number) => token.mechanisms.has(number));
  if (type === undefined) return algorithms.map(() => UNTRIED);
  const pair = await withRetry(() =>
    makeWith(token, pairTemplates(token, operations), ([publicPart = [], privatePart = []]) =>
      token.pool.use((session) => token.module.C_GenerateKeyPair(session, { type }, publicPart, privatePart)),
    ),
  );
  try {
    const spki = await spkiAt(token, pair.publicKey, 'public');
    const publicKey = createPublicKey({ key: Buffer.from(spki), type: 'spki', format: 'der' });
    const results: SampleResult[] = [];
    for (const algorithm of algorithms) {
      const bytes = wrapUnderRsa(algorithm, publicKey, CONTENT);
      const mechanisms = mechanismsOf(token, algorithm).filter((each) => mayUse(token, request, each));
      const tryOperation = (operation: Operation): Promise<SampleResult> =>
        tryEach(mechanisms, (mechanism) => open(token, pair.privateKey, operation, { algorithm, mechanism, bytes }));
      results.push(await tryEach(operations, tryOperation));
    }
    return results;
  } finally {
    await discard(token, pair.privateKey);
    await discard(token, pair.publicKey);
  }
}

function pairTemplates(token: Token, operations: readonly Operation[]): readonly Template[] {
  const usage: KeyAttributes = Object.fromEntries(operations.map((operation) => [operation, true]));
  const attributes = pairAttributesFor(usage, { private: true, sensitive: true });
  const key = {
    type: 'rsa',
    bits: RSA_BITS,
    id: randomBytes(16).toString('hex'),
    label: labelHex(TRIAL_LABEL),
  } as const;
  const templates = [
    templateOf(token, { ...key, class: 'public', attributes: attributes.public, more: rsaKind(RSA_BITS).domain }),
    templateOf(token, { ...key, class: 'private', attributes: attributes.private, isGenerated: true }),
  ];
  return templates.map((template) => ({
    ...template,
    required: template.required.map((each) => (each.type === CKA.TOKEN ? boolAttribute(CKA.TOKEN, false) : each)),
  }));
}

function tryAes(token: Token, request: SampleRequest, algorithm: string): Promise<SampleResult> {
  const value = randomBytes(16);
  const samples = aesSamples(token, value, algorithm, request.ivBytes);
  const usable = samples.filter(({ mechanism }) => mayUse(token, request, mechanism));
  return tryEach(request.operations, async (operation) => {
    const key = await withRetry(() =>
      createSessionKey(token, value, operation === 'decrypt' ? CKA.DECRYPT : CKA.UNWRAP),
    );
    try {
      return await tryEach(usable, (sample) => open(token, key, operation, sample));
    } finally {
      await discard(token, key);
    }
  });
}

function aesSamples(token: Token, key: Uint8Array, algorithm: string, ivBytes = GCM_IV_BYTES): readonly Sample[] {
  if (algorithm === 'aes-gcm') {
    const parameter = {
      kind: 'gcm',
      iv: randomBytes(ivBytes),
      aad: new Uint8Array(0),
      tagBits: 8 * GCM_TAG_BYTES,
    } as const;
    const cipher = createCipheriv('aes-128-gcm', key, parameter.iv);
    const bytes = Buffer.concat([cipher.update(CONTENT), cipher.final(), cipher.getAuthTag()]);
    return [{ algorithm, mechanism: { type: CKM.AES_GCM, parameter }, bytes }];
  }
  if (algorithm === 'aes-ecb') {
    const bytes = createCipheriv('aes-128-ecb', key, null).update(CONTENT);
    return [{ algorithm, mechanism: { type: CKM.AES_ECB }, bytes }];
  }
  if (algorithm === 'aes-cbc' || algorithm === 'aes-cbc-nopad') {
    const parameter = { kind: 'bytes', value: randomBytes(16) } as const;
    const cipher = createCipheriv('aes-128-cbc', key, parameter.value);
    const plain = { algorithm, mechanism: { type: CKM.AES_CBC, parameter }, bytes: cipher.update(CONTENT) };
    if (algorithm === 'aes-cbc-nopad') return [plain];
    const bytes = Buffer.concat([plain.bytes, cipher.final()]);
    return [{ algorithm, mechanism: { type: CKM.AES_CBC_PAD, parameter }, bytes }, plain];
  }
  return mechanismsOf(token, algorithm).map((mechanism) => ({
    algorithm,
    mechanism,
    bytes: wrapUnderAes(algorithm, key, CONTENT),
  }));
}

/** In FIPS mode, a device cannot encrypt the sample. But CBC decrypts blocks that equal the IV to equal blocks. */
async function tryTripleDes(token: Token, request: SampleRequest): Promise<SampleResult> {
  const block = randomBytes(8);
  const mechanism = { type: CKM.DES3_CBC, parameter: { kind: 'bytes', value: block } } as const;
  if (!request.operations.includes('decrypt') || !mayUse(token, request, mechanism)) return REFUSED;
  const decrypt = async (key: Handle): Promise<SampleResult> => {
    const sample = Buffer.concat([block, block]);
    const plain = await token.pool.use((session) => token.module.decrypt(session, mechanism, key, sample));
    return plain.length === 16 && Buffer.compare(plain.subarray(0, 8), plain.subarray(8)) === 0 ? OPENED : REFUSED;
  };
  const kind = { class: 'secret', type: 'des3', bits: 192 } as const;
  return (await withRetry(() => withTrialKey(token, kind, [boolAttribute(CKA.DECRYPT, true)], decrypt))) ?? UNTRIED;
}

async function open(token: Token, key: Handle, operation: Operation, sample: Sample): Promise<SampleResult> {
  const { algorithm, mechanism, bytes } = sample;
  if (bytes === null) return UNTRIED;
  // An application can remove the padding from decrypted bytes, but not from an unwrapped key.
  if (operation === 'unwrap' && algorithm === 'aes-cbc' && mechanism.type === CKM.AES_CBC) return REFUSED;
  const opens = async (): Promise<boolean> => {
    if (operation === 'unwrap') return await unwraps(token, key, sample, bytes);
    return CONTENT.equals(await token.pool.use((session) => token.module.decrypt(session, mechanism, key, bytes)));
  };
  return await withRetry(opens).then((isRight) => (isRight ? OPENED : REFUSED), resultOf);
}

async function unwraps(
  token: Token,
  key: Handle,
  { algorithm, mechanism }: Sample,
  bytes: Uint8Array,
): Promise<boolean> {
  const valueLenOnUnwrap = token.abilities.unwrap.get(algorithm)?.valueLenOnUnwrap ?? false;
  const payload = { class: 'secret', type: 'aes', bits: 256 } as const;
  const wrapped = { kind: 'wrapped-key', mechanism: algorithm, bytes, payload } as const;
  const required = sessionKeyTemplate(CKO.SECRET_KEY, CKK.AES, { PRIVATE: true, SENSITIVE: true, ENCRYPT: true });
  const way = { name: algorithm, mechanism, valueLenOnUnwrap };
  const unwrapped = await unwrap(token, way, wrapped, key, { required, optional: [] });
  try {
    const actual = await token.pool.use((session) =>
      token.module.encrypt(session, { type: CKM.AES_ECB }, unwrapped, PROBE_BLOCKS),
    );
    return createCipheriv('aes-256-ecb', CONTENT, null).update(PROBE_BLOCKS).equals(actual);
  } finally {
    await discard(token, unwrapped);
  }
}
