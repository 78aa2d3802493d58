/**
 * Calls C_WrapKey and C_UnwrapKey with a resolved mechanism. Some devices cannot do the RSA-AES key wrap in one call
 * (CKM_RSA_AES_KEY_WRAP, pkcs11-curr v3.0 §2.1.21). For them, keyferry combines several calls. To wrap, the device
 * creates an ephemeral AES-256 key in the session, wraps it under the RSA key, and wraps the payload under the
 * ephemeral key. To unwrap, the device opens both parts in the same order. Neither key leaves the device in plaintext,
 * and the ephemeral key is destroyed afterwards.
 */
import { randomBytes } from 'node:crypto';
import type { Violation } from '../../../device/adapter.ts';
import type { ErrorCode, ErrorScope } from '../../../primitives/errors/codes.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { KeyAttributes } from '../../../primitives/keys/key-record.ts';
import { HIDDEN } from '../../../primitives/keys/restrictions.ts';
import type { ResolvedWrap } from '../abilities.ts';
import { boolAttribute, CKA_OF, CKO_OF, sessionKeyTemplate, ulongAttribute } from '../module/attribute-codec.ts';
import {
  adviceFor,
  asKeyferryError,
  hadNoEffect,
  isGone,
  isUndecryptable,
  isUnexplained,
} from '../module/ckr-errors.ts';
import { CKA, CKK, CKM, ckrName } from '../module/constants.ts';
import { type Attribute, CryptokiError, type Handle, type Mechanism } from '../module/cryptoki.ts';
import { differences, differencesAfterSetting, makeWith, type Template } from '../objects/template.ts';
import type { Token } from '../token.ts';
import { inSomeWay } from './fallbacks.ts';

const ONE_USE_BYTES = 32;

/** An ephemeral key that could decrypt, or leave the device in plaintext, would give the payload away. */
const oneUseTemplate = (uses: KeyAttributes, required: readonly Attribute[] = []): Template => ({
  required: [
    ...sessionKeyTemplate(CKO_OF.secret, CKK.AES),
    ...Object.entries({
      private: true,
      sensitive: true,
      encrypt: false,
      decrypt: false,
      sign: false,
      verify: false,
      ...uses,
    }).map(([name, value]) => boolAttribute(CKA_OF[name as keyof typeof CKA_OF], value)),
    ...required,
  ],
  optional: [boolAttribute(CKA.DERIVE, false)],
});

const ONE_USE_LENGTH = ulongAttribute(CKA.VALUE_LEN, ONE_USE_BYTES);
/** Can only wrap and be wrapped. */
const WRAPS_ONCE = oneUseTemplate({ extractable: true, wrap: true, unwrap: false }, [ONE_USE_LENGTH]);
/** Can only unwrap. */
const UNWRAPS_ONCE = oneUseTemplate({ extractable: false, wrap: false, unwrap: true });

export interface WrapHandles {
  readonly wrapping: Handle;
  readonly payload: Handle;
}

/** Throws CryptokiError, or a KeyferryError if the device gives the ephemeral key other attributes than requested. */
export async function wrapBy(token: Token, wrap: ResolvedWrap, handles: WrapHandles): Promise<Uint8Array> {
  return await inSomeWay(token, 'wrap', wrap, ({ mechanism, keyWrap }) =>
    token.pool.use(async (session) =>
      keyWrap === undefined
        ? await token.module.C_WrapKey(session, mechanism, handles.wrapping, handles.payload)
        : await wrapInTwoCalls(token, session, { oaep: mechanism, keyWrap, isForTest: wrap.isForTest, ...handles }),
    ),
  );
}

type Purpose = Pick<ResolvedWrap, 'isForTest'>;

interface Composition extends WrapHandles, Purpose {
  readonly oaep: Mechanism;
  readonly keyWrap: Mechanism;
}

async function wrapInTwoCalls(token: Token, session: Handle, composition: Composition): Promise<Uint8Array> {
  const { oaep, keyWrap, wrapping, payload } = composition;
  const { module } = token;
  const oneUse = await makeOneUseKey(token, session, composition);
  try {
    requireAttributes(token, await differences(token, oneUse, WRAPS_ONCE, undefined, session), 'nothing was wrapped');
    const head = await module.C_WrapKey(session, oaep, wrapping, oneUse);
    const iv = randomBytes(ivLength(keyWrap));
    const tail = await module.C_WrapKey(session, withIv(keyWrap, iv), oneUse, payload);
    return new Uint8Array(Buffer.concat([head, iv, tail]));
  } finally {
    await destroy(token, session, oneUse, composition);
  }
}

