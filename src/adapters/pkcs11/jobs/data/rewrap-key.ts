/**
 * rewrap-key unwraps a data key, wraps it under another key and destroys it again, all inside the device. The data key
 * is a session object, so the device never stores it. Two devices that use this action one after the other carry a data
 * key from the old key of an application to its new key: the first one wraps it under a public key of the second one.
 */

import type { Finding } from '../../../../device/adapter.ts';
import { blocks, done } from '../../../../device/kit/action.ts';
import { CHECK_REWRAP, REWRAP_KEY } from '../../../../device/kit/kek-contract.ts';
import { possibleDataKeys } from '../../../../primitives/formats/encrypted-data/data-key.ts';
import { type Fingerprint, type FingerprintMethod, sameFingerprint } from '../../../../primitives/keys/fingerprint.ts';
import { inWords } from '../../../../primitives/keys/key-record.ts';
import { spkiFromPem } from '../../../../primitives/keys/public-key.ts';
import type { WrappedKey } from '../../../../primitives/keys/wrapped-key.ts';
import type { ArgsOf } from '../../../../primitives/schema/shape.ts';
import { wrappingFacts } from '../../actions/wrap-key.ts';
import { boolAttribute, bytesOf, ckkOf, hexOf, sessionKeyTemplate } from '../../module/attribute-codec.ts';
import { isUndecryptable, isUnexplained } from '../../module/ckr-errors.ts';
import { confirmed } from '../../module/confirmed-failure.ts';
import { CKA, CKK, CKM, CKO, CKR } from '../../module/constants.ts';
import { type Attribute, CryptokiError, type Handle } from '../../module/cryptoki.ts';
import { attempt } from '../../module/optional-calls.ts';
import { bitsOf, type KeyFacts } from '../../objects/key-facts.ts';
import { publicNumbers, spkiOf } from '../../objects/public-half.ts';
import { fingerprintKey } from '../../operations/fingerprints.ts';
import { unwrap } from '../../operations/unwrap.ts';
import { paddingRefusal } from '../../probes/secret-padding.ts';
import { pkcs11Action, type Token } from '../../token.ts';
import { scopedState } from '../../token-cache.ts';
import { type DataKeyMechanism, type Direction, dataKeyMechanism, dataKeyRefusal } from './data-key-mechanisms.ts';

type Args = ArgsOf<typeof REWRAP_KEY.input>;

/**
 * Two devices compare the data key with the first of these methods that both support. None of them shows anything about
 * the key.
 */
const COMPARISONS: readonly FingerprintMethod[] = ['encrypt-ecb', 'digest', 'mac'];

async function mechanismOf(
  token: Token,
  direction: Direction,
  name: string,
  iv?: Uint8Array,
): Promise<DataKeyMechanism> {
  const mechanism = await dataKeyMechanism(token, direction, name, iv);
  if (mechanism === null) throw token.fail('capability-missing', `it cannot ${direction} data keys with ${name}.`);
  return mechanism;
}

/** The device must let the data key be rewrapped, and be compared. */
export const dataKeyTemplate = (type: 'aes' | 'generic-secret'): readonly Attribute[] => [
  ...sessionKeyTemplate(CKO.SECRET_KEY, ckkOf(type) ?? CKK.AES, { PRIVATE: true, SENSITIVE: true, EXTRACTABLE: true }),
  boolAttribute(type === 'aes' ? CKA.ENCRYPT : CKA.SIGN, true),
];

