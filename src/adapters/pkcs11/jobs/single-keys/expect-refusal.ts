/**
 * expect-refusal proves that the device refuses an operation that the attributes of a key forbid. It tries the
 * operation with a temporary session key. For `wrap`, it tries to wrap the session key under the tested key. For
 * `unwrap`, it first wraps the session key under the tested key, and then tries to unwrap it. Only a refusal because of
 * permissions counts, because another error proves nothing. All temporary keys are destroyed, whatever the device does.
 */

import { block, done } from '../../../../device/kit/action.ts';
import { key, mechanism } from '../../../../device/kit/arguments.ts';
import { inWords } from '../../../../primitives/keys/key-record.ts';
import { object, required } from '../../../../primitives/schema/shape.ts';
import { boolAttribute, CKA_OF, ulongAttribute } from '../../module/attribute-codec.ts';
import { CKA, CKM, CKR, ckrName } from '../../module/constants.ts';
import { CryptokiError, type Handle } from '../../module/cryptoki.ts';
import { locate } from '../../objects/locate.ts';
import { AES_SESSION_KEY } from '../../operations/session-keys.ts';
import { pkcs11Action, type Token } from '../../token.ts';

/** Errors that say that the key does not permit the operation (pkcs11-base v2.40 §5.1.6). */
const BY_PERMISSION: ReadonlySet<number> = new Set([CKR.KEY_FUNCTION_NOT_PERMITTED, CKR.ACTION_PROHIBITED]);

/** Creates a session key that may be wrapped, runs `attempt` with it, and destroys it. */
async function withThrowAwayKey<T>(token: Token, session: Handle, attempt: (key: Handle) => Promise<T>): Promise<T> {
  const { module } = token;
  const template = [...AES_SESSION_KEY, ulongAttribute(CKA.VALUE_LEN, 32), boolAttribute(CKA_OF.extractable, true)];
  const temporaryKey = await module.C_GenerateKey(session, { type: CKM.AES_KEY_GEN }, template);
  try {
    return await attempt(temporaryKey);
  } finally {
    await module.C_DestroyObject(session, temporaryKey);
  }
}

/** Returns the error of the device, or null if the device carried out the operation. An unwrapped key is destroyed. */
async function refusalOf(
  token: Token,
  tested: Handle,
  operation: 'wrap' | 'unwrap',
  mechanism: string,
): Promise<CryptokiError | null> {
  const { module } = token;
  const wrap = token.abilities.wrap.get(mechanism);
  const unwrap = token.abilities.unwrap.get(mechanism);
  if (wrap === undefined || unwrap === undefined) {
    throw token.fail('capability-missing', `the device cannot wrap and unwrap with ${mechanism}.`);
  }
  return await token.pool.use((session) =>
    withThrowAwayKey(token, session, async (payload) => {
      if (operation === 'wrap') return await errorOf(() => module.C_WrapKey(session, wrap.mechanism, tested, payload));
      const wrapped = await module.C_WrapKey(session, wrap.mechanism, tested, payload);
      return await errorOf(async () => {
        const unwrappedKey = await module.C_UnwrapKey(session, unwrap.mechanism, tested, wrapped, AES_SESSION_KEY);
        await module.C_DestroyObject(session, unwrappedKey);
      });
    }),
  );
}

async function errorOf(call: () => Promise<unknown>): Promise<CryptokiError | null> {
  try {
    await call();
    return null;
  } catch (error) {
    if (error instanceof CryptokiError) return error;
    throw error;
  }
}

export const expectRefusal = pkcs11Action({
  spec: {
    name: 'expect-refusal',
    summary: 'Test with a throw-away key that the device refuses to wrap or unwrap with a key',
    effect: 'read',
    input: object({
      key: key('The key that the device must refuse'),
      operation: required({
        kind: 'enum',
        values: ['wrap', 'unwrap'],
        description: 'The operation that the device must refuse. For unwrap, the key must be able to wrap',
      }),
      mechanism: required(mechanism),
    }),
    outputs: { code: { type: 'string', lifetime: 'run', description: 'The error code of the device' } },
    role: { kind: 'check' },
  },
  preview(token, { mechanism }) {
    const isKnown =
      mechanism === undefined || (token.abilities.wrap.has(mechanism) && token.abilities.unwrap.has(mechanism));
    return isKnown ? [] : [block(`${token.name} cannot wrap and unwrap with ${mechanism}`)];
  },
  async perform(token, { args: { key, operation, mechanism } }) {
    const what = `${operation} with the ${inWords(key.locator)}`;
    const refusal = await token.guard('reading', `try to ${what}`, async () =>
      refusalOf(token, await locate(token, key), operation, mechanism),
    );
    if (refusal === null) {
      throw token.fail(
        'attribute-mismatch',
        `the device did ${what}, but it should refuse this.`,
        'Do not give this key to anybody. Check its attributes, and whether the device respects them.',
      );
    }
    if (BY_PERMISSION.has(refusal.value)) return done({ code: ckrName(refusal.value) });
    throw token.fail(
      'device-refused',
      `the device refused to ${what}, but with ${ckrName(refusal.value)}, which does not prove that the key forbids it.`,
    );
  },
});
