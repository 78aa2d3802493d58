/** wrap-key encrypts a key under another key, inside the device. */

import { blockMechanism, type Finding } from '../../../device/adapter.ts';
import { block, done, note } from '../../../device/kit/action.ts';
import { key, mechanismOrFallback } from '../../../device/kit/arguments.ts';
import { hasHmacType } from '../../../primitives/keys/allowed-losses.ts';
import { asChanged } from '../../../primitives/keys/attribute-change.ts';
import { inWords, type KeyRef, usageOf } from '../../../primitives/keys/key-record.ts';
import { oaepCapacity } from '../../../primitives/keys/wrap-mechanism.ts';
import type { WrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { object, optional, required } from '../../../primitives/schema/shape.ts';
import type { ResolvedWrap } from '../abilities.ts';
import type { KeyFacts } from '../objects/key-facts.ts';
import { locate } from '../objects/locate.ts';
import { mechanismOn } from '../operations/fallbacks.ts';
import { wrapBy } from '../operations/hybrid-wrap.ts';
import { paddingRefusal } from '../probes/secret-padding.ts';
import { pkcs11Action, type Token } from '../token.ts';
import {
  privateKeyNote,
  privateKeyRefusal,
  type Refusal,
  whyMissing,
  wrapRefusal,
  wrongLength,
} from './wrap-checks.ts';

const payloadFacts = async (token: Token, ref: KeyRef): Promise<KeyFacts> =>
  asChanged(await token.recentFacts(await locate(token, ref), ref.locator.class), ref);

/** The facts about a wrapping key are read once, because one wrapping key serves thousands of calls. */
export async function wrappingFacts(token: Token, ref: KeyRef): Promise<KeyFacts> {
  const handle = await locate(token, ref);
  return asChanged(await token.cache.wrappingFacts(handle, () => token.facts(handle, ref.locator.class)), ref);
}

interface WrapRequest {
  readonly key: KeyRef;
  readonly mechanism: string;
  /** True: refuses private keys to which the device would add zero bytes. */
  readonly strict?: boolean | undefined;
  /** The length of an RSA wrapping key that the run will create. */
  readonly 'wrapping-bits'?: number | undefined;
}

async function refusalOf(
  token: Token,
  wrap: ResolvedWrap,
  payload: KeyFacts,
  wrapping: KeyFacts | null,
  isTried = false,
): Promise<Refusal | null> {
  const refusal = await wrapRefusal(token, wrap, payload, wrapping, isTried);
  if (refusal !== null) return refusal;
  const reason = await paddingRefusal(token, wrap, payload);
  return reason === null ? null : { code: 'mechanism-invalid', reason, isOfMechanism: true };
}

/** Says in the plan what speaks against wrapping this key. `wrappingKey` is absent if it does not exist yet. */
export async function previewWrap(
  token: Token,
  { key, mechanism, strict, 'wrapping-bits': wrappingBits }: Partial<WrapRequest>,
  wrappingKey?: KeyRef,
): Promise<readonly Finding[]> {
  const wrap = mechanism === undefined ? undefined : mechanismOn(token, 'wrap', mechanism, key);
  if (mechanism !== undefined && wrap === undefined) return [blockMechanism(whyMissing(token, mechanism))];
  if (key === undefined || wrap === undefined) return [];
  return await token.guard('reading', 'check whether keys can be wrapped', async () => {
    const payload = await payloadFacts(token, key);
    const wrapping = wrappingKey === undefined ? null : await wrappingFacts(token, wrappingKey);
    const refusal =
      (await refusalOf(token, wrap, payload, wrapping, key.isTried)) ??
      (key.isTried === true ? null : await privateKeyRefusal(token, wrap, payload));
    if (refusal?.cause !== undefined) return [{ ...block(refusal.reason), cause: refusal.cause }];
    if (refusal !== null)
      return [refusal.isOfMechanism ? blockMechanism(refusal.reason, refusal.advice) : block(refusal.reason)];
    if (wrap.kind === 'rsa-oaep' && wrappingBits !== undefined && payload.class === 'secret') {
      const capacity = oaepCapacity(wrappingBits, wrap.hash ?? 'sha1');
      const limit = `${wrap.name} takes at most ${capacity} under a wrapping key of ${wrappingBits} bits`;
      if (payload.bits > 8 * capacity) return [blockMechanism(`its ${payload.bits / 8} bytes do not fit: ${limit}`)];
    }
    // A trial shows whether the target takes a key with padding.
    const padding = key.isTried === true && strict !== true ? null : await privateKeyNote(token, wrap, payload);
    if (padding === null) return [];
    return [strict === true ? blockMechanism(padding) : note(padding)];
  });
}

/** Wraps the key under the wrapping key that `findWrapping` returns. */
export async function wrapUnder(
  token: Token,
  { key, mechanism, strict }: WrapRequest,
  findWrapping: () => Promise<KeyFacts>,
): Promise<WrappedKey> {
  const wrap = mechanismOn(token, 'wrap', mechanism, key);
  if (wrap === undefined) throw token.fail('capability-missing', `${whyMissing(token, mechanism)}.`);
  return await token.guard(
    'reading',
    () => `wrap the ${inWords(key.locator)}`,
    async () => {
      const wrapping = await findWrapping();
      const payload = await payloadFacts(token, key);
      const refusal =
        (await refusalOf(token, wrap, payload, wrapping)) ?? (await privateKeyRefusal(token, wrap, payload, true));
      if (refusal !== null) {
        const { reason } = blockMechanism(refusal.reason, refusal.advice);
        throw token.fail(refusal.code, `the ${inWords(payload)} cannot be wrapped: ${reason}.`);
      }
      const padding = strict === true ? await privateKeyNote(token, wrap, payload) : null;
      if (padding !== null) throw token.fail('mechanism-invalid', `${padding}.`);
      const bytes = await wrapBy(token, wrap, { wrapping: wrapping.handle, payload: payload.handle });
      const length = wrongLength(wrap, payload, wrapping, bytes);
      if (length !== null) {
        const message = `${mechanism} of the ${inWords(payload)} returned ${bytes.length} bytes instead of ${length}`;
        throw token.fail('mechanism-invalid', `${message}.`);
      }
      return {
        kind: 'wrapped-key',
        mechanism,
        bytes,
        payload: {
          class: payload.class,
          type: payload.type,
          bits: payload.bits,
          curve: payload.curve,
          ...(hasHmacType(payload) ? { algorithm: payload.algorithm } : {}),
          usage: usageOf(payload.attributes),
          ...(payload.restrictions === undefined ? {} : { restrictions: payload.restrictions }),
        },
      };
    },
  );
}

export const wrapKey = pkcs11Action({
  spec: {
    name: 'wrap-key',
    summary: 'Wrap a key under a wrapping key, inside the device',
    effect: 'read',
    input: object({
      key: key('The key to wrap'),
      'wrapping-key': key('The key that encrypts it'),
      mechanism: required(mechanismOrFallback),
      'wrapping-bits': optional({
        kind: 'integer',
        minimum: 1024,
        description: 'The length of an RSA wrapping key that the run creates, so that the plan knows which secrets fit',
      }),
      strict: optional({
        kind: 'boolean',
        description:
          'true: block private keys to which the device would add zero bytes, for receivers that may refuse those',
      }),
    }),
    outputs: { data: { type: 'artifact', lifetime: 'run', description: 'The wrapped key' } },
    role: { kind: 'wrap', payload: 'key', wrappingKey: 'wrapping-key', wrapped: 'data' },
  },
  preview: (token, { 'wrapping-key': wrappingKey, ...request }) => previewWrap(token, request, wrappingKey),
  async perform(token, { args: { 'wrapping-key': wrappingKey, ...request } }) {
    return done({ data: await wrapUnder(token, request, () => wrappingFacts(token, wrappingKey)) });
  },
});
