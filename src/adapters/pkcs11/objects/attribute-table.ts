/**
 * Accounts for every attribute that keyferry reads from a token. PKCS#11 has the same names with CKA_ before them. The
 * types of the tables demand a row for each attribute that key-facts.ts, restrictions.ts and traits.ts can read.
 */

import { type Property, type PropertyRow, restrictionsBy } from '../../../device/properties/property-table.ts';
import { isReadable, type KebabName, type KeyRecord } from '../../../primitives/keys/key-record.ts';
import type { AttributeRestriction, Restrictions } from '../../../primitives/keys/restrictions.ts';
import type { TraitName, Traits } from '../../../primitives/keys/traits.ts';

const NAME = { arrives: 'Applications find the copy by it' };
const MATERIAL = { arrives: 'It describes the material, which is compared' };
const USE = { arrives: 'It is a use, and the gate asks for the name of each use that a copy lacks' };
const HISTORY = { harmless: 'It records how the object came to its device, and each device keeps its own record' };
const HINT = { harmless: 'It repeats what the certificate says, and arrives on each token that stores it' };
const PUBLIC_LIMIT = {
  harmless: 'It arrives on each token that stores it, and protects nothing from somebody who can read the content',
};

type KeyAttribute =
  | KebabName
  | AttributeRestriction
  | Extract<TraitName, 'key-gen-mechanism' | 'sign-recover' | 'subject' | 'public-key-info'>
  | ('label' | 'id' | 'key-type' | 'value-len' | 'check-value' | 'unique-id' | 'usage-limit');

/** The attributes of secret and private keys. */
export const KEY_ATTRIBUTES: Readonly<Record<KeyAttribute, PropertyRow>> = {
  label: NAME,
  id: NAME,
  token: { arrives: 'Every copy is stored for good' },
  'key-type': MATERIAL,
  'value-len': MATERIAL,
  'check-value': MATERIAL,
  'public-key-info': MATERIAL,
  encrypt: USE,
  decrypt: USE,
  sign: USE,
  verify: USE,
  wrap: USE,
  unwrap: USE,
  derive: USE,
  subject: HINT,
  local: HISTORY,
  'always-sensitive': HISTORY,
  'never-extractable': HISTORY,
  'key-gen-mechanism': HISTORY,
  'unique-id': HISTORY,
  extractable: { arrives: 'A copy on an HSM keeps it, unless somebody hardens the copy' },
  private: { harmless: 'The copy only needs the login that applications get for the new device, unless keep names it' },
  'sign-recover': { arrives: 'A copy keeps it on each token that has this use, unless somebody hardens the copy' },
  sensitive: { loss: 'readable' },
  trusted: { loss: 'trusted' },
  'allowed-mechanisms': { loss: 'allowed-mechanisms' },
  'always-authenticate': { loss: 'always-authenticate' },
  'wrap-template': { loss: 'wrap-template' },
  'unwrap-template': { loss: 'unwrap-template' },
  'derive-template': { loss: 'derive-template' },
  'wrap-with-trusted': { loss: 'wrap-with-trusted' },
  copyable: { loss: 'copyable' },
  destroyable: { loss: 'destroyable' },
  modifiable: { loss: 'modifiable' },
  'start-date': { loss: 'start-date' },
  'end-date': { loss: 'end-date' },
  'usage-limit': { loss: 'usage-limit' },
};

type ObjectAttribute = Exclude<TraitName, 'sign-recover'> | 'label' | 'id' | 'application' | 'value' | 'nss-trust';

/** The attributes of public keys, certificates and data objects. */
export const OBJECT_ATTRIBUTES: Readonly<Record<ObjectAttribute, PropertyRow>> = {
  label: NAME,
  id: NAME,
  application: NAME,
  'object-id': { arrives: 'The plan blocks a data object that would lack it, unless allow_lost has name' },
  value: MATERIAL,
  'public-key-info': MATERIAL,
  private: { arrives: 'The plan blocks a data object that the new token would show without a login' },
  encrypt: USE,
  verify: USE,
  wrap: USE,
  derive: USE,
  'verify-recover': { arrives: 'The copy gets it on each token that has this use' },
  subject: HINT,
  issuer: HINT,
  'serial-number': HINT,
  'certificate-category': HINT,
  url: HINT,
  'hash-of-subject-public-key': HINT,
  'hash-of-issuer-public-key': HINT,
  'name-hash-algorithm': HINT,
  'java-midp-security-domain': HINT,
  'allowed-mechanisms': PUBLIC_LIMIT,
  'wrap-template': PUBLIC_LIMIT,
  'start-date': PUBLIC_LIMIT,
  'end-date': PUBLIC_LIMIT,
  copyable: PUBLIC_LIMIT,
  modifiable: PUBLIC_LIMIT,
  destroyable: { harmless: 'A rollback must be able to delete the copy, and applications read the same content' },
  local: HISTORY,
  'key-gen-mechanism': HISTORY,
  trusted: { loss: 'trusted' },
  // NSS keeps these flags in an object of their own.
  'nss-trust': { loss: 'trusted' },
};

/** Returns what the copy of a secret or private key must have. */
export function restrictionsOfKey(
  key: Pick<KeyRecord, 'attributes' | 'restrictions' | 'traits'>,
): Restrictions | undefined {
  const { attributes, restrictions = {}, traits = {} } = key;
  const flags = [...(isReadable(attributes) ? ['sensitive'] : []), ...(attributes.trusted ? ['trusted'] : [])];
  const properties = flags.map((name): Property => [name, 'true']);
  return restrictionsBy(KEY_ATTRIBUTES, [...Object.entries(restrictions), ...properties, ...Object.keys(traits)]);
}

/** True if a public key or a certificate has an attribute that no copy gets, and that applications notice. */
export const hasTrustMark = (traits: Traits = {}): boolean =>
  restrictionsBy(OBJECT_ATTRIBUTES, Object.keys(traits))?.trusted !== undefined;
