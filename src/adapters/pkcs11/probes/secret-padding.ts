/**
 * Finds out whether a secret keeps its length when the device wraps it under an AES key. SoftHSM 2.6.1 first adds zero
 * bytes up to a multiple of 8, also for RFC 5649, so the receiver gets a longer key. A comparison by HMAC cannot show
 * this, because HMAC pads short keys with zero bytes itself. So the device wraps a temporary secret, once for each
 * mechanism, before it wraps the first secret that it might pad.
 */

import type { ResolvedWrap } from '../abilities.ts';
import { boolAttribute, sessionKeyTemplate, ulongAttribute } from '../module/attribute-codec.ts';
import { isUnable } from '../module/ckr-errors.ts';
import { CKA, CKK, CKM, CKO } from '../module/constants.ts';
import type { Attribute, Handle } from '../module/cryptoki.ts';
import { attempt, discard } from '../module/optional-calls.ts';
import type { KeyFacts } from '../objects/key-facts.ts';
import { wrapBy } from '../operations/hybrid-wrap.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { unwrapBlocks } from './key-wrap-format.ts';
import { importProbeKey } from './session-objects.ts';
import { KWP_IV, openProbe } from './wrap-probe.ts';

/**
 * Says why the receiver might get other bytes than the key has, or returns null if it gets the same. Throws
 * CryptokiError.
 */
export async function paddingRefusal(
  token: Token,
  wrap: ResolvedWrap,
  { class: keyClass, type, bits, handle }: Pick<KeyFacts, 'class' | 'type' | 'bits' | 'handle'>,
): Promise<string | null> {
  const hasWholeBlocks = type === 'aes' || type === 'des3' || (bits > 0 && bits % 64 === 0);
  // A plan chooses a fallback with an AES key only for secrets that need no padding.
  if (keyClass !== 'secret' || hasWholeBlocks || wrap.kind === 'rsa-oaep' || wrap.kind === 'fallback') return null;
  const verdict = await verdictFor(token, wrap);
  // A device that refuses other lengths delivers no wrong key. If the length is not known, the run finds it out.
  if (verdict === 'keeps' || (verdict === 'refuses' && bits === 0)) return null;
  if (verdict === 'refuses')
    return `its ${bits / 8} bytes are not a multiple of 8, and ${token.name} wraps no such secret with ${wrap.name}; ${REMEDY}`;
  const isUnchanged = verdict === 'pads' && bits > 0 ? false : await survivesRoundTrip(token, wrap, handle);
  if (isUnchanged === true) return null;
  const padding = `pads secrets with zero bytes to a multiple of 8 under ${wrap.name}`;
  if (isUnchanged === false) {
    const result = bits === 0 ? 'the key would arrive longer' : `its ${bits / 8} bytes would arrive as ${padded(bits)}`;
    return `${token.name} ${padding}, so ${result}; ${REMEDY}`;
  }
  return verdict === 'pads'
    ? `${token.name} ${padding}, and does not show the length of this key; ${REMEDY}`
    : `keyferry could not test with temporary keys whether ${token.name} ${padding}; ${REMEDY}`;
}

const REMEDY = 'only RSA-OAEP keeps its length, so use a route with RSA-OAEP or replace the key';

const padded = (bits: number): number => 8 * Math.ceil(bits / 64);

/** The behaviour of the device for a secret whose length is not a multiple of 8 bytes. */
type PaddingBehaviour = 'keeps' | 'pads' | 'refuses' | 'unknown';

const VERDICTS = new Answers<PaddingBehaviour>((verdict) => verdict !== 'unknown');

/** A test without a result is repeated for the next key, because the device may have been busy. */
function verdictFor(token: Token, wrap: ResolvedWrap): Promise<PaddingBehaviour> {
  return VERDICTS.get(token, wrap.name, async () => (await probe(token, wrap)) ?? 'unknown');
}

/** Devices in FIPS mode generate no short secrets. */
const PROBE_BYTES = 36;

const sessionSecret = (keyType: number, more: readonly Attribute[]): readonly Attribute[] => [
  ...sessionKeyTemplate(CKO.SECRET_KEY, keyType, { PRIVATE: true, SENSITIVE: true }),
  ...more,
];

const generate = (token: Token, type: number, template: readonly Attribute[]): Promise<Handle> =>
  token.pool.use((session) => token.module.C_GenerateKey(session, { type }, template));

