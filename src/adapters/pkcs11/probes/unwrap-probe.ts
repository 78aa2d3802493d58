/**
 * Tests whether a device unwraps the RSA-AES hybrid in two calls. Its list of mechanisms cannot say this, because some
 * devices do not let a key that has arrived wrapped unwrap another one. So before a plan accepts such keys, the device
 * unwraps a temporary key of this process, once for each mechanism.
 */
import { constants, createCipheriv, publicEncrypt, randomBytes } from 'node:crypto';
import type { ErrorCode } from '../../../errors/codes.ts';
import { KeyferryError } from '../../../errors/keyferry-error.ts';
import { boolAttribute, ulongAttribute } from '../module/attribute-codec.ts';
import { asKeyferryError } from '../module/ckr-errors.ts';
import { CKA, CKK, CKO } from '../module/constants.ts';
import type { Template } from '../objects/template.ts';
import { unwrap } from '../operations/unwrap.ts';
import { transportPair } from '../plaintext/clear-transport.ts';
import type { Token } from '../token.ts';
import { attempt, discard, KWP_IV, type ResolvedWrap } from './wrap-probe.ts';

const REFUSALS = new WeakMap<Token, Map<string, Promise<string | null>>>();

/**
 * Returns the reason for the plan if a test has shown that the device cannot do this. Returns null for mechanisms that
 * take one call.
 */
export function hybridRefusal(token: Token, wrap: ResolvedWrap): Promise<string | null> {
  const canTest = token.isProbing && token.profile.rsaKeyPairGen.some((number) => token.mechanisms.has(number));
  if (wrap.keyWrap === undefined || !canTest) return Promise.resolve(null);
  const refusals = REFUSALS.get(token) ?? new Map<string, Promise<string | null>>();
  REFUSALS.set(token, refusals);
  const refusal = refusals.get(wrap.name) ?? probe(token, wrap);
  refusals.set(wrap.name, refusal);
  refusal.catch(() => refusals.delete(wrap.name));
  return refusal;
}

const TEMPORARY_KEY: Template = {
  required: [
    ulongAttribute(CKA.CLASS, CKO.SECRET_KEY),
    ulongAttribute(CKA.KEY_TYPE, CKK.AES),
    boolAttribute(CKA.TOKEN, false),
    boolAttribute(CKA.ENCRYPT, true),
  ],
  optional: [],
};

async function probe(token: Token, wrap: ResolvedWrap): Promise<string | null> {
  const pair = await attempt(() => transportPair(token));
  // Without a temporary key pair, there is no test. The canary of the run still goes the whole way.
  if (pair === null) return null;
  const oneUse = randomBytes(32);
  const padding = { padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: wrap.hash ?? 'sha1' };
  const cipher = createCipheriv('id-aes256-wrap-pad', oneUse, KWP_IV);
  const parts = [
    publicEncrypt({ key: pair.publicKey, ...padding }, oneUse),
    cipher.update(randomBytes(16)),
    cipher.final(),
  ];
  const payload = { class: 'secret', type: 'aes', bits: 128 } as const;
  const wrapped = { kind: 'wrapped-key', mechanism: wrap.name, bytes: Buffer.concat(parts), payload } as const;
  try {
    await discard(token, await unwrap(token, wrap, wrapped, pair.privateKey, TEMPORARY_KEY));
    return null;
  } catch (cause) {
    const operation = 'unwrap a temporary key';
    const error = asKeyferryError(cause, { device: token.name, operation, effect: 'reading' });
    if (!(error instanceof KeyferryError)) throw error;
    if (!REFUSED.has(error.code) || error.scope === 'transient') return null;
    const why = error.message.replace(`${token.name}: `, '').replace(/\.$/, '');
    return `${token.name} cannot unwrap keys with ${wrap.name}: ${why}`;
  }
}

/** Other errors, for example of a busy device, say nothing about the mechanism. */
const REFUSED: ReadonlySet<ErrorCode> = new Set([
  'device-refused',
  'key-not-permitted',
  'mechanism-invalid',
  'capability-missing',
  'wrapping-key-widened',
]);
