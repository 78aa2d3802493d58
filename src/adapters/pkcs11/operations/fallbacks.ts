/** Builds the fallbacks of src/keys/wrap-mechanism.ts from the mechanisms of a token. A trial shows which ones work. */
import type { KeyRef } from '../../../keys/key-record.ts';
import { FALLBACKS } from '../../../keys/wrap-mechanism.ts';
import { CKM } from '../module/constants.ts';
import type { ResolvedWrap } from '../probes/wrap-probe.ts';
import type { Token } from '../token.ts';

export type Verb = 'wrap' | 'unwrap';
type Part = Pick<ResolvedWrap, 'mechanism' | 'valueLenOnUnwrap'>;

/** These numbers have one meaning on all devices, so they need no test. */
const LISTED_PARTS: Readonly<Record<string, number>> = { 'rsa-pkcs1': CKM.RSA_PKCS, 'aes-cbc-pad': CKM.AES_CBC_PAD };

function partOf({ abilities, mechanisms }: Token, verb: Verb, name: string): Part | undefined {
  const type = LISTED_PARTS[name];
  if (type === undefined) return abilities[verb].get(name);
  return mechanisms.has(type) ? { mechanism: { type }, valueLenOnUnwrap: false } : undefined;
}

/** Returns the fallbacks whose parts the token has. */
export function fallbacksOf(token: Token, verb: Verb): Map<string, ResolvedWrap> {
  const resolved = new Map<string, ResolvedWrap>();
  for (const [name, parts] of FALLBACKS) {
    const head = partOf(token, verb, parts.head);
    const tail = parts.tail === undefined ? head : partOf(token, verb, parts.tail);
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
  key?: Pick<KeyRef, 'fallback'>,
): ResolvedWrap | undefined =>
  (key?.fallback === name ? token.abilities.fallbacks[verb] : token.abilities[verb]).get(name);
