/**
 * Checks whether a key may be wrapped under another key with a mechanism, and how long the result must be. keyferry
 * checks this before it calls the device, because some modules wrap even keys that are not extractable.
 */
import type { ErrorCode } from '../../../primitives/errors/codes.ts';
import type { NamedCurve } from '../../../primitives/keys/key-record.ts';
import { inWords } from '../../../primitives/keys/key-record.ts';
import { payloadSize, sizeInWords } from '../../../primitives/keys/payload-size.ts';
import { oaepCapacity } from '../../../primitives/keys/wrap-mechanism.ts';
import type { ResolvedWrap } from '../abilities.ts';
import type { KeyFacts } from '../objects/key-facts.ts';
import { whyStaying } from '../objects/key-record.ts';
import { curveVerdict, privateKeyVerdict, untestedKwp } from '../probes/private-key-probe.ts';
import type { Token } from '../token.ts';

export interface Refusal {
  readonly code: ErrorCode;
  readonly reason: string;
  /** True if another mechanism may work. */
  readonly isOfMechanism?: true;
  /** Names such a mechanism. */
  readonly advice?: string | undefined;
  readonly cause?: 'unusable-key';
}

/** Says why the token does not offer the mechanism, and which ones it offers. */
export function whyMissing(token: Token, name: string): string {
  const others = [...token.abilities.wrap.keys()];
  const alternatives =
    others.length === 0 ? 'nor with any mechanism that keyferry knows' : `but with ${others.join(', ')}`;
  const parts = name.startsWith('rsa-aes-kwp-') ? [name.replace('aes-kwp', 'oaep'), 'aes-kwp'] : [];
  const lacking = parts.filter((part) => !token.abilities.wrap.has(part));
  const why =
    lacking.length === 0 ? '' : ` (it cannot do so in one call, and to compose it lacks ${lacking.join(' and ')})`;
  return `${token.name} cannot wrap keys with ${name}${why}, ${alternatives}`;
}

/**
 * Returns null if the key may be wrapped. `wrapping` is null if the same playbook has not created the wrapping key yet.
 * `isTried`: the plan knows the length of that key, and checks itself what fits (src/plan/wrapping/wrapping-length.ts).
 */
export async function wrapRefusal(
  token: Token,
  wrap: ResolvedWrap,
  payload: KeyFacts,
  wrapping: KeyFacts | null,
  isTried: boolean,
): Promise<Refusal | null> {
  return (
    (await exportRefusal(token, payload, wrapping)) ??
    (wrapping === null ? null : wrappingKeyRefusal(wrap, wrapping)) ??
    (isTried && wrapping === null && wrap.kind === 'rsa-oaep' ? null : sizeRefusal(wrap, payload, wrapping))
  );
}

async function exportRefusal(token: Token, payload: KeyFacts, wrapping: KeyFacts | null): Promise<Refusal | null> {
  const unauthorised = token.unauthorisedKeys?.refusalOf(payload.handle) ?? null;
  if (unauthorised !== null) return { code: 'key-not-permitted', reason: unauthorised, cause: 'unusable-key' };
  const reason = await whyStaying(token, payload, wrapping?.attributes.trusted === true);
  if (reason === null) return null;
  const { extractable, wrapWithTrusted } = payload.attributes;
  const isUntrusted = extractable === true && wrapWithTrusted === true && wrapping?.attributes.trusted !== true;
  return { code: isUntrusted ? 'key-not-permitted' : 'key-not-extractable', reason };
}

/**
 * Refuses a private key if a test with a temporary private key has shown that it cannot be wrapped. Returns null for
 * all other keys. That key is an EC key. `isPlanned`: a trial may have shown since that RSA keys are wrapped.
 */
export async function privateKeyRefusal(
  token: Token,
  wrap: ResolvedWrap,
  payload: Pick<KeyFacts, 'class' | 'type' | 'curve'>,
  isPlanned = false,
): Promise<Refusal | null> {
  if (payload.class !== 'private' || wrap.kind === 'fallback') return null;
  const { type, curve } = payload;
  const isLikeTestKey = !(isPlanned && type === 'rsa');
  if (
    isLikeTestKey &&
    type !== 'other' &&
    wrap.kind === 'aes-kwp' &&
    (await curveVerdict(token, wrap, 'P-256')) === 'refuses'
  )
    return { code: 'key-not-extractable', reason: `${token.name} does not wrap private keys` };
  if (curve !== undefined && (await refusesCurve(token, wrap, curve)))
    return { code: 'key-not-extractable', reason: `${token.name} does not wrap ${curve} keys` };
  const verdict = await privateKeyVerdict(token, wrap);
  if (verdict === 'refuses' && isLikeTestKey) {
    return { code: 'key-not-extractable', reason: `${token.name} does not wrap private keys with ${wrap.name}` };
  }
  if (verdict === 'other-format') {
    const reason = `${token.name} wraps private keys with ${wrap.name} in a form that is not PKCS#8, so no other device could read the key`;
    return { code: 'mechanism-invalid', reason };
  }
  return null;
}

/**
 * Tests the curve under AES, also for mechanisms that begin with RSA. A device that does not wrap P-256 keys in this
 * way says nothing about the curve then.
 */
