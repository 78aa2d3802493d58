/**
 * Calls C_UnwrapKey. Modules disagree about one attribute of its template: some need it, and others refuse it. For
 * secret keys this is CKA_VALUE_LEN, for EC private keys CKA_NSS_DB. A refused template has created nothing, so
 * `makeWith` can try the next one.
 */
import { ecFromSpki } from '../../../primitives/keys/curve.ts';
import type { Fingerprint } from '../../../primitives/keys/fingerprint.ts';
import type { WrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { hexOf, ulongAttribute } from '../module/attribute-codec.ts';
import { CKA } from '../module/constants.ts';
import type { Attribute, Handle } from '../module/cryptoki.ts';
import { nssPublicValue } from '../objects/public-half.ts';
import { makeWith, needsDisputed, type Template } from '../objects/template.ts';
import type { Token } from '../token.ts';
import { inSomeWay } from './fallbacks.ts';
import { type UnwrapMechanism, unwrapBy } from './hybrid-wrap.ts';

const formName = ({ name }: Pick<UnwrapMechanism, 'name'>, keyClass: string): string => `${name}/${keyClass}`;

/** True if C_UnwrapKey needs CKA_VALUE_LEN for secret keys, as far as anybody knows. */
export const needsLength = (token: Token, wrap: Pick<UnwrapMechanism, 'name' | 'valueLenOnUnwrap'>): boolean =>
  needsDisputed(token, formName(wrap, 'secret')) ?? wrap.valueLenOnUnwrap;

/** Leads to the public key of a wrapped private key. */
interface PublicKeyHint {
  /** Finds a public key with another id. */
  readonly fingerprint?: Fingerprint | null;
  /** The public key itself, if the device does not have it. */
  readonly spki?: Uint8Array | undefined;
}

/** Throws CryptokiError. */
export async function unwrap(
  token: Token,
  wrap: UnwrapMechanism,
  { payload, bytes }: WrappedKey,
  unwrapping: Handle,
  template: Template,
  hint: PublicKeyHint = {},
): Promise<Handle> {
  const disputed = {
    name: formName(wrap, payload?.class ?? ''),
    isLikely: payload?.class === 'secret' && wrap.valueLenOnUnwrap,
    read: () => disputedAttribute(token, payload, template, hint),
  };
  return await inSomeWay(token, 'unwrap', wrap, (way) =>
    makeWith(token, [template], ([attributes = []]) => unwrapBy(token, way, unwrapping, bytes, attributes), disputed),
  );
}

/** Returns null if there is no such attribute for this key, or if its value is not known. */
async function disputedAttribute(
  token: Token,
  payload: WrappedKey['payload'],
  { required }: Template,
  { fingerprint = null, spki }: PublicKeyHint,
): Promise<Attribute | null> {
  if (payload?.class === 'secret' && payload.type !== 'des3' && payload.bits > 0)
    return ulongAttribute(CKA.VALUE_LEN, payload.bits / 8);
  if (payload?.class !== 'private' || payload.curve === undefined) return null;
  const id = hexOf(required.find(({ type }) => type === CKA.ID)?.value ?? null);
  return await nssPublicValue(token, { id, fingerprint }, payload.curve, spki && ecFromSpki(spki)?.point);
}