/** AES-CBC-PAD gets a random IV, which travels between the two parts. */
const ivLength = ({ type }: Mechanism): number => (type === CKM.AES_CBC_PAD ? 16 : 0);

const withIv = (mechanism: Mechanism, value: Uint8Array): Mechanism =>
  value.length === 0 ? mechanism : { ...mechanism, parameter: { kind: 'bytes', value: new Uint8Array(value) } };

/** The device must not give the ephemeral key more rights than requested. */
function requireAttributes(token: Token, [widened]: readonly Violation[], consequence: string): void {
  if (widened === undefined) return;
  const what = 'the ephemeral key of the RSA-AES key wrap does not have the requested attributes';
  throw token.fail('wrapping-key-widened', `${what}; ${consequence}. ${widened.message}`);
}

async function makeOneUseKey(token: Token, session: Handle, purpose: Purpose): Promise<Handle> {
  const type = CKM.AES_KEY_GEN;
  try {
    return await makeWith(token, [WRAPS_ONCE], ([attributes = []]) =>
      token.module.C_GenerateKey(session, { type }, attributes),
    );
  } catch (error) {
    // The device may have created the key without returning its handle. Closing the session deletes it.
    if (error instanceof CryptokiError) await closeSession(token, session, purpose);
    throw error;
  }
}

/** In a test, the ephemeral key protects nothing, and the session may hold keys that other tests still need. */
async function closeSession(token: Token, session: Handle, { isForTest }: Purpose): Promise<void> {
  if (isForTest !== true) await token.module.C_CloseSession(session);
}

/** If the key cannot be destroyed, the session is closed, which deletes the key. */
async function destroy(token: Token, session: Handle, oneUse: Handle, purpose: Purpose): Promise<void> {
  try {
    await token.module.C_DestroyObject(session, oneUse);
  } catch (error) {
    if (!(error instanceof CryptokiError)) throw error;
    if (!isGone(error)) await closeSession(token, session, purpose);
  }
}

export type UnwrapMechanism = Pick<ResolvedWrap, 'name' | 'mechanism' | 'keyWrap' | 'valueLenOnUnwrap' | 'isForTest'>;

/**
 * Creates the key in `bytes` with exactly these attributes. Throws CryptokiError, or a KeyferryError if the ephemeral
 * key cannot be opened.
 */
export async function unwrapBy(
  token: Token,
  wrap: UnwrapMechanism,
  unwrapping: Handle,
  bytes: Uint8Array,
  attributes: readonly Attribute[],
): Promise<Handle> {
  const { keyWrap } = wrap;
  if (keyWrap === undefined)
    return await token.pool.use((session) =>
      token.module.C_UnwrapKey(session, wrap.mechanism, unwrapping, bytes, attributes),
    );
  const headLength = await modulusBytes(token, unwrapping);
  if (bytes.length < headLength + SHORTEST_TAIL) {
    const expected = `an RSA key of ${headLength * 8} bits needs at least ${headLength + SHORTEST_TAIL}`;
    throw token.fail(
      'device-refused',
      `the wrapped key is too short: it has ${bytes.length} bytes, and ${expected}. ${NOTHING_CREATED}`,
      WRAP_AGAIN,
    );
  }
  return await token.pool.use(async (session) => {
    const oneUse = await openOneUseKey(token, session, wrap, unwrapping, bytes.subarray(0, headLength));
    try {
      requireAttributes(
        token,
        await differencesAfterSetting(token, oneUse, UNWRAPS_ONCE, session),
        'nothing was created',
      );
      const tailStart = headLength + ivLength(keyWrap);
      const mechanism = withIv(keyWrap, bytes.subarray(headLength, tailStart));
      return await token.module.C_UnwrapKey(session, mechanism, oneUse, bytes.subarray(tailStart), attributes);
    } catch (error) {
      // After an unexplained failure, the device may have created the key all the same.
      throw isUndecryptable(error) ? undecryptable(token, error) : error;
    } finally {
      await discard(token, session, oneUse, wrap);
    }
  });
}

