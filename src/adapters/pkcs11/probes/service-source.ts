/** Tests whether the device wraps a kind of key as a key service takes it. Only a proven mechanism counts. */
import { type KeyKind, serviceWrapsFor } from '../../../primitives/keys/service-wraps.ts';
import type { Abilities, ResolvedWrap } from '../abilities.ts';
import { privateKeyRefusal } from '../actions/wrap-checks.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { privateKeyVerdict } from './private-key-probe.ts';
import { resolveWrapMechanisms } from './wrap-probe.ts';

const ALL_WRAPS = new Answers<Abilities['wrap']>();

/** Returns the first of these mechanisms that the device has proven. */
async function provenWrap(token: Token, names: readonly string[]): Promise<ResolvedWrap | undefined> {
  const among = (wraps: Abilities['wrap'], wanted: readonly string[]): ResolvedWrap | undefined =>
    wanted.flatMap((name) => wraps.get(name) ?? []).find(({ isProven }) => isProven);
  // A command tests only the mechanisms that it needs, so token.abilities.wrap may lack the best one.
  return (
    among(token.abilities.wrap, names.slice(0, 2)) ??
    among(await ALL_WRAPS.get(token, 'wrap', async () => (await resolveWrapMechanisms(token)).wrap), names)
  );
}

export async function whyNoServiceSource(token: Token, kind: KeyKind): Promise<string | null> {
  const { name, isProbing } = token;
  if (!isProbing) return `${name} has probe: false, which keeps keyferry from testing how it wraps keys`;
  const names = serviceWrapsFor(kind);
  const wrap = await provenWrap(token, names);
  if (wrap === undefined) return `no test has shown that ${name} wraps keys with ${names.join(' or ')}`;
  if (kind.class !== 'private') return null;
  const refusal = await privateKeyRefusal(token, wrap, kind);
  if (refusal !== null) return refusal.reason;
  const verdict = await privateKeyVerdict(token, wrap);
  if (verdict === 'wraps') return null;
  return verdict === 'padded'
    ? `${name} appends zero bytes to private keys when it wraps them`
    : `keyferry could not test how ${name} wraps private keys`;
}
