/**
 * Builds the fallbacks of src/primitives/keys/wrap-mechanism.ts from the mechanisms of a token, and the further ways to
 * do a mechanism that the token could not show when it was opened. A trial shows which ones work.
 */
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { FALLBACKS, mechanismNamed, type WrapMechanismName } from '../../../primitives/keys/wrap-mechanism.ts';
import type { Abilities, ResolvedWrap } from '../abilities.ts';
import { isTemplateRefusal, isUnable, isUndecryptable } from '../module/ckr-errors.ts';
import { CKM } from '../module/constants.ts';
import type { Mechanism } from '../module/cryptoki.ts';
import { mechanismOfRule } from '../profile.ts';
import type { Token } from '../token.ts';

export type Verb = 'wrap' | 'unwrap';
type Part = Pick<ResolvedWrap, 'mechanism' | 'valueLenOnUnwrap'>;

/** These numbers have one meaning on all devices, so they need no test. */
const LISTED_PARTS: Readonly<Record<string, number>> = { 'rsa-pkcs1': CKM.RSA_PKCS, 'aes-cbc-pad': CKM.AES_CBC_PAD };

function partOf({ mechanisms }: Token, usable: Abilities['wrap'], name: string): Part | undefined {
  const type = LISTED_PARTS[name];
  if (type === undefined) return usable.get(name);
  return mechanisms.has(type) ? { mechanism: { type }, valueLenOnUnwrap: false } : undefined;
}

/** Returns the `unproven` mechanisms of the token, and the fallbacks whose parts it has. */
export function fallbacksOf(token: Token, verb: Verb, unproven: Abilities['wrap']): Map<string, ResolvedWrap> {
  const usable = new Map([...unproven, ...token.abilities[verb]]);
  const resolved = new Map(unproven);
  for (const [name, parts] of FALLBACKS) {
    const head = partOf(token, usable, parts.head);
    const tail = parts.tail === undefined ? head : partOf(token, usable, parts.tail);
    const lacksGenerator = parts.tail !== undefined && verb === 'wrap' && !token.mechanisms.has(CKM.AES_KEY_GEN);
    if (head === undefined || tail === undefined || lacksGenerator) continue;
    const keyWrap = parts.tail === undefined ? undefined : tail.mechanism;
    const { valueLenOnUnwrap } = tail;
    resolved.set(name, {
      name,
      kind: 'fallback',
      mechanism: head.mechanism,
      keyWrap,
      valueLenOnUnwrap,
      isProven: false,
    });
  }
  return resolved;
}

/** A fallback serves only the key for which a plan has chosen it. So neither a playbook nor a file can ask for one. */
export const mechanismOn = (
  token: Token,
  verb: Verb,
  name: string,
  key?: Pick<KeyRef, 'plannedMechanism'>,
): ResolvedWrap | undefined =>
  token.abilities[verb].get(name) ??
  (key?.plannedMechanism === name ? token.abilities.fallbacks[verb].get(name) : undefined);

type WrapMethod = Pick<ResolvedWrap, 'mechanism' | 'keyWrap'>;
type NamedMethod = WrapMethod & Pick<ResolvedWrap, 'name'>;

/**
 * Makes the call in the next way if the device refuses it, and throws the first refusal if no way works. Nothing is
 * remembered, so a run in any process takes the same way as the trial of its plan.
 */
export async function inSomeWay<Wrap extends NamedMethod, Result>(
  token: Token,
  verb: Verb,
  wrap: Wrap,
  call: (way: Wrap) => Promise<Result>,
): Promise<Result> {
  try {
    return await call(wrap);
  } catch (refusal) {
    if (!isRefusalOfWay(refusal)) throw refusal;
    for (const way of waysOf(token, verb, wrap)) {
      if (way.mechanism.type === wrap.mechanism.type && way.keyWrap?.type === wrap.keyWrap?.type) continue;
      try {
        return await call({ ...wrap, ...way });
      } catch (error) {
        if (!isRefusalOfWay(error)) throw error;
      }
    }
    throw refusal;
  }
}

/** After these errors, the device has certainly created no key. */
function isRefusalOfWay(error: unknown): boolean {
  const failure = error instanceof KeyferryError ? error.cause : error;
  return isUnable(failure) || isTemplateRefusal(failure) || isUndecryptable(failure);
}

/**
 * Returns all listed ways to do an unproven mechanism with RFC 5649. A number may mean another format, but that fails
 * the integrity check of RFC 5649 on the target. A file has no such check, so a source has further ways only for
 * fallbacks.
 */
function waysOf(token: Token, verb: Verb, { name, mechanism }: NamedMethod): readonly WrapMethod[] {
  const known = token.abilities[verb];
  if (!token.isProbing || known.get(name)?.isProven === true) return [];
  const listed = (part: string): readonly Mechanism[] => {
    const [resolved, rule] = [known.get(part), token.profile.wrap[part as WrapMechanismName]];
    if (resolved?.isProven === true) return [resolved.mechanism];
    if (rule === undefined) return [];
    const numbers = rule.numbers.filter((type) => token.mechanisms.has(type) && !rule.onlyIfProven?.includes(type));
    return numbers.map((type) => mechanismOfRule(rule, type));
  };
  const inTwoCalls = (head: Mechanism): WrapMethod[] =>
    listed('aes-kwp').map((keyWrap) => ({ mechanism: head, keyWrap }));
  if (FALLBACKS.get(name)?.tail === 'aes-kwp') return inTwoCalls(mechanism);
  const { kind, hash } = mechanismNamed(name) ?? {};
  if (verb === 'wrap' || (kind !== 'aes-kwp' && kind !== 'rsa-aes-kwp')) return [];
  const inOneCall = listed(name).map((each): WrapMethod => ({ mechanism: each, keyWrap: undefined }));
  return kind === 'aes-kwp' ? inOneCall : [...inOneCall, ...listed(`rsa-oaep-${hash}`).flatMap(inTwoCalls)];
}
