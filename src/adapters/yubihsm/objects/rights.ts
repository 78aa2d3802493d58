/**
 * The rights of objects on the device, as capabilities and domains, and as the usage attributes that all kinds of
 * devices have.
 */
import {
  type KeyAttributes,
  type KeyRecord,
  type KeyType,
  kebabName,
  USAGE_ATTRIBUTES,
} from '../../../primitives/keys/key-record.ts';
import { withheldOperations } from '../../../primitives/keys/operation-limits.ts';
import { type CapabilityName, capabilityMask, fillerBits, isCapabilityName } from '../wire/capabilities.ts';
import { OBJECT_TYPE, type ObjectInfo } from '../wire/objects.ts';
import { capabilitiesOfUse, maskOfUse } from './properties.ts';

/** The capabilities and domains of an object. They travel as text with its wrapped key from one YubiHSM to another. */
export interface ObjectRights {
  readonly capabilities: bigint;
  readonly domains: number;
  /** Only for a wrap key in the record of a key. */
  readonly delegated?: bigint;
}

const FORM = /^yubihsm:([0-9a-f]{16}):([0-9a-f]{4})(?::([0-9a-f]{16}))?$/;

export const rightsText = ({ capabilities, domains }: Pick<ObjectInfo, 'capabilities' | 'domains'>): string =>
  `yubihsm:${capabilities.toString(16).padStart(16, '0')}:${domains.toString(16).padStart(4, '0')}`;

/** For the record of a key. A wrap key also has its delegated capabilities there. */
export const allRightsText = (info: ObjectInfo): string =>
  info.type === OBJECT_TYPE['wrap-key']
    ? `${rightsText(info)}:${info.delegatedCapabilities.toString(16).padStart(16, '0')}`
    : rightsText(info);

/** Returns undefined if there is no text, or if it comes from another kind of device. */
export function rightsFromText(text: string | undefined): ObjectRights | undefined {
  const [, capabilities, domains, delegated] = FORM.exec(text ?? '') ?? [];
  if (capabilities === undefined || domains === undefined) return undefined;
  const rights = { capabilities: BigInt(`0x${capabilities}`), domains: Number.parseInt(domains, 16) };
  return delegated === undefined ? rights : { ...rights, delegated: BigInt(`0x${delegated}`) };
}

/** Leaves out the bits without a meaning, unless a login that delegates `delegated` can give them to a new key. */
export const grantable = (mask: bigint, delegated: bigint): bigint =>
  fillerBits(delegated) === 0n ? mask & ~fillerBits(mask) : mask;

/** The usage of new keys if the playbook does not set it. */
export const USUAL: Readonly<Partial<Record<KeyType, KeyAttributes>>> = {
  aes: { encrypt: true, decrypt: true },
  'generic-secret': { sign: true, verify: true },
  rsa: { sign: true },
  ec: { sign: true },
  other: { sign: true },
};

export interface Translation {
  readonly capabilities: bigint;
  /** Requested attributes that a key of this type cannot have on this device. */
  readonly lacking: readonly string[];
}

/** `old` is the key that the new one copies or replaces. */
export function capabilitiesFor(
  type: KeyType,
  attributes: KeyAttributes,
  old?: Pick<KeyRecord, 'restrictions'>,
): Translation {
  const names: CapabilityName[] = attributes.extractable === true ? ['exportable-under-wrap'] : [];
  const lacking: string[] = [];
  for (const usage of USAGE_ATTRIBUTES) {
    if (attributes[usage] !== true) continue;
    const usageCapabilities = capabilitiesOfUse(type, usage);
    if (usageCapabilities.length === 0) lacking.push(kebabName(usage));
    else names.push(...usageCapabilities);
  }
  if (attributes.wrapWithTrusted === true) lacking.push(kebabName('wrapWithTrusted'));
  const refused = old?.restrictions?.['oaep-only'] === undefined ? 0n : capabilityMask(['decrypt-pkcs']);
  const withheld = withheldOperations({ type, restrictions: old?.restrictions }).filter(isCapabilityName);
  return { capabilities: capabilityMask(names) & ~refused & ~capabilityMask(withheld), lacking };
}

/**
 * Returns the capabilities of a key that has `old` on another YubiHSM, and whose uses are to change from `before` to
 * `wanted`. A use that stays keeps its limits.
 */
export function inheritedCapabilities(
  type: KeyType,
  old: bigint,
  before: KeyAttributes,
  wanted: KeyAttributes,
): bigint {
  let mask = old & ~capabilityMask(['exportable-under-wrap']);
  for (const use of USAGE_ATTRIBUTES) {
    if (before[use] === true && wanted[use] === false) mask &= ~maskOfUse(use);
    if (before[use] !== true && wanted[use] === true) mask |= capabilityMask(capabilitiesOfUse(type, use));
  }
  return mask | capabilityMask(wanted.extractable === true ? ['exportable-under-wrap'] : []);
}