/** Unwraps the data key into a session object. The caller destroys it. */
async function open(token: Token, unwrapping: KeyFacts, wrapped: WrappedKey): Promise<KeyFacts> {
  const mechanism = await mechanismOf(token, 'unwrap', wrapped.mechanism, wrapped.iv);
  const { payload } = wrapped;
  const candidates =
    payload?.type === 'aes' || payload?.type === 'generic-secret'
      ? [{ type: payload.type, bits: payload.bits }]
      : possibleDataKeys(wrapped);
  let failure: unknown;
  for (const { type, bits } of candidates) {
    const known = { ...wrapped, payload: { class: 'secret', type, bits } } as const;
    const template = { required: dataKeyTemplate(type), optional: [] };
    let handle: Handle;
    try {
      handle = await confirmed(token, 'keys', () => unwrap(token, mechanism, known, unwrapping.handle, template));
    } catch (error) {
      if (!(error instanceof CryptokiError)) throw error;
      failure ??= error;
      continue;
    }
    const facts = await factsOf(token, handle, { unwrapping, type }).catch(async (error: unknown) => {
      await destroy(token, handle);
      throw error;
    });
    // SoftHSM does not know the length of a key that it has unwrapped.
    if (facts.bits === 0) return { ...facts, bits };
    if (bits === 0 || facts.bits === bits) return facts;
    await destroy(token, handle);
    failure = new CryptokiError('C_UnwrapKey', CKR.WRAPPED_KEY_INVALID);
  }
  // Some devices say only that something failed, or that no AES key has this length.
  const isOddLength = failure instanceof CryptokiError && failure.value === CKR.KEY_SIZE_RANGE;
  if (!isUndecryptable(failure) && !isUnexplained(failure) && !isOddLength) throw failure;
  const why = 'it is damaged, or another key or algorithm has encrypted it';
  throw token.fail('data-invalid', `the data key cannot be decrypted with the ${inWords(unwrapping)}: ${why}.`);
}

/** For each unwrapping key: the facts of its first data key of each type. */
const firstDataKeys = scopedState(() => new Map<string, KeyFacts>());

/** The data keys that one key unwraps with one template differ only in their length. */
async function factsOf(
  token: Token,
  handle: Handle,
  { unwrapping, type }: { readonly unwrapping: KeyFacts; readonly type: string },
): Promise<KeyFacts> {
  const first = firstDataKeys(unwrapping).get(type);
  if (first === undefined) {
    const facts = await token.facts(handle, 'secret');
    if (facts.type === type) firstDataKeys(unwrapping).set(type, facts);
    return facts;
  }
  const [length] = await token.read(handle, [CKA.VALUE_LEN]);
  const facts = { ...first, handle, bits: bitsOf('secret', first.type, length?.value ?? null) };
  // An earlier data key can have had the same handle.
  token.cache.addFacts(facts, token.cache.version);
  return facts;
}

/** Destroys the data key, or says that the device still has it. */
async function destroy(token: Token, dataKey: Handle): Promise<void> {
  if ((await attempt(() => token.destroy(dataKey).then(() => true))) !== null) return;
  throw token.fail(
    'device-refused',
    'the device did not destroy the data key after its use; it keeps the key until keyferry logs out.',
  );
}

/** Opens a wrapped data key, lets `use` work with it, and destroys it in any case. */
export async function withDataKey<T>(
  token: Token,
  unwrapping: KeyFacts,
  wrapped: WrappedKey,
  use: (dataKey: KeyFacts) => Promise<T>,
): Promise<T> {
  return await useOnce(token, await open(token, unwrapping, wrapped), use);
}

/** Lets `use` work with a session key, and destroys the key in any case. */
export async function useOnce<T>(token: Token, dataKey: KeyFacts, use: (key: KeyFacts) => Promise<T>): Promise<T> {
  let result: T;
  try {
    result = await use(dataKey);
  } catch (error) {
    await destroy(token, dataKey.handle).catch(() => undefined);
    throw error;
  }
  await destroy(token, dataKey.handle);
  return result;
}

interface SharedKey {
  readonly handle: Promise<Handle>;
  users: number;
}

/** The copies of public keys that are in use, by their SPKI in hex. */
const publicKeys = scopedState(() => new Map<string, SharedKey>());