/** RFC 5649 §4.1: one block of 8 bytes for the key, and one for the integrity check. */
const SHORTEST_TAIL = 16;
const NOTHING_CREATED = 'Nothing was created.';
const WRAP_AGAIN = 'Wrap the key again under the public key of the unwrapping key pair, then repeat the step.';

/** Returns the length of the first part, which is as long as the modulus. */
async function modulusBytes(token: Token, unwrapping: Handle): Promise<number> {
  const facts = await token.cache.wrappingFacts(unwrapping, () => token.facts(unwrapping, 'private'));
  const refuse = (code: ErrorCode, reason: string): KeyferryError =>
    token.fail(code, `the unwrapping key cannot open the RSA-AES key wrap: ${reason}. ${NOTHING_CREATED}`);
  if (facts.type !== 'rsa') throw refuse('argument-invalid', 'it is not an RSA private key');
  if (facts.bits === 0) throw refuse('capability-missing', 'the device does not show its length');
  const template = facts.restrictions?.['unwrap-template'];
  // keyferry gives no template to its own pairs, so it need not read one.
  const isOwn = facts.attributes.token === false || (token.mark !== null && facts.id.startsWith(token.mark));
  if (template !== undefined && !(template === HIDDEN && isOwn)) {
    const reason = 'the device would apply its unwrap template to the ephemeral key, and not to the new key';
    throw refuse(
      'key-not-permitted',
      template === HIDDEN ? `it may have a template that cannot be read, and ${reason}` : reason,
    );
  }
  return Math.ceil(facts.bits / 8);
}

async function openOneUseKey(
  token: Token,
  session: Handle,
  { name, mechanism, valueLenOnUnwrap, isForTest }: UnwrapMechanism,
  unwrapping: Handle,
  head: Uint8Array,
): Promise<Handle> {
  const length = { name: `${name}/one-use`, isLikely: valueLenOnUnwrap, read: async () => ONE_USE_LENGTH };
  try {
    return await makeWith(
      token,
      [UNWRAPS_ONCE],
      ([attributes = []]) => token.module.C_UnwrapKey(session, mechanism, unwrapping, head, attributes),
      length,
    );
  } catch (error) {
    if (!(error instanceof CryptokiError)) throw error;
    // The device may have created the key without returning its handle. Closing the session deletes it.
    if (!hadNoEffect(error)) await closeSession(token, session, { isForTest });
    throw openingFailure(token, error);
  }
}

/**
 * The failed call could create only a session object, which no longer exists. So the outcome is certain even if the
 * device gives no reason.
 */
function openingFailure(token: Token, error: CryptokiError): unknown {
  // A busy device may fail without a reason too, so the call is repeated.
  if (isUnexplained(error)) return undecryptable(token, error, 'transient');
  if (isUndecryptable(error)) return undecryptable(token, error);
  const operation = 'unwrap the ephemeral key, which is the first part of the wrapped key';
  return asKeyferryError(error, { device: token.name, operation, effect: 'reading' });
}

function undecryptable(token: Token, error: CryptokiError, scope?: ErrorScope): KeyferryError {
  const why = 'it is damaged, or it was wrapped under another RSA key or with another hash';
  const advice = adviceFor(error, token.profile.keyFailureAdvice);
  const message = `the wrapped key cannot be decrypted: ${why}${advice} (${error.call}: ${ckrName(error.value)})`;
  return new KeyferryError('device-refused', `${token.name}: ${message}. ${NOTHING_CREATED}`, {
    device: token.name,
    operation: error.call,
    native: { name: ckrName(error.value), value: error.value },
    hint: WRAP_AGAIN,
    scope,
    cause: error,
  });
}

/**
 * Like `destroy`, but after a call that creates a key. A lost connection deletes the ephemeral key too, and its error
 * must not hide whether the key was created.
 */
async function discard(token: Token, session: Handle, oneUse: Handle, purpose: Purpose): Promise<void> {
  try {
    await destroy(token, session, oneUse, purpose);
  } catch (error) {
    if (!(error instanceof CryptokiError || error instanceof KeyferryError)) throw error;
  }
}
