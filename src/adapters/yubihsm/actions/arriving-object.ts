/**
 * Describes the object that a wrapped key will become, for unwrap-key. The facts come from the source key, the wrapped
 * key and the playbook. Each of them may be missing.
 */

import { REFUSED_KIND, RefusedArgument } from '../../../device/kit/action.ts';
import { requestedAttributes } from '../../../device/properties/kept-protection.ts';
import { type KeyRef, keyAttributes, labelHex } from '../../../primitives/keys/key-record.ts';
import { CURVE_PARAMETERS } from '../../../primitives/keys/key-types.ts';
import type { WrappedKey } from '../../../primitives/keys/wrapped-key.ts';
import { inheritedDomains } from '../objects/inheritance.ts';
import { AES_ALGORITHM, algorithmOfCurve, CURVE_ALGORITHM, RSA_ALGORITHM } from '../objects/key-model.ts';
import type { ObjectRequest } from '../objects/request-checks.ts';
import { capabilitiesFor, grantable, inheritedCapabilities, rightsFromText } from '../objects/rights.ts';
import { ALGORITHM } from '../wire/algorithms.ts';
import { type CapabilityName, capabilityMask } from '../wire/capabilities.ts';
import { objectIdOf } from '../wire/object-names.ts';
import { OBJECT_TYPE } from '../wire/objects.ts';
import type { YubiHsm } from '../yubihsm.ts';
import { maskOf } from './arguments.ts';

interface ArrivingArguments {
  readonly like: KeyRef;
  readonly 'wrapped-key'?: WrappedKey;
  readonly attributes?: Readonly<Record<string, boolean | undefined>>;
  readonly 'keep-protection'?: boolean;
  readonly capabilities?: readonly CapabilityName[];
  readonly domains?: string;
  readonly label?: string;
  readonly id?: string;
  readonly 'new-id'?: boolean;
}

/** A field is null if neither the source key, the wrapped key nor the playbook determines it. */
export interface ArrivingObject extends Omit<ObjectRequest, 'algorithm' | 'capabilities'> {
  readonly algorithm: number | null;
  readonly capabilities: bigint | null;
  /** undefined: keyferry chooses the id. */
  readonly id: number | undefined;
}

/** Throws `argument-invalid` if a YubiHSM has no such keys. */
export function arrivingObject(hsm: YubiHsm, args: ArrivingArguments): ArrivingObject {
  const { locator } = args.like;
  const rights = rightsFor(args);
  return {
    type: objectTypeFor(locator),
    algorithm: algorithmFor(args),
    label: args.label === undefined ? locator.label : labelHex(args.label),
    domains: inheritedDomains(hsm, args),
    capabilities: rights === null ? null : grantable(rights, hsm.authority.delegated),
    id: objectIdOf(args.id ?? (args['new-id'] === true ? '' : locator.id)),
  };
}

function objectTypeFor({ class: keyClass, type }: KeyRef['locator']): number {
  if (keyClass === 'secret' && type === 'aes') return OBJECT_TYPE['symmetric-key'];
  if (keyClass === 'private' && type !== 'des3') return OBJECT_TYPE['asymmetric-key'];
  const others = 'a YubiHSM makes AES, RSA and EC keys of wrapped key material, and no others';
  throw new RefusedArgument(`A ${type} key cannot arrive: ${others}.`, REFUSED_KIND);
}

/**
 * Returns null if the length or the curve of the key is not known. Throws `argument-invalid` for a length that a
 * YubiHSM does not support.
 */
function algorithmFor({ like, 'wrapped-key': wrapped }: ArrivingArguments): number | null {
  const { type } = like.locator;
  const bits = wrapped?.payload?.bits || like.record?.bits || 0;
  const curve = wrapped?.payload?.curve ?? like.record?.curve;
  if (curve !== undefined) {
    const named = algorithmOfCurve(curve);
    if (named !== undefined) return named;
    throw new RefusedArgument(`A YubiHSM has no keys on ${curve}.`, REFUSED_KIND);
  }
  if (type === 'ec') return unnamedCurve(bits);
  if (bits === 0) return null;
  // Plans of earlier releases do not name the curve of Ed25519 keys.
  if (type === 'other') return bits === CURVE_PARAMETERS.Ed25519.bits ? ALGORITHM.ed25519 : null;
  const table = type === 'aes' ? AES_ALGORITHM : RSA_ALGORITHM;
  const algorithm = table[bits];
  if (algorithm !== undefined) return algorithm;
  const lengths = Object.keys(table).join(', ');
  throw new RefusedArgument(`A YubiHSM has no ${type} key of ${bits} bits, only ${lengths}.`, REFUSED_KIND);
}

/** Returns null for 256 bits, because the curve may be P-256 or secp256k1. */
function unnamedCurve(bits: number): number | null {
  if (bits === 384) return CURVE_ALGORITHM['P-384'];
  return bits === 521 ? CURVE_ALGORITHM['P-521'] : null;
}

const EXPORTABLE = capabilityMask(['exportable-under-wrap']);

/** Returns null if nobody knows what the source key may do. */
function rightsFor(args: ArrivingArguments): bigint | null {
  const payload = args['wrapped-key']?.payload;
  // The attributes in the playbook override those of the source key.
  const { extractable = false, ...requestedUsage } = keyAttributes(requestedAttributes(args));
  const exportable = extractable ? EXPORTABLE : 0n;
  // A plan has no wrapped key yet.
  const native = rightsFromText(payload === undefined ? args.like.record?.rights : payload?.rights);
  const requested = maskOf(args.capabilities);
  if (requested !== undefined) return requested | exportable;
  const usage = payload?.usage ?? args.like.record?.attributes;
  if (usage === undefined && Object.keys(requestedUsage).length === 0) return null;
  const [{ type }, wanted] = [args.like.locator, { ...usage, ...requestedUsage, extractable }];
  const { capabilities } = capabilitiesFor(type, wanted, args.like.record);
  return native ? inheritedCapabilities(type, native.capabilities, usage ?? {}, wanted) : capabilities;
}