/** Gives `use` a copy of a public key that can only wrap. Overlapping calls share it, and the last one destroys it. */
export async function withPublicKey<T>(
  token: Token,
  spki: Uint8Array,
  use: (handle: Handle) => Promise<T>,
): Promise<T> {
  const [keys, name] = [publicKeys(token.login), hexOf(spki)];
  const key = keys.get(name) ?? { handle: createPublicKey(token, spki), users: 0 };
  const stopSharing = (): boolean => keys.get(name) === key && keys.delete(name);
  keys.set(name, key);
  key.users += 1;
  try {
    return await use(await key.handle);
  } catch (error) {
    // The copy may have ended with its session.
    stopSharing();
    throw error;
  } finally {
    key.users -= 1;
    if (key.users === 0) {
      stopSharing();
      await token.destroy(await key.handle);
    }
  }
}

function createPublicKey(token: Token, spki: Uint8Array): Promise<Handle> {
  const template = [...sessionKeyTemplate(CKO.PUBLIC_KEY, CKK.RSA, { WRAP: true }), ...publicNumbers('rsa', spki)];
  return token.pool.use((session) => token.module.C_CreateObject(session, template));
}

async function requireDigest(token: Token, dataKey: KeyFacts, sha256: string): Promise<void> {
  if (!token.abilities.canDigestKeys) throw token.fail('capability-missing', `${CANNOT_DIGEST}.`);
  const digest = await token.pool.use((session) =>
    token.module.digestKey(session, { type: CKM.SHA256 }, dataKey.handle),
  );
  if (hexOf(digest) !== sha256.toLowerCase())
    throw token.fail('data-invalid', 'the data key does not have the given SHA-256.');
}
const CANNOT_DIGEST = 'the device cannot compute the SHA-256 of a key, so leave it out';

/** Throws `mechanism-invalid` if the device would pad the data key. */
export async function requireSameLength(token: Token, mechanism: string, dataKey: Handle): Promise<void> {
  const wrap = token.abilities.wrap.get(mechanism);
  if (wrap === undefined || wrap.kind === 'rsa-oaep') return;
  const facts = await token.recentFacts(dataKey, 'secret');
  const reason = await paddingRefusal(token, wrap, { ...facts, type: 'generic-secret' });
  if (reason !== null) throw token.fail('mechanism-invalid', `the data key was not wrapped: ${reason}.`);
}

const differs = (token: Token, where: string) =>
  token.fail('verification-failed', `the data key is not the same ${where}; the result was discarded.`);

