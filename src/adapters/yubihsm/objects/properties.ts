/**
 * The table of everything that keyferry reads about an object of a YubiHSM, and what becomes of it. On another YubiHSM,
 * capabilities, domains and names arrive as they are. The sources are "Capabilities" and the command reference in
 * Yubico's user guide for the YubiHSM 2.
 */

import { type Property, type PropertyRow, restrictionsBy } from '../../../device/properties/property-table.ts';
import type { KeyType, Usage } from '../../../primitives/keys/key-record.ts';
import type { Restrictions } from '../../../primitives/keys/restrictions.ts';
import { isEd25519, isRsa } from '../wire/algorithms.ts';
import { type CapabilityName, capabilityMask, capabilityNames, withoutFiller } from '../wire/capabilities.ts';
import { domainsText, OBJECT_TYPE, type ObjectInfo } from '../wire/objects.ts';

/** The kinds of keys that the commands of the device tell apart. `other` is Ed25519, as in key records. */
type Holder = KeyType | 'aes-wrap' | 'rsa-wrap' | 'public-wrap';

type Row = PropertyRow & {
  readonly use?: Usage;
  /** The keys that the command takes. On any other key, the capability does nothing, and is harmless. */
  readonly on?: readonly Holder[];
};

/** src/primitives/keys/operation-limits.ts says how a limit to some modes or paddings arrives. */
const gives = (use: Usage, ...on: readonly Holder[]): Row => ({ arrives: `as the use ${use}`, use, on });

/** Beside a capability to sign any message, such a capability limits nothing, and is harmless. */
const ONE_PURPOSE: Row = { loss: 'purpose', use: 'sign', on: ['rsa', 'ec', 'other'] };
const OF_LOGINS: Row = { harmless: 'the device asks only the authentication key for it' };
const OF_OTHER_OBJECTS: Row = { harmless: 'its command takes no key, but an opaque object, a template or an OTP key' };

const CAPABILITIES: Readonly<Record<CapabilityName, Row>> = {
  'sign-pkcs': gives('sign', 'rsa'),
  'sign-pss': gives('sign', 'rsa'),
  'sign-ecdsa': gives('sign', 'ec'),
  'sign-eddsa': gives('sign', 'other'),
  'sign-hmac': gives('sign', 'generic-secret'),
  'sign-ssh-certificate': ONE_PURPOSE,
  'sign-attestation-certificate': ONE_PURPOSE,
  'verify-hmac': gives('verify', 'generic-secret'),
  'encrypt-ecb': gives('encrypt', 'aes'),
  'encrypt-cbc': gives('encrypt', 'aes'),
  'wrap-data': gives('encrypt', 'aes-wrap'),
  'decrypt-ecb': gives('decrypt', 'aes'),
  'decrypt-cbc': gives('decrypt', 'aes'),
  'unwrap-data': gives('decrypt', 'aes-wrap'),
  'decrypt-pkcs': gives('decrypt', 'rsa'),
  'decrypt-oaep': gives('decrypt', 'rsa'),
  'derive-ecdh': gives('derive', 'ec'),
  'export-wrapped': gives('wrap', 'aes-wrap', 'public-wrap'),
  'import-wrapped': gives('unwrap', 'aes-wrap', 'rsa-wrap'),
  'exportable-under-wrap': { arrives: 'if the playbook asks for an extractable key' },
  'get-opaque': OF_OTHER_OBJECTS,
  'get-template': OF_OTHER_OBJECTS,
  'decrypt-otp': OF_OTHER_OBJECTS,
  'create-otp-aead': OF_OTHER_OBJECTS,
  'randomize-otp-aead': OF_OTHER_OBJECTS,
  'rewrap-from-otp-aead-key': OF_OTHER_OBJECTS,
  'rewrap-to-otp-aead-key': OF_OTHER_OBJECTS,
  'put-opaque': OF_LOGINS,
  'put-authentication-key': OF_LOGINS,
  'put-asymmetric-key': OF_LOGINS,
  'put-wrap-key': OF_LOGINS,
  'put-mac-key': OF_LOGINS,
  'put-template': OF_LOGINS,
  'put-otp-aead-key': OF_LOGINS,
  'put-symmetric-key': OF_LOGINS,
  'put-public-wrap-key': OF_LOGINS,
  'generate-asymmetric-key': OF_LOGINS,
  'generate-wrap-key': OF_LOGINS,
  'generate-hmac-key': OF_LOGINS,
  'generate-otp-aead-key': OF_LOGINS,
  'generate-symmetric-key': OF_LOGINS,
  'delete-opaque': OF_LOGINS,
  'delete-authentication-key': OF_LOGINS,
  'delete-asymmetric-key': OF_LOGINS,
  'delete-wrap-key': OF_LOGINS,
  'delete-hmac-key': OF_LOGINS,
  'delete-template': OF_LOGINS,
  'delete-otp-aead-key': OF_LOGINS,
  'delete-symmetric-key': OF_LOGINS,
  'delete-public-wrap-key': OF_LOGINS,
  'change-authentication-key': OF_LOGINS,
  'set-option': OF_LOGINS,
  'get-option': OF_LOGINS,
  'get-pseudo-random': OF_LOGINS,
  'get-log-entries': OF_LOGINS,
  'reset-device': OF_LOGINS,
};

