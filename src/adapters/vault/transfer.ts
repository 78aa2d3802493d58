/** Makes Vault a source and a target for single keys. */
import { createPublicKey } from 'node:crypto';
import type { KeySource, KeyTarget, StoredKey, WrappedKey } from '../../adapter.ts';
import { certificatesOf } from './chains.ts';
import { rotationNotes, staysInVault } from './key-settings.ts';
import { isComparable, TYPES_IN_WORDS, typeOf, usesOf, WRAPPING_KEY } from './keys.ts';
import { idOf, nameOf, temporaryName, whyUnnamable } from './names.ts';
import { base64, hashOf, type Transit } from './transit.ts';

export const blobOf = ({ bytes, mechanism }: Pick<WrappedKey, 'bytes' | 'mechanism'>): object => ({
  ciphertext: base64(bytes),
  hash_function: hashOf(mechanism),
});

/** Vault cannot allow the rotation of an imported key later. */
export const IMPORT_OPTIONS = { allow_rotation: true };

export const source: KeySource<Transit> = {
  canGenerate: (key) => typeOf(key) !== undefined,
  generate: (transit, key) => transit.generate(temporaryName(key), key),
  importPublicKey(transit, key, spki) {
    const publicKey = createPublicKey({ key: Buffer.from(spki), type: 'spki', format: 'der' });
    const body = { type: `rsa-${key.bits}`, public_key: publicKey.export({ type: 'spki', format: 'pem' }) };
    return transit.change(`keys/${temporaryName(key)}/import`, body);
  },
  wrap: (transit, key, wrappingKey, mechanism) => transit.wrap(key, wrappingKey, mechanism),
  refusal(transit, key) {
    if (typeOf(key) !== undefined) return transit.whyNoExport;
    return isComparable(key.policy)
      ? `only Vault has keys of the type ${key.algorithm}; use the playbook vault-to-vault`
      : staysInVault(key);
  },
  notes: (_transit, { policy }) =>
    policy.latest_version > 1
      ? ['outside Vault, each version of its key is a key of its own: NAME, NAME:v2 and so on']
      : [],
  certificates: async (_transit, key) => certificatesOf(key),
};

/** Under the name of its key, the oldest version alone would open no recent data, and would encrypt new data. */
const whySplit = ({ declared }: StoredKey): string | null =>
  declared?.versions === undefined || declared.versions.latest === 1
    ? null
    : 'it is a version of a rotated key; to keep the versions together, use the playbook vault-to-vault';

export const target: KeyTarget<Transit> = {
  wrappingKey: WRAPPING_KEY,
  keptRestrictions: ['auto-rotation', 'min-decryption-version'],
  refusal: (_transit, key) =>
    whyUnnamable(key.label) ?? whySplit(key) ?? (typeOf(key) === undefined ? `Vault has only ${TYPES_IN_WORDS}` : null),
  storedAs: (_transit, key): StoredKey => ({
    ...key,
    id: idOf(nameOf(key.label), 1),
    attributes: { ...usesOf(key), extractable: key.attributes.extractable },
  }),
  notes: (_transit, { label, declared }) => [
    ...(nameOf(label) === label ? [] : [`its name in Vault will be ${nameOf(label)}`]),
    // A successor has no versions of its old key, and rotates from the start.
    ...(declared?.versions === undefined ? [] : rotationNotes(declared.restrictions)),
  ],
  unwrap: (transit, key, wrapped) =>
    transit.change(`keys/${nameOf(key.label)}/import`, {
      ...IMPORT_OPTIONS,
      ...blobOf(wrapped),
      type: typeOf(key),
      exportable: key.attributes.extractable === true,
    }),
  // A name is no lock: an import that overlaps with another one, or with `encrypt`, succeeds and adds a version.
  whyChanged: (_transit, { policy: { name, latest_version: latest } }) =>
    latest === 1 ? null : `${name} has ${latest} versions, and keyferry has created only one`,
};