async function rewrap(token: Token, args: Args, salt: Uint8Array): Promise<WrappedKey> {
  const wrapped = args['wrapped-key'];
  const unwrapping = await wrappingFacts(token, args['unwrapping-key']);
  const wrapping = args['wrapping-key'] === undefined ? null : await wrappingFacts(token, args['wrapping-key']);
  const publicKey = args['public-key'];
  if ((wrapping === null) === (publicKey === undefined))
    throw token.fail('argument-invalid', 'rewrap-key needs either wrapping-key or public-key.');
  const problem =
    (await dataKeyRefusal(token, 'unwrap', unwrapping, wrapped.mechanism)) ??
    (wrapping === null ? null : await dataKeyRefusal(token, 'wrap', wrapping, args.mechanism));
  if (problem !== null) throw token.fail('key-not-permitted', `${problem}.`);
  const iv = args.iv ? bytesOf(args.iv) : undefined;
  const mechanism = await mechanismOf(token, 'wrap', args.mechanism, iv);
  const spki =
    publicKey !== undefined
      ? spkiFromPem(publicKey.pem)
      : wrapping === null || wrapping.class === 'secret'
        ? null
        : await spkiOf(token, wrapping);
  return await withDataKey(token, unwrapping, wrapped, async (dataKey) => {
    if (args.sha256) await requireDigest(token, dataKey, args.sha256);
    const compare = (key: KeyFacts, earlier?: Fingerprint | null): Promise<Fingerprint | null> =>
      fingerprintKey(token, key, salt, earlier ? [earlier.method] : COMPARISONS);
    const fingerprint = await compare(dataKey, wrapped.fingerprint);
    if (wrapped.fingerprint && fingerprint !== null && !sameFingerprint(fingerprint, wrapped.fingerprint))
      throw differs(token, 'as on the device that it comes from');
    // A data key that can encrypt has the length of an AES key. For others, `open` has only guessed type and length.
    if (fingerprint?.method !== 'encrypt-ecb') await requireSameLength(token, args.mechanism, dataKey.handle);
    const wrapUnder = (handle: Handle) =>
      token.pool.use((session) => token.module.C_WrapKey(session, mechanism.mechanism, handle, dataKey.handle));
    const bytes = spki === null ? await wrapUnder(wrapping?.handle ?? 0n) : await withPublicKey(token, spki, wrapUnder);
    const { type, bits } = dataKey;
    const result: WrappedKey = {
      kind: 'wrapped-key',
      mechanism: args.mechanism,
      bytes,
      payload: { class: 'secret', type, bits },
      ...(iv === undefined ? {} : { iv }),
      fingerprint,
      ...(wrapping === null ? {} : { wrappingBits: wrapping.bits }),
    };
    // If the new key may unwrap keys, it unwraps the result, as a check. If not, the earlier test with a throw-away key
    // has to be enough.
    const canCheck = wrapping !== null && (await dataKeyRefusal(token, 'unwrap', wrapping, args.mechanism)) === null;
    if (canCheck && fingerprint !== null) {
      const again = await withDataKey(token, wrapping, result, (copy) => compare(copy, fingerprint));
      if (!sameFingerprint(again, fingerprint)) throw differs(token, 'after it was wrapped');
    }
    return result;
  });
}

/**
 * Playbooks use check-rewrap before rewrap-key, because many devices cannot do it with the algorithm of the
 * application.
 */
export const checkRewrap = pkcs11Action({
  spec: CHECK_REWRAP,
  async preview(token, { key: ref, mechanism, direction, ...more }): Promise<readonly Finding[]> {
    if (ref === undefined || mechanism === undefined || direction === undefined) return [];
    const reason = await refusalOf(token, { ...more, key: ref, mechanism, direction });
    return [{ level: 'duplicate', reason: 'it was tested', outputs: { possible: reason === '', reason } }];
  },
  async perform(token, { args }) {
    const reason = await refusalOf(token, args);
    return done({ possible: reason === '', reason });
  },
});

const refusalOf = (
  token: Token,
  {
    key: ref,
    mechanism,
    direction,
    allowed,
    digests,
    'earlier-reason': earlierReason,
  }: ArgsOf<typeof CHECK_REWRAP.input>,
): Promise<string> =>
  token.guard('reading', 'test how data keys can be wrapped', async () => {
    if (earlierReason) return earlierReason;
    const facts = await wrappingFacts(token, ref);
    const attributes = allowed === true ? { ...facts.attributes, [direction]: true } : facts.attributes;
    const refusal = await dataKeyRefusal(token, direction, { ...facts, attributes }, mechanism);
    const lacksDigest = digests === true && !token.abilities.canDigestKeys;
    return refusal ?? (lacksDigest ? `${token.name} cannot compute the SHA-256 of a key for the column sha256` : '');
  });

export const rewrapKey = pkcs11Action({
  spec: REWRAP_KEY,
  // check-rewrap looks at the keys and their algorithms.
  preview: (token, { sha256 }) =>
    blocks(sha256 && !token.abilities.canDigestKeys ? `${token.name}: ${CANNOT_DIGEST}` : null),
  perform: (token, { args, salt = new Uint8Array(0) }) =>
    token.guard(
      'reading',
      () => `wrap a data key of the ${inWords(args['unwrapping-key'].locator)} again`,
      async () => done({ data: await rewrap(token, args, salt) }),
    ),
});