/** Generates a temporary AES key that can wrap, can do one more thing, and is non-exportable. */
const generateKek = (token: Token, usage: number): Promise<Handle> =>
  generate(
    token,
    CKM.AES_KEY_GEN,
    sessionSecret(CKK.AES, [
      ulongAttribute(CKA.VALUE_LEN, 32),
      boolAttribute(CKA.EXTRACTABLE, false),
      boolAttribute(CKA.WRAP, true),
      ...[CKA.DECRYPT, CKA.UNWRAP].map((type) => boolAttribute(type, type === usage)),
    ]),
  );

/** Runs a test, and destroys the keys that it has passed to `keep`. Returns null if the device refuses the test. */
async function withTemporaryKeys<T>(token: Token, test: (keep: (key: Handle) => Handle) => Promise<T>) {
  if (!token.isProbing) return null;
  const keys: Handle[] = [];
  const keep = (key: Handle): Handle => {
    keys.push(key);
    return key;
  };
  try {
    return await attempt(() => test(keep));
  } finally {
    for (const key of keys) await discard(token, key);
  }
}

function probe(token: Token, wrap: ResolvedWrap): Promise<PaddingBehaviour | null> {
  return withTemporaryKeys(token, async (keep): Promise<PaddingBehaviour> => {
    const { kind, hash } = wrap;
    const template = sessionSecret(CKK.GENERIC_SECRET, [
      ulongAttribute(CKA.VALUE_LEN, PROBE_BYTES),
      boolAttribute(CKA.EXTRACTABLE, true),
    ]);
    const payload = keep(await generate(token, CKM.GENERIC_SECRET_KEY_GEN, template));
    const wrapping = keep(await (hash === undefined ? generateKek(token, CKA.DECRYPT) : importProbeKey(token)));
    const wrapped = await wrapBy(token, { ...wrap, isForTest: true }, { wrapping, payload }).catch((error: unknown) => {
      if (isUnable(error)) return null;
      throw error;
    });
    if (wrapped === null) return 'refuses';
    const length =
      hash === undefined
        ? await lengthUnderAes(token, wrap, wrapping, wrapped)
        : (await openProbe(wrapped, { kind, hash }))?.fill(0).length;
    return length === undefined ? 'unknown' : length === PROBE_BYTES ? 'keeps' : 'pads';
  });
}

/** Returns the length of the key that a receiver finds in `wrapped`, or undefined if the format is not the expected. */
async function lengthUnderAes(
  token: Token,
  { kind }: ResolvedWrap,
  kek: Handle,
  wrapped: Uint8Array,
): Promise<number | undefined> {
  if (kind === 'aes-kw') return wrapped.length - 8;
  const { check, plain } = await unwrapBlocks(wrapped, (block) =>
    token.pool.use((session) => token.module.decrypt(session, { type: CKM.AES_ECB }, kek, block)),
  );
  if (kind === 'aes-kw-pkcs5') return plain.length - (plain.at(-1) ?? 0);
  // RFC 5649 §3: the length follows the constant.
  return check.startsWith(KWP_IV.toString('hex')) ? Number.parseInt(check.slice(8), 16) : undefined;
}

/**
 * Wraps the key itself under a temporary key, unwraps it as a session object, and compares the digests of both. This
 * helps with keys that SoftHSM has unwrapped, whose length it does not know. Returns null if the device cannot do this.
 */
async function survivesRoundTrip(token: Token, wrap: ResolvedWrap, key: Handle): Promise<boolean | null> {
  // An RSA-AES key wrap that takes one call may treat the key in another way than the AES mechanism does.
  const mechanism = wrap.hash === undefined ? wrap.mechanism : wrap.keyWrap;
  if (mechanism === undefined || !token.abilities.canDigestKeys) return null;
  const { module, pool } = token;
  const digest = (handle: Handle) => pool.use((session) => module.digestKey(session, { type: CKM.SHA256 }, handle));
  return await withTemporaryKeys(token, async (keep) => {
    const kek = keep(await generateKek(token, CKA.UNWRAP));
    const wrapped = await pool.use((session) => module.C_WrapKey(session, mechanism, kek, key));
    const template = sessionSecret(CKK.GENERIC_SECRET, [boolAttribute(CKA.EXTRACTABLE, false)]);
    const copy = keep(await pool.use((session) => module.C_UnwrapKey(session, mechanism, kek, wrapped, template)));
    return Buffer.compare(await digest(key), await digest(copy)) === 0;
  });
}
