/**
 * Tests whether a device unwraps the RSA-AES key wrap in two calls. Its list of mechanisms cannot say this, because
 * some devices do not let a key that has arrived wrapped unwrap another one. So before a plan accepts such keys, the
 * device unwraps a temporary key of this process, once for each mechanism. Between two PKCS#11 devices, the trial of
 * route-trial.ts takes the place of this test.
 */

import { randomBytes } from 'node:crypto';
import type { ErrorCode } from '../../../primitives/errors/codes.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { generateOnCurve } from '../../../primitives/keys/curve.ts';
import type { NamedCurve } from '../../../primitives/keys/key-record.ts';
import { CURVE_BY_ALGORITHM, CURVE_PARAMETERS, kindOnCurve } from '../../../primitives/keys/key-types.ts';
import { wrapUnderRsa } from '../../../primitives/keys/test-key.ts';
import type { WrappedPayload } from '../../../primitives/keys/wrapped-key.ts';
import type { ResolvedWrap } from '../abilities.ts';
import { boolAttribute, sessionKeyTemplate } from '../module/attribute-codec.ts';
import { asKeyferryError, isUnexplained } from '../module/ckr-errors.ts';
import { CKA, CKK, CKO } from '../module/constants.ts';
import { attempt, discard } from '../module/optional-calls.ts';
import { numbersOfCurve } from '../objects/key-algorithms.ts';
import type { Template } from '../objects/template.ts';
import { transportPair } from '../operations/transport-pair.ts';
import { unwrap } from '../operations/unwrap.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';

const REFUSALS = new Answers<string | null>();

/**
 * Returns the reason for the plan if a test has shown that the device cannot do this. Returns null for mechanisms that
 * take one call.
 */
export const hybridRefusal = async (token: Token, wrap: ResolvedWrap): Promise<string | null> =>
  wrap.keyWrap === undefined ? null : await refusalOf(token, wrap, 'aes');

/**
 * Like `hybridRefusal`, for keys on an Edwards or Montgomery curve, which have no canary. SoftHSM 2.6.1 uses Ed25519
 * keys, but cannot unwrap them.
 */
export async function curveRefusal(token: Token, wrap: ResolvedWrap, algorithm = ''): Promise<string | null> {
  const kind = CURVE_BY_ALGORITHM.get(algorithm);
  if (kind === undefined || wrap.kind !== 'rsa-aes-kwp' || (await refusalOf(token, wrap, kind)) === null) return null;
  // A device that refuses an EC key too may only dislike temporary private keys.
  return (await refusalOf(token, wrap, 'P-256')) === null ? `${token.name} cannot unwrap ${algorithm} keys` : null;
}

type Kind = 'aes' | NamedCurve;

function refusalOf(token: Token, wrap: ResolvedWrap, kind: Kind): Promise<string | null> {
  const canTest = token.isProbing && token.profile.rsaKeyPairGen.some((number) => token.mechanisms.has(number));
  if (!canTest) return Promise.resolve(null);
  return REFUSALS.get(token, `${wrap.name}/${kind}`, () => probe(token, wrap, kind));
}

async function temporaryKey(kind: Kind): Promise<{ bytes: Buffer; payload: WrappedPayload; template: Template }> {
  const templateOf = (cko: number, ckk: number, use: number): Template => ({
    required: [...sessionKeyTemplate(cko, ckk, { PRIVATE: true, SENSITIVE: true }), boolAttribute(use, true)],
    optional: [],
  });
  if (kind === 'aes') {
    const template = templateOf(CKO.SECRET_KEY, CKK.AES, CKA.ENCRYPT);
    return { bytes: randomBytes(16), payload: { class: 'secret', type: 'aes', bits: 128 }, template };
  }
  const { privateKey } = await generateOnCurve(kind);
  const use = CURVE_PARAMETERS[kind].uses.includes('sign') ? CKA.SIGN : CKA.DERIVE;
  return {
    bytes: privateKey.export({ type: 'pkcs8', format: 'der' }),
    payload: { class: 'private', type: kindOnCurve(kind).type, bits: 0 },
    template: templateOf(CKO.PRIVATE_KEY, numbersOfCurve(kind).ckk, use),
  };
}

async function probe(token: Token, wrap: ResolvedWrap, kind: Kind): Promise<string | null> {
  const pair = await attempt(() => transportPair(token));
  // Without a temporary key pair, there is no test. The canary of the run still goes the whole way.
  if (pair === null) return null;
  const { bytes, payload, template } = await temporaryKey(kind);
  const wrappedBytes = wrapUnderRsa(wrap.name, pair.publicKey, bytes);
  if (wrappedBytes === null) return null;
  const wrapped = { kind: 'wrapped-key', mechanism: wrap.name, bytes: wrappedBytes, payload } as const;
  try {
    await discard(token, await unwrap(token, { ...wrap, isForTest: true }, wrapped, pair.privateKey, template));
    return null;
  } catch (cause) {
    const operation = 'unwrap a temporary key';
    const error = asKeyferryError(cause, { device: token.name, operation, effect: 'reading' });
    if (!(error instanceof KeyferryError)) throw error;
    // SoftHSM gives no reason. For a curve, the test with an EC key shows that the device works otherwise.
    const isRefused =
      (REFUSED.has(error.code) && error.scope !== 'transient') || (kind !== 'aes' && isUnexplained(cause));
    if (!isRefused) return null;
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