/** The words `domains` and `capabilities` count only on another YubiHSM. */
export const YUBIHSM_PROPERTIES: Readonly<Record<string, Row>> = {
  ...CAPABILITIES,
  'refusal of decrypt-pkcs': { loss: 'oaep-only' },
  domain: { loss: 'domains' },
  'capability with an effect': { loss: 'capabilities' },
  'delegated capability': { loss: 'capabilities' },
  'refusal to delegate': { loss: 'delegation' },
  // See meta-objects.ts, and src/gate/needs/names.ts for a name that has not arrived.
  'meta object of a key': { arrives: 'as a meta object or the PKCS#11 name; key services have names of their own' },
  'meta object of a certificate': { arrives: 'as a meta object or the PKCS#11 name' },
  // See certificates.ts.
  'opaque certificates': { arrives: 'all together, with the key that one of them certifies' },
  'other opaque content': { arrives: 'only through a backup, so the object keeps the old device' },
};

type Key = Pick<ObjectInfo, 'type' | 'algorithm' | 'capabilities'>;

function holderOf({ type, algorithm }: Key): Holder | undefined {
  switch (type) {
    case OBJECT_TYPE['symmetric-key']:
      return 'aes';
    case OBJECT_TYPE['hmac-key']:
      return 'generic-secret';
    case OBJECT_TYPE['asymmetric-key']:
      if (isRsa(algorithm)) return 'rsa';
      return isEd25519(algorithm) ? 'other' : 'ec';
    case OBJECT_TYPE['wrap-key']:
      return isRsa(algorithm) ? 'rsa-wrap' : 'aes-wrap';
    case OBJECT_TYPE['public-wrap-key']:
      return 'public-wrap';
    default:
      return undefined;
  }
}

const namesWhere = (fits: (row: Row) => boolean | undefined): readonly CapabilityName[] =>
  (Object.keys(CAPABILITIES) as CapabilityName[]).filter((name) => fits(CAPABILITIES[name]));

/** Returns the capabilities of the key that have an effect on it. */
function effectiveOn(key: Key): readonly CapabilityName[] {
  const [holder, own] = [holderOf(key), capabilityNames(key.capabilities)];
  return namesWhere(({ on }) => holder && on?.includes(holder)).filter((name) => own.includes(name));
}

export const usesOf = (key: Key): ReadonlySet<Usage> =>
  new Set(effectiveOn(key).flatMap((name) => CAPABILITIES[name].use ?? []));

/** Returns the capabilities that give a new key this use without any limit. */
export const capabilitiesOfUse = (type: KeyType, use: Usage): readonly CapabilityName[] =>
  namesWhere((row) => row.use === use && row !== ONE_PURPOSE && row.on?.includes(type));

/** Returns all capabilities that give any key this use. */
export const maskOfUse = (use: Usage): bigint => capabilityMask(namesWhere((row) => row.use === use));

/** The capabilities for the ordinary uses of keys, and the right to leave the device. */
export const KEY_CAPABILITIES: bigint = capabilityMask([
  'exportable-under-wrap',
  ...namesWhere((row) => row !== ONE_PURPOSE && row.on?.some((holder) => !holder.endsWith('-wrap'))),
]);

/** `delegated` counts only for a wrap key. */
export function restrictionsOf(key: Key & { readonly domains: number; readonly delegated?: bigint }): Restrictions {
  const effective = effectiveOn(key);
  const signing = effective.filter((name) => CAPABILITIES[name].use === 'sign');
  const wraps = effective.includes('export-wrapped') || effective.includes('import-wrapped');
  const delegated = withoutFiller(key.delegated ?? 0n);
  const each = (row: string, texts: readonly string[]): readonly Property[] => texts.map((text) => [row, text]);
  const flag = (row: string, isSet: boolean): readonly Property[] => each(row, isSet ? ['true'] : []);
  const properties = [
    ...capabilityNames(withoutFiller(key.capabilities)).filter((name) => YUBIHSM_PROPERTIES[name] !== ONE_PURPOSE),
    ...(signing.every((name) => CAPABILITIES[name] === ONE_PURPOSE) ? signing : []),
    ...flag('refusal of decrypt-pkcs', effective.includes('decrypt-oaep') && !effective.includes('decrypt-pkcs')),
    ...each('domain', domainsText(key.domains).split(',')),
    ...each('capability with an effect', effective),
    ...each('delegated capability', wraps ? capabilityNames(delegated).map((name) => `delegated ${name}`) : []),
    ...flag('refusal to delegate', wraps && (KEY_CAPABILITIES & ~delegated) !== 0n),
  ];
  return restrictionsBy(YUBIHSM_PROPERTIES, properties) ?? {};
}