async function refusesCurve(token: Token, wrap: ResolvedWrap, curve: NamedCurve): Promise<boolean> {
  if (wrap.kind.startsWith('aes-')) return (await curveVerdict(token, wrap, curve)) === 'refuses';
  const listed = token.profile.wrap['aes-kwp']?.numbers.find((number) => token.mechanisms.has(number));
  const type = wrap.keyWrap?.type ?? listed;
  if (type === undefined || curve === 'P-256') return false;
  const underAes = untestedKwp(type);
  return (
    (await curveVerdict(token, underAes, curve)) === 'refuses' &&
    (await curveVerdict(token, underAes, 'P-256')) === 'wraps'
  );
}

/** Returns a warning about private keys from the same test, or null if there is none. */
export async function privateKeyNote(token: Token, wrap: ResolvedWrap, payload: KeyFacts): Promise<string | null> {
  if (payload.class !== 'private' || (await privateKeyVerdict(token, wrap)) !== 'padded') return null;
  return `${token.name} appends zero bytes to some private keys when it wraps them, so the receiver may refuse this key as malformed; to avoid that, first copy the key to an HSM that appends none (to-hsm -i extractable=true), and send it from there`;
}

/**
 * The modulus length that is assumed while the wrapping key does not exist yet. A plan then refuses only keys that not
 * even RSA-8192 could wrap.
 */
const LONGEST_MODULUS_BITS = 8192;

function sizeRefusal(wrap: ResolvedWrap, payload: KeyFacts, wrapping: KeyFacts | null): Refusal | null {
  const bytes = payloadSize(payload)?.usual ?? 0;
  if (wrap.kind === 'rsa-oaep') {
    const capacity = oaepCapacity(wrapping?.bits || LONGEST_MODULUS_BITS, wrap.hash ?? 'sha1');
    if (bytes <= capacity) return null;
    const advice = payload.class === 'private' ? `rsa-aes-kwp-${wrap.hash} takes any length` : undefined;
    const assumed = wrapping?.bits ? '' : `, even under an RSA key of ${LONGEST_MODULUS_BITS} bits`;
    return {
      code: 'device-refused',
      reason: `its ${sizeInWords(payload, bytes)} do not fit: ${wrap.name} takes at most ${capacity}${assumed}`,
      advice,
      isOfMechanism: true,
    };
  }
  if (wrap.kind === 'aes-kw' && bytes % 8 !== 0) {
    return {
      code: 'device-refused',
      reason: `its ${sizeInWords(payload, bytes)} are not a multiple of 8, as ${wrap.name} requires`,
      isOfMechanism: true,
    };
  }
  return null;
}

const isUnderRsa = ({ kind }: ResolvedWrap): boolean =>
  kind === 'rsa-oaep' || kind === 'rsa-aes-kwp' || kind === 'fallback';

function wrappingKeyRefusal(wrap: ResolvedWrap, wrapping: KeyFacts): Refusal | null {
  const isFitting = isUnderRsa(wrap)
    ? wrapping.class === 'public' && wrapping.type === 'rsa'
    : wrapping.class === 'secret' && wrapping.type === 'aes';
  if (!isFitting)
    return {
      code: 'argument-invalid',
      reason: `${wrap.name} cannot use the ${inWords(wrapping)} (${wrapping.type}) as wrapping key`,
    };
  if (wrapping.attributes.wrap !== true)
    return { code: 'key-not-permitted', reason: `the ${inWords(wrapping)} may not wrap (WRAP is false)` };
  return null;
}

/**
 * Returns null if the result has a possible length, or if nothing is known about the length. Otherwise returns the
 * expected length as text.
 */
export function wrongLength(
  wrap: ResolvedWrap,
  payload: KeyFacts,
  wrapping: KeyFacts,
  bytes: Uint8Array,
): string | null {
  // No file holds the result of a fallback, and its copy is compared in the same run.
  if (wrap.kind === 'fallback' || (isUnderRsa(wrap) && wrapping.bits === 0)) return null;
  const modulus = Math.ceil(wrapping.bits / 8);
  if (wrap.kind === 'rsa-oaep') return bytes.length === modulus ? null : `${modulus}`;
  const head = wrap.kind === 'rsa-aes-kwp' ? modulus : 0;
  const size = payloadSize(payload) ?? { least: 1, most: Number.MAX_SAFE_INTEGER };
  const least = head + keyWrapLength(wrap, size.least);
  const most = head + keyWrapLength(wrap, size.most);
  if (bytes.length >= least && bytes.length <= most && (bytes.length - head) % 8 === 0) return null;
  if (least === most) return `${least}`;
  return payloadSize(payload) === null ? `${least} or more, in steps of 8` : `${least} to ${most}, in steps of 8`;
}

function keyWrapLength({ kind }: ResolvedWrap, bytes: number): number {
  if (kind === 'aes-kw') return bytes + 8;
  return kind === 'aes-kw-pkcs5' ? 8 * (Math.floor(bytes / 8) + 1) + 8 : Math.ceil(bytes / 8) * 8 + 8;
}
