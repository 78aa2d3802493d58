/**
 * Describes the object that takes the place of a key on a YubiHSM, and says what it cannot do. Capabilities and domains
 * are fixed for ever, so they follow the old key and are never wider.
 */
import type { Described } from '../../../device/kit/successors/kinds.ts';
import { impossibleUses } from '../../../primitives/keys/idle-uses.ts';
import { type KeyRef, keyAttributes, type Usage, usesIn } from '../../../primitives/keys/key-record.ts';
import { type Inheriting, inheritedDomains } from '../objects/inheritance.ts';
import {
  AES_ALGORITHM,
  algorithmOfCurve,
  attributesOf,
  HMAC_ALGORITHM,
  kindOf,
  RSA_ALGORITHM,
  WRAP_ALGORITHM,
} from '../objects/key-model.ts';
import type { ObjectRequest } from '../objects/request-checks.ts';
import {
  capabilitiesFor,
  grantable,
  inheritedCapabilities,
  type ObjectRights,
  rightsFromText,
} from '../objects/rights.ts';
import { objectIdOf } from '../wire/object-names.ts';
import { domainsText, OBJECT_TYPE, ORIGIN } from '../wire/objects.ts';
import type { YubiHsm } from '../yubihsm.ts';

export interface SuccessorObject extends ObjectRequest {
  /** undefined: keyferry takes a free id. */
  readonly id: number | undefined;
  /** The key that the device will generate. */
  readonly described: Described;
  /** The uses of the old key that it lacks. */
  readonly lost: readonly Usage[];
  readonly notes: readonly string[];
}

export interface Replaced extends Inheriting {
  readonly like: KeyRef;
  readonly attributes?: Readonly<Record<string, boolean | undefined>> | undefined;
}

export const BY_HAND = `generate its successor with Yubico's tools, and list the old key under "leave"`;

/** Only an id of two bytes is the same on both devices. */
export const keptId = ({ locator: { id } }: KeyRef): number | undefined =>
  id.length === 4 ? objectIdOf(id) : undefined;

const atLeast = (table: Readonly<Record<number, number>>, bits: number): number | undefined =>
  Object.entries(table).find(([length]) => Number(length) >= bits)?.[1];

/** `old` is absent if the old key is not on a YubiHSM. Returns the reason if the device has no such keys. */
function kindFor(
  { type, bits, curve }: Described,
  old: ObjectRights | undefined,
): Pick<ObjectRequest, 'type' | 'algorithm'> | string {
  const found = (name: keyof typeof OBJECT_TYPE, algorithm: number | undefined) =>
    algorithm === undefined
      ? `a YubiHSM has no ${curve === undefined ? `${type} keys with ${bits} bits or more` : `keys on ${curve}`}; choose another device`
      : { type: OBJECT_TYPE[name], algorithm };
  const isWrapKey = old?.delegated !== undefined;
  switch (type) {
    case 'des3':
      return 'a YubiHSM has no triple-DES keys; use -i type=aes-256';
    case 'aes':
      return isWrapKey
        ? found('wrap-key', atLeast(WRAP_ALGORITHM, bits))
        : found('symmetric-key', atLeast(AES_ALGORITHM, bits));
    case 'generic-secret':
      // An HMAC is no stronger than its hash, so longer secrets lose nothing. Only a key for SHA-1 gets SHA-1 again.
      return found('hmac-key', atLeast(HMAC_ALGORITHM, old ? bits : Math.min(Math.max(bits, 256), 512)));
    case 'rsa':
      return found(isWrapKey ? 'wrap-key' : 'asymmetric-key', atLeast(RSA_ALGORITHM, bits));
    default:
      return found('asymmetric-key', curve && algorithmOfCurve(curve));
  }
}

function capabilitiesOf({ type, attributes }: Described, args: Replaced, old: ObjectRights | undefined): bigint {
  if (old === undefined) return capabilitiesFor(type, attributes, args.like.record).capabilities;
  const wanted = { ...keyAttributes(args.attributes), extractable: attributes.extractable === true };
  return inheritedCapabilities(type, old.capabilities, args.like.record?.attributes ?? {}, wanted);
}

/** `wanted`: the successor on a device that has every kind of key. Returns the reason if there can be none here. */
export function successorObject(hsm: YubiHsm, args: Replaced, wanted: Described | string): SuccessorObject | string {
  if (typeof wanted === 'string') return wanted;
  const { locator, record } = args.like;
  const old = rightsFromText(record?.rights);
  const kind = kindFor(wanted, old);
  if (typeof kind === 'string') return kind;
  if (wanted.attributes.sensitive === false || wanted.attributes.private === false)
    return 'the keys of a YubiHSM are always sensitive and private';
  const domains = inheritedDomains(hsm, args);
  const id = keptId(args.like);
  if (id === undefined && locator.label === '')
    return 'has neither a label nor an id of four hex digits, so nobody could find its successor; give it one with the column new-label or new-id in a list of keys';
  const capabilities = grantable(capabilitiesOf(wanted, args, old), hsm.authority.delegated);
  const attributes = attributesOf({ info: { ...kind, capabilities, origin: ORIGIN.generated }, isHalf: false });
  const described = { ...kindOf(kind), attributes };
  const uses = usesIn(wanted.attributes).filter((use) => !impossibleUses(described).includes(use));
  if (!uses.some((use) => attributes[use] === true))
    return `its successor on a YubiHSM would have none of its key usages (${uses.join(', ') || 'none'}); ${BY_HAND}`;
  const notes = [
    id === undefined && `its successor gets a free id, because the ids of a YubiHSM have four hex digits`,
    domains !== old?.domains && `its successor is in domain ${domainsText(domains)}`,
    wanted.type === 'generic-secret' &&
      old === undefined &&
      `its successor computes only HMACs with SHA-${described.bits}`,
    old?.delegated !== undefined && 'its successor opens nothing that the old wrap key has wrapped, such as a backup',
  ];
  return {
    ...kind,
    id,
    label: locator.label,
    domains,
    capabilities,
    ...(old?.delegated !== undefined && { delegated: grantable(old.delegated, hsm.authority.delegated) }),
    described,
    lost: uses.filter((use) => attributes[use] !== true),
    notes: notes.filter((each) => each !== false),
  };
}
